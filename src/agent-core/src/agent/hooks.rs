//! Launches and status updates that wait for hooks. Each waits in a queue that exists without hooks too, which keeps
//! their order:
//!
//! * Tasks wait as pending tasks, where a KILL finds them.
//! * An update that needs its container's status waits in the queue of its task, until it has both answers.
//! * Any other update takes effect at once. It then waits in its stream, like an update that is not yet durable.
//!
//! Upstream: the calls of `HookManager` in `src/slave/slave.cpp`.

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::mesos;
use proto::mesos::TaskState;
use proto::mesos::internal::StatusUpdate;
use proto::mesos::task_status::Reason;

use super::{Agent, UpdateSource};
use crate::effect::{Effect, Write};
use crate::hooks::{HookCall, decorate};
use crate::ids::{FrameworkId, TaskId, Ticket, Uuid};
use crate::state::{Awaited, Executor, PendingLaunch};

/// What waits for a hook's answer.
#[derive(Debug)]
pub(crate) enum Hooked {
    /// A pending launch of this framework.
    Launch(FrameworkId),
    /// An update in this task's queue of status queries.
    Query(FrameworkId, TaskId),
    /// An update in its stream.
    Streamed {
        update: Box<StatusUpdate>,
        uuid: Uuid,
        source: UpdateSource,
        /// Its checkpoint, if the framework has checkpoints.
        write: Option<Box<Write>>,
    },
}

impl Agent {
    fn hook_ticket(&mut self, hooked: Hooked) -> Ticket {
        self.next_ticket += 1;
        let ticket = Ticket(self.next_ticket);
        self.hooked.insert(ticket, hooked);
        ticket
    }

    /// Makes a launch wait for its labels, if there are hooks.
    pub(super) fn ask_for_labels(&mut self, framework: &FrameworkId, launch: &mut PendingLaunch) {
        if !self.config.hooks {
            return;
        }
        let ticket = self.hook_ticket(Hooked::Launch(framework.clone()));
        launch.awaited.push(Awaited::Labels(ticket));
        self.effects.push(Effect::Hook(HookCall::TaskLabels {
            ticket,
            tasks: launch.tasks.clone(),
            executor: Arc::clone(&launch.executor),
            framework: Arc::clone(&launch.framework),
            agent: Arc::clone(&self.info),
        }));
    }

    pub(super) fn task_labels(
        &mut self,
        ticket: Ticket,
        mut labels: BTreeMap<TaskId, mesos::Labels>,
    ) {
        let Some(Hooked::Launch(id)) = self.hooked.remove(&ticket) else {
            return;
        };
        let awaited = Awaited::Labels(ticket);
        let mut launches = self
            .framework_mut(&id)
            .into_iter()
            .flat_map(|framework| framework.pending.iter_mut());
        if let Some(launch) = launches.find(|launch| launch.awaited.contains(&awaited)) {
            for task in &mut Arc::make_mut(launch).tasks {
                if let Some(labels) = labels.remove(&TaskId::from(&task.task_id)) {
                    task.labels = Some(labels);
                }
            }
        }
        drop(launches);
        // If the launch was killed meanwhile, later ones may still be queued behind it.
        self.no_longer_awaited(&id, &awaited);
    }

    /// Ends the tasks as if their container had failed to launch, which is the result of the other mandatory hooks.
    pub(super) fn task_labels_failed(&mut self, ticket: Ticket, message: &str) {
        let Some(Hooked::Launch(id)) = self.hooked.remove(&ticket) else {
            return;
        };
        let awaited = Awaited::Labels(ticket);
        let launch = self.framework(&id).and_then(|framework| {
            let mut launches = framework.pending.iter();
            launches
                .find(|launch| launch.awaited.contains(&awaited))
                .cloned()
        });
        for task in launch.iter().flat_map(|launch| &launch.tasks) {
            let (state, reason) = (TaskState::TaskFailed, Reason::ContainerLaunchFailed);
            self.agent_update(
                &id,
                &TaskId::from(&task.task_id),
                None,
                state,
                reason,
                message,
            );
        }
        // The terminal updates remove the launch, unless the agent ignores them because it or the framework is ending.
        if let Some(framework) = self.framework_mut(&id) {
            framework
                .pending
                .retain(|launch| !launch.awaited.contains(&awaited));
        }
        self.launch_ready(&id);
        self.remove_framework_if_idle(&id);
    }

    pub(super) fn ask_for_status(&mut self, update: &StatusUpdate, hooked: Hooked) -> Ticket {
        let ticket = self.hook_ticket(hooked);
        self.effects.push(Effect::Hook(HookCall::TaskStatus {
            ticket,
            framework: update.framework_id.clone(),
            status: Box::new(update.status.clone()),
        }));
        ticket
    }

    pub(super) fn status_decorated(&mut self, ticket: Ticket, answer: &mesos::TaskStatus) {
        match self.hooked.remove(&ticket) {
            Some(Hooked::Query(framework, task)) => {
                let key = (framework, task);
                let mut queries = self.status_queries.get_mut(&key).into_iter().flatten();
                if let Some(query) = queries.find(|query| query.hook == Some(ticket)) {
                    decorate(&mut query.update.status, answer);
                    query.hook = None;
                }
                self.answered_queries(key.0, key.1);
            }
            Some(Hooked::Streamed {
                mut update,
                uuid,
                source,
                mut write,
            }) => {
                decorate(&mut update.status, answer);
                // The stream is gone if its framework was shut down meanwhile.
                if !self.updates.replace(&update, uuid) {
                    return;
                }
                if let Some(Write::AppendUpdate { record, .. }) = write.as_deref_mut() {
                    record.update = Some((*update).clone());
                }
                self.replace_last_status(&update);
                self.store_update(*update, uuid, source, write);
            }
            Some(Hooked::Launch(_)) | None => {}
        }
    }

    /// The task shows the status that its framework gets.
    fn replace_last_status(&mut self, update: &StatusUpdate) {
        let framework = FrameworkId::from(&update.framework_id);
        let task = TaskId::from(&update.status.task_id);
        let owner = self
            .executor_of_task(&framework, &task)
            .map(|executor| executor.id.clone());
        let last = owner
            .and_then(|owner| self.executor_mut(&framework, &owner))
            .and_then(|executor| executor.terminated_tasks.get_mut(&task))
            .and_then(|task| Arc::make_mut(task).statuses.last_mut());
        if let Some(last) = last.filter(|last| last.uuid == update.status.uuid) {
            last.clone_from(&update.status);
        }
    }

    pub(super) fn tell_hooks_of_removal(&mut self, executor: &Executor) {
        if self.config.hooks
            && let Some(framework) = self.frameworks.get(&executor.framework)
        {
            self.effects.push(Effect::Hook(HookCall::ExecutorRemoved {
                framework: Arc::clone(&framework.info),
                executor: Arc::clone(&executor.info),
            }));
        }
    }
}
