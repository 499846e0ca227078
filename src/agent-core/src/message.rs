//! The libprocess messages that an agent understands and sends, as closed sets.
//!
//! Upstream: the `install<>` list of src/slave/slave.cpp `Slave::initialize`.

use proto::mesos::{self, internal as m};
use validation::numbered::Numbered;

proto::message_set! {
    /// What other processes send to `slave(1)`.
    IncomingMessage {
        SlaveRegistered(m::SlaveRegisteredMessage),
        SlaveReregistered(Numbered<m::SlaveReregisteredMessage>),
        RunTask(Numbered<m::RunTaskMessage>),
        RunTaskGroup(Numbered<m::RunTaskGroupMessage>),
        KillTask(m::KillTaskMessage),
        ShutdownExecutor(m::ShutdownExecutorMessage),
        ShutdownFramework(m::ShutdownFrameworkMessage),
        FrameworkToExecutor(m::FrameworkToExecutorMessage),
        UpdateFramework(m::UpdateFrameworkMessage),
        CheckpointResources(m::CheckpointResourcesMessage),
        ApplyOperation(m::ApplyOperationMessage),
        ReconcileOperations(m::ReconcileOperationsMessage),
        StatusUpdateAcknowledgement(m::StatusUpdateAcknowledgementMessage),
        AcknowledgeOperationStatus(m::AcknowledgeOperationStatusMessage),
        RegisterExecutor(m::RegisterExecutorMessage),
        ReregisterExecutor(m::ReregisterExecutorMessage),
        StatusUpdate(m::StatusUpdateMessage),
        ExecutorToFramework(m::ExecutorToFrameworkMessage),
        Shutdown(m::ShutdownMessage),
        DestroyExecutor(validation::destroy_executor::DestroyExecutor),
        DrainSlave(m::DrainSlaveMessage),
        PingSlave(m::PingSlaveMessage),
    }
}

proto::message_set! {
    /// What the agent sends to the master, to frameworks and to v0 executors.
    OutgoingMessage {
        RegisterSlave(m::RegisterSlaveMessage),
        ReregisterSlave(Numbered<m::ReregisterSlaveMessage>),
        UnregisterSlave(m::UnregisterSlaveMessage),
        UpdateSlave(m::UpdateSlaveMessage),
        PongSlave(m::PongSlaveMessage),
        StatusUpdate(m::StatusUpdateMessage),
        StatusUpdateAcknowledgement(m::StatusUpdateAcknowledgementMessage),
        UpdateOperationStatus(m::UpdateOperationStatusMessage),
        ExitedExecutor(m::ExitedExecutorMessage),
        ExecutorToFramework(m::ExecutorToFrameworkMessage),
        ExecutorRegistered(m::ExecutorRegisteredMessage),
        ExecutorReregistered(m::ExecutorReregisteredMessage),
        ReconnectExecutor(m::ReconnectExecutorMessage),
        RunTask(m::RunTaskMessage),
        KillTask(m::KillTaskMessage),
        FrameworkToExecutor(m::FrameworkToExecutorMessage),
        ShutdownExecutor(m::ShutdownExecutorMessage),
    }
}

impl IncomingMessage {
    /// Adds the tag that came beside the message.
    pub fn with_tag(mut self, tag: Option<[u64; 2]>) -> Self {
        let report = tag.map(Into::into);
        match &mut self {
            Self::SlaveReregistered(answer) => answer.report = report,
            Self::RunTask(launch) => launch.report = report,
            Self::RunTaskGroup(launch) => launch.report = report,
            _ => {}
        }
        self
    }
}

impl From<m::SlaveReregisteredMessage> for IncomingMessage {
    fn from(message: m::SlaveReregisteredMessage) -> Self {
        Numbered::from(message).into()
    }
}

impl From<m::RunTaskMessage> for IncomingMessage {
    fn from(message: m::RunTaskMessage) -> Self {
        Numbered::from(message).into()
    }
}

impl From<m::RunTaskGroupMessage> for IncomingMessage {
    fn from(message: m::RunTaskGroupMessage) -> Self {
        Numbered::from(message).into()
    }
}

impl OutgoingMessage {
    /// What to send beside the message.
    pub fn tag(&self) -> Option<[u64; 2]> {
        match self {
            Self::ReregisterSlave(numbered) => numbered.report.map(Into::into),
            _ => None,
        }
    }
}

/// An executor's call over HTTP, v1 bytes already re-read as v0 (their field numbers agree).
pub type ExecutorCall = mesos::executor::Call;

/// An event for an executor over HTTP, in v0 types; the shell writes it as v1 in the stream's content type.
pub type ExecutorEvent = mesos::executor::Event;

/// An event for a resource provider, likewise.
pub type ResourceProviderEvent = mesos::resource_provider::Event;

/// A resource provider's call, likewise.
pub type ResourceProviderCall = mesos::resource_provider::Call;
