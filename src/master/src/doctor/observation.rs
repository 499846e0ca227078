//! The master's state as the input of the assessment of outcomes.

use std::collections::{BTreeMap, HashSet};

use master_core::State;
use master_core::state::{Framework, Task};
use outcomes::service::fingerprint;
use outcomes::{Condition, Observation, WINDOW_SECONDS};
use proto::mesos::TaskState;
use proto::numbers::mesos::{task, task_status as status};

use super::evidence::{declarations, service_label, task_name};
use super::scene::Scene;
use super::{blocked, schedulers};

pub(super) fn all_frameworks(state: &State) -> impl Iterator<Item = &Framework> {
    let completed = state.completed_frameworks.iter().map(|(_, one)| one);
    state.frameworks.values().chain(completed).map(|one| &**one)
}

/// Completed, unreachable and live ones, in that order.
fn tasks_of(framework: &Framework) -> impl Iterator<Item = &Task> {
    let unreachable = framework.unreachable_tasks.iter().map(|(_, task)| task);
    framework
        .completed_tasks
        .iter()
        .chain(unreachable)
        .chain(framework.tasks.values())
        .map(|task| &**task)
}

/// By the clock of the task's agent; 0 without a status.
pub(super) fn last_update_time(task: &Task) -> f64 {
    let last = task.statuses().last();
    last.and_then(|mut last| last.double(status::TIMESTAMP))
        .unwrap_or_default()
}

fn observe_task(task: &Task, shows_messages: bool) -> outcomes::Task<'_> {
    let mut observed = outcomes::Task {
        id: task.id.as_str().into(),
        name: task_name(task).into(),
        framework_id: task.framework_id.as_str().into(),
        agent_id: task.agent_id.as_str().into(),
        state: task.state,
        has_health_check: task.fields().bytes(task::HEALTH_CHECK).is_some(),
        started: if task.first_status_time > 0.0 {
            task.first_status_time
        } else {
            task.launched.as_secs_f64()
        },
        ..Default::default()
    };
    for (key, value) in declarations(task) {
        observed.read_label(key, value);
    }
    for mut fields in task.statuses() {
        let state = fields.integer(status::STATE);
        observed.has_run |= state == Some(TaskState::TaskRunning as i32);
        // Statuses trail the state while the scheduler has not acknowledged them.
        let is_current = state == Some(task.state as i32);
        observed.message = fields
            .string(status::MESSAGE)
            .filter(|_| shows_messages && is_current)
            .unwrap_or_default()
            .into();
        observed.updated = fields.double(status::TIMESTAMP).unwrap_or_default();
        observed.healthy = fields.integer(status::HEALTHY).map(|healthy| healthy != 0);
        observed.source = fields
            .integer(status::SOURCE)
            .and_then(|source| source.try_into().ok());
        observed.reason = fields
            .integer(status::REASON)
            .filter(|_| is_current)
            .and_then(|reason| reason.try_into().ok());
    }
    if let Some(since) = task
        .unhealthy_since
        .filter(|_| task.state == TaskState::TaskRunning)
    {
        observed.updated = since.get().into();
    }
    observed
}

fn service_fingerprint(task: &Task) -> u64 {
    fingerprint(service_label(task).unwrap_or_else(|| task_name(task)))
}

/// Leaves out the services whose tasks have all been healthy for long. They are most of a large cluster, and cannot fail a check.
fn notable_tasks<'a>(scene: &Scene<'a>) -> Vec<outcomes::Task<'a>> {
    let all = || all_frameworks(scene.visible).flat_map(tasks_of);
    let eventful = all().filter(|task| {
        task.state != TaskState::TaskRunning
            || observe_task(task, false).condition() != Condition::Healthy
    });
    let eventful: HashSet<_> = eventful.map(service_fingerprint).collect();
    if eventful.is_empty() {
        return Vec::new();
    }
    let notable = all().filter(|task| {
        scene.time() - task.first_status_time < WINDOW_SECONDS
            || eventful.contains(&service_fingerprint(task))
    });
    notable
        .map(|task| observe_task(task, scene.reader.shows_messages))
        .collect()
}

fn declared_replicas(framework: &Framework) -> BTreeMap<String, usize> {
    let labels = framework.info.labels.iter().flat_map(|list| &list.labels);
    outcomes::declared::framework_replicas(
        labels.filter_map(|label| Some((label.key.as_str(), label.value.as_deref()?))),
    )
}

/// What the reader may see.
pub(super) fn observe<'a>(scene: &Scene<'a>) -> Observation<'a> {
    let frameworks = all_frameworks(scene.visible).map(|framework| outcomes::Framework {
        id: framework.id.as_str().into(),
        name: framework.info.name.as_str().into(),
        subscribed: framework.connected() && framework.active,
        completed: framework.unregistered_time.is_some(),
        declared_replicas: declared_replicas(framework),
        offers_blocked: blocked::describe(scene, framework),
        launches_rejected: schedulers::rejections(scene, framework),
        ..Default::default()
    });
    let tasks = if scene.skips_tasks {
        Vec::new()
    } else {
        notable_tasks(scene)
    };
    let agents = scene
        .state
        .agents
        .values()
        .take_while(|_| !tasks.is_empty())
        .map(|agent| outcomes::Agent {
            id: agent.id.as_str().into(),
            hostname: agent.info.hostname().into(),
            connected: agent.connected,
            active: agent.active,
            registered: agent.reregistered_time.unwrap_or_default().as_secs_f64(),
        });
    Observation {
        time: scene.time(),
        frameworks: frameworks.collect(),
        agents: agents.collect(),
        tasks,
        ..Default::default()
    }
}
