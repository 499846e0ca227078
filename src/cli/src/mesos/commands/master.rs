//! `mesos master status`, `log-level` and `logs`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use super::doctor::Report;
use crate::mesos::Failure;
use crate::mesos::client::{Read, Write};
use crate::mesos::cluster::{Cluster, follow_leader};
use crate::mesos::files::{Extent, Remote};
use crate::mesos::model::name_or;
use crate::mesos::output::table::Table;
use crate::mesos::output::time;
use crate::mesos::output::{self, Format, say};
use crate::mesos::settings::options::Options;

#[derive(clap::Subcommand)]
pub enum Command {
    /// Show the leader and a summary of the cluster
    #[command(after_help = "Example: mesos master status")]
    Status,
    /// Show the verbosity of the leader's log, or raise it temporarily
    #[command(after_help = "Example: mesos master log-level 2 --duration 5m")]
    LogLevel {
        /// Verbosity, as in GLOG_v; 0 is the lowest
        #[arg(value_parser = clap::value_parser!(i32).range(0..))]
        level: Option<i32>,
        /// Time until the original level is restored
        #[arg(long, requires = "level", default_value = "10m", value_parser = time::duration)]
        duration: Duration,
    },
    /// Print the leader's own log
    #[command(after_help = "Example: mesos master logs -n 100 -f")]
    Logs(Extent),
}

impl Command {
    pub async fn run(self, options: &Options) -> Result<(), Failure> {
        let cluster = &Cluster::find(options).await?;
        follow_leader(&cluster.master).await?;
        match self {
            Self::Status => status(cluster).await,
            Self::Logs(extent) => {
                Remote::new(cluster.master.clone(), "/master/log".to_owned())
                    .print_log(extent)
                    .await
            }
            Self::LogLevel { level: None, .. } => {
                let level = cluster
                    .ask(Read::GetLoggingLevel)
                    .await?
                    .get_logging_level
                    .unwrap_or_default()
                    .level;
                if cluster.format == Format::Json {
                    output::json(&json!({ "level": level }))
                } else {
                    say(&level.to_string())
                }
            }
            Self::LogLevel {
                level: Some(level),
                duration,
            } => {
                let call = Write::SetLoggingLevel { level, duration };
                cluster.master.write(call).await?;
                let duration = humantime::format_duration(duration);
                cluster.format.done(&format!(
                    "{} logs at level {level} for {duration}.",
                    cluster.master
                ))
            }
        }
    }
}

fn tally<'a>(states: impl Iterator<Item = &'a str>) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for state in states {
        *counts.entry(shown_state(state)).or_default() += 1;
    }
    counts
}

fn shown_state(state: &str) -> String {
    state.trim_start_matches("TASK_").to_lowercase()
}

async fn status(cluster: &Cluster) -> Result<(), Failure> {
    let (leader, all_agents, frameworks, tasks) = tokio::try_join!(
        cluster.master.leader(),
        cluster.agents_containing(""),
        cluster.frameworks(),
        cluster.master.task_counts()
    )?;
    let health = Report::of(cluster.master.clone()).await;
    let (masters, verdict) = match &health {
        Ok(report) => (report.masters(), report.verdict()),
        Err(failure) => (format!("unknown. {failure}"), String::new()),
    };
    let agents = tally(all_agents.iter().map(|agent| agent.state.as_str()));
    let frameworks = tally(frameworks.iter().map(|framework| framework.state.as_str()));
    let tasks = tasks
        .iter()
        .map(|(state, count)| (shown_state(state), *count));
    let tasks: BTreeMap<_, _> = tasks.collect();
    let mut table = Table::new(&["Resource", "Total", "Allocated", "Offered"], &[]);
    let mut resources = json!({});
    for name in ["cpus", "mem", "disk", "gpus"] {
        let mut sums = [0.0; 3];
        for agent in &all_agents {
            for (sum, amounts) in sums.iter_mut().zip([
                &agent.resources,
                &agent.used_resources,
                &agent.offered_resources,
            ]) {
                *sum += amounts.0.get(name).and_then(Value::as_f64).unwrap_or(0.0);
            }
        }
        let [total, allocated, offered] = sums.map(|sum| resources::Scalar::from_f64(sum).value());
        table.row(&[&name, &total, &allocated, &offered]);
        resources[name] = json!({ "total": total, "allocated": allocated, "offered": offered });
    }
    if cluster.format == Format::Json {
        return output::json(&json!({
            "leader": cluster.master.address(), "hostname": leader.hostname, "id": leader.id,
            "cluster": leader.cluster, "version": leader.version,
            "start_time": leader.start_time, "elected_time": leader.elected_time,
            "agents": agents, "frameworks": frameworks, "tasks": tasks, "resources": resources,
            "doctor": health.ok(),
        }));
    }
    let listed = |counts: BTreeMap<String, usize>| {
        let parts: Vec<_> = counts
            .iter()
            .map(|(state, count)| format!("{count} {state}"))
            .collect();
        name_or(&parts.join(", "), "none").to_owned()
    };
    let since = |moment| format!("{} ({} ago)", time::shown(moment), time::age(moment));
    output::fields(&[
        ("Cluster", &leader.cluster),
        (
            "Leader",
            &format!("{} ({})", leader.hostname, cluster.master.address()),
        ),
        ("ID", &leader.id),
        ("Version", &leader.version),
        ("Started", &since(leader.start_time)),
        ("Elected", &since(leader.elected_time)),
        ("Masters", &masters),
        ("Doctor", &verdict),
        ("Agents", &listed(agents)),
        ("Frameworks", &listed(frameworks)),
        ("Tasks", &listed(tasks)),
    ])?;
    say("")?;
    table.print(cluster.format)
}
