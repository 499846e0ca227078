//! The schedulers' event streams over HTTP: records encoded once, sent without waiting (upstream:
//! src/common/http.hpp `StreamingHttpConnection`).

use std::collections::HashMap;

use http_api::recordio;
use libprocess::http::{BodySender, Response};
use master_core::ids::ConnectionId;
use master_core::{ContentType, Event, NewStream};
use proto::descriptor::MessageDescriptor;
use proto::json;
use tokio::sync::oneshot;

use crate::backlog::{Backlog, MAX_RECORDS};
use crate::shell::{Input, Inputs};

struct Stream {
    sender: BodySender,
    backlog: Backlog,
    content_type: ContentType,
    /// Dropped with the stream, which ends the task that watches the client.
    _watched: oneshot::Sender<()>,
}

/// The open streams.
#[derive(Default)]
pub struct Streams {
    open: HashMap<ConnectionId, Stream>,
}

/// The media type of a stream's records.
pub fn media_type(content_type: ContentType) -> &'static str {
    match content_type {
        ContentType::Json => "application/json",
        ContentType::Protobuf => "application/x-protobuf",
    }
}

/// One event as a record. v0 and v1 events have the same bytes; JSON needs the v1 names.
fn record(event: &[u8], content_type: ContentType) -> bytes::Bytes {
    match content_type {
        ContentType::Protobuf => recordio::encode(event),
        ContentType::Json => {
            let mut text = String::new();
            if let Some(descriptor) = MessageDescriptor::find("mesos.v1.scheduler.Event") {
                json::print_wire(&mut text, descriptor, event, false);
            }
            recordio::encode(text.as_bytes())
        }
    }
}

impl Streams {
    /// Opens a stream and gives the answer that carries it. When the scheduler goes, `inputs` is told.
    pub fn open(&mut self, stream: NewStream, inputs: &Inputs) -> Response {
        let (sender, response) = Response::stream(media_type(stream.content_type), MAX_RECORDS);
        let response = response.with_header(libprocess::http::HeaderName::from_static("mesos-stream-id"), &stream.stream_id);
        let (watch, inputs, connection) = (sender.clone(), inputs.clone(), stream.connection);
        let (watched, ended) = oneshot::channel();
        tokio::spawn(async move {
            tokio::select! {
                () = watch.closed() => {
                    let _ = inputs.send(Input::Event(Event::StreamClosed { connection })).await;
                }
                _ = ended => {}
            }
        });
        self.open.insert(stream.connection, Stream { sender, backlog: Backlog::default(), content_type: stream.content_type, _watched: watched });
        response
    }

    /// Queues an event. `false`: the scheduler is gone or too slow, and the stream is closed.
    pub fn send(&mut self, connection: ConnectionId, event: &[u8]) -> bool {
        let Some(stream) = self.open.get(&connection) else { return true };
        let record = stream.backlog.count(record(event, stream.content_type));
        let sent = record.is_some_and(|record| stream.sender.try_send(record).is_ok());
        if !sent {
            self.open.remove(&connection);
        }
        sent
    }

    /// Ends a stream after what is queued.
    pub fn close(&mut self, connection: ConnectionId) {
        self.open.remove(&connection);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_burst_as_long_as_a_reconciliation_of_many_tasks_waits_for_the_scheduler() {
        let (inputs, _inbox) = tokio::sync::mpsc::channel(1);
        let mut streams = Streams::default();
        let connection = ConnectionId(1);
        let new = NewStream { connection, stream_id: "s".to_owned(), content_type: ContentType::Json };
        let _response = streams.open(new, &inputs);
        assert!((0..100_000).all(|_| streams.send(connection, &[])));
    }
}
