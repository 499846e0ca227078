//! LAUNCH_NESTED_CONTAINER_SESSION below a Docker container. Apache Mesos refuses that.

use authorizer::Action;
use containerizer::Launched;
use containerizer::SessionError;
use libprocess::http::{Request, Response, StatusCode};
use logging::Log;
use proto::mesos::slave::ContainerConfig;
use record::{Field, info};

use super::Context;
use super::nested::Order;
use super::permissions::{user_around, within_own};

/// Authorizes the user that the command really runs as, which only Docker knows, and starts the command.
pub async fn launch(context: &Context, request: &Request, order: Order) -> Response {
    let id = &order.container;
    if within_own(request, id).is_some() {
        return Response::text(
            StatusCode::FORBIDDEN,
            "An executor's token does not allow sessions in Docker containers",
        );
    }
    if !context.may(
        request,
        Action::LaunchNestedContainerSessionUnderParent,
        user_around(context, id).as_deref(),
    ) {
        return Response::forbidden();
    }
    let command_info = order.command.unwrap_or_default();
    let user = match context
        .containerizer
        .docker_session_user(id, command_info.user.as_deref())
        .await
    {
        Ok(user) => user,
        Err(error) => return failure(&error),
    };
    let (account, in_container) = (user.on_host(), user.for_docker());
    if !context.may(
        request,
        Action::LaunchNestedContainerSessionAsUser,
        Some(account),
    ) {
        let text = format!(
            "The command would run as user '{in_container}' of the container, which counts as '{account}'"
        );
        return Response::text(StatusCode::FORBIDDEN, text);
    }
    info!(
        Log,
        [(Field::Container, id), request.client],
        "Starting session {id} in a Docker container as user '{in_container}', which counts as '{account}'"
    );
    let config = ContainerConfig {
        command_info,
        container_info: order.info,
        container_class: Some(order.class as i32),
        ..ContainerConfig::default()
    };
    match context
        .containerizer
        .launch_docker_session(id, config, user)
        .await
    {
        Ok(Launched::Started) => Response::ok(),
        Ok(Launched::Already | Launched::Unsupported) => Response::accepted(),
        Err(error) => failure(&error),
    }
}

fn failure(error: &SessionError) -> Response {
    match error {
        SessionError::Disabled | SessionError::NotRunning | SessionError::Unsupported(_) => {
            Response::bad_request(error.to_string())
        }
        SessionError::Docker(_) | SessionError::Start(_) => {
            Response::internal_server_error(error.to_string())
        }
    }
}
