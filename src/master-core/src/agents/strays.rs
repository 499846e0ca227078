//! Stray tasks: an agent runs them, but the master cannot accept them. Either it reported them as lost when the agent
//! was disconnected, or their ID now belongs to a task on another agent.
//!
//! The master kills a stray task and keeps its resources allocated until it ends. It acknowledges the task's updates
//! itself, because the framework would take them for updates of the live task with that ID.
//!
//! Apache Mesos leaves the first kind running, and aborts on the second.

use std::collections::BTreeSet;
use std::sync::Arc;

use proto::mesos::{ExecutorInfo, TaskState, internal as m};
use proto::numbers::mesos::task_status;
use record::{info, warning, words};

use crate::Resources;
use crate::ids::{AgentId, ExecutorId, FrameworkId, TaskId};
use crate::master::Master;
use crate::state::{Stray, Task, is_terminal};
use crate::tasks::is_over;

type Key = (FrameworkId, TaskId);

fn key(task: &Task) -> Key {
    (task.framework_id.clone(), task.id.clone())
}

pub(super) fn last_uuid(task: &Task) -> Option<&[u8]> {
    task.statuses().last()?.bytes(task_status::UUID)
}

impl Master {
    /// Compares what a registered agent reports with the master's state. `was_connected` is false if the master gave up
    /// tasks of this agent since its last report.
    pub(super) fn find_strays(&mut self, id: &AgentId, tasks: &[Arc<Task>], was_connected: bool) {
        let Some(agent) = self.agent(id).cloned() else {
            return;
        };
        if !agent.strays.is_empty() {
            let reported: BTreeSet<Key> = tasks.iter().map(|task| key(task)).collect();
            self.forget_strays(id, |stray| !reported.contains(stray));
        }
        for task in tasks {
            if agent.has_task(&task.framework_id, &task.id)
                || self.framework(&task.framework_id).is_none()
            {
                continue;
            }
            let recorded = matches!(agent.strays.get(&key(task)), Some(Stray::Killed(_)));
            if is_over(task.state) {
                self.repeat_lost_acknowledgement(id, task);
            } else if recorded || was_connected {
                // The report of a connected agent may be an old one, and no update may follow to end a new record.
                self.kill_stray(id, &key(task));
            } else {
                self.add_stray(id, task);
            }
        }
    }

    /// Takes back the executors that an agent reports, and shuts down those that the master had given up.
    pub(super) fn find_stray_executors(
        &mut self,
        id: &AgentId,
        executors: &[ExecutorInfo],
        was_connected: bool,
    ) {
        for info in executors {
            let framework = info
                .framework_id
                .as_ref()
                .and_then(|framework| self.framework(&framework.into()));
            let (Some(framework), Some(agent)) = (framework.cloned(), self.agent(id)) else {
                continue;
            };
            let (executor, pid) = (ExecutorId::from(&info.executor_id), agent.pid.clone());
            if agent.has_executor(&framework.id, &executor) {
                continue;
            }
            // Its resources may be in an offer.
            self.rescind_offers_of_agent(id);
            self.add_executor(id, &framework.id, info);
            self.allocator
                .note_used(&framework.id, id, &Resources::from_proto(&info.resources));
            if !was_connected && !framework.info.checkpoint() {
                warning!(
                    self,
                    [id, framework.id, executor],
                    "Shutting down executor '{executor}' of framework {} on agent {id}: it was given up when the agent disconnected",
                    framework.id
                );
                let (framework_id, executor_id) =
                    (Some(framework.id.to_proto()), Some(executor.to_proto()));
                self.send(
                    &pid,
                    m::ShutdownExecutorMessage {
                        framework_id,
                        executor_id,
                    },
                );
            }
        }
    }

    /// Allocates a live task's resources, and kills it.
    pub(super) fn add_stray(&mut self, agent: &AgentId, task: &Task) {
        self.add_used_resources(&task.framework_id, agent, &task.resources);
        self.allocator
            .note_used(&task.framework_id, agent, &task.resources);
        self.record_and_kill_stray(agent, task);
    }

    /// For a live task whose resources are allocated already.
    pub(super) fn record_and_kill_stray(&mut self, agent: &AgentId, task: &Task) {
        self.forget_stray(agent, &key(task));
        if let Some(entry) = self.agent_mut(agent) {
            entry
                .strays
                .insert(key(task), Stray::Killed(task.resources.clone()));
        }
        self.kill_stray(agent, &key(task));
    }

