//! `/prometheus-targets`: the tasks that ask to be scraped, for the HTTP discovery of Prometheus.

mod endpoint;

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::LazyLock;

use master_core::state::{Framework, Task};
use master_core::{Resources, State};
use memchr::memmem::Finder;
use proto::json;
use proto::mesos::{self, TaskState};
use proto::numbers::mesos::task;
use resources::Ranges;

use self::endpoint::Endpoint;
pub use self::endpoint::WrongLabel;
use super::cache::Cache;
use super::entities::extended;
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
    /// A JSON object.
    labels: String,
}

impl Request {
    pub(super) fn of(task: &Task) -> Option<Self> {
        let mut fields = task.fields();
        fields.below(task::LABELS);
        KEYS.find({ fields }.bytes(task::LABELS)?)?;

        let held = task.resources.ports().unwrap_or_default();
        let endpoint = Endpoint::of(&fields.decode::<mesos::Task>(), &held).transpose()?;
        let service = read_definition(task).0.service();
        let target = endpoint.map(|endpoint| Target {
            port: endpoint.port,
            is_held_by_task: has(&held, endpoint.port),
            labels: labels(task, &service, &endpoint),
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
    json::object(|labels| {
        labels.field("service", service);
        labels.optional("role", task.role());
        labels.optional("__metrics_path__", endpoint.path.as_deref());
        labels.optional("__scheme__", endpoint.scheme.as_deref());
        labels.field("__meta_mesos_framework_id", task.framework_id.as_str());
        labels.field("__meta_mesos_task_id", task.id.as_str());
    })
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

/// The body. A task that is unhealthy or stopping is listed too, because its figures say why.
pub fn targets(state: &State, viewer: &Viewer, cache: &Cache) -> String {
    // Many tasks share an agent, and the state's map is slower.
    let mut machines = HashMap::new();
    let mut labels = String::new();
    let frameworks = state.frameworks.values();
    json::array(|groups| {
        for framework in frameworks.filter(|one| viewer.sees_framework(&one.info)) {
            for (task, request) in cache.labeled.of(framework).requests {
                let machine = || machine(state, task);
                if matches!(task.state, TaskState::TaskRunning | TaskState::TaskKilling)
                    && viewer.sees_task(task, &framework.info)
                    && let Ok(target) = request.target(task, framework, viewer)
                    && let Some((ip, hostname)) = *machines
                        .entry(task.agent_id.as_str())
                        .or_insert_with(machine)
                {
                    labels.clear();
                    extended(&mut labels, &target.labels, |labels| {
                        labels.field("hostname", hostname);
                        labels.field("__meta_mesos_framework_name", &framework.info.name);
                    });
                    let address = SocketAddr::new(ip, target.port).to_string();
                    groups.object(|group| {
                        group.array("targets", |all| all.element(&address));
                        group.raw("labels", &labels);
                    });
                }
            }
        }
    })
}

/// The address and the host name of the task's agent.
fn machine<'a>(state: &'a State, task: &Task) -> Option<(IpAddr, &'a str)> {
    let agent = state.agents.get(&task.agent_id)?;
    Some((agent.pid.address.ip(), agent.info.hostname()))
}
