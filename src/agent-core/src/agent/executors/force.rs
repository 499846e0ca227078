//! Destroys the container of an executor without its cooperation: at an operator's request, or because it stays silent
//! after the `max_grace_period` of a drain. Apache Mesos does neither.

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::mesos::task_status::Reason;
use proto::mesos::{DurationInfo, TaskState, TaskStatus, executor_info};
use record::warning;
use stout::Duration;
use validation::destroy_executor::Target;

use crate::agent::Agent;
use crate::event::Termination;
use crate::ids::{ContainerId, ExecutorId, FrameworkId, Pid, TaskId};
use crate::state::{AgentState, Executor, ExecutorState, FrameworkState};
use crate::task::is_terminal;
use crate::time::Time;
use crate::timers::Timer;

/// How long a built-in executor may be silent once the `max_grace_period` of a drain is over.
const SILENCE: Duration = Duration::from_secs(30);

/// Exists while a drain has a `max_grace_period`. It is not checkpointed: a restarted agent repeats the kills, and the
/// period starts again.
#[derive(Debug)]
pub(in crate::agent) struct DrainDeadline {
    max_grace_period: Duration,
    /// When each executor last sent a status.
    heard: BTreeMap<ContainerId, Time>,
}

/// Whether the agent chose the program, and so knows that it obeys a grace period.
pub(in crate::agent) fn is_built_in(executor: &Executor) -> bool {
    executor.generated_for_command_task || executor.info.r#type() == executor_info::Type::Default
}

impl Agent {
    /// The master follows this with an ordinary kill, which ends a task that has no executor yet.
    pub(in crate::agent) fn destroy_requested(&mut self, from: &Pid, target: &Target) {
        let (framework, id) = (
            FrameworkId::new(&target.framework),
            ExecutorId::new(&target.executor),
        );
        let task = TaskId::new(&target.task);
        if !self.is_master(from) {
            warning!(
                self,
                [task, from],
                "Ignoring the forced kill of task {task} from {from}, which is not the leading master"
            );
            return;
        }
        if self.state == AgentState::Recovering {
            warning!(
                self,
                [task],
                "Ignoring the forced kill of task {task} because the agent is recovering"
            );
            return;
        }
        if let Some(executor) = self.executor(&framework, &id) {
            self.destroy_by_force(
                &executor,
                format!("an operator forced the kill of task '{task}'"),
            );
        }
    }

    fn destroy_by_force(&mut self, executor: &Executor, cause: String) {
        if executor.state == ExecutorState::Terminated {
            return;
        }
        warning!(
            self,
            [executor],
            "Destroying the container of executor {executor} because {cause}"
        );
        let termination = Termination {
            state: Some(TaskState::TaskKilled as i32),
            reason: Some(Reason::ExecutorTerminated as i32),
            message: Some(format!(
                "The executor's container was destroyed because {cause}"
            )),
            ..Termination::default()
        };
        self.destroy_executor(&executor.container, Some(termination));
    }

    /// Records that a task's executor is making progress. One that sees its tasks die while its container is destroyed
    /// by force would call that a failure, so its status gets the real cause.
    pub(in crate::agent) fn executor_reported(
        &mut self,
        framework: &FrameworkId,
        status: &mut TaskStatus,
    ) {
        let Some(executor) = self.executor_of_task(framework, &TaskId::from(&status.task_id))
        else {
            return;
        };
        if let Some(deadline) = &mut self.drain_deadline {
            deadline.heard.insert(executor.container.clone(), self.now);
        }
        let pending = executor.pending_termination.as_deref();
        let Some(forced) =
            pending.filter(|termination| termination.state() == TaskState::TaskKilled)
        else {
            return;
        };
        if is_terminal(status.state) && status.state != TaskState::TaskFinished as i32 {
            status.state = TaskState::TaskKilled as i32;
            status.reason = forced.reason;
            status.message.clone_from(&forced.message);
        }
    }

    /// `None` cancels the deadline. A master repeats its request whenever the agent reregisters, which does not postpone it.
    pub(in crate::agent) fn set_drain_deadline(&mut self, max_grace_period: Option<DurationInfo>) {
        let period = max_grace_period.map(|period| Duration::from_nanos(period.nanoseconds.max(0)));
        if self
            .drain_deadline
            .as_ref()
            .map(|deadline| deadline.max_grace_period)
            == period
        {
            return;
        }
        self.timers.cancel_countdown(&Timer::DrainDeadline);
        if let Some(period) = period {
            self.timers
                .count_down(self.now, period + SILENCE, Timer::DrainDeadline);
        }
        self.drain_deadline = period.map(|max_grace_period| DrainDeadline {
            max_grace_period,
            heard: BTreeMap::new(),
        });
    }

    pub(in crate::agent) fn drain_deadline_passed(&mut self) {
        let Some(deadline) = self.drain_deadline.take() else {
            return;
        };
        let mut next: Option<Time> = None;
        for executor in self.built_in_executors_with_tasks() {
            // While the agent is still storing a status, the delay is the agent's.
            let heard = if executor.pending_statuses.is_empty() {
                deadline.heard.get(&executor.container).copied()
            } else {
                Some(self.now)
            };
            if let Some(due) = heard
                .map(|time| time + SILENCE)
                .filter(|due| *due > self.now)
            {
                next = Some(next.map_or(due, |earlier| earlier.min(due)));
                continue;
            }
            let period = deadline.max_grace_period;
            let cause = format!(
                "the executor was silent for {SILENCE} after the drain's maximum grace period of {period}"
            );
            self.destroy_by_force(&executor, cause);
        }
        if let Some(time) = next {
            self.timers
                .count_down(self.now, time.since(self.now), Timer::DrainDeadline);
        }
        self.drain_deadline = self.drain_config.is_some().then_some(deadline);
    }

    /// Without those whose containers are already being destroyed, and those that a drain does not wait
    /// for or has not killed yet.
    fn built_in_executors_with_tasks(&self) -> Vec<Arc<Executor>> {
        let frameworks = self
            .frameworks
            .values()
            .filter(|framework| framework.state == FrameworkState::Running);
        frameworks
            .flat_map(|framework| framework.executors.values())
            .filter(|executor| is_built_in(executor) && !executor.launched_tasks.is_empty())
            .filter(|executor| !self.is_spared_by_drain(executor))
            .filter(|executor| {
                executor.state != ExecutorState::Terminated
                    && executor.pending_termination.is_none()
            })
            .cloned()
            .collect()
    }
}
