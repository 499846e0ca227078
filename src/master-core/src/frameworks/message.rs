//! What a framework is told, in the form of its transport (upstream: src/internal/evolve.cpp and
//! `Framework::send` in src/master/master.hpp).

use prost::Message as _;
use proto::mesos::OperationStatus;
use proto::mesos::internal as m;
use proto::mesos::scheduler::{Event, event};

use crate::ids::names_a_process;
use crate::message::OutgoingMessage;

/// A message to a framework.
#[derive(Clone, Debug)]
pub(crate) enum FrameworkMessage {
    Registered(m::FrameworkRegisteredMessage),
    Reregistered(m::FrameworkReregisteredMessage),
    Error(String),
    Offers(crate::offers::Offers),
    Rescind(m::RescindResourceOfferMessage),
    InverseOffers(m::InverseOffersMessage),
    RescindInverse(m::RescindInverseOfferMessage),
    Update(Box<m::StatusUpdateMessage>),
    LostAgent(m::LostSlaveMessage),
    ExitedExecutor(m::ExitedExecutorMessage),
    Message(m::ExecutorToFrameworkMessage),
    OperationStatus(Box<OperationStatus>),
}

impl FrameworkMessage {
    /// The type of the event, also for counting when it goes to a driver.
    pub(crate) fn event_type(&self) -> event::Type {
        match self {
            Self::Registered(_) | Self::Reregistered(_) => event::Type::Subscribed,
            Self::Error(_) => event::Type::Error,
            Self::Offers(_) => event::Type::Offers,
            Self::Rescind(_) => event::Type::Rescind,
            Self::InverseOffers(_) => event::Type::InverseOffers,
            Self::RescindInverse(_) => event::Type::RescindInverseOffer,
            Self::Update(_) => event::Type::Update,
            Self::LostAgent(_) | Self::ExitedExecutor(_) => event::Type::Failure,
            Self::Message(_) => event::Type::Message,
            Self::OperationStatus(_) => event::Type::UpdateOperationStatus,
        }
    }

    /// The form that a v0 driver gets.
    pub(crate) fn into_legacy(self) -> OutgoingMessage {
        match self {
            Self::Registered(message) => message.into(),
            Self::Reregistered(message) => message.into(),
            Self::Error(message) => m::FrameworkErrorMessage { message }.into(),
            Self::Offers(message) => message.into(),
            Self::Rescind(message) => message.into(),
            Self::InverseOffers(message) => message.into(),
            Self::RescindInverse(message) => message.into(),
            Self::Update(message) => OutgoingMessage::StatusUpdate(message),
            Self::LostAgent(message) => message.into(),
            Self::ExitedExecutor(message) => message.into(),
            Self::Message(message) => message.into(),
            Self::OperationStatus(status) => {
                m::UpdateOperationStatusMessage { status: *status, ..Default::default() }.into()
            }
        }
    }

    /// The form that an event stream carries.
    pub(crate) fn into_event(self, heartbeat_seconds: f64) -> Vec<u8> {
        let mut event = Event { r#type: Some(self.event_type() as i32), ..Event::default() };
        match self {
            Self::Registered(m::FrameworkRegisteredMessage { framework_id, master_info })
            | Self::Reregistered(m::FrameworkReregisteredMessage { framework_id, master_info }) => {
                event.subscribed = Some(event::Subscribed {
                    framework_id,
                    heartbeat_interval_seconds: Some(heartbeat_seconds),
                    master_info: Some(master_info),
                });
            }
            Self::Error(message) => event.error = Some(event::Error { message }),
            Self::Offers(message) => {
                let mut writer = proto::Writer::from(event.encode_to_vec());
                message.encode(&mut writer);
                return writer.finish();
            }
            Self::Rescind(message) => event.rescind = Some(event::Rescind { offer_id: message.offer_id }),
            Self::InverseOffers(message) => {
                event.inverse_offers = Some(event::InverseOffers { inverse_offers: message.inverse_offers });
            }
            Self::RescindInverse(message) => {
                event.rescind_inverse_offer =
                    Some(event::RescindInverseOffer { inverse_offer_id: message.inverse_offer_id });
            }
            Self::Update(message) => event.update = Some(update(*message)),
            Self::LostAgent(message) => {
                event.failure =
                    Some(event::Failure { slave_id: Some(message.slave_id), executor_id: None, status: None });
            }
            Self::ExitedExecutor(message) => {
                event.failure = Some(event::Failure {
                    slave_id: Some(message.slave_id),
                    executor_id: Some(message.executor_id),
                    status: Some(message.status),
                });
            }
            Self::Message(message) => {
                event.message = Some(event::Message {
                    slave_id: message.slave_id,
                    executor_id: message.executor_id,
                    data: message.data,
                });
            }
            Self::OperationStatus(status) => {
                event.update_operation_status = Some(event::UpdateOperationStatus { status: *status });
            }
        }
        event.encode_to_vec()
    }
}

/// The status of an event repeats the ids and time of the outer update, and bears its uuid only if the
/// update must be acknowledged.
fn update(message: m::StatusUpdateMessage) -> event::Update {
    let acknowledgeable = message.pid.as_deref().is_some_and(names_a_process);
    let update = message.update;
    let mut status = update.status;
    if update.slave_id.is_some() {
        status.slave_id = update.slave_id;
    }
    if update.executor_id.is_some() {
        status.executor_id = update.executor_id;
    }
    status.timestamp = Some(update.timestamp);
    status.uuid = update.uuid.filter(|uuid| acknowledgeable && !uuid.is_empty());
    event::Update { status }
}
