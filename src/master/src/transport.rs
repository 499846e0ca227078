//! The two ways to a client: an HTTP event stream, and libprocess messages to a scheduler driver.

use bytes::Bytes;
use http_api::{ContentType, recordio};
use libprocess::http::{BodySender, Response};
use libprocess::{Node, Upid};
use master_core::dispatch::WINDOW;
use master_core::{Effect, OutgoingMessage};
use proto::descriptor::MessageDescriptor;
use proto::json;

use crate::backlog::Backlog;

/// Few events are more than this many times as long in JSON as in protobuf.
const JSON_EXPANSION: usize = 4;

/// A record of this length is framed in place, because a copy would need new pages.
const LARGE: usize = 64 << 10;

/// An encoded event or message.
#[derive(Clone, Debug)]
pub struct Record {
    /// The name of a libprocess message; empty on a stream.
    name: &'static str,
    pub body: Bytes,
}

impl From<Bytes> for Record {
    fn from(body: Bytes) -> Self {
        Self { name: "", body }
    }
}

impl From<&OutgoingMessage> for Record {
    fn from(message: &OutgoingMessage) -> Self {
        Self {
            name: message.name(),
            body: message.encode_to_vec().into(),
        }
    }
}

/// See the module's documentation.
pub enum Transport {
    Stream {
        sender: BodySender,
        backlog: Backlog,
        content_type: ContentType,
    },
    Driver {
        node: Node,
        to: Upid,
    },
}

impl Transport {
    /// A new event stream, and the response that carries it.
    pub fn stream(content_type: ContentType) -> (Self, Response) {
        // The backlog limits the records long before this does.
        let (sender, response) = Response::stream(content_type.as_str(), 2 * WINDOW);
        (
            Self::Stream {
                sender,
                backlog: Backlog::default(),
                content_type,
            },
            response,
        )
    }

    /// The record for an [`Effect::StreamEvent`] or an [`Effect::Send`].
    pub fn encode(&self, effect: &Effect) -> Option<Record> {
        let event = match effect {
            Effect::Send { message, .. } => return Some(message.into()),
            Effect::StreamEvent { event, .. } => event,
            _ => return None,
        };
        if !matches!(
            self,
            Self::Stream {
                content_type: ContentType::Json,
                ..
            }
        ) {
            return Some(recordio::encode(event).into());
        }
        // v0 and v1 events have the same bytes; JSON needs the v1 names.
        let mut text = String::with_capacity(JSON_EXPANSION * event.len());
        json::print_wire(
            &mut text,
            MessageDescriptor::find("mesos.v1.scheduler.Event")?,
            event,
            false,
        );
        if text.len() < LARGE {
            return Some(recordio::encode(text.as_bytes()).into());
        }
        text.insert_str(0, &format!("{}\n", text.len()));
        Some(Bytes::from(text.into_bytes().into_boxed_slice()).into())
    }

    /// Hands records to the network thread without waiting. Returns false if the client is gone.
    pub fn write(&self, records: impl IntoIterator<Item = Record>) -> bool {
        let mut records = records.into_iter();
        match self {
            Self::Stream {
                sender, backlog, ..
            } => records.all(|record| sender.try_send(backlog.count(record.body)).is_ok()),
            Self::Driver { node, to } => {
                let mut sending = node.sending();
                records.for_each(|record| {
                    sending.send("master".to_owned(), to, record.name, record.body)
                });
                true
            }
        }
    }

    /// Whether [`WINDOW`] bytes are waiting for the socket.
    pub fn is_full(&self) -> bool {
        match self {
            Self::Stream { backlog, .. } => backlog.is_full(),
            Self::Driver { node, to } => node.unwritten(to.address) >= WINDOW,
        }
    }

    /// Whether the link to a driver has broken. Messages can still be sent, on temporary connections.
    pub fn is_broken(&self) -> bool {
        matches!(self, Self::Driver { node, to } if !node.is_linked(to.address))
    }

    /// Completes when it is not full.
    pub async fn has_room(&self) {
        match self {
            Self::Stream { backlog, .. } => backlog.has_room().await,
            Self::Driver { node, to } => node.drained(to.address, WINDOW).await,
        }
    }

    /// Closes a stream's connection at once. A driver keeps its link.
    pub fn disconnect(&self) {
        if let Self::Stream { sender, .. } = self {
            sender.disconnect();
        }
    }

    /// Completes when the client has closed its stream.
    pub async fn closed(&self) {
        match self {
            Self::Stream { sender, .. } => sender.closed().await,
            Self::Driver { .. } => std::future::pending().await,
        }
    }
}
