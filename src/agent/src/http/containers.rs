//! `/containers`, `/monitor/statistics`, `/containerizer/debug` and GET_CONTAINERS: what containers use and are.
//!
//! Upstream: `Http::containers`, `Http::statistics`, `Http::containerizerDebug`, `Http::__containers`.

use std::collections::BTreeSet;
use std::sync::Arc;

use agent_core::Snapshot;
use agent_core::state::{Executor, ExecutorState};
use authorizer::Action;
use containerizer::{ContainerId, Containerizer};
use libprocess::http::{Endpoint, Request, Response, Router};
use libprocess::processes::HelpText;
use proto::json::{self, Object, Sorted};
use proto::mesos::agent::call::GetContainers;
use proto::mesos::agent::response::get_containers::Container;
use proto::mesos::{ContainerStatus, ResourceStatistics};

use super::{Context, READONLY};
use crate::gpu_usage::GpuUsage;
use crate::views::{self, viewer::Viewer};

/// Adds the endpoints.
pub fn routes(router: Router, context: &Arc<Context>) -> Router {
    let c = context.clone();
    let containers = Endpoint::new(move |request| containers(c.clone(), request));
    let c = context.clone();
    let statistics = Endpoint::new(move |request| statistics(c.clone(), request));
    let c = context.clone();
    let debug = Endpoint::new(move |request: Request| {
        let allowed = c.readable(&request, Action::GetEndpoint, Some("/containerizer/debug"));
        let body = || Response::json(debug_body(&c.containerizer), request.jsonp());
        let response = allowed.map_or_else(|refused| refused, |()| body());
        async move { response }
    });
    let help = |text: &str| HelpText::new(text).authenticated();
    router
        .route("/containers", containers.realm(READONLY).help(help("Status and usage of containers.")))
        .route("/monitor/statistics", statistics.realm(READONLY).help(help("What executors use.")))
        .route("/containerizer/debug", debug.realm(READONLY).help(help("What the containerizer is busy with.")))
}

/// One executor's container with what was found out about it.
struct Measured {
    executor: Arc<Executor>,
    status: Option<ContainerStatus>,
    statistics: Option<ResourceStatistics>,
    gpus: GpuUsage,
}

/// Asks about all executors that have not ended and are shown to `viewer`. Blocks.
fn measure(snapshot: &Snapshot, viewer: Option<&Viewer>, containerizer: &Containerizer, only: Option<&str>) -> Vec<Measured> {
    let shown = |executor: &&Arc<Executor>| {
        let framework = snapshot.frameworks.get(&executor.framework);
        viewer.is_none_or(|viewer| framework.is_some_and(|framework| viewer.sees_container(executor, framework)))
    };
    let live = views::live_executors(snapshot).filter(|executor| executor.state != ExecutorState::Terminated).filter(shown);
    let live: Vec<&Arc<Executor>> =
        live.filter(|executor| only.is_none_or(|id| executor.container.as_str() == id)).collect();
    let statistics = containerizer.usage(live.iter().map(|executor| executor.container.as_str()));
    let found = live.into_iter().zip(statistics).map(|(executor, statistics)| Measured {
        executor: executor.clone(),
        status: containerizer.status(executor.container.as_str()),
        statistics,
        gpus: GpuUsage::of(containerizer, executor.container.as_str()),
    });
    found.collect()
}

async fn measured(context: &Arc<Context>, viewer: Option<Viewer>, only: Option<String>) -> Result<Vec<Measured>, String> {
    let context = context.clone();
    let work = move || measure(&context.handle.state(), viewer.as_ref(), &context.containerizer, only.as_deref());
    tokio::task::spawn_blocking(work).await.map_err(|error| error.to_string())
}

fn identity(o: &mut Object<'_>, executor: &Executor) {
    o.field("executor_id", executor.id.as_str());
    o.field("executor_name", executor.info.name());
    o.field("framework_id", executor.framework.as_str());
    o.field("source", executor.info.source());
}

