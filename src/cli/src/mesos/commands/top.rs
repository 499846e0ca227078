//! `mesos top`: tasks or services by what they use, beside what they reserved.
//!
//! Agents report CPU time, so a rate needs two readings. `figures` computes it, and `rows` groups
//! the tasks.

mod figures;
mod rows;

use std::cell::Cell;
use std::collections::HashSet;
use std::time::Duration;

use self::figures::Figures;
use crate::mesos::Failure;
use crate::mesos::client::Scope;
use crate::mesos::cluster::usage::Usage;
use crate::mesos::cluster::{Cluster, Snapshot, names};
use crate::mesos::model::Agent;
use crate::mesos::output::watch::Watch;
use crate::mesos::output::{counted, note};
use crate::mesos::settings::options::Options;

/// The pause between the first two readings.
const SAMPLE: Duration = Duration::from_secs(1);
const MOST_NAMED_FAILURES: usize = 5;

pub const EPILOGUE: &str = "\
Example: mesos top --services --sort memory

'-' is a figure that the agent did not deliver, and '>=' marks a sum that lacks such a figure.
Tasks that share an executor, as in a pod, share a row.

With -o json, each of cpus, memory_bytes, gpus and gpu_memory_bytes has 'used', 'reserved' and
'missing', which counts the containers or cards that 'used' lacks. A GPU at 50% counts as 0.5 used.";

#[derive(clap::Args)]
pub struct Arguments {
    /// One row for each service, with the sum of its tasks
    #[arg(short, long)]
    services: bool,
    /// What to order by, the highest use first
    #[arg(long, value_name = "RESOURCE", default_value = "cpu")]
    sort: Resource,
    /// Only the tasks of this framework
    #[arg(long)]
    framework: Option<String>,
    /// Only the tasks on this agent
    #[arg(long)]
    agent: Option<String>,
    #[command(flatten)]
    watch: Watch,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Resource {
    Cpu,
    Memory,
    Gpu,
    GpuMemory,
}

impl Resource {
    /// A missing figure sorts below zero.
    fn used(self, figures: &Figures) -> f64 {
        let figure = match self {
            Self::Cpu => Some(figures.cpus),
            Self::Memory => Some(figures.memory_bytes),
            Self::Gpu => figures.gpus,
            Self::GpuMemory => figures.gpu_memory_bytes,
        };
        figure.and_then(|figure| figure.used).unwrap_or(-1.0)
    }
}

impl Arguments {
    pub async fn run(&self, options: &Options) -> Result<(), Failure> {
        let cluster = Cluster::find(options).await?;
        let framework = match &self.framework {
            Some(typed) => Some(names::find(&cluster.frameworks().await?, typed)?.id.clone()),
            None => None,
        };
        let agent = match &self.agent {
            Some(typed) => Some(cluster.find_agent(typed).await?.id),
            None => None,
        };
        let scope = Scope {
            framework: framework.as_deref(),
            agent: agent.as_deref(),
            ..Scope::default()
        };

        let first = active(&cluster, scope).await?;
        let usage = Usage::read(&cluster, &with_tasks(&first), &Usage::default()).await;
        report_failures(&first, &usage);
        if !first.tasks.is_empty() {
            tokio::time::sleep(SAMPLE).await;
        }

        // A watch compares each reading with the one before.
        let (first, latest) = (Cell::new(Some(first)), Cell::new(usage));
        let list = async |cluster: &Cluster| {
            let (snapshot, is_first) = match first.take() {
                Some(snapshot) => (snapshot, true),
                None => (active(cluster, scope).await?, false),
            };

            // A second wait for an agent that has just failed would only delay the first list.
            let (before, mut agents) = (latest.take(), with_tasks(&snapshot));
            agents.retain(|agent| !is_first || before.failure(agent).is_none());
            let now = Usage::read(cluster, &agents, &before).await;
            report_failures(&snapshot, &now);

            let text = self.text(cluster, &snapshot, &before, &now);
            latest.set(now);
            text
        };
        self.watch.print(&cluster, list).await
    }

    fn text(
        &self,
        cluster: &Cluster,
        snapshot: &Snapshot,
        before: &Usage,
        now: &Usage,
    ) -> Result<String, Failure> {
        let mut rows = rows::of_executors(&snapshot.tasks, before, now);
        if self.services {
            rows = rows::of_services(rows);
        }
        rows.sort_by(|a, b| {
            let by = |one: Resource| one.used(&b.figures).total_cmp(&one.used(&a.figures));
            let by_use = by(self.sort).then(by(Resource::Memory));
            by_use.then_with(|| a.name.cmp(&b.name))
        });
        cluster
            .format
            .text(&rows, &rows::table(&rows, self.services))
    }
}

/// A snapshot with only the tasks in `scope` that hold resources.
async fn active(cluster: &Cluster, scope: Scope<'_>) -> Result<Snapshot, Failure> {
    let mut snapshot = cluster.snapshot_of(scope).await?;
    snapshot.tasks.retain(|task| {
        task.state.is_active()
            && scope.framework.is_none_or(|id| id == task.framework_id)
            && scope.agent.is_none_or(|id| id == task.slave_id)
    });
    Ok(snapshot)
}

/// The agents that have a task and an address.
fn with_tasks(snapshot: &Snapshot) -> Vec<&Agent> {
    let busy: HashSet<_> = snapshot.tasks.iter().map(|task| &task.slave_id).collect();
    let is_wanted = |agent: &&Agent| busy.contains(&agent.id) && !agent.pid.is_empty();
    snapshot.agents.iter().filter(is_wanted).collect()
}

fn report_failures(snapshot: &Snapshot, usage: &Usage) {
    let agents = snapshot.agents.iter();
    let mut failures = agents.filter_map(|agent| Some((agent, usage.failure(agent)?)));
    for (agent, failure) in failures.by_ref().take(MOST_NAMED_FAILURES) {
        note(&format!(
            "Warning: no figures from {}: {failure}",
            agent.hostname
        ));
    }
    if let others @ 1.. = failures.count() {
        note(&format!(
            "Warning: no figures from {}",
            counted(others, "more agent")
        ));
    }
}
