//! The libprocess messages that a master takes and gives, typed (upstream: the `install` list of
//! src/master/master.cpp `initialize`, and src/messages/messages.proto).

use proto::mesos::{internal as m, scheduler};
use validation::numbered::Numbered;

proto::message_set! {
    /// A message that arrived. `PongSlave` is for an observer, and is ignored by `master`.
    IncomingMessage {
        RegisterSlave(m::RegisterSlaveMessage),
        ReregisterSlave(crate::agents::Reregistration),
        UnregisterSlave(m::UnregisterSlaveMessage),
        UpdateSlave(m::UpdateSlaveMessage),
        StatusUpdate(m::StatusUpdateMessage),
        UpdateOperationStatus(m::UpdateOperationStatusMessage),
        ExitedExecutor(m::ExitedExecutorMessage),
        ExecutorToFramework(m::ExecutorToFrameworkMessage),
        Call(scheduler::Call),
        SubmitScheduler(m::SubmitSchedulerRequest),
        RegisterFramework(m::RegisterFrameworkMessage),
        ReregisterFramework(m::ReregisterFrameworkMessage),
        UnregisterFramework(m::UnregisterFrameworkMessage),
        DeactivateFramework(m::DeactivateFrameworkMessage),
        ResourceRequest(m::ResourceRequestMessage),
        LaunchTasks(m::LaunchTasksMessage),
        ReviveOffers(m::ReviveOffersMessage),
        KillTask(m::KillTaskMessage),
        StatusUpdateAcknowledgement(m::StatusUpdateAcknowledgementMessage),
        FrameworkToExecutor(m::FrameworkToExecutorMessage),
        ReconcileTasks(m::ReconcileTasksMessage),
        Authenticate(m::AuthenticateMessage),
        PongSlave(m::PongSlaveMessage),
    }
}

impl IncomingMessage {
    /// Adds the tag that came beside the message.
    pub fn with_tag(mut self, tag: Option<[u64; 2]>) -> Self {
        if let Self::ReregisterSlave(told) = &mut self {
            told.report = tag.map(Into::into);
        }
        self
    }

    /// The framework that an encoded message subscribes again, if it does. This reads only the first fields.
    pub fn resubscribed_framework(name: &str, body: &[u8]) -> Option<crate::ids::FrameworkId> {
        use proto::numbers::mesos::{framework_id, framework_info, internal::reregister_framework_message, scheduler::call};
        let mut fields = crate::Fields::new(body);
        let mut id = match name {
            "mesos.scheduler.Call" => fields.message(call::FRAMEWORK_ID).filter(|_| fields.integer(call::TYPE) == Some(scheduler::call::Type::Subscribe as i32))?,
            "mesos.internal.ReregisterFrameworkMessage" => fields.message(reregister_framework_message::FRAMEWORK)?.message(framework_info::ID)?,
            _ => return None,
        };
        id.string(framework_id::VALUE).map(Into::into)
    }
}

/// A message that has to wait. Decoded, it could take a thousand times as much memory.
#[derive(Debug, PartialEq)]
pub(crate) struct EncodedMessage {
    name: &'static str,
    pub(crate) body: bytes::Bytes,
}

impl EncodedMessage {
    pub(crate) fn new(message: &IncomingMessage) -> Self {
        Self { name: message.name(), body: message.encode_to_vec().into_boxed_slice().into() }
    }

    /// The bytes are those of a valid message, so the pong, which the master ignores, is never returned.
    pub(crate) fn decode(&self) -> IncomingMessage {
        IncomingMessage::decode(self.name, &self.body).and_then(Result::ok).unwrap_or_else(|| m::PongSlaveMessage {}.into())
    }
}

proto::message_set! {
    /// A message to send.
    OutgoingMessage {
        SubmitSchedulerResponse(m::SubmitSchedulerResponse),
        FrameworkRegistered(m::FrameworkRegisteredMessage),
        FrameworkReregistered(m::FrameworkReregisteredMessage),
        FrameworkError(m::FrameworkErrorMessage),
        ResourceOffers(crate::offers::Offers),
        RescindResourceOffer(m::RescindResourceOfferMessage),
        InverseOffers(m::InverseOffersMessage),
        RescindInverseOffer(m::RescindInverseOfferMessage),
        StatusUpdate(m::StatusUpdateMessage),
        UpdateOperationStatus(m::UpdateOperationStatusMessage),
        LostSlave(m::LostSlaveMessage),
        ExitedExecutor(m::ExitedExecutorMessage),
        ExecutorToFramework(m::ExecutorToFrameworkMessage),
        PingSlave(m::PingSlaveMessage),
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
        AcknowledgeOperationStatus(m::AcknowledgeOperationStatusMessage),
        ReconcileOperations(m::ReconcileOperationsMessage),
        StatusUpdateAcknowledgement(m::StatusUpdateAcknowledgementMessage),
        Shutdown(m::ShutdownMessage),
        DrainSlave(m::DrainSlaveMessage),
        DestroyExecutor(validation::destroy_executor::DestroyExecutor),
    }
}

impl OutgoingMessage {
    /// What to send beside the message.
    pub fn tag(&self) -> Option<[u64; 2]> {
        match self {
            Self::SlaveReregistered(answer) => answer.report.map(Into::into),
            Self::RunTask(launch) => launch.report.map(Into::into),
            Self::RunTaskGroup(launch) => launch.report.map(Into::into),
            _ => None,
        }
    }
}
