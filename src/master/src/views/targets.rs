//! `/prometheus-targets`: the tasks that ask to be scraped, for the HTTP discovery of Prometheus.

mod endpoint;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::LazyLock;

use bytes::Bytes;
use master_core::state::{Agent, Framework, Task};
use master_core::{Resources, State};
use memchr::memmem::Finder;
use proto::json::{self, Object};
use proto::mesos::{self, TaskState};
use proto::numbers::mesos::task;
use resources::Ranges;

use self::endpoint::Endpoint;
pub use self::endpoint::WrongLabel;
use super::cache::Cache;
use super::viewer::Viewer;
use crate::doctor::read_definition;

static KEYS: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(endpoint::LABEL));

/// A task's request to be scraped. It depends only on the task.
pub struct Request {
    pub service: String,
    target: Result<Target, WrongLabel>,
}

pub struct Target {
    port: u16,
    is_held_by_task: bool,
    /// Its part of the body: the port, and the labels that depend only on the task.
    text: String,
}

impl Request {
    pub(super) fn of(task: &Task) -> Option<Self> {
        let mut rest = task.fields();
        rest.below(task::LABELS);
        KEYS.find({ rest }.bytes(task::LABELS)?)?;

        let held = task.resources.ports().unwrap_or_default();
        let endpoint = Endpoint::of(&rest.decode::<mesos::Task>(), &held).transpose()?;
        let service = read_definition(task).0.service();
        let target = endpoint.map(|endpoint| Target {
            port: endpoint.port,
            is_held_by_task: has(&held, endpoint.port),
            text: format!(
                r#"{}"],"labels":{{{}"#,
                endpoint.port,
                labels(task, &service, &endpoint)
            ),
        });
        Some(Self { service, target })
    }

    /// A label can name any number. If the port need not be the task's own, a task could make
    /// Prometheus read any server of its machine.
    pub fn target(
        &self,
        task: &Task,
        framework: &Framework,
        viewer: &Viewer,
    ) -> Result<&Target, WrongLabel> {
        let target = self.target.as_ref().map_err(|wrong| *wrong)?;
        let is_held_by_executor = || has(&executor_ports(task, framework, viewer), target.port);
        match target.is_held_by_task || is_held_by_executor() {
            true => Ok(target),
            false => Err(WrongLabel(endpoint::PORT_LABEL)),
        }
    }
}

/// Prometheus drops the `__meta` labels unless a rule copies them. An ID in the series would end
/// them at each restart of a replica, also of one with a fixed port.
fn labels(task: &Task, service: &str, endpoint: &Endpoint) -> String {
    fields(|labels| {
        labels.field("service", service);
        labels.optional("role", task.role());
        labels.optional("__metrics_path__", endpoint.path.as_deref());
        labels.optional("__scheme__", endpoint.scheme.as_deref());
        labels.field("__meta_mesos_framework_id", task.framework_id.as_str());
        labels.field("__meta_mesos_task_id", task.id.as_str());
    })
}

/// The fields of a JSON object, without its braces.
fn fields(write: impl FnOnce(&mut Object<'_>)) -> String {
    let object = json::object(write);
    object[1..object.len() - 1].to_owned()
}

fn has(ports: &Ranges, port: u16) -> bool {
    let mut ranges = ports.iter();
    ranges.any(|range| (range.begin..=range.end).contains(&port.into()))
}

/// The ports of a pod can belong to its executor.
fn executor_ports(task: &Task, framework: &Framework, viewer: &Viewer) -> Ranges {
    let on_agent = framework.executors.get(&task.agent_id);
    let executor = on_agent.and_then(|all| all.get(task.executor_id()?));
    let visible = executor.filter(|info| viewer.sees_executor(info, &framework.info));
    let ports = visible.and_then(|info| Resources::from_proto(&info.resources).ports());
    ports.unwrap_or_default()
}

/// An agent's parts of the body.
struct Machine {
    /// Up to the port.
    start: String,
    labels: String,
}

impl Machine {
    fn of(agent: &Agent) -> Self {
        let address = SocketAddr::new(agent.pid.address.ip(), 0).to_string();
        Self {
            start: format!(r#"{{"targets":["{}"#, address.trim_end_matches('0')),
            labels: fields(|labels| labels.field("hostname", agent.info.hostname())),
        }
    }
}

/// The body, which is joined from texts that are each serialized once:
/// `[{"targets":["IP:PORT"],"labels":{TASK'S,AGENT'S,FRAMEWORK'S}},...]`.
///
/// A task that is unhealthy or stopping is listed too, because its figures say why.
pub fn targets(state: &State, viewer: &Viewer, cache: &Cache) -> Bytes {
    let mut machines = HashMap::new();
    let (mut body, mut separator) = (cache.buffer(0), "");
    body.push('[');

    let frameworks = state.frameworks.values();
    for framework in frameworks.filter(|one| viewer.sees_framework(&one.info)) {
        let name = &framework.info.name;
        let of_framework = fields(|labels| labels.field("__meta_mesos_framework_name", name));
        for (task, request) in cache.labeled.of(framework).requests {
            let read = || state.agents.get(&task.agent_id).map(|one| Machine::of(one));
            if matches!(task.state, TaskState::TaskRunning | TaskState::TaskKilling)
                && viewer.sees_task(task, &framework.info)
                && let Ok(target) = request.target(task, framework, viewer)
                && let Some(machine) = machines.entry(&task.agent_id).or_insert_with(read)
            {
                let (start, of_machine) = (&*machine.start, &*machine.labels);
                body.extend([separator, start, &target.text]);
                body.extend([",", of_machine, ",", &of_framework, "}}"]);
                separator = ",";
            }
        }
    }
    body.push(']');
    cache.body(body)
}
