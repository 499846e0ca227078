//! Operator calls that launch, wait for, kill and remove containers within containers, and containers that belong to
//! no executor.
//!
//! Upstream: `Http::_launchContainer`, `_waitContainer`, `_killContainer`, `_removeContainer`.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use agent_core::Snapshot;
use agent_core::state::Executor;
use authorizer::Action;
use containerizer::{ContainerId, Launched, make_sandbox};
use http_api::ContentType;
use libprocess::http::{Request, Response, StatusCode};
use proto::mesos::agent::response::{self, Type as Answered};
use proto::mesos::agent::{Response as Answer, call};
use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerTermination};
use proto::mesos::{CommandInfo, ContainerInfo, Resource, Task, TaskResourceLimitation, executor_info, value};

use super::Context;
use super::operator::message;
use crate::views;

/// That of the default executor, for a task without a kill policy.
const DEFAULT_GRACE_PERIOD: Duration = Duration::from_secs(3);

/// What to launch, whichever call says so.
pub struct Order {
    /// The new container's id.
    pub container: ContainerId,
    /// What it runs.
    pub command: Option<CommandInfo>,
    /// Its surroundings.
    pub info: Option<ContainerInfo>,
    /// What it may use.
    pub resources: Vec<Resource>,
    /// Hard limits.
    pub limits: BTreeMap<String, value::Scalar>,
    /// DEBUG for sessions.
    pub class: ContainerClass,
}

impl From<call::LaunchContainer> for Order {
    fn from(call: call::LaunchContainer) -> Order {
        Order {
            container: ContainerId::from(&call.container_id),
            command: call.command,
            info: call.container,
            resources: call.resources,
            limits: call.limits,
            class: ContainerClass::Default,
        }
    }
}

#[allow(deprecated)]
impl From<call::LaunchNestedContainer> for Order {
    fn from(call: call::LaunchNestedContainer) -> Order {
        Order {
            container: ContainerId::from(&call.container_id),
            command: call.command,
            info: call.container,
            resources: Vec::new(),
            limits: BTreeMap::new(),
            class: ContainerClass::Default,
        }
    }
}

impl From<call::LaunchNestedContainerSession> for Order {
    fn from(call: call::LaunchNestedContainerSession) -> Order {
        Order {
            container: ContainerId::from(&call.container_id),
            command: call.command,
            info: call.container,
            resources: Vec::new(),
            limits: BTreeMap::new(),
            class: ContainerClass::Debug,
        }
    }
}

/// The executor in whose container a container is, however deep.
pub fn executor_of<'a>(snapshot: &'a Snapshot, container: &ContainerId) -> Option<&'a Arc<Executor>> {
    let root = &container.root().value;
    views::live_executors(snapshot).find(|executor| executor.container.as_str() == root)
}

/// 404 as upstream says it of containers that no executor has.
pub fn unknown(container: &ContainerId) -> Response {
    Response::text(StatusCode::NOT_FOUND, format!("Container {container} cannot be found"))
}

/// Starts a container; answered when its command may run.
pub async fn launch(context: &Context, request: &Request, order: Order) -> Response {
    if !context.may_launch(request, &order) {
        return Response::forbidden();
    }
    if let Some(text) = context.beyond_executor(request, &order) {
        return Response::text(StatusCode::FORBIDDEN, text);
    }
    let command_info = order.command.unwrap_or_default();
    let mut config = ContainerConfig {
        user: command_info.user.clone().filter(|_| context.switch_user),
        command_info,
        container_info: order.info,
        resources: order.resources,
        limits: order.limits,
        container_class: Some(order.class as i32),
        ..ContainerConfig::default()
    };
    if order.container.parent.is_none() {
        let directory = Path::new(&context.work_dir).join("containers").join(&order.container.value);
        let (path, user) = (directory.clone(), config.user.clone());
        if let Some(user) = user.clone() {
            // A directory service that hangs must not occupy the runtime's threads. `make_sandbox` reports an error.
            let _ = context.containerizer.look_up_user(user, false).await;
        }
        let made = tokio::task::spawn_blocking(move || make_sandbox(&path, user.as_deref())).await;
        if let Err(error) = made.unwrap_or_else(|error| Err(error.to_string())) {
            return Response::internal_server_error(format!("Failed to create sandbox: {error}"));
        }
        config.directory = directory.to_string_lossy().into_owned();
    }
    match context.containerizer.launch_for_call(&order.container, config).await {
        Ok(Launched::Started) => Response::ok(),
        Ok(Launched::Already) => Response::accepted(),
        Ok(Launched::Unsupported) => Response::bad_request("The provided ContainerInfo is not supported"),
        Err(error) => {
            tracing::warn!("Failed to launch container {}: {error}", order.container);
            Response::bad_request(error)
        }
    }
}

