//! The ways to schedulers: event streams over HTTP, and the queues of drivers that have reconciled (upstream:
//! src/common/http.hpp `StreamingHttpConnection`).

use std::collections::{BTreeMap, BTreeSet, HashMap};

use libprocess::Node;
use libprocess::http::Response;
use master_core::dispatch::Source;
use master_core::ids::{ConnectionId, Pid};
use master_core::reconciliation::{Destination, Reconciliation};
use master_core::{ContentType, Effect, Event, NewStream};
use tokio::sync::oneshot;

use crate::intake;
use crate::logins::Followed;
use crate::outlet::Outlet;
use crate::shell::{Handle, PeerInput};
use crate::transport::Transport;

struct Stream {
    outlet: Outlet,
    source: Source,
    /// Dropped with the stream, which ends the task that watches the client.
    _watched: oneshot::Sender<()>,
    _login: Followed,
}

/// The open streams.
#[derive(Default)]
pub struct Streams {
    open: HashMap<ConnectionId, Stream>,
    /// The outlets that may have a queue. A driver has an outlet only while it is in here.
    busy: BTreeMap<Source, Outlet>,
}

impl Streams {
    /// Opens a stream and gives the answer that carries it. When the scheduler goes or does not read, `shell` is told.
    pub fn open(&mut self, stream: NewStream, shell: &Handle) -> Response {
        let (transport, response) = Transport::stream(match stream.content_type {
            ContentType::Json => http_api::ContentType::Json,
            ContentType::Protobuf => http_api::ContentType::Protobuf,
        });
        let response = response.with_header(libprocess::http::HeaderName::from_static("mesos-stream-id"), &stream.stream_id);
        let outlet = Outlet::new("an HTTP scheduler".to_owned(), transport, shell.delays().clone());
        let login = shell.logins.follow(&stream, shell.inputs().clone());
        let (source, connection) = (Source::Stream(stream.stream_id.into()), stream.connection);
        let (watched, ended) = oneshot::channel();
        self.open.insert(connection, Stream { outlet: outlet.clone(), source: source.clone(), _watched: watched, _login: login });
        let shell = shell.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = outlet.ended() => shell.after_calls_of(&source.clone(), move |shell| {
                    shell.deliver(source, PeerInput::Event(Event::StreamClosed { connection }));
                }),
                _ = ended => {}
            }
        });
        response
    }

    /// The outlet of an open stream.
    pub fn outlet(&self, connection: ConnectionId) -> Option<&Outlet> {
        self.open.get(&connection).map(|stream| &stream.outlet)
    }

    /// Executes an [`Effect::StreamEvent`].
    pub fn send(&mut self, connection: ConnectionId, event: &Effect) {
        if let Some(stream) = self.open.get(&connection)
            && stream.outlet.send_effect(event)
        {
            self.busy.insert(stream.source.clone(), stream.outlet.clone());
        }
    }

    /// The outlet that messages to a driver must pass, because they would otherwise overtake a reconciliation.
    pub fn queue_of(&self, driver: &Pid) -> Option<&Outlet> {
        if self.busy.is_empty() {
            return None;
        }
        self.busy.get(&Source::Process(driver.clone()))
    }

    /// Executes an [`Effect::Reconcile`].
    pub fn reconcile(&mut self, to: Destination, updates: Box<Reconciliation>, node: &Node, shell: &Handle) {
        let outlet = match &to {
            Destination::Stream(connection) => {
                let Some(stream) = self.open.get(connection) else { return };
                self.busy.entry(stream.source.clone()).or_insert_with(|| stream.outlet.clone())
            }
            Destination::Driver(pid) => {
                let Some(upid) = intake::upid_of(pid) else { return };
                let transport = Transport::Driver { node: node.clone(), to: upid };
                let new = || Outlet::new(format!("the scheduler at {pid}"), transport, shell.delays().clone());
                self.busy.entry(Source::Process(pid.clone())).or_insert_with(new)
            }
        };
        outlet.reconcile(to, updates);
    }

    /// Ends a stream after what is queued.
    pub fn close(&mut self, connection: ConnectionId) {
        if let Some(stream) = self.open.remove(&connection) {
            self.busy.remove(&stream.source);
            stream.outlet.close();
        }
    }

    /// The schedulers whose calls must wait until more of their events are written.
    pub fn held(&mut self) -> BTreeSet<Source> {
        let mut held = BTreeSet::new();
        self.busy.retain(|source, outlet| {
            let holds = outlet.holds_calls();
            held.extend((holds == Some(true)).then(|| source.clone()));
            holds.is_some()
        });
        held
    }
}

/// A master that has lost leadership sends no more updates.
impl Drop for Streams {
    fn drop(&mut self) {
        self.busy.values().for_each(Outlet::end);
        self.open.values().for_each(|stream| stream.outlet.close());
    }
}
