//! Operator calls that attach to a container's input and output: the agent passes bytes between the client and the
//! container's I/O switchboard, which speak the same records.
//!
//! Upstream: `Http::attachContainerInput`, `attachContainerOutput`, `launchNestedContainerSession`.

use std::sync::Arc;

use authorizer::Action;
use bytes::Bytes;
use containerizer::attach::{self, Answer, Part};
use containerizer::ContainerId;
use http_api::streaming::MediaTypes;
use http_api::{ContentType, serialize};
use libprocess::http::{BodyReader, BodySender, HeaderName, Request, Response, StatusCode};
use proto::evolve::reinterpret;
use proto::mesos::agent::{Call, call};
use proto::mesos::v1;

use super::Context;
use super::nested::{self, Order, executor_of, unknown};

const MESSAGE_CONTENT_TYPE: HeaderName = HeaderName::from_static("message-content-type");
/// Pieces that may wait for a client before the container has to.
const CAPACITY: usize = 64;

/// What a container writes, on its way to a client.
struct Stream {
    from: Answer,
    to: BodySender,
}

impl Stream {
    /// [`Self::copy`], which also ends when the client's password is revoked.
    async fn copy_until(self, revoked: impl Future<Output = ()>) {
        tokio::select! {
            () = self.copy() => {}
            () = revoked => {}
        }
    }

    /// Until either side ends it.
    async fn copy(mut self) {
        loop {
            let part = tokio::select! {
                part = self.from.next() => part,
                () = self.to.closed() => return,
            };
            match part {
                Ok(Part::Body(bytes)) => {
                    if self.to.send(bytes).await.is_err() {
                        return;
                    }
                }
                Ok(Part::Head(_)) => {}
                Ok(Part::End) | Err(_) => return,
            }
        }
    }
}

/// Answered by all that the container writes from now on.
pub async fn output(context: &Context, request: &Request, container: &ContainerId, types: &MediaTypes) -> Response {
    match connect_output(context, request, container, types).await {
        Ok((response, stream)) => {
            tokio::spawn(stream.copy_until(request.password_revoked()));
            response
        }
        Err(response) => response,
    }
}

async fn connect_output(
    context: &Context,
    request: &Request,
    container: &ContainerId,
    types: &MediaTypes,
) -> Result<(Response, Stream), Response> {
    if executor_of(&context.handle.state(), container).is_none() {
        return Err(unknown(container));
    }
    if !context.may_attach(request, container, Action::AttachContainerOutput) {
        return Err(Response::forbidden());
    }
    let broken = |error: std::io::Error| Response::internal_server_error(error.to_string());
    let socket = context.containerizer.attach(container).await.map_err(Response::internal_server_error)?;
    let call = Call {
        r#type: Some(call::Type::AttachContainerOutput as i32),
        attach_container_output: Some(call::AttachContainerOutput { container_id: container.to_proto() }),
        ..Call::default()
    };
    let records = types.message_accept.map(|kind| format!("Message-Accept: {kind}\r\n")).unwrap_or_default();
    let headers = format!("Accept: {}\r\n{records}Content-Type: {}\r\n", types.accept, ContentType::Protobuf);
    let body = serialize(ContentType::Protobuf, &reinterpret::<_, v1::agent::Call>(&call));
    let mut answer = attach::ask(socket, "/", &headers, &body).await.map_err(broken)?;
    let code = answer.head().await.map_err(broken)?;
    if code != 200 {
        let text = answer.text().await.map_err(broken)?;
        return Err(Response::text(StatusCode::from_u16(code).unwrap_or(StatusCode::BAD_GATEWAY), text));
    }
    let (to, mut response) = Response::stream(types.accept.as_str(), CAPACITY);
    if let Some(kind) = types.message_accept {
        response.set(MESSAGE_CONTENT_TYPE, kind.as_str());
    }
    Ok((response, Stream { from: answer, to }))
}

/// Starts a container, and answers with all that it writes. It ends with the connection.
pub async fn session(
    context: Arc<Context>,
    request: &Request,
    order: Order,
    types: &MediaTypes,
) -> Response {
    request.cancel_on_close();
    let container = order.container.clone();
    let launched = if context.containerizer.is_in_docker(&container) {
        super::docker_session::launch(&context, request, order).await
    } else {
        nested::launch(&context, request, order).await
    };
    if launched.status != StatusCode::OK {
        return launched;
    }
    match connect_output(&context, request, &container, types).await {
        Ok((response, stream)) => {
            let revoked = request.password_revoked();
            tokio::spawn(async move {
                stream.copy_until(revoked).await;
                context.containerizer.end(&container);
            });
            response
        }
        Err(response) => {
            tracing::warn!("Failed to attach to nested container {container}");
            context.containerizer.end(&container);
            response
        }
    }
}

/// Passes what the client writes to the container. `taken` is what was read of the request to find out what it is.
pub async fn input(
    context: Arc<Context>,
    request: &Request,
    container: ContainerId,
    taken: Bytes,
    rest: Option<BodyReader>,
    types: MediaTypes,
) -> Response {
    let revoked = request.password_revoked();
    // On a task of its own, so that the end is heard of even if the client does not wait for it.
    let passed = tokio::spawn(async move {
        let socket = match context.containerizer.attach(&container).await {
            Ok(socket) => socket,
            Err(error) => return Response::internal_server_error(error),
        };
        let result = tokio::select! {
            result = pass_input(socket, taken, rest, &types) => result,
            () = revoked => Ok(Response::forbidden()),
        };
        if let Err(error) = acknowledge(&context, &container).await {
            tracing::error!("Failed to send an acknowledgment to the IOSwitchboard for container '{container}': {error}");
        }
        result.unwrap_or_else(|error| Response::internal_server_error(error.to_string()))
    });
    passed.await.unwrap_or_else(|error| Response::internal_server_error(error.to_string()))
}

async fn pass_input(
    socket: tokio::net::UnixStream,
    taken: Bytes,
    rest: Option<BodyReader>,
    types: &MediaTypes,
) -> std::io::Result<Response> {
    let records = types.message_content.unwrap_or(ContentType::Protobuf);
    let headers =
        format!("Accept: {}\r\nContent-Type: {}\r\nMessage-Content-Type: {records}\r\n", types.accept, types.content);
    let (mut request, mut answer) = attach::begin(socket, "/", &headers).await?;
    let forward = async move {
        request.send(&taken).await?;
        let Some(mut rest) = rest else { return request.send(&[]).await.map(|()| request) };
        while let Some(piece) = rest.read().await {
            // A client that breaks off did not say that this was all: the switchboard hears the same.
            request.send(&piece.map_err(std::io::Error::other)?).await?;
        }
        request.send(&[]).await.map(|()| request)
    };
    let code = {
        let mut head = std::pin::pin!(answer.head());
        tokio::select! {
            code = &mut head => code?,
            forwarded = forward => {
                let _open = forwarded;
                head.await?
            }
        }
    };
    let text = answer.text().await?;
    let status = StatusCode::from_u16(code).unwrap_or(StatusCode::BAD_GATEWAY);
    Ok(if text.is_empty() { Response::empty(status) } else { Response::text(status, text) })
}

/// The switchboard stays until it knows that its answer has arrived.
async fn acknowledge(context: &Context, container: &ContainerId) -> Result<(), String> {
    let socket = context.containerizer.attach(container).await?;
    let asked = attach::ask(socket, "/acknowledge_container_input_response", "", &[]).await;
    let mut answer = asked.map_err(|error| error.to_string())?;
    answer.head().await.map(drop).map_err(|error| error.to_string())
}
