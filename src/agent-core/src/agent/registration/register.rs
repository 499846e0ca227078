//! Asks the master to take the agent, again and again until it does (upstream: `Slave::doReliableRegistration`).

use std::collections::BTreeSet;

use proto::mesos;
use proto::mesos::TaskState;
use proto::mesos::internal::{RegisterSlaveMessage, ReregisterSlaveMessage, StatusUpdate, archive};
use resources::downgrade_resources;
use stout::Duration;

use crate::agent::Agent;
use crate::effect::Effect;
use crate::state::{AgentState, ExecutorState, Framework, FrameworkState};
use crate::status_updates::TaskStatusUpdateManager;
use crate::task::{create_task, is_terminal};
use crate::timers::Timer;

/// Longest wait between two attempts.
pub const REGISTER_RETRY_INTERVAL_MAX: Duration = Duration::from_mins(1);

impl Agent {
    pub(in crate::agent) fn do_reliable_registration(&mut self, backoff: Duration) {
        self.registration_timer = None;
        let Some(master) = self.master.clone() else { return };
        match self.state {
            AgentState::Disconnected => {}
            AgentState::Running | AgentState::Recovering | AgentState::Terminating => return,
        }
        if let Some(at) = self.abandoned.postpones_registration(self.now) {
            self.registration_timer = Some(self.timers.set(at, Timer::Register { backoff }));
            return;
        }
        // The master forgets the authentication when its link breaks. A new agent has no ping timeout that would tell it.
        if self.id.is_none() && backoff > REGISTER_RETRY_INTERVAL_MAX {
            self.forget_authentication();
        }
        if !self.is_authenticated() {
            return;
        }
        self.effects.push(Effect::Link { to: master.pid.clone(), reconnect: false });
        if self.id.is_none() {
            let message = self.register_message();
            self.send(&master.pid, message);
        } else {
            self.send_report(&master.pid);
        }
        self.report_sent();
        let backoff = backoff.min(REGISTER_RETRY_INTERVAL_MAX);
        let wait = self.jitter(backoff);
        let next = Duration::from_nanos(backoff.as_nanos().saturating_mul(2));
        self.registration_timer = Some(self.timers.set(self.now + wait, Timer::Register { backoff: next }));
    }

    fn register_message(&self) -> RegisterSlaveMessage {
        RegisterSlaveMessage {
            slave: self.downgraded_info(),
            checkpointed_resources: downgraded(self.checkpointed_resources.to_proto()),
            version: Some(self.config.version.clone()),
            agent_capabilities: self.capabilities.to_vec(),
            resource_version_uuid: Some(mesos::Uuid { value: self.resource_version.to_bytes() }),
        }
    }

    pub(super) fn reregister_message(&self) -> ReregisterSlaveMessage {
        let mut message = ReregisterSlaveMessage {
            slave: self.downgraded_info(),
            checkpointed_resources: downgraded(self.checkpointed_resources.to_proto()),
            executor_infos: Vec::new(),
            tasks: Vec::new(),
            frameworks: Vec::new(),
            completed_frameworks: Vec::new(),
            version: Some(self.config.version.clone()),
            agent_capabilities: self.capabilities.to_vec(),
            resource_version_uuid: Some(mesos::Uuid { value: self.resource_version.to_bytes() }),
        };
        // No update will end the tasks of a framework that is shutting down, so a new master must not learn of them.
        // A master of 1.11.0 would abort when the next re-registration lacks them.
        for framework in self.frameworks.values().filter(|framework| framework.state != FrameworkState::Terminating) {
            report_framework(framework, &self.updates, &mut message);
        }
        for framework in &self.completed_frameworks {
            let ended = framework.completed_executors.iter();
            message.completed_frameworks.push(archive::Framework {
                framework_info: (*framework.info).clone(),
                pid: framework.pid.as_ref().map(|pid| pid.to_string()),
                tasks: ended
                    .flat_map(|e| e.terminated_tasks.values().chain(e.completed_tasks.iter()))
                    .map(|task| downgraded_task((**task).clone()))
                    .collect(),
            });
        }
        message
    }

    fn downgraded_info(&self) -> mesos::SlaveInfo {
        let mut info = (*self.info).clone();
        info.resources = downgraded(info.resources);
        info
    }
}

fn report_framework(framework: &Framework, updates: &TaskStatusUpdateManager, message: &mut ReregisterSlaveMessage) {
    message.frameworks.push((*framework.info).clone());
    let staging = |task: &mesos::TaskInfo| downgraded_task(create_task(task, TaskState::TaskStaging, &framework.id));
    message.tasks.extend(framework.pending.iter().flat_map(|p| p.tasks.iter()).map(staging));
    for executor in framework.executors.values() {
        // A new master would wait forever for an acknowledgement that has already been given.
        let unacknowledged = executor.terminated_tasks.iter().filter(|(id, _)| !updates.is_ending(&framework.id, id));
        let ended = unacknowledged.map(|(id, task)| with_due_end((**task).clone(), updates.next_to_send(&framework.id, id)));
        let sent = executor.launched_tasks.values().map(|task| (**task).clone()).chain(ended);
        message.tasks.extend(sent.map(downgraded_task));
        message.tasks.extend(executor.queued_tasks.iter().map(|task| staging(task)));
        if !executor.generated_for_command_task && executor.state != ExecutorState::Terminated {
            let mut info = (*executor.info).clone();
            info.resources = downgraded(info.resources);
            message.executor_infos.push(info);
        }
    }
    // The master would not learn later of an executor whose launch still waits, for example for a hook.
    let live = framework.executors.values().filter(|executor| executor.state != ExecutorState::Terminated);
    let mut reported: BTreeSet<&str> = live.map(|executor| executor.id.as_str()).collect();
    for pending in framework.pending.iter().filter(|pending| !pending.generated && pending.launch_executor == Some(true)) {
        if reported.insert(&pending.executor.executor_id.value) {
            let mut info = (*pending.executor).clone();
            info.resources = downgraded(info.resources);
            message.executor_infos.push(info);
        }
    }
}

/// Names an end that is next to be sent as forwarded, because an earlier process of this agent may have
/// sent it. The master would otherwise reconcile the task as live.
fn with_due_end(mut task: mesos::Task, next: Option<&StatusUpdate>) -> mesos::Task {
    if let Some(end) = next.filter(|update| is_terminal(update.status.state)) {
        task.status_update_state = Some(end.status.state);
        task.status_update_uuid.clone_from(&end.uuid);
    }
    task
}

fn downgraded_task(mut task: mesos::Task) -> mesos::Task {
    task.resources = downgraded(task.resources);
    task
}

/// In the form that every master reads, as far as the resources can be said in it.
fn downgraded(mut resources: Vec<mesos::Resource>) -> Vec<mesos::Resource> {
    // An error leaves refined reservations as they are, which only a master of 1.4 or newer reads.
    let _ = downgrade_resources(&mut resources);
    resources
}
