//! A framework has seen an update (upstream: `Slave::statusUpdateAcknowledgement`,
//! `Slave::_statusUpdateAcknowledgement`, `Executor::completeTask`).

use proto::mesos::internal::StatusUpdateAcknowledgementMessage;
use record::{info, warning};

use crate::agent::{Agent, Continuation};
use crate::agent::records::STREAMS;
use crate::ids::{ExecutorId, FrameworkId, Pid, TaskId, Uuid};
use crate::paths;
use crate::state::executor::MAX_COMPLETED_TASKS;
use crate::state::{AgentState, Awaited, Executor, ExecutorState};
use crate::status_updates::Acknowledged;

impl Agent {
    pub(in crate::agent) fn status_update_acknowledgement(
        &mut self,
        from: &Pid,
        message: &StatusUpdateAcknowledgementMessage,
    ) {
        let framework = FrameworkId::from(&message.framework_id);
        let task = TaskId::from(&message.task_id);
        // Old drivers acknowledge directly.
        if from.id().starts_with("master") {
            if self.state != AgentState::Running {
                let state = self.state.as_str();
                warning!(
                    self,
                    [framework],
                    "Dropping status update acknowledgement message for {framework} because the agent is in {state} \
                     state"
                );
                return;
            }
            if !self.is_master(from) {
                let expected = self.master_text();
                warning!(
                    self,
                    [from],
                    "Ignoring status update acknowledgement message from {from} because it is not the expected \
                     master: {expected}"
                );
                return;
            }
        }
        let Some(uuid) = Uuid::from_bytes(&message.uuid) else {
            warning!(self, [task], "Ignoring acknowledgement for task '{task}' with an invalid UUID");
            return;
        };
        info!(
            self,
            in STREAMS,
            [framework, task],
            "Received task status update acknowledgement (UUID: {uuid}) for task {task} of framework {framework}"
        );
        match self.updates.acknowledgement(&framework, &task, uuid) {
            Ok(Acknowledged::Store(write)) => {
                self.store(vec![*write], Continuation::AcknowledgementStored { framework, task, uuid });
            }
            Ok(Acknowledged::Durable) => self.acknowledgement_durable(&framework, &task, uuid),
            Ok(Acknowledged::OfLaterTask) => {}
            Err(error) => warning!(
                self,
                [task, framework],
                "Failed to handle status update acknowledgement (UUID: {uuid}) for task {task} of framework \
                 {framework}: {error}"
            ),
        }
    }

    pub(in crate::agent) fn acknowledgement_durable(&mut self, framework: &FrameworkId, task: &TaskId, uuid: Uuid) {
        let advanced = self.updates.acknowledgement_stored(self.now, framework, task, uuid);
        let Some(advanced) = advanced else { return };
        if let Some(next) = advanced.forward {
            self.forward(next);
        }
        if let Some(executor) = self.executor_of_task(framework, task) {
            self.executor_acknowledged(framework, &executor, task, advanced.terminated);
        }
        // Only now, or the master would get the earlier task's state as this one's latest.
        if let Some(update) = advanced.of_later_task {
            self.enter_stream(*update, crate::agent::UpdateSource::Agent, None, self.config.hooks);
        }
        self.no_longer_awaited(framework, &Awaited::Acknowledgement(task.clone()));
        // It may have been kept only for this update.
        self.remove_framework_if_idle(framework);
    }

    fn executor_acknowledged(
        &mut self,
        framework: &FrameworkId,
        executor: &Executor,
        task: &TaskId,
        terminated: bool,
    ) {
        if terminated && executor.terminated_tasks.contains_key(task) {
            self.homes.remove_task(executor, task.clone());
            self.complete_task(framework, &executor.id, task);
        }
        let finished = |e: &Executor| e.state == ExecutorState::Terminated && !e.has_incomplete_tasks();
        if self.executor(framework, &executor.id).is_some_and(|e| finished(&e)) {
            self.remove_executor(framework, &executor.id);
        }
    }

    pub(in crate::agent) fn complete_task(&mut self, framework: &FrameworkId, id: &ExecutorId, task: &TaskId) {
        let queries = self.status_queries.get_mut(&(framework.clone(), task.clone()));
        queries.into_iter().flatten().for_each(|query| query.outdated = true);
        let secrets = self.config.secrets;
        let Some(executor) = self.executor_mut(framework, id) else { return };
        let Some(completed) = executor.terminated_tasks.remove(task) else { return };
        let retirement = super::terminal_update::retirement(executor, &completed);
        executor.complete(completed, secrets);
        while executor.completed_tasks.len() > MAX_COMPLETED_TASKS {
            executor.completed_tasks.pop_front();
        }
        if executor.checkpoint {
            let run = executor.run.clone();
            let path = paths::task(&self.meta_dir, &run, task);
            self.collect_later(path, Vec::new());
        }
        self.effects.extend(retirement);
    }
}