async fn containers(context: Arc<Context>, request: Request) -> Response {
    if let Err(response) = context.readable(&request, Action::GetEndpoint, Some("/containers")) {
        return response;
    }
    let only = request.query.get("container_id").map(str::to_owned);
    let found = match measured(&context, Some(context.viewer(&request)), only).await {
        Ok(found) => found,
        Err(error) => return Response::internal_server_error(error),
    };
    let body = json::array(|a| {
        for container in &found {
            a.object(|o| {
                o.field("container_id", container.executor.container.as_str());
                identity(o, &container.executor);
                container.gpus.write(o);
                o.optional("statistics", container.statistics.as_ref().map(Sorted));
                o.optional("status", container.status.as_ref().map(Sorted));
            });
        }
    });
    Response::json(body, request.jsonp())
}

async fn statistics(context: Arc<Context>, request: Request) -> Response {
    if let Err(response) = context.readable(&request, Action::GetEndpoint, Some("/monitor/statistics")) {
        return response;
    }
    context.statistics.acquire().await;
    let found = match measured(&context, None, None).await {
        Ok(found) => found,
        Err(error) => return Response::internal_server_error(error),
    };
    let body = json::array(|a| {
        for container in &found {
            if let Some(statistics) = &container.statistics {
                a.object(|o| {
                    identity(o, &container.executor);
                    container.gpus.write(o);
                    o.field("statistics", &Sorted(statistics));
                });
            }
        }
    });
    Response::json(body, request.jsonp())
}

fn debug_body(containerizer: &Containerizer) -> String {
    json::object(|o| {
        o.array("pending", |a| {
            for pending in containerizer.pending() {
                a.object(|o| {
                    o.object("args", |o| o.field("containerId", &pending.container));
                    o.field("operation", pending.operation);
                    pending.waiting_for.iter().for_each(|dependency| o.field("waiting_for", dependency));
                });
            }
        });
    })
}

/// What GET_CONTAINERS lists: executors' containers, and the others that it asks for.
pub async fn list(context: &Arc<Context>, request: &Request, call: GetContainers) -> Result<Vec<Container>, String> {
    let found = measured(context, Some(context.viewer(request)), None).await?;
    let shown: BTreeSet<String> = found.iter().map(|one| one.executor.container.as_str().to_owned()).collect();
    let container = |one: Measured| Container {
        framework_id: Some(one.executor.framework.to_proto()),
        executor_id: Some(one.executor.id.to_proto()),
        executor_name: Some(one.executor.info.name().to_owned()),
        container_id: one.executor.container.to_proto(),
        container_status: one.status,
        resource_statistics: one.statistics,
    };
    let mut containers: Vec<Container> = found.into_iter().map(container).collect();
    if call.show_nested() || call.show_standalone() {
        let standalone = context.may(request, Action::ViewStandaloneContainer, None);
        let context = context.clone();
        let others = tokio::task::spawn_blocking(move || others(&context, &call, &shown, standalone)).await;
        containers.extend(others.map_err(|error| error.to_string())?);
    }
    Ok(containers)
}

/// Containers that run no executor: those in the `shown` ones of executors, and if `standalone` are shown, those and what
/// is in them. Blocks.
fn others(context: &Context, call: &GetContainers, shown: &BTreeSet<String>, standalone: bool) -> Vec<Container> {
    let snapshot = context.handle.state();
    let executors: BTreeSet<&str> = views::live_executors(&snapshot).map(|executor| executor.container.as_str()).collect();
    let wanted = |id: &String| {
        let name = ContainerId::parse(id);
        let asked = if name.parent.is_some() { call.show_nested() } else { call.show_standalone() };
        let root = &name.root().value;
        let seen = if executors.contains(root.as_str()) { shown.contains(root) } else { standalone };
        !executors.contains(id.as_str()) && asked && seen
    };
    let mut ids: Vec<String> = context.containerizer.ids().into_iter().filter(wanted).collect();
    ids.sort();
    let statistics = context.containerizer.usage(ids.iter().map(String::as_str));
    let container = |(id, resource_statistics): (&String, _)| Container {
        // Upstream leaves the parents out here; the status has them.
        container_id: ContainerId::top_level(&*ContainerId::parse(id).value).to_proto(),
        container_status: context.containerizer.status(id),
        resource_statistics,
        ..Container::default()
    };
    ids.iter().zip(statistics).map(container).collect()
}
