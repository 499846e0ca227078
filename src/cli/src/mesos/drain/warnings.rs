//! The preview's warnings about services.

use outcomes::Observation;
use outcomes::drain::{
    AgentIds, Outage, Settings, is_named, movable_services, outages, unchecked_services,
};

use super::observer::full_state;
use crate::mesos::cluster::{Cluster, Snapshot};
use crate::mesos::model::{Agent, AgentState, Task};
use crate::mesos::names::Named as _;
use crate::mesos::{Failure, time};

/// How many obstacles or warnings are printed.
const LISTED: usize = 10;

pub fn ids(agents: &[&Agent]) -> AgentIds {
    agents.iter().map(|agent| agent.id.clone()).collect()
}

pub fn shortened(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > LISTED {
        let more = lines.split_off(LISTED).len();
        lines.push(format!("and {more} more"));
    }
    lines
}

/// For a command that ends all tasks of these agents without waiting.
pub fn unguarded(snapshot: &Snapshot, agents: &[&Agent]) -> Vec<String> {
    let selected = ids(agents);
    let jobs = ended_jobs(snapshot, &selected, |_| true);
    let outages = outages(&observation(snapshot), &[selected]);
    shortened(outages.iter().map(describe).chain(jobs).collect())
}

/// For `--wait-healthy`, which drains one of `groups` at a time.
pub async fn guarded(
    cluster: &Cluster,
    snapshot: &Snapshot,
    groups: &[AgentIds],
    settings: &Settings,
) -> Result<Vec<String>, Failure> {
    let now = observation(snapshot);
    let mut outages = outages(&now, groups);
    if settings.can_kill && outages.iter().any(|outage| outage.replicas > 1) {
        let movable = movable_services(&now, settings, &full_state(cluster).await?);
        outages.retain(|outage| outage.replicas == 1 || !movable.contains(&outage.service));
    }
    let jobs = ended_jobs(snapshot, &settings.selected, |task| {
        settings.ignored.iter().any(|name| has_name(task, name))
    });
    let mut warnings = shortened(outages.iter().map(describe).chain(jobs).collect());

    for service in unchecked_services(&now, settings) {
        warnings.push(format!(
            "{service} has no Mesos health check, so a replacement counts after running for {} s. \
             If it needs longer to start, raise --min-healthy or add a check \
             (in Marathon, MESOS_HTTP)",
            settings.min_healthy_seconds
        ));
    }

    let mut active = snapshot
        .agents
        .iter()
        .filter(|agent| agent.state == AgentState::Active);
    if active.all(|agent| settings.selected.contains(&agent.id)) {
        warnings.push("no active agent would be left for the replacements".to_owned());
    }

    for name in &settings.ignored {
        if !snapshot.tasks.iter().any(|task| has_name(task, name)) {
            warnings.push(format!(
                "--ignore '{name}' matches no task's service or framework"
            ));
        }
    }
    Ok(warnings)
}

fn observation(snapshot: &Snapshot) -> Observation<'_> {
    Observation {
        time: time::now(),
        ..snapshot.observation()
    }
}

fn has_name(task: &Task, name: &str) -> bool {
    is_named(&task.observation(), &task.framework_name, name)
}

fn ended_jobs(
    snapshot: &Snapshot,
    agents: &AgentIds,
    is_unprotected: impl Fn(&Task) -> bool,
) -> Vec<String> {
    snapshot
        .tasks
        .iter()
        .filter(|task| task.is_current() && agents.contains(&task.slave_id))
        .filter(|task| task.observation().declared_job && is_unprotected(task))
        .map(|task| format!("job {} would be killed before it finishes", task.id))
        .collect()
}

fn describe(outage: &Outage) -> String {
    let remedy = if outage.is_on_one_agent {
        ""
    } else {
        ": drain one agent at a time with --wait-healthy"
    };
    format!(
        "{} would lose all its replicas ({}){remedy}",
        outage.service, outage.replicas
    )
}
