//! The events of a subscription, each with its content.

use super::types::scheduler::{self, event};
use super::types::{InverseOffer, Offer, OfferId, OperationStatus, TaskState, TaskStatus};

/// What a scheduler is told. Heartbeats and events of unknown types are left out.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Event {
    /// Calls work from here on. Updates may have been missed: reconcile. Store the id to survive a restart.
    Subscribed(Box<event::Subscribed>),
    /// Why the subscription broke, or an attempt failed. Forget all offers; the client tries again.
    Disconnected(String),
    /// Accept or decline each.
    Offers(Vec<Offer>),
    /// Forget this offer.
    Rescind(OfferId),
    /// Agents will go down for maintenance. Accept or decline each.
    InverseOffers(Vec<InverseOffer>),
    /// Forget this inverse offer.
    RescindInverseOffer(OfferId),
    /// Acknowledge it once it is handled. It may come twice.
    Update(Box<TaskStatus>),
    /// The same for an operation that has an id.
    OperationUpdate(Box<OperationStatus>),
    /// Data from an executor.
    Message(event::Message),
    /// An agent was lost or an executor ended. Their tasks get updates of their own.
    Failure(event::Failure),
}

impl Event {
    pub(super) fn of(sent: scheduler::Event) -> Option<Self> {
        use event::Type;
        Some(match sent.r#type() {
            Type::Subscribed => Self::Subscribed(Box::new(sent.subscribed?)),
            Type::Offers => Self::Offers(sent.offers?.offers),
            Type::Rescind => Self::Rescind(sent.rescind?.offer_id),
            Type::InverseOffers => Self::InverseOffers(sent.inverse_offers?.inverse_offers),
            Type::RescindInverseOffer => {
                Self::RescindInverseOffer(sent.rescind_inverse_offer?.inverse_offer_id)
            }
            Type::Update => Self::Update(Box::new(sent.update?.status)),
            Type::UpdateOperationStatus => {
                Self::OperationUpdate(Box::new(sent.update_operation_status?.status))
            }
            Type::Message => Self::Message(sent.message?),
            Type::Failure => Self::Failure(sent.failure?),
            Type::Error | Type::Heartbeat | Type::Unknown => return None,
        })
    }
}

/// Whether the master counts a task in this state as ended. An unreachable or unknown task may come back.
pub fn is_terminal(state: TaskState) -> bool {
    state.is_terminal()
}
