//! Makes the master guess wrongly about an executor. [`crate::harm`] requires that this ends no task.

use agent_core::ids::Pid;
use agent_core::message::IncomingMessage;
use prost::{Message as _, Name as _};
use proto::mesos::{SlaveId, internal as m};

use crate::agents::agent_pid;
use crate::causes::{ExecutorKey, Subject};
use crate::network::Message;
use crate::world::World;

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
        };
        self.add_cause(Subject::ExecutorForgotten(container.key()), u64::MAX);
        self.count("repeated exit");
        self.after(crate::world::Node::Master(master), 0, move |world| {
            world.master_receives(master, &message)
        });
    }

    pub fn was_forgotten(&self, executor: &ExecutorKey) -> bool {
        self.has_cause(
            self.now,
            self.now,
            |cause| matches!(&cause.subject, Subject::ExecutorForgotten(key) if key == executor),
        )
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
