//! Messages that only the master, a framework or one executor may send.

use proto::mesos::{container_info, executor_info};

use super::Agent;
use crate::ids::{ExecutorId, FrameworkId, Pid, TaskId};
use crate::message::IncomingMessage as Message;
use crate::state::{AgentState, Connection, Executor, ExecutorState};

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
        // In any other state the handler tells the sender to shut down.
        let registering = |framework: FrameworkId, id: ExecutorId| {
            let awaited = self
                .executor(&framework, &id)
                .filter(|one| one.state == ExecutorState::Registering)?;
            executor(&awaited).or_else(|| {
                self.subscribes_by_http(&awaited)
                    .then(|| format!("executor {awaited}"))
            })
        };
        match message {
            Message::RegisterExecutor(m) if self.state != AgentState::Recovering => {
                registering((&m.framework_id).into(), (&m.executor_id).into())
            }
            Message::ReregisterExecutor(m) => {
                registering((&m.framework_id).into(), (&m.executor_id).into())
            }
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

    /// Whether the agent has chosen the program, and knows that it sends no messages. One in its name would get its tasks
    /// and their secrets without its token.
    fn subscribes_by_http(&self, executor: &Executor) -> bool {
        let info = &executor.info;
        if !executor.generated_for_command_task {
            return info.r#type() == executor_info::Type::Default;
        }
        let docker = info
            .container
            .as_ref()
            .is_some_and(|container| container.r#type() == container_info::Type::Docker);
        let mut variables = info
            .command
            .iter()
            .flat_map(|command| &command.environment)
            .flat_map(|own| &own.variables);
        self.config.http_command_executor
            && !executor.recovered
            && !docker
            && variables.all(|one| one.name != "MESOS_HTTP_COMMAND_EXECUTOR")
    }
}
