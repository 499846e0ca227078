//! `/api/v1/scheduler` up to the point where a call is well-formed; what it does is the core's business
//! (upstream: src/master/http.cpp `Master::Http::scheduler`).

use std::sync::Arc;

use http_api::{ContentType, check_call, negotiate};
use libprocess::http::observe::Purpose;
use libprocess::http::{Request, Response, header};
use master_core::dispatch::Source;
use master_core::ids::Principal;
use master_core::{Event, NewStream};
use prost::Message as _;
use proto::evolve::devolve_scheduler_call;
use proto::mesos::scheduler::{Call, call};
use proto::mesos::{FrameworkId, v1};
use record::Field;

use super::{Context, decoding, posted, recovered, refused};
use crate::shell::Origin;

/// The header in which a call names its subscription.
pub const STREAM_ID: &str = "mesos-stream-id";

/// Answers one call.
pub async fn api(context: Arc<Context>, mut request: Request) -> Response {
    if let Err(response) = recovered(&context, &request).and_then(|_| posted(&request)) {
        return response;
    }
    let content_type = match negotiate::content_type(request.header(header::CONTENT_TYPE)) {
        Ok(content_type) => content_type,
        Err(rejection) => return refused(rejection),
    };
    let stream_id = request.header(STREAM_ID).map(str::to_owned);
    // A scheduler's calls stay in the order in which they came, on however many connections.
    let allowance = context.allowances.take(stream_id.as_deref(), request.body.len()).await;
    let turn = context.turns.next(stream_id.as_deref().unwrap_or_default()).await;
    let parsing = context.decoding.scheduler_turn(&request.body, context.handle.delays()).await;
    let parsed = decoding::run(&request.body, move |body| {
        let _parsing = parsing;
        let mut unknown = proto::UnknownFields::default();
        check_call::<v1::scheduler::Call>(content_type, body, &mut unknown).map(|wire| (summarized(&wire), unknown))
    });
    let ((call, wire), unknown) = match parsed.await {
        Ok(parsed) => parsed,
        Err(rejection) => return refused(rejection),
    };
    let subscribes = call.r#type() == call::Type::Subscribe && call.subscribe.is_some();
    let needs_accept = subscribes || call.r#type() == call::Type::ReconcileOperations;
    let mut accepted = ContentType::Json;
    if needs_accept {
        match negotiate::accept(|media_type| request.accepts(media_type)) {
            Ok(content_type) => accepted = content_type,
            Err(rejection) => return refused(rejection),
        }
    }
    let stream = subscribes.then(|| NewStream {
        connection: context.handle.connection_id(),
        stream_id: uuid::Uuid::new_v4().to_string(),
        content_type: match accepted {
            ContentType::Protobuf => master_core::ContentType::Protobuf,
            ContentType::Json | ContentType::RecordIo => master_core::ContentType::Json,
        },
        claims: request.principal.as_ref().map(|principal| principal.claims.clone().into()).unwrap_or_default(),
    });
    let principal = request.principal.as_ref().map(|principal| Principal { value: principal.value.clone() });
    request.describe(Purpose::HandedOn, &[&(Field::Call, call.r#type().as_str_name()), &call.framework_id]);
    if content_type == ContentType::Json {
        context.spelling.check(&request, &call, stream.as_ref().map(|stream| &stream.stream_id).or(stream_id.as_ref()));
    }
    // The body counts against the limit for all uploads.
    request.body = bytes::Bytes::new();
    let client = request.client;
    context.handle.dropped_fields.record(&unknown, format_args!("the {} call from {client}", call.r#type().as_str_name()));
    let source = stream_id.as_deref().map_or(Source::Client(client), |id| Source::Stream(id.into()));
    let resubscribes = call.framework_id.as_ref().filter(|_| subscribes && stream_id.is_none()).map(Into::into);
    let size = wire.len() + 2 * stream_id.as_ref().map_or(0, String::len);
    let own_stream = stream.as_ref().map(|stream| &stream.stream_id).or(stream_id.as_ref()).cloned();
    let event = move |request| {
        drop(allowance);
        // These bytes are those of a valid call.
        let mut call = Box::<Call>::default();
        if call.merge(wire.as_slice()).is_err() {
            call.clear();
        }
        Event::SchedulerCall { client, request, call, stream_id, stream, principal }
    };
    let response = context.handle.request(Origin { source, resubscribes }, size, turn, event).await;
    if let Some(stream_id) = own_stream.filter(|_| response.status.is_success()) {
        context.handle.logins.record(&stream_id, request.login());
    }
    response
}

/// The fields of a call that are needed before its turn, with their numbers in the schema.
#[derive(prost::Message)]
pub(super) struct Summary {
    #[prost(message, optional, tag = "1")]
    pub(super) framework_id: Option<FrameworkId>,
    #[prost(enumeration = "call::Type", optional, tag = "2")]
    pub(super) r#type: Option<i32>,
    #[prost(message, optional, boxed, tag = "3")]
    pub(super) subscribe: Option<Box<v1::scheduler::call::Subscribe>>,
}

/// The summary of a valid call, and a copy of the call in v0's encoding.
fn summarized(wire: &[u8]) -> (Summary, Vec<u8>) {
    let mut summary = Summary::decode(wire).unwrap_or_default();
    // Only a subscription is encoded differently in the two versions.
    let Some(subscribe) = &mut summary.subscribe else { return (summary, wire.to_vec()) };
    // The rest can be large once it is decoded.
    let name = std::mem::take(&mut **subscribe).framework_info.name;
    subscribe.framework_info.name = name;
    (summary, devolve_scheduler_call(&v1::scheduler::Call::decode(wire).unwrap_or_default()).encode_to_vec())
}