/// Answered when the container has ended. `nested` is whether the older call asked, which has an answer of its own.
pub async fn wait(
    context: &Context,
    request: &Request,
    container: &ContainerId,
    nested: bool,
    accept: ContentType,
) -> Response {
    if !context.may_touch(request, container, Action::WaitNestedContainer, Action::WaitStandaloneContainer) {
        tracing::warn!("Refusing to wait for container {container}: the caller is not authorized (403 Forbidden)");
        return Response::forbidden();
    }
    match context.containerizer.wait(container).await {
        Ok(Some(termination)) => message(accept, answer(termination, nested)),
        Ok(None) => unknown(container),
        Err(error) => Response::internal_server_error(error),
    }
}

fn answer(termination: ContainerTermination, nested: bool) -> Answer {
    let resources = termination.limited_resources;
    let limitation = (!resources.is_empty()).then_some(TaskResourceLimitation { resources });
    let (exit_status, state) = (termination.status, termination.state);
    let (reason, message) = (termination.reason, termination.message);
    if nested {
        let wait = response::WaitNestedContainer { exit_status, state, reason, limitation, message };
        let kind = Some(Answered::WaitNestedContainer as i32);
        return Answer { r#type: kind, wait_nested_container: Some(wait), ..Answer::default() };
    }
    let wait = response::WaitContainer { exit_status, state, reason, limitation, message };
    Answer { r#type: Some(Answered::WaitContainer as i32), wait_container: Some(wait), ..Answer::default() }
}

/// Sends a signal to the container's first process. `nested` is whether the older call asked.
pub async fn kill(context: &Context, request: &Request, container: &ContainerId, signal: Option<i32>, nested: bool) -> Response {
    const SIGKILL: i32 = 9;
    const SIGTERM: i32 = 15;
    if !context.may_touch(request, container, Action::KillNestedContainer, Action::KillStandaloneContainer) {
        tracing::warn!("Refusing to signal container {container}: the caller is not authorized (403 Forbidden)");
        return Response::forbidden();
    }
    let grace_period = (signal == Some(SIGTERM)).then(|| grace_period_in_group(&context.handle.state(), container, nested)).flatten();
    let killed = match grace_period {
        Some(grace_period) => context.containerizer.terminate(container, grace_period).await,
        None => context.containerizer.kill(container, signal.unwrap_or(SIGKILL)).await,
    };
    match killed {
        Ok(true) => Response::ok(),
        Ok(false) => {
            let text = format!("Container '{container}' cannot be found (or is already killed)");
            Response::text(StatusCode::NOT_FOUND, text)
        }
        Err(error) => Response::internal_server_error(error),
    }
}

/// The kill grace period of a container that is nested in a default executor's. `None` if that
/// executor may be the caller, and may wait longer.
fn grace_period_in_group(snapshot: &Snapshot, container: &ContainerId, nested: bool) -> Option<Duration> {
    container.parent.as_ref()?;
    let executor = executor_of(snapshot, container).filter(|executor| executor.info.r#type() == executor_info::Type::Default)?;

    let task = executor.launched_tasks.values().find(|task| runs_in(task, container));
    // Default executors use only the older call. Only a framework's KILL makes them wait longer
    // than the task's own policy says. A task's container is unknown until its first status.
    let may_be_extended = match task {
        Some(task) => executor.is_killing(task),
        None => executor.launched_tasks.values().any(|task| task.statuses.is_empty()),
    };
    if nested && may_be_extended {
        return None;
    }

    let asked = task.and_then(|task| task.kill_policy.as_ref()?.grace_period.as_ref());
    Some(asked.map_or(DEFAULT_GRACE_PERIOD, |period| Duration::from_nanos(u64::try_from(period.nanoseconds).unwrap_or(0))))
}

fn runs_in(task: &Task, container: &ContainerId) -> bool {
    let mut ids = task.statuses.iter().filter_map(|status| status.container_status.as_ref()?.container_id.as_ref());
    ids.any(|id| ContainerId::from(id) == *container)
}

/// Removes what is left of a container that has ended.
pub async fn remove(context: &Context, request: &Request, container: ContainerId) -> Response {
    if !context.may_touch(request, &container, Action::RemoveNestedContainer, Action::RemoveStandaloneContainer) {
        return Response::forbidden();
    }
    if let Err(kept) = context.hidden_data.check_container_removal(&container).await {
        return Response::internal_server_error(kept.to_string());
    }
    match context.containerizer.remove(&container).await {
        Ok(()) => Response::ok(),
        Err(error) => Response::internal_server_error(error),
    }
}
