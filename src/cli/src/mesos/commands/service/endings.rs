//! The ended replicas of a service, with the time and cause of each end.
//!
//! A new leader does not learn of the tasks that ended before its election, so their agents are asked.

use std::collections::{HashMap, HashSet};
use std::fmt::Display;

use outcomes::{Condition, Observation, WINDOW_SECONDS};
use serde::Serialize;

use crate::mesos::client::Scope;
use crate::mesos::cluster::{Cluster, Snapshot, add_names, forgotten};
use crate::mesos::model::{Agent, Task, name_or};
use crate::mesos::output::table::Table;
use crate::mesos::output::{Format, counted, note, time};
use crate::mesos::{Failure, Kind};

/// Each agent's state is large, so the search is limited to this many.
const MOST_ASKED_AGENTS: usize = 200;
/// For the same reason, it is limited to this time after an election.
const SEARCH_SECONDS: f64 = 86_400.0;

#[derive(Serialize)]
pub struct Ending {
    #[serde(flatten)]
    task: Task,
    /// In seconds since 1970.
    ended: Option<f64>,
    reason: Option<String>,
    message: Option<String>,
    /// Only its agent has reported it.
    #[serde(skip)]
    is_forgotten: bool,
}

impl Ending {
    fn new(mut task: Task, explained: Option<&Task>, is_forgotten: bool) -> Self {
        if let Some(explained) = explained.filter(|one| one.state == task.state) {
            task.statuses.clone_from(&explained.statuses);
        }
        let last = task.statuses.last().filter(|one| one.state == task.state);
        Self {
            ended: last.and_then(|status| status.timestamp.as_f64()),
            reason: last.and_then(|status| status.reason.clone()),
            message: last.and_then(|status| status.message.clone()),
            task,
            is_forgotten,
        }
    }

    /// The table has the state in a column of its own.
    fn cause(&self) -> String {
        let ending = self.task.observation().ending();
        let rest = ending.strip_prefix(self.task.state.as_str());
        rest.map_or(&*ending, |rest| rest.trim_start_matches(": "))
            .to_owned()
    }

    /// Whether it adds to the failures that the leader has counted.
    pub fn is_uncounted_failure(&self) -> bool {
        let task = self.task.observation();
        self.is_forgotten
            && task.condition() == Condition::Crashed
            && task.updated >= time::now() - WINDOW_SECONDS
    }
}

/// A framework may use an ID again.
fn run_of(task: &Task) -> (&str, &str, u64) {
    let started = (task.started() * 1e3).round() as u64;
    (&task.framework_id, &task.id, started)
}

fn endings(tasks: Vec<Task>, explained: &[Task], are_forgotten: bool) -> Vec<Ending> {
    let explained: HashMap<_, _> = explained.iter().map(|one| (run_of(one), one)).collect();
    let endings = tasks.into_iter().map(|task| {
        let same = explained.get(&run_of(&task)).copied();
        Ending::new(task, same, are_forgotten)
    });
    endings.collect()
}

/// The latest is first. `current` and `ended` are the service's tasks that the leader knows.
pub async fn of_service(
    cluster: &Cluster,
    service: &outcomes::Service,
    snapshot: &Snapshot,
    current: &[&Task],
    ended: &[&Task],
) -> Result<Vec<Ending>, Failure> {
    let mut explained = Vec::new();
    if !ended.is_empty() {
        match cluster.master.explained_tasks_in(scope_of(service)).await {
            // The list of services has warned of it.
            Err(failure) if failure.kind == Kind::Denied => {}
            tasks => explained = tasks?,
        }
    }

    let known = ended.iter().rev().copied().cloned().collect();
    let mut all = endings(known, &explained, false);
    // Scripts poll the JSON for addresses, so it waits for agents only while failures still count.
    let seconds = match cluster.format {
        Format::Json => WINDOW_SECONDS,
        Format::Table | Format::Wide => SEARCH_SECONDS,
    };
    if may_have_forgotten(cluster, service, seconds).await {
        let listed = [current, ended].concat();
        all.extend(on_agents(cluster, service, snapshot, &listed).await?);
    }
    let time = |one: &Ending| one.ended.unwrap_or(one.task.started());
    all.sort_by(|a, b| time(b).total_cmp(&time(a)));
    Ok(all)
}

