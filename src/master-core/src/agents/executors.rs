//! ExitedExecutorMessage (upstream: src/master/master.cpp `exitedExecutor`).

use std::time::Duration;

use proto::mesos::internal as m;
use record::{info, warning, words};

use crate::frameworks::FrameworkMessage;
use crate::ids::{AgentId, ExecutorId, FrameworkId};
use crate::launches::RunId;
use crate::master::Master;
use crate::timers::Timer;

/// A true exit message can overtake the updates of its tasks, even TASK_RUNNING. This leaves time
/// for them and their first retry.
const EXIT_REVIEW_INTERVAL: Duration = Duration::from_secs(30);

impl Master {
    pub(crate) fn exited_executor(&mut self, message: m::ExitedExecutorMessage) {
        self.state.counters.messages_exited_executor += 1;
        let agent = AgentId::from(&message.slave_id);
        let framework = FrameworkId::from(&message.framework_id);
        let executor = ExecutorId::from(&message.executor_id);
        if !self.agent(&agent).is_some_and(|agent| agent.has_executor(&framework, &executor)) {
            warning!(
                self,
                [executor, framework, agent],
                "Ignoring unknown exited executor '{executor}' of framework {framework} on agent {}",
                self.agent_name(&agent)
            );
            return;
        }
        info!(
            self,
            [executor, framework, agent],
            "Executor '{executor}' of framework {framework} on agent {}: {}",
            self.agent_name(&agent),
            words::wait_status(message.status)
        );

        let key = (framework.clone(), executor.clone());
        let early_exit = self.agent(&agent).and_then(|agent| self.launches.early_exit(agent, key));
        self.remove_executor(&agent, &framework, &executor);
        if let Some(exit) = early_exit {
            let run = self.launches.doubt_exit(exit);
            self.review_exit_later(run);
        }

        if self.framework(&framework).is_some_and(|framework| framework.connected()) {
            self.notify(&framework, FrameworkMessage::ExitedExecutor(message));
        }
    }

    fn review_exit_later(&mut self, run: RunId) {
        self.timers.set(self.now.instant + EXIT_REVIEW_INTERVAL, Timer::ReviewExit(Box::new(run)));
    }

    /// A timer.
    pub(crate) fn review_exit(&mut self, run: RunId) {
        let decision = self.launches.review_exit(&self.state, &run);
        self.apply_decisions(&run.agent, Vec::from_iter(decision));

        if self.launches.doubts_exit(&run) {
            self.review_exit_later(run);
        }
    }
}
