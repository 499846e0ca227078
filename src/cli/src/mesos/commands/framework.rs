//! `mesos framework`.

use std::collections::HashSet;

use outcomes::version::GROUP_LABEL;

use crate::mesos::Failure;
use crate::mesos::client::{Scope, Write};
use crate::mesos::cluster::names::{self, Named as _};
use crate::mesos::cluster::reserved;
use crate::mesos::cluster::{Cluster, Snapshot, add_names};
use crate::mesos::model::{Framework, name_and_id};
use crate::mesos::output::note;
use crate::mesos::output::plan::{BRIEF, Preview, Touched};
use crate::mesos::output::table::Table;
use crate::mesos::output::time;
use crate::mesos::output::watch::Watch;
use crate::mesos::output::{self, Format};
use crate::mesos::settings::options::Options;

#[derive(clap::Subcommand)]
pub enum Command {
    /// List the frameworks
    #[command(after_help = "Example: mesos framework list --all")]
    List {
        /// Include completed frameworks
        #[arg(short, long)]
        all: bool,
        #[command(flatten)]
        watch: Watch,
    },
    /// Show a framework with its tasks and the reservations of its roles
    #[command(after_help = "Example: mesos framework show marathon")]
    Show {
        /// Name, ID, or a unique prefix of either
        framework: String,
    },
    /// Remove a framework and kill its tasks
    #[command(after_help = "Example: mesos framework teardown spark-etl --plan")]
    Teardown {
        /// Name, ID, or a unique prefix of either
        framework: String,
        #[command(flatten)]
        preview: Preview,
    },
}

impl Command {
    pub async fn run(self, options: &Options) -> Result<(), Failure> {
        let cluster = &Cluster::find(options).await?;
        match self {
            Self::List { all, watch } => {
                watch
                    .print(cluster, async |cluster| list(cluster, all).await)
                    .await
            }
            Self::Show { framework } => show(cluster, &framework).await,
            Self::Teardown { framework, preview } => teardown(cluster, &framework, preview).await,
        }
    }
}

async fn list(cluster: &Cluster, all: bool) -> Result<String, Failure> {
    let mut frameworks = cluster.frameworks().await?;
    frameworks.retain(|framework| all || framework.is_current());
    cluster.format.text(&frameworks, &table(&frameworks))
}

pub fn table<'a>(frameworks: impl IntoIterator<Item = &'a Framework>) -> Table {
    let mut table = Table::new(
        &[
            "Framework ID",
            "Name",
            "State",
            "Roles",
            "Tasks",
            "CPUs",
            "Mem (MB)",
        ],
        &["User", "Principal", "Hostname", "Registered"],
    );
    for one in frameworks {
        table.row(&[
            &one.id,
            &one.name,
            &one.state,
            &one.roles.join(","),
            &one.tasks.len(),
            &one.used_resources.of("cpus"),
            &one.used_resources.of("mem"),
            &one.user,
            &one.principal,
            &one.hostname,
            &time::shown(one.registered_time),
        ]);
    }
    table
}

fn held<'a>(snapshot: &'a Snapshot, framework: &'a Framework) -> Touched<'a> {
    let reserved = snapshot.agents.iter().flat_map(reserved::of);
    Touched {
        frameworks: vec![framework],
        reservations: reserved
            .filter(|reserved| framework.roles.contains(&reserved.role))
            .collect(),
        ..Touched::tasks(snapshot, |task| task.framework_id == framework.id)
    }
}

/// It has the agents of the framework's tasks, and all that may have a reservation of its roles.
async fn snapshot_of(cluster: &Cluster, framework: &Framework) -> Result<Snapshot, Failure> {
    let (master, scope) = (&cluster.master, Scope::framework(&framework.id));
    let mut tasks = master.tasks_in(scope).await?;
    let mut agents = master.agents_with_reservations().await?;

    // Apache Mesos has listed all agents already.
    let listed: HashSet<_> = agents.iter().map(|agent| agent.id.clone()).collect();
    if tasks.iter().any(|task| !listed.contains(&task.slave_id)) {
        let hosts = master.agents_in(scope).await?.into_iter();
        agents.extend(hosts.filter(|agent| !listed.contains(&agent.id)));
        agents.extend(master.removed_agents().await.unwrap_or_default());
    }
    let frameworks = vec![framework.clone()];
    add_names(&mut tasks, &agents, &frameworks);
    Ok(Snapshot {
        agents,
        frameworks,
        tasks,
    })
}

async fn show(cluster: &Cluster, typed: &str) -> Result<(), Failure> {
    let frameworks = cluster.frameworks().await?;
    let framework = names::find(&frameworks, typed)?;
    let snapshot = snapshot_of(cluster, framework).await?;
    let mut held = held(&snapshot, framework);
    held.frameworks.clear();
    if cluster.format == Format::Json {
        return held.print_json(framework);
    }
    output::fields(&[
        ("ID", &framework.id),
        ("Name", &framework.name),
        ("State", &framework.state),
        ("Roles", &framework.roles.join(", ")),
        ("User", &framework.user),
        ("Principal", &framework.principal),
        ("Hostname", &framework.hostname),
        ("Web UI", &framework.webui_url),
        ("Registered", &time::shown(framework.registered_time)),
        ("Removed", &time::shown(framework.unregistered_time)),
        (
            "Failover timeout",
            &format!("{}s", framework.failover_timeout),
        ),
        ("Checkpointing", &framework.checkpoint),
        ("Capabilities", &framework.capabilities.join(", ")),
        ("Allocated", &framework.used_resources.nonzero()),
        ("Offered", &framework.offered_resources.nonzero()),
    ])?;
    held.print(BRIEF, cluster.format)
}

async fn teardown(cluster: &Cluster, typed: &str, preview: Preview) -> Result<(), Failure> {
    let frameworks = cluster.frameworks().await?;
    let framework = preview.find(&frameworks, typed)?;
    let name = name_and_id(&framework.name, &framework.id);
    if !framework.is_current() {
        return cluster
            .format
            .done(&format!("Framework {name} has already completed."));
    }
    let snapshot = snapshot_of(cluster, framework).await?;
    let change = format!("Tear down framework {name}: its tasks are killed; reservations stay.");
    if !preview.confirms(&change, &held(&snapshot, framework), cluster.format)? {
        return Ok(());
    }
    cluster.master.write(Write::Teardown(&framework.id)).await?;
    cluster
        .format
        .done(&format!("Framework {name} is torn down."))?;

    // The master forgets a teardown, so the files are the only lasting record of it.
    let mut labels = framework.labels.iter();
    if labels.any(|label| label.pair().0 == GROUP_LABEL) {
        note(
            "It ran from a service file. To end it for good, remove it from the files on every \
             machine, and reload. Otherwise a later start or reload can start it again.",
        );
    }
    Ok(())
}
