//! The master's state as the input of the assessment of outcomes.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use master_core::state::{Framework, Task};
use master_core::{Fields, State};
use memchr::memmem::Finder;
use outcomes::Observation;
use outcomes::runner::Runner;
use outcomes::version::Versions;
use proto::mesos::TaskState;
use proto::numbers::mesos::{label, labels, task, task_status as status};

use super::scene::Scene;
use super::{blocked, notable, schedulers};

/// Smaller differences between clocks do not affect a finding.
const CLOCK_TOLERANCE_SECONDS: f64 = 5.0;

static TASK_KEYS: LazyLock<Finder<'_>> =
    LazyLock::new(|| Finder::new(outcomes::declared::TASK_KEY_PREFIX));

pub(super) fn all_frameworks(state: &State) -> impl Iterator<Item = &Framework> {
    let completed = state.completed_frameworks.iter().map(|(_, one)| one);
    state.frameworks.values().chain(completed).map(|one| &**one)
}

/// By the clock of the task's agent; 0 without a status.
pub(super) fn last_update_time(task: &Task) -> f64 {
    let last = task.statuses().last();
    last.and_then(|mut last| last.double(status::TIMESTAMP))
        .unwrap_or_default()
}

/// Reads all but the statuses, in one pass over the encoded task. The cursor is at the statuses.
pub(crate) fn read_definition(task: &Task) -> (outcomes::Task<'_>, Fields<'_>) {
    let mut fields = task.fields();
    let name = fields.string(task::NAME).unwrap_or_default();
    fields.below(task::STATUSES);
    let statuses = fields;
    // Most tasks have none of our labels, and a search costs much less than reading the others.
    let list = fields.message(task::LABELS);
    let list = list.filter(|list| TASK_KEYS.find(list.rest()).is_some());
    let list = list.unwrap_or_default();

    let mut observed = outcomes::Task {
        id: task.id.as_str().into(),
        name: name.into(),
        framework_id: task.framework_id.as_str().into(),
        agent_id: task.agent_id.as_str().into(),
        state: task.state,
        has_health_check: fields.bytes(task::HEALTH_CHECK).is_some(),
        started: if task.first_status_time > 0.0 {
            task.first_status_time
        } else {
            task.launched.as_secs_f64()
        },
        ..Default::default()
    };

    for mut fields in list.messages(labels::LABELS) {
        let key = fields.string(label::KEY).unwrap_or_default();
        if outcomes::declared::is_task_key(key) {
            observed.read_label(key, fields.string(label::VALUE).unwrap_or_default());
        }
    }
    (observed, statuses)
}

/// All that the condition of a running task needs from its statuses.
pub(super) fn last_health(statuses: Fields<'_>) -> Option<bool> {
    let mut last = statuses.messages(task::STATUSES).last()?;
    Some(last.integer(status::HEALTHY)? != 0)
}

/// The definition and the statuses, with the times that the task's agent has reported.
pub(crate) fn read_task(task: &Task, shows_messages: bool) -> outcomes::Task<'_> {
    let (mut observed, statuses) = read_definition(task);
    for mut fields in statuses.messages(task::STATUSES) {
        let state = fields.integer(status::STATE);
        observed.has_run |= state == Some(TaskState::TaskRunning as i32);
        // Statuses trail the state while the scheduler has not acknowledged them.
        let is_current = state == Some(observed.state as i32);
        observed.message = fields
            .string(status::MESSAGE)
            .filter(|_| shows_messages && is_current)
            .unwrap_or_default()
            .into();
        observed.updated = fields.double(status::TIMESTAMP).unwrap_or_default();
        observed.healthy = fields.integer(status::HEALTHY).map(|healthy| healthy != 0);
        observed.has_health_result |= observed.healthy.is_some();
        observed.source = fields
            .integer(status::SOURCE)
            .and_then(|source| source.try_into().ok());
        observed.reason = fields
            .integer(status::REASON)
            .filter(|_| is_current)
            .and_then(|reason| reason.try_into().ok());
    }
    observed
}

pub(super) fn observe_task<'a>(scene: &Scene<'_>, task: &'a Task) -> outcomes::Task<'a> {
    let mut observed = read_task(task, scene.reader.shows_messages);
    let lead = clock_lead(scene, task, observed.updated);
    if let Some(since) = task
        .unhealthy_since
        .filter(|_| task.state == TaskState::TaskRunning)
    {
        observed.updated = since.get().into();
    }

    observed.started -= lead;
    observed.updated -= lead;
    // The clock was corrected between the task's first status and its last.
    if observed.updated > 0.0 && observed.started > observed.updated + CLOCK_TOLERANCE_SECONDS {
        observed.started = observed.updated;
    }
    observed
}

/// By how much the timestamp of the task's last status is later than its arrival. Without this
/// correction, a failure that a fast clock has stamped would count as recent until that date.
fn clock_lead(scene: &Scene<'_>, task: &Task, timestamp: f64) -> f64 {
    let arrival = scene.time() - scene.since(task.reported).as_secs_f64();
    let lead = timestamp - arrival;
    if lead.is_finite() && lead > CLOCK_TOLERANCE_SECONDS {
        lead
    } else {
        0.0
    }
}

/// A new leader gives schedulers time to subscribe and to launch.
fn declared_at(scene: &Scene<'_>, framework: &Framework) -> f64 {
    let elected = scene.state.elected_time.unwrap_or_default();
    elected.max(framework.registered_time).as_secs_f64()
}

fn raised_at(framework: &Framework) -> BTreeMap<&str, f64> {
    let raised = framework.counts_raised.iter();
    raised
        .map(|(service, time)| (service.as_str(), time.as_secs_f64()))
        .collect()
}

pub(super) fn runner_of(framework: &Framework) -> Option<Runner> {
    Runner::of(&framework.info, framework.connected() && framework.active)
}

/// What the reader may see.
pub(super) fn observe<'a>(scene: &Scene<'a>) -> Observation<'a> {
    let frameworks = all_frameworks(scene.visible).map(|framework| outcomes::Framework {
        id: framework.id.as_str().into(),
        name: framework.info.name.as_str().into(),
        subscribed: framework.connected() && framework.active,
        completed: framework.unregistered_time.is_some(),
        declared_replicas: outcomes::declared::replicas_in(&framework.info),
        is_per_host: outcomes::declared::is_per_host_in(&framework.info),
        raised_at: raised_at(framework),
        declared_at: declared_at(scene, framework),
        versions: Versions::of(&framework.info),
        subscribed_at: declared_at(scene, framework).max(framework.reregistered_time.as_secs_f64()),
        offers_blocked: blocked::describe(scene, framework),
        launches_rejected: schedulers::rejections(scene, framework),
        ..Default::default()
    });
    let mut frameworks: Vec<_> = frameworks.collect();
    let tasks = notable::tasks(scene, &mut frameworks);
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
        frameworks,
        agents: agents.collect(),
        tasks,
        ..Default::default()
    }
}
