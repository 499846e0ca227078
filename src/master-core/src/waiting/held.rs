//! A call in the form in which it arrived, so that it can be handled later.

use std::borrow::Cow;
use std::net::SocketAddr;

use prost::Message as _;
use proto::mesos::offer::{Operation, operation};
use proto::mesos::scheduler::{Call, call};
use proto::mesos::{FrameworkInfo, OfferId};

use crate::event::NewStream;
use crate::ids::{ConnectionId, FrameworkId, Pid, Principal, RequestId};
use crate::message::{EncodedMessage, IncomingMessage};

/// The fields of [`Event::SchedulerCall`](crate::Event::SchedulerCall).
#[derive(Debug)]
pub(crate) struct HttpCall<C = Box<Call>> {
    pub(crate) client: SocketAddr,
    pub(crate) request: RequestId,
    pub(crate) call: C,
    pub(crate) stream_id: Option<String>,
    pub(crate) stream: Option<NewStream>,
    pub(crate) principal: Option<Principal>,
}

/// A call, or the disconnection that follows a scheduler's last call.
#[derive(Debug)]
pub(crate) enum Held<C = Box<Call>, M = IncomingMessage> {
    Http(HttpCall<C>),
    /// A message that has passed `--rate_limits`.
    Message {
        from: Pid,
        message: M,
        principal: Option<Principal>,
    },
    Exited(Pid),
    StreamClosed(ConnectionId),
}

impl Held {
    fn call(&self) -> Option<&Call> {
        match self {
            Self::Http(HttpCall { call, .. })
            | Self::Message {
                message: IncomingMessage::Call(call),
                ..
            } => Some(call),
            Self::Message { .. } | Self::Exited(_) | Self::StreamClosed(_) => None,
        }
    }

    /// The offers and operations of an ACCEPT, or of the older message with the same meaning.
    pub(crate) fn launches(&self) -> Option<(&[OfferId], Cow<'_, [Operation]>)> {
        if let Self::Message {
            message: IncomingMessage::LaunchTasks(message),
            ..
        } = self
        {
            let launch = Operation {
                r#type: Some(operation::Type::Launch as i32),
                launch: Some(operation::Launch {
                    task_infos: message.tasks.clone(),
                }),
                ..Operation::default()
            };
            return Some((&message.offer_ids, Cow::Owned(vec![launch])));
        }
        let accept = self
            .call()
            .filter(|call| call.r#type() == call::Type::Accept)?
            .accept
            .as_ref()?;
        Some((&accept.offer_ids, Cow::Borrowed(&accept.operations)))
    }

    /// The offers that the call accepts.
    pub(super) fn offers(&self) -> &[OfferId] {
        match self {
            Self::Message {
                message: IncomingMessage::LaunchTasks(message),
                ..
            } => &message.offer_ids,
            _ => self
                .call()
                .and_then(|call| call.accept.as_ref())
                .map_or(&[], |accept| &accept.offer_ids),
        }
    }

    /// The framework that a SUBSCRIBE names.
    pub(super) fn resubscribes(&self) -> Option<FrameworkId> {
        let info: &FrameworkInfo = match self {
            Self::Message {
                message: IncomingMessage::ReregisterFramework(message),
                ..
            } => &message.framework,
            _ => {
                &self
                    .call()
                    .filter(|call| call.r#type() == call::Type::Subscribe)?
                    .subscribe
                    .as_ref()?
                    .framework_info
            }
        };
        info.id.as_ref().map(FrameworkId::from)
    }

    pub(super) fn encode(self) -> Encoded {
        self.map(
            |call| call.encode_to_vec(),
            |message| EncodedMessage::new(&message),
        )
    }
}

/// A call in a queue. Decoded, it could take a thousand times as much memory.
pub(super) type Encoded = Held<Vec<u8>, EncodedMessage>;

impl<C, M> Held<C, M> {
    fn map<D, N>(
        self,
        of_call: impl FnOnce(C) -> D,
        of_message: impl FnOnce(M) -> N,
    ) -> Held<D, N> {
        match self {
            Self::Http(http) => Held::Http(HttpCall {
                client: http.client,
                request: http.request,
                call: of_call(http.call),
                stream_id: http.stream_id,
                stream: http.stream,
                principal: http.principal,
            }),
            Self::Message {
                from,
                message,
                principal,
            } => Held::Message {
                from,
                message: of_message(message),
                principal,
            },
            Self::Exited(pid) => Held::Exited(pid),
            Self::StreamClosed(connection) => Held::StreamClosed(connection),
        }
    }
}

impl Encoded {
    pub(super) fn decode(self) -> Held {
        // These bytes were encoded from a valid call.
        self.map(
            |call| Box::new(Call::decode(call.as_slice()).unwrap_or_default()),
            |message| message.decode(),
        )
    }

    /// The size in bytes. `None` for a disconnection, which is never refused.
    pub(super) fn size(&self) -> Option<usize> {
        match self {
            Self::Http(http) => Some(http.call.len()),
            Self::Message { message, .. } => Some(message.body.len()),
            Self::Exited(_) | Self::StreamClosed(_) => None,
        }
    }
}
