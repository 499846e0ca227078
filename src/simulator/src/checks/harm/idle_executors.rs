//! An agent ends an executor whose tasks were all killed before it got one. A launch that names
//! that executor is dropped until the master has learned of the exit.

use agent_core::state::{Executor, ExecutorState};
use proto::mesos::task_status::Reason;

use crate::checks::causes::{ExecutorKey, NEWS, Subject};
use crate::world::World;

const KILLS: [Reason; 2] = [Reason::TaskKilledDuringLaunch, Reason::SlaveDraining];

fn ends_idle(executor: &Executor) -> bool {
    let ended = executor.terminated_tasks.values();
    let mut statuses = ended
        .chain(&executor.completed_tasks)
        .flat_map(|task| &task.statuses);

    [ExecutorState::Terminating, ExecutorState::Terminated].contains(&executor.state)
        && executor.queued_tasks.is_empty()
        && !executor.ever_sent_task()
        && statuses.any(|status| KILLS.contains(&status.reason()))
}

impl World {
    /// Called after every event of an agent.
    pub fn record_idle_executors(&mut self, agent: usize) {
        let Some(snapshot) = self.agents[agent].core.as_ref().map(|core| core.snapshot()) else {
            return;
        };

        let frameworks = snapshot.frameworks.values();
        let runs = frameworks
            .chain(&snapshot.completed_frameworks)
            .flat_map(|one| one.executors.values().chain(one.completed_executors.last()));
        for executor in runs.filter(|executor| ends_idle(executor)) {
            let known = &mut self.agents[agent].idle_executors;
            if known.insert(executor.container.clone()) {
                let key = ExecutorKey {
                    agent,
                    framework: executor.framework.to_string(),
                    id: executor.id.to_string(),
                };
                self.add_cause(Subject::ExecutorRetired(key), self.now + NEWS);
            }
        }
    }
}