    /// A disconnected agent gets the kill when it reports the task again.
    fn kill_stray(&mut self, agent: &AgentId, (framework, task): &Key) {
        let Some(pid) = self
            .agent(agent)
            .filter(|agent| agent.connected)
            .map(|agent| agent.pid.clone())
        else {
            return;
        };
        let reason = match self
            .framework(framework)
            .and_then(|framework| framework.tasks.get(task))
        {
            Some(live) => format!("its ID is in use on agent {}", live.agent_id),
            None => "it was reported as lost".to_owned(),
        };
        warning!(
            self,
            [task, framework, agent],
            "Killing task {task} of framework {framework} on agent {agent}: {reason}"
        );
        let (framework_id, task_id) = (framework.to_proto(), task.to_proto());
        self.send(
            &pid,
            m::KillTaskMessage {
                framework_id,
                task_id,
                kill_policy: None,
            },
        );
    }

    /// If the agent missed the framework's acknowledgement of a terminal update, it would refuse a new task with that ID.
    fn repeat_lost_acknowledgement(&mut self, agent: &AgentId, task: &Task) {
        let (Some(uuid), Some(framework)) = (last_uuid(task), self.framework(&task.framework_id))
        else {
            return;
        };
        // A task that the master gave up has the master's own status last.
        let acknowledged =
            |known: &Arc<Task>| known.id == task.id && last_uuid(known) == Some(uuid);
        if !framework.completed_tasks.iter().any(acknowledged) {
            return;
        }
        self.forget_stray(agent, &key(task));
        if let Some(entry) = self.agent_mut(agent) {
            entry
                .strays
                .insert(key(task), Stray::Acknowledged(uuid.into()));
        }
        self.acknowledge_stray(agent, &key(task), uuid);
    }

    pub(super) fn acknowledge_stray(
        &mut self,
        agent: &AgentId,
        (framework, task): &Key,
        uuid: &[u8],
    ) {
        let Some(pid) = self.agent(agent).map(|agent| agent.pid.clone()) else {
            return;
        };
        let message = m::StatusUpdateAcknowledgementMessage {
            slave_id: agent.to_proto(),
            framework_id: framework.to_proto(),
            task_id: task.to_proto(),
            uuid: uuid.to_vec().into(),
        };
        self.send(&pid, message);
    }

    /// Handles the update if it is about a stray task. Returns whether it is.
    pub(super) fn take_stray_update(
        &mut self,
        id: &AgentId,
        key: &(FrameworkId, TaskId),
        update: &m::StatusUpdate,
    ) -> bool {
        let (Some(agent), Some(framework)) = (self.agent(id), self.framework(&key.0)) else {
            return false;
        };
        let uuid = update.uuid.as_deref().unwrap_or_default();
        // After a reboot, replayed updates can end a new task with this ID. It stays listed until the last one is forwarded.
        let awaits_end = framework
            .tasks
            .get(&key.1)
            .is_some_and(|task| task.agent_id == *id && is_terminal(task.state));
        let recorded = match agent.strays.get(key) {
            Some(Stray::Killed(_)) => true,
            Some(Stray::Acknowledged(acknowledged)) => **acknowledged == *uuid && !awaits_end,
            None => false,
        };
        // An agent states the latest state only of tasks that it has.
        let latest = update
            .latest_state
            .and_then(|state| TaskState::try_from(state).ok());
        let running = latest.is_some_and(|state| !is_over(state));
        let stray = recorded
            || framework
                .tasks
                .get(&key.1)
                .map_or(running, |live| live.agent_id != *id);
        // A disconnected agent sends the update again after it has re-registered.
        if stray && agent.connected {
            info!(
                self,
                [update],
                "Acknowledging status update {} of a stray task on agent {id}",
                words::update(update)
            );
            self.acknowledge_stray(id, key, uuid);
            if recorded && is_terminal(update.status.state()) {
                self.forget_stray(id, key);
                self.check_drained(id);
            } else if !recorded && running {
                self.kill_stray(id, key);
            }
        }
        stray
    }

    /// Removes the selected records of an agent and frees their resources.
    pub(crate) fn forget_strays(&mut self, agent: &AgentId, selected: impl Fn(&Key) -> bool) {
        let keys = self
            .agent(agent)
            .into_iter()
            .flat_map(|agent| agent.strays.keys());
        for key in keys
            .filter(|key| selected(key))
            .cloned()
            .collect::<Vec<_>>()
        {
            self.forget_stray(agent, &key);
        }
    }

    fn forget_stray(&mut self, agent: &AgentId, key: &Key) {
        if let Some(Stray::Killed(resources)) = self
            .agent_mut(agent)
            .and_then(|agent| agent.strays.remove(key))
        {
            self.free_task_resources(&key.0, agent, &resources);
        }
    }
}
