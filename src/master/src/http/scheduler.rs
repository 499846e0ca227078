//! `/api/v1/scheduler` up to the point where a call is well-formed; what it does is the core's business
//! (upstream: src/master/http.cpp `Master::Http::scheduler`).

use std::sync::Arc;

use http_api::{ContentType, negotiate, parse_call};
use libprocess::http::observe::Purpose;
use libprocess::http::{Request, Response, header};
use master_core::dispatch::Source;
use master_core::ids::Principal;
use master_core::{Event, NewStream};
use prost::Message as _;
use proto::evolve::devolve_scheduler_call;
use proto::mesos::scheduler::{Call, call};
use proto::mesos::{FrameworkId, FrameworkInfo, v1};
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
        parse_call(content_type, body).map(summarized)
    });
    let (call, wire) = match parsed.await {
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
    let source = stream_id.as_deref().map_or(Source::Client(client), |id| Source::Stream(id.into()));
    let resubscribes = call.framework_id.as_ref().filter(|_| subscribes && stream_id.is_none()).map(Into::into);
    let size = wire.len() + 2 * stream_id.as_ref().map_or(0, String::len);
    let event = move |request| {
        drop(allowance);
        // These bytes were encoded from a valid call.
        let call = Box::new(Call::decode(wire.as_slice()).unwrap_or_default());
        Event::SchedulerCall { client, request, call, stream_id, stream, principal }
    };
    context.handle.request(Origin { source, resubscribes }, size, turn, event).await
}

/// The fields of a call that are needed before its turn, and the whole call in v0's encoding.
fn summarized(call: v1::scheduler::Call) -> (Call, Vec<u8>) {
    let subscribe = call.subscribe.as_ref().map(|subscribe| call::Subscribe {
        framework_info: FrameworkInfo { name: subscribe.framework_info.name.clone(), ..FrameworkInfo::default() },
        ..call::Subscribe::default()
    });
    // Only a subscription is encoded differently in the two versions.
    let wire = if subscribe.is_some() { devolve_scheduler_call(&call).encode_to_vec() } else { call.encode_to_vec() };
    let framework_id = call.framework_id.map(|id| FrameworkId { value: id.value });
    (Call { r#type: call.r#type, framework_id, subscribe, ..Call::default() }, wire)
}