/// [`outcomes::Service::last_failure`] among the replicas that only their agents know.
pub async fn forgotten_failure(cluster: &Cluster, service: &outcomes::Service) -> Option<String> {
    if !may_have_forgotten(cluster, service, SEARCH_SECONDS).await {
        return None;
    }
    let mut snapshot = cluster.snapshot_of(scope_of(service)).await.ok()?;
    let listed = Vec::from_iter(&snapshot.tasks);
    let forgotten = on_agents(cluster, service, &snapshot, &listed).await.ok()?;
    snapshot.tasks = forgotten.into_iter().map(|one| one.task).collect();
    snapshot.agents = cluster.master.brief_agents().await.ok()?;

    let services = outcomes::services(&Observation {
        time: time::now(),
        ..snapshot.observation()
    });
    services.into_iter().find_map(|one| one.last_failure)
}

fn scope_of(service: &outcomes::Service) -> Scope<'_> {
    Scope {
        service: Some(&service.name),
        ..Scope::framework(&service.framework_id)
    }
}

/// Whether the leader is newer than the service, and was elected within these `seconds`.
async fn may_have_forgotten(cluster: &Cluster, service: &outcomes::Service, seconds: f64) -> bool {
    // Some sites close `/state`. Without a failover, the search asks hardly any agent.
    let Ok(leader) = cluster.master.leader().await else {
        return true;
    };
    // A framework's ID begins with that of the master which first registered it.
    !service.framework_id.starts_with(&leader.id) && time::now() - leader.elected_time < seconds
}

async fn on_agents(
    cluster: &Cluster,
    service: &outcomes::Service,
    snapshot: &Snapshot,
    listed: &[&Task],
) -> Result<Vec<Ending>, Failure> {
    let mut agents = cluster.master.brief_agents().await?;
    agents.retain(|agent| agent.reregistered_time > 0.0 && !agent.is_away());
    let used: HashSet<_> = listed.iter().map(|task| &task.slave_id).collect();
    agents.sort_by_key(|agent| !used.contains(&agent.id));
    let mut asked: Vec<&Agent> = agents.iter().take(MOST_ASKED_AGENTS).collect();

    let (framework, name) = (service.framework_id.clone(), service.name.clone());
    let is_own = move |task: &Task| {
        task.framework_id == framework && task.state.has_ended() && task.service_name() == name
    };
    let (mut tasks, unanswered) = forgotten::tasks_on(cluster, &asked, is_own).await;
    let omitted = unanswered + agents.len() - asked.len();
    if omitted > 0 {
        note(&format!(
            "Warning: replicas that ended before the leader's election may be missing, because {} \
             could not be searched.",
            counted(omitted, "agent")
        ));
    }

    // The leader's copy of a task can have fewer statuses, and so another start.
    let known: HashSet<_> = listed.iter().map(|one| (&one.id, &one.slave_id)).collect();
    tasks.retain(|task| !known.contains(&(&task.id, &task.slave_id)));
    add_names(&mut tasks, &agents, &snapshot.frameworks);

    asked.retain(|agent| tasks.iter().any(|task| task.slave_id == agent.id));
    let (explained, unanswered) = forgotten::explained_on(cluster, &asked).await;
    if unanswered > 0 {
        note(&format!(
            "Warning: {} did not say why replicas ended. 'mesos task show' prints the error.",
            counted(unanswered, "agent")
        ));
    }
    Ok(endings(tasks, &explained, true))
}

pub fn table(endings: &[Ending]) -> Table {
    let mut table = Table::new(
        &["ID", "State", "Ended", "Agent", "Reason"],
        &["Started", "Resources", "Agent ID"],
    );
    for ending in endings {
        let task = &ending.task;
        let cells: [&dyn Display; 8] = [
            &task.id,
            &task.state,
            &time::shown(ending.ended.unwrap_or(0.0)),
            &name_or(&task.hostname, &task.slave_id),
            &ending.cause(),
            &time::shown(task.started()),
            &task.resources.nonzero(),
            &task.slave_id,
        ];
        table.row(&cells);
    }
    table
}
