//! Messages that only the master, a framework or one executor may send.

use super::Agent;
use crate::ids::{ExecutorId, FrameworkId, Pid, TaskId};
use crate::message::IncomingMessage as Message;
use crate::state::{Connection, Executor};

impl Agent {
    /// For whom `from` speaks without being it. Such a message is not to be handled.
    pub fn impersonated(&self, from: &Pid, message: &Message) -> Option<String> {
        let is = |pid: &Pid| pid.address() == from.address();
        let master = || {
            (!self.master.as_ref().is_some_and(|master| is(&master.pid)))
                .then(|| "the leading master".to_owned())
        };
        // Drivers go around the master.
        let framework = |id: FrameworkId| {
            master()?;
            (!self.framework(&id)?.pid.as_ref().is_some_and(is)).then(|| format!("framework {id}"))
        };
        let executor = |executor: &Executor| match &executor.connection {
            Connection::Unknown => None,
            Connection::Libprocess(pid) if is(pid) => None,
            Connection::Libprocess(_) | Connection::Http(_) => Some(format!("executor {executor}")),
        };
        match message {
            Message::UpdateFramework(_)
            | Message::CheckpointResources(_)
            | Message::AcknowledgeOperationStatus(_)
            | Message::DrainSlave(_) => master(),
            // Any ping is answered, but only the master makes this agent register again.
            Message::PingSlave(ping) if !ping.connected && self.master.is_some() => master(),
            Message::FrameworkToExecutor(m) => framework(FrameworkId::from(&m.framework_id)),
            Message::StatusUpdateAcknowledgement(m) if !from.id().starts_with("master") => {
                framework(FrameworkId::from(&m.framework_id))
            }
            Message::StatusUpdate(m) => executor(&*self.executor_of_task(
                &FrameworkId::from(&m.update.framework_id),
                &TaskId::from(&m.update.status.task_id),
            )?),
            Message::ExecutorToFramework(m) => executor(&*self.executor(
                &FrameworkId::from(&m.framework_id),
                &ExecutorId::from(&m.executor_id),
            )?),
            // The handlers of the others look at the sender.
            _ => None,
        }
    }
}
