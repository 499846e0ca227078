//! The messages of the log (upstream: src/messages/log.proto).

use bytes::Bytes;
use prost::{Message, Name};
use proto::mesos::internal::log::{
    Action, LearnedMessage, PromiseRequest, PromiseResponse, RecoverRequest, RecoverResponse, WriteRequest, WriteResponse,
};

use crate::{Request, Response};

/// What comes to a replica.
pub enum Incoming {
    Request(Request),
    Learned(Action),
}

impl Incoming {
    /// Proposals and positions count up from 0. One near the end, once stored, could never be outbid.
    pub fn is_plausible(&self) -> bool {
        let highest = match self {
            Incoming::Request(Request::Promise(promise)) => promise.proposal.max(promise.position()),
            Incoming::Request(Request::Write(write)) => write.proposal.max(write.position),
            Incoming::Request(Request::Recover(_)) => 0,
            Incoming::Learned(action) => action.promised.max(action.performed()).max(action.position),
        };
        highest < 1 << 62
    }
}

fn encoded<M: Message + Name>(message: &M) -> (String, Bytes) {
    (proto::full_name::<M>(), message.encode_to_vec().into())
}

fn decoded<M: Message + Name + Default>(name: &str, body: &Bytes) -> Option<M> {
    (name == proto::full_name::<M>()).then(|| proto::decode(body.clone()).ok()).flatten()
}

/// The name and bytes of a request.
pub fn request(request: &Request) -> (String, Bytes) {
    match request {
        Request::Promise(message) => encoded(message),
        Request::Write(message) => encoded(message),
        Request::Recover(message) => encoded(message),
    }
}

/// The name and bytes of an answer.
pub fn response(response: &Response) -> (String, Bytes) {
    match response {
        Response::Promise(message) => encoded(message),
        Response::Write(message) => encoded(message),
        Response::Recover(message) => encoded(message),
    }
}

/// The name and bytes of the notice that something is agreed on.
pub fn learned(action: Action) -> (String, Bytes) {
    encoded(&LearnedMessage { action })
}

/// What was sent to a replica; none if it makes no sense.
pub fn incoming(name: &str, body: &Bytes) -> Option<Incoming> {
    if let Some(message) = decoded::<PromiseRequest>(name, body) {
        return Some(Incoming::Request(Request::Promise(message)));
    } else if let Some(message) = decoded::<WriteRequest>(name, body) {
        return Some(Incoming::Request(Request::Write(message)));
    } else if let Some(message) = decoded::<RecoverRequest>(name, body) {
        return Some(Incoming::Request(Request::Recover(message)));
    }
    decoded::<LearnedMessage>(name, body).map(|message| Incoming::Learned(message.action))
}

/// What was answered to a request.
pub fn answer(name: &str, body: &Bytes) -> Option<Response> {
    if let Some(message) = decoded::<PromiseResponse>(name, body) {
        return Some(Response::Promise(message));
    } else if let Some(message) = decoded::<WriteResponse>(name, body) {
        return Some(Response::Write(message));
    }
    decoded::<RecoverResponse>(name, body).map(Response::Recover)
}
