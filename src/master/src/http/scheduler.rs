//! `/api/v1/scheduler` up to the point where a call is well-formed; what it does is the core's business
//! (upstream: src/master/http.cpp `Master::Http::scheduler`).

use std::sync::Arc;

use http_api::{ContentType, negotiate, parse_call};
use libprocess::http::observe::Purpose;
use libprocess::http::{Request, Response, header};
use master_core::ids::Principal;
use master_core::{Event, NewStream};
use proto::evolve::devolve_scheduler_call;
use proto::mesos::v1::scheduler::{Call, call};
use record::Field;

use super::{Context, posted, recovered, refused};

/// Answers one call.
pub async fn api(context: Arc<Context>, request: Request) -> Response {
    if let Err(response) = recovered(&context, &request).and_then(|_| posted(&request)) {
        return response;
    }
    let content_type = match negotiate::content_type(request.header(header::CONTENT_TYPE)) {
        Ok(content_type) => content_type,
        Err(rejection) => return refused(rejection),
    };
    // A scheduler's calls stay in the order in which they came, on however many connections.
    let turn = context.turns.next(request.header("Mesos-Stream-Id").unwrap_or_default()).await;
    let call: Call = match turn.read(&request.body, move |body| parse_call(content_type, body)).await {
        Some(Ok(call)) => call,
        Some(Err(rejection)) => return refused(rejection),
        None => return Response::internal_server_error("Failed to read the call"),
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
    });
    let stream_id = request.header("Mesos-Stream-Id").map(str::to_owned);
    let principal = request.principal.as_ref().map(|principal| Principal { value: principal.value.clone() });
    let call = Box::new(devolve_scheduler_call(&call));
    request.describe(Purpose::HandedOn, &[&(Field::Call, call.r#type().as_str_name()), &call.framework_id]);
    if content_type == ContentType::Json {
        context.spelling.check(&request, &call, stream.as_ref().map(|stream| &stream.stream_id).or(stream_id.as_ref()));
    }
    let client = request.client;
    context.handle.request_in_turn(turn, move |request| Event::SchedulerCall { client, request, call, stream_id, stream, principal }).await
}
