//! `mesos agent`: its commands, and those of them that only read.

use super::drain::{self, Drain, Selection, Target, Undrain, Wait};
use crate::mesos::Failure;
use crate::mesos::client::Scope;
use crate::mesos::cluster::Cluster;
use crate::mesos::cluster::names::Prefix;
use crate::mesos::files::{Extent, Remote, Route};
use crate::mesos::output::plan::{BRIEF, Touched};
use crate::mesos::output::table::Table;
use crate::mesos::output::time;
use crate::mesos::output::watch::Watch;
use crate::mesos::output::{self, Format};
use crate::mesos::settings::options::Options;

#[derive(clap::Subcommand)]
pub enum Command {
    /// List the agents
    #[command(after_help = "Example: mesos agent list --all -o wide")]
    #[command(infer_long_args = true)]
    List {
        /// Include unreachable and gone agents
        #[arg(short, long)]
        all: bool,
        #[command(flatten)]
        watch: Watch,
    },
    /// Show an agent with its tasks, frameworks and reservations
    #[command(after_help = "Example: mesos agent show node7")]
    Show {
        /// Host name, ID, or a unique prefix of either
        agent: String,
    },
    /// Print an agent's own log
    #[command(after_help = "Example: mesos agent logs node7 -n 100")]
    Logs {
        /// Host name, ID, or a unique prefix of either
        agent: String,
        #[command(flatten)]
        extent: Extent,
        #[command(flatten)]
        route: Route,
    },
    /// Stop offering agents and kill their tasks
    #[command(after_help = "Example: mesos agent drain node7 --wait=10m\n\n\
        A whole rack: mesos agent drain --attribute rack:r1 --wait-healthy")]
    Drain(Drain),
    /// Offer drained agents again
    #[command(after_help = "Example: mesos agent undrain node7\n\n\
        After a reboot: mesos agent undrain node7 --wait-healthy --canary")]
    Undrain(Undrain),
    /// Stop offering agents; their tasks keep running
    #[command(after_help = "Example: mesos agent deactivate node7")]
    Deactivate(Selection),
    /// Offer deactivated or drained agents again
    #[command(after_help = "Example: mesos agent reactivate node7")]
    Reactivate(Selection),
    /// Mark an agent as permanently gone
    #[command(after_help = "Example: mesos agent gone node7 --plan")]
    Gone(Target),
}

impl Command {
    pub async fn run(self, options: &Options) -> Result<(), Failure> {
        let cluster = &mut Cluster::find(options).await?;
        match self {
            Self::List { all, watch } => {
                watch
                    .print(cluster, async |cluster| list(cluster, all).await)
                    .await
            }
            Self::Show { agent } => show(cluster, &agent).await,
            Self::Logs {
                agent,
                extent,
                route,
            } => {
                let id = &cluster.find_agent(&agent).await?.id;
                Remote::on_agent(cluster, id, "/slave/log".to_owned(), route)
                    .await?
                    .print_log(extent)
                    .await
            }
            Self::Drain(drain) => drain.run(cluster).await,
            Self::Undrain(undrain) => undrain.run(cluster).await,
            Self::Deactivate(selection) => drain::deactivate(cluster, &selection).await,
            Self::Reactivate(selection) => {
                drain::reactivate(cluster, &selection, Wait::default()).await
            }
            Self::Gone(target) => drain::gone(cluster, &target).await,
        }
    }
}

async fn list(cluster: &Cluster, all: bool) -> Result<String, Failure> {
    if cluster.format.is_piped_table() && !all {
        return list_as_upstream(cluster).await;
    }
    let mut agents = cluster.master.brief_agents().await?;
    if all {
        agents.extend(cluster.master.removed_agents().await?);
    }
    let mut table = Table::new(
        &["Agent ID", "Hostname", "State", "CPUs", "Mem (MB)"],
        &["Disk (MB)", "GPUs", "Address", "Version", "Attributes"],
    );
    for agent in &agents {
        let [cpus, mem, disk, gpus] = ["cpus", "mem", "disk", "gpus"].map(|name| {
            if agent.pid.is_empty() {
                return String::new();
            }
            format!(
                "{}/{}",
                agent.used_resources.of(name),
                agent.resources.of(name)
            )
        });
        table.row(&[
            &agent.id,
            &agent.hostname,
            &agent.state,
            &cpus,
            &mem,
            &disk,
            &gpus,
            &agent.address(),
            &agent.version,
            &agent.attributes_text(),
        ]);
    }
    cluster.format.text(&agents, &table)
}

async fn list_as_upstream(cluster: &Cluster) -> Result<String, Failure> {
    let mut agents = cluster.master.brief_agents().await?;
    agents.retain(|agent| !agent.pid.is_empty());
    if agents.is_empty() {
        return Ok("The cluster does not have any agents.\n".to_owned());
    }
    let mut table = Table::new(&["Agent ID", "Hostname", "Active"], &[]);
    for agent in &agents {
        let active = if agent.active { "True" } else { "False" };
        table.row(&[&agent.id, &agent.hostname, &active]);
    }
    table.text(cluster.format)
}

async fn show(cluster: &Cluster, typed: &str) -> Result<(), Failure> {
    let id = cluster.find_agent(typed).await?.id;
    let snapshot = cluster.snapshot_of(Scope::agent(&id)).await?;
    let agent = Prefix::Refuse.find(&snapshot.agents, &id)?;
    let held = Touched::agents(&snapshot, &[agent]);
    if cluster.format == Format::Json {
        return held.print_json(agent);
    }
    output::fields(&[
        ("ID", &agent.id),
        ("Hostname", &agent.hostname),
        ("State", &agent.state),
        ("Address", &agent.address()),
        ("Version", &agent.version),
        ("Registered", &time::shown(agent.registered_time)),
        ("Attributes", &agent.attributes_text()),
        ("Resources", &agent.resources.nonzero()),
        ("Allocated", &agent.used_resources.nonzero()),
        ("Offered", &agent.offered_resources.nonzero()),
    ])?;
    held.print(BRIEF, cluster.format)
}
