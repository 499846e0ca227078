//! `mesos migrate snapshot`: records what `verify` will look for.
//!
//! [`observe`], [`masters`] and [`diagnosis`] send the requests; [`record`], [`sighting`], [`holdings`], [`capacity`] and [`work`] turn the responses into the
//! [`model`]; [`file`] stores it. [`workload`] and [`launch_flags`] read what a relaunch needs.

pub mod capacity;
pub mod diagnosis;
pub mod file;
mod holdings;
pub mod launch_flags;
mod masters;
pub mod model;
pub mod observe;
mod record;
pub mod sighting;
#[cfg(test)]
mod tests;
mod work;
pub mod workload;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use cli::mesos::Failure;
use cli::mesos::cluster::Cluster;
use cli::mesos::migrate::UNDECIDED;
use cli::mesos::options::Options;
use cli::mesos::output::{self, Format, counted, note, say};
use cli::mesos::table::Table;
use serde_json::json;

use super::fleet;
use model::{AgentState, Snapshot, Work};

/// The rows of a list that are shown without `-o wide`.
pub const MOST_ROWS: usize = 20;

async fn take(cluster: &Cluster) -> Result<Snapshot, Failure> {
    // Without them, `verify` regards each finding as new.
    let diagnoses = diagnosis::read(&cluster.master)
        .await
        .unwrap_or_default()
        .findings;
    let reading = observe::observe(cluster, None).await?;
    let mut work = Work::of(&reading.observed, &reading.state, &diagnoses);
    // Firewall rules may disable this endpoint, which must not prevent a snapshot.
    let running = workload::Workload::read(&cluster.master)
        .await
        .unwrap_or_default();
    if let Ok(flags) = cluster.master.flags().await
        && let Ok(acls) = workload::acls(&flags)
    {
        work.refusals = running.refusals(&acls);
    }
    let agents = reading.observed.state.agents.iter().collect();
    work.launch_flags = launch_flags::read(cluster, agents).await;
    let runtimes = running.runtimes();
    for flags in work.launch_flags.values_mut() {
        launch_flags::retain_used(flags, &runtimes);
    }
    Ok(Snapshot {
        work: Some(work),
        ..reading.state
    })
}

pub async fn run(options: &Options, path: &Path) -> Result<u8, Failure> {
    let cluster = fleet::connect(options).await?;
    let mut snapshot = take(&cluster).await?;
    // On a busy cluster, the list and the counters can disagree for a moment.
    if snapshot.unseen().is_some() {
        tokio::time::sleep(Duration::from_secs(1)).await;
        snapshot = take(&cluster).await?;
    }
    file::write(path, &snapshot)?;
    print(&snapshot, path, options)?;
    let Some(why) = snapshot.unseen() else {
        return Ok(if recovering(&snapshot) > 0 {
            UNDECIDED
        } else {
            0
        });
    };
    note(&format!(
        "The snapshot is incomplete, so 'verify' cannot pass: {why}"
    ));
    Ok(UNDECIDED)
}

fn recovering(snapshot: &Snapshot) -> usize {
    let agents = snapshot.agents.values();
    agents
        .filter(|agent| agent.state == AgentState::Recovering)
        .count()
}

fn print(snapshot: &Snapshot, path: &Path, options: &Options) -> Result<(), Failure> {
    let recovering = recovering(snapshot);
    if recovering > 0 {
        note(&format!(
            "Warning: the leader still waits for {}, whose tasks and reservations are not in the snapshot",
            counted(recovering, "agent")
        ));
    }
    let exposed = snapshot
        .tasks
        .iter()
        .filter(|task| !snapshot.is_checkpointed(task));
    if options.output == Format::Json {
        let exposed: Vec<_> = exposed.map(|task| &task.key).collect();
        output::json(&json!({
            "file": path.to_string_lossy(), "principal": snapshot.principal, "masters": snapshot.masters,
            "recorded": Counts::of(snapshot), "recovering_agents": recovering, "tasks_without_checkpoint": exposed,
        }))?;
        return Ok(());
    }
    say(&format!(
        "Saved {} to {}.",
        Counts::of(snapshot),
        path.display()
    ))?;
    let mut table = Table::new(&["Task", "Agent", "Framework"], &[]);
    for task in exposed {
        let framework = &snapshot.frameworks[&task.key.framework_id].name;
        table.row(&[
            &task.key.id,
            &snapshot.hostname(&task.key.agent_id),
            framework,
        ]);
    }
    table.section(
        "Tasks without checkpointing, which end when their agent restarts",
        MOST_ROWS,
        options.output,
    )
}

/// How many objects of each kind a snapshot has.
pub struct Counts([(&'static str, usize); 7]);

impl Counts {
    pub fn of(snapshot: &Snapshot) -> Self {
        let holdings = || snapshot.agents.values().map(|agent| &agent.holdings);
        Self([
            ("agent", snapshot.agents.len()),
            ("task", snapshot.tasks.len()),
            (
                "reservation",
                holdings().map(|one| one.reservations.len()).sum(),
            ),
            ("volume", holdings().map(|one| one.volumes.len()).sum()),
            ("quota", snapshot.quotas.len()),
            ("weight", snapshot.weights.len()),
            ("maintenance window", snapshot.maintenance.len()),
        ])
    }
}

impl std::fmt::Display for Counts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.map(|(noun, count)| counted(count, noun)).join(", "))
    }
}

impl serde::Serialize for Counts {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        BTreeMap::from(
            self.0
                .map(|(noun, count)| (noun.replace(' ', "_") + "s", count)),
        )
        .serialize(serializer)
    }
}
