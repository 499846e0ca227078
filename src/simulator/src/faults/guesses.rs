//! Makes the master guess wrongly about an executor. [`crate::checks::harm`] requires that this ends no task.

use std::ops::RangeInclusive;

use agent_core::ids::Pid;
use agent_core::message::IncomingMessage;
use container_core::Runtime;
use prost::{Message as _, Name as _};
use proto::mesos::{SlaveId, internal as m};

use crate::checks::causes::ExecutorKey;
use crate::network::{Message, agent_number};
use crate::nodes::agents::agent_pid;
use crate::nodes::containerizer::runtime_of;
use crate::world::World;

/// The subject of a `repeat-exit` step.
pub struct ForgottenExecutor {
    key: ExecutorKey,
    container: usize,
    docker: bool,
    /// The leader has handled the exit message.
    was_unlisted: bool,
    listed_again_at: Option<u64>,
    /// The agent's own exit message for this run has not reached a master yet.
    awaits_second_exit: bool,
}

impl World {
    /// The step `repeat-exit`: the leader gets an exit message for an executor that runs.
    pub fn repeat_exit(&mut self, number: usize) {
        let container = &self.containers[&number];
        let Some((master, _)) = self.leader().filter(|_| !container.generated) else {
            return;
        };
        let Some(agent_id) = self.agent_id(container.agent) else {
            return;
        };
        let exit = m::ExitedExecutorMessage {
            slave_id: SlaveId {
                value: agent_id.as_str().to_owned(),
            },
            framework_id: container.framework.to_proto(),
            executor_id: container.executor.to_proto(),
            status: 0,
        };
        let message = Message {
            from: agent_pid(container.agent),
            to: self.masters[master].info.pid().to_owned(),
            name: m::ExitedExecutorMessage::full_name(),
            body: exit.encode_to_vec().into(),
            tag: None,
        };
        self.forgotten_executors.push(ForgottenExecutor {
            key: container.key(),
            docker: container.docker,
            container: number,
            was_unlisted: false,
            listed_again_at: None,
            awaits_second_exit: true,
        });
        self.count("repeated exit");
        self.after(crate::world::Node::Master(master), 0, move |world| {
            world.master_receives(master, &message)
        });
    }

    /// Called before a master gets a message. After `repeat-exit`, the run's real exit message is
    /// its second. It names no run, so the master applies it to the next one if that is listed.
    pub fn watch_second_exit(&mut self, from: &str, message: &master_core::IncomingMessage) {
        let master_core::IncomingMessage::ExitedExecutor(exit) = message else {
            return;
        };

        for forgotten in &mut self.forgotten_executors {
            let key = &forgotten.key;
            let is_second_exit = forgotten.awaits_second_exit
                && !self.containers.contains_key(&forgotten.container)
                && from == agent_pid(key.agent)
                && exit.framework_id.value == key.framework
                && exit.executor_id.value == key.id;
            if !is_second_exit {
                continue;
            }

            forgotten.awaits_second_exit = false;
            if forgotten.listed_again_at.take().is_some() {
                forgotten.was_unlisted = false;
            }
        }
    }

    /// Whether the leader had forgotten the executor at any time from `since` on.
    pub fn was_forgotten(&self, executor: &ExecutorKey, since: u64) -> bool {
        self.forgotten_executors.iter().any(|forgotten| {
            forgotten.key == *executor && forgotten.listed_again_at.is_none_or(|at| at >= since)
        })
    }

    /// Whether the leader listed a forgotten executor of this agent again in that time. It then
    /// rescinds the agent's offers, which may contain that executor's resources.
    pub fn was_listed_again(&self, agent: usize, time: RangeInclusive<u64>) -> bool {
        self.forgotten_executors.iter().any(|forgotten| {
            let listed_at = forgotten.listed_again_at;
            forgotten.key.agent == agent && listed_at.is_some_and(|at| time.contains(&at))
        })
    }

    /// Called after each batch of a master.
    pub fn watch_forgotten_executors(&mut self) {
        let core = self
            .zookeeper
            .leader()
            .and_then(|leader| self.masters[leader].core.as_ref());
        let Some(core) = core else { return };
        for forgotten in &mut self.forgotten_executors {
            let key = &forgotten.key;
            let listed = core
                .state()
                .agents
                .values()
                .filter(|agent| agent_number(agent.info.hostname()) == key.agent)
                .find_map(|agent| {
                    agent
                        .executors
                        .get(key.framework.as_str())?
                        .get(key.id.as_str())
                });
            let Some(info) = listed else {
                forgotten.was_unlisted = true;
                continue;
            };
            let is_docker = runtime_of(info.container.as_ref()) == Runtime::Docker;
            let is_mistaken =
                is_docker != forgotten.docker && self.containers.contains_key(&forgotten.container);
            if forgotten.was_unlisted && !is_mistaken {
                forgotten.listed_again_at.get_or_insert(self.now);
            }
        }
    }

    /// Called before an agent gets a launch that asks for a new executor. Returns the launches that run in one with its ID.
    pub fn check_guess(&mut self, master: &str, executor: &ExecutorKey) -> Vec<usize> {
        let mut containers = self.containers.values();
        let Some(container) =
            containers.find(|container| !container.generated && container.key() == *executor)
        else {
            return Vec::new();
        };
        let launches = container
            .tasks
            .iter()
            .map(|process| process.launch)
            .collect();
        if self.cluster.has("executors-are-not-adopted") {
            let message = IncomingMessage::from(m::ShutdownExecutorMessage {
                framework_id: Some(container.framework.to_proto()),
                executor_id: Some(container.executor.to_proto()),
            });
            let from = Pid::new(master);
            self.answer_agent(
                executor.agent,
                0,
                agent_core::Event::Message { from, message },
            );
        }
        self.count("wrong guess about an executor");
        launches
    }
}
