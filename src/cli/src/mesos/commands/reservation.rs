//! `mesos reservation` and `mesos volume`. A persistent volume is reserved disk with an id.

mod confirmation;
mod create;
mod disks;
mod grow;

use outcomes::runbooks;
use proto::mesos;
use proto::mesos::offer::operation::Type;

use self::confirmation::Confirmation;
use crate::mesos::client::{Read, Write};
use crate::mesos::cluster::diagnosis::Diagnosis;
use crate::mesos::cluster::names::{self, Named};
use crate::mesos::cluster::reserved::{Reserved, of, overlaps, unallocated};
use crate::mesos::cluster::{Cluster, Snapshot};
use crate::mesos::model::Agent;
use crate::mesos::output::escaped;
use crate::mesos::output::plan::{Preview, Touched};
use crate::mesos::output::table::Table;
use crate::mesos::output::watch::Watch;
use crate::mesos::settings::options::Options;
use crate::mesos::{Failure, Kind};

#[derive(clap::Subcommand)]
pub enum Command {
    /// List reserved resources
    #[command(after_help = "Example: mesos reservation list --role db -o wide")]
    List(Listing),
    /// Release a role's dynamic reservations on an agent
    #[command(after_help = "Example: mesos reservation remove node7 db --resource cpus")]
    Remove(Release),
}

#[derive(clap::Subcommand)]
pub enum Volume {
    /// Reserve disk on an agent, and create a persistent volume on it
    #[command(
        after_help = "Example: mesos volume create pg-data --agent node7 --role db --size 10GB\n\n\
        It is safe to repeat, also after an interruption."
    )]
    Create(create::Create),
    /// Enlarge a persistent volume that no task uses, and keep its data
    #[command(
        after_help = "Example: mesos volume grow pg-data --agent node7 --size 20GB\n\n\
        It uses the free disk of the volume's reservation, and reserves the rest. \
        It is safe to repeat, also after an interruption."
    )]
    Grow(grow::Grow),
    /// List persistent volumes
    #[command(after_help = "Example: mesos volume list --agent node7")]
    List(Listing),
    /// Destroy a persistent volume with its data; the disk stays reserved
    #[command(after_help = "Example: mesos volume remove pg-data --agent node7")]
    Remove {
        /// Persistence ID, or a unique prefix
        volume: String,
        #[command(flatten)]
        filter: Filter,
        #[command(flatten)]
        preview: Preview,
    },
}

#[derive(clap::Args)]
pub struct Listing {
    #[command(flatten)]
    filter: Filter,
    #[command(flatten)]
    watch: Watch,
}

#[derive(clap::Args)]
pub struct Filter {
    /// Only on this agent
    #[arg(long)]
    agent: Option<String>,
    /// Only for this role
    #[arg(long)]
    role: Option<String>,
    /// A watch applies the filter again and again.
    #[arg(skip)]
    has_warned: std::cell::Cell<bool>,
}

#[derive(clap::Args)]
pub struct Release {
    /// Host name, ID, or a unique prefix of either
    agent: String,
    /// Full name of the role
    role: String,
    /// Only these resources, such as cpus,mem
    #[arg(long, value_delimiter = ',')]
    resource: Vec<String>,
    /// Only reservations with this label
    #[arg(long, value_name = "KEY=VALUE")]
    label: Vec<String>,
    #[command(flatten)]
    preview: Preview,
}

pub fn table(reservations: &[Reserved]) -> Table {
    let mut table = Table::new(
        &["Agent", "Role", "Resource", "Type", "In use", "Volume"],
        &["Principal", "Labels", "Agent ID"],
    );
    for one in reservations {
        let kind = if one.dynamic { "dynamic" } else { "static" };
        let in_use = if one.in_use { "yes" } else { "no" };
        table.row(&[
            &one.hostname,
            &one.role,
            &format!("{}:{}", one.name, one.amount),
            &kind,
            &in_use,
            &one.id(),
            &one.principal,
            &one.labels.join(","),
            &one.agent_id,
        ]);
    }
    table
}

impl Filter {
    /// At least the agents that [`Filter::apply`] needs.
    async fn read(&self, cluster: &Cluster) -> Result<Vec<Agent>, Failure> {
        let Some(typed) = &self.agent else {
            return cluster.master.agents_with_reservations().await;
        };
        match cluster.find_agent(typed).await {
            Ok(agent) if !agent.pid.is_empty() => {
                cluster.master.admitted_agents(Some(&agent.id)).await
            }
            // Among the registered agents alone, the name may mean another.
            _ => cluster.agents().await,
        }
    }

    fn apply(&self, agents: &[Agent]) -> Result<Vec<Reserved>, Failure> {
        let mut found = match &self.agent {
            Some(typed) => of(names::find(agents, typed)?),
            None => agents.iter().flat_map(of).collect(),
        };
        found.retain(|one| self.role.as_ref().is_none_or(|role| one.role == *role));
        if let Some(role) = self
            .role
            .as_ref()
            .filter(|_| found.is_empty() && !self.has_warned.replace(true))
        {
            crate::mesos::output::note(&format!("Warning: no reservation has the role '{role}'"));
        }
        Ok(found)
    }
}

/// The reservations with the tasks that use them. Only the v1 API says which reservation a task's resources come from.
async fn touched<'a>(
    cluster: &Cluster,
    snapshot: &'a Snapshot,
    reservations: Vec<Reserved>,
) -> Result<Touched<'a>, Failure> {
    let mut users = Vec::new();
    if reservations.iter().any(|one| one.in_use) {
        users = cluster
            .ask(Read::GetTasks)
            .await?
            .get_tasks
            .unwrap_or_default()
            .tasks;
    }
    users.retain(|task| {
        let used = || {
            unallocated(
                task.resources
                    .iter()
                    .map(proto::evolve::reinterpret)
                    .collect(),
            )
        };
        reservations
            .iter()
            .any(|one| one.agent_id == task.agent_id.value && overlaps(&used(), &one.resource))
    });
    let tasks = Touched::tasks(snapshot, |task| {
        users.iter().any(|user| {
            user.task_id.value == task.id && user.framework_id.value == task.framework_id
        })
    });
    Ok(Touched {
        reservations,
        ..tasks
    })
}

fn resources_of(touched: &Touched<'_>) -> Vec<mesos::Resource> {
    touched
        .reservations
        .iter()
        .map(|reserved| reserved.resource.to_proto())
        .collect()
}

/// A refusal names a task that uses the resources.
async fn remove(cluster: &Cluster, call: Write<'_>, touched: &Touched<'_>) -> Result<(), Failure> {
    let result = cluster.master.write(call).await;
    result.map_err(|failure| match touched.tasks.first() {
        Some(task) if failure.kind == Kind::Other => {
            failure.and(&format!("Task '{}' uses it", task.id))
        }
        _ => failure,
    })
}

impl Listing {
    async fn print(&self, cluster: &Cluster, wanted: fn(&Reserved) -> bool) -> Result<(), Failure> {
        let list = async |cluster: &Cluster| {
            let mut found = self.filter.apply(&self.filter.read(cluster).await?)?;
            found.retain(wanted);
            cluster.format.text(&found, &table(&found))
        };
        self.watch.print(cluster, list).await
    }
}

impl Command {
    pub async fn run(self, options: &Options) -> Result<(), Failure> {
        let cluster = &Cluster::find(options).await?;
        match self {
            Self::List(listing) => listing.print(cluster, |_| true).await,
            Self::Remove(release) => release.run(cluster).await,
        }
    }
}

impl Release {
    async fn run(self, cluster: &Cluster) -> Result<(), Failure> {
        let snapshot = cluster.snapshot().await?;
        let agent = self.preview.find(&snapshot.agents, &self.agent)?;
        let whose = format!("of '{}' on {}", self.role, agent.hostname);
        let mut found = of(agent);
        found.retain(|one| {
            one.role == self.role
                && (self.resource.is_empty() || self.resource.contains(&one.name))
                && self.label.iter().all(|label| one.labels.contains(label))
        });
        if found.is_empty() {
            return Err(Kind::NotFound.because(format!("No reservation {whose} matches")));
        }
        for name in &self.resource {
            if !found.iter().any(|one| one.name == *name) {
                crate::mesos::output::note(&format!(
                    "Warning: no reservation {whose} has the resource '{name}'"
                ));
            }
        }
        found.retain(|one| one.dynamic);
        if found.is_empty() {
            return Err(Failure::new(format!(
                "The reservations {whose} are static: change the agent's --resources"
            )));
        }
        if let Some(volume) = found.iter().find_map(|one| one.volume.as_ref()) {
            let failure = Failure::new(format!("The disk {whose} holds the volume '{volume}'"));
            return Err(failure.and("Use 'mesos volume remove' first, or choose with --resource"));
        }
        let touched = touched(cluster, &snapshot, found).await?;
        let change = format!("Release reservations {whose}: other roles may take the resources.");
        if !self.preview.confirms(&change, &touched, cluster.format)? {
            return Ok(());
        }
        let call = Write::UnreserveResources {
            agent: &agent.id,
            resources: resources_of(&touched),
        };
        let confirmation = Confirmation::prepare(cluster, &agent.id, Type::Unreserve).await?;
        remove(cluster, call, &touched).await?;

        let is_released = |one: &Reserved| {
            let mut released = touched.reservations.iter();
            released.any(|other| other.resource == one.resource)
        };
        (confirmation.wait(|listed| !listed.iter().any(is_released))).await?;
        (cluster.format).done(&format!("The reservations {whose} are released."))
    }
}

impl Volume {
    pub async fn run(self, options: &Options) -> Result<(), Failure> {
        let cluster = &Cluster::find(options).await?;
        let (volume, filter, preview) = match &self {
            Self::Create(create) => return create.run(cluster).await,
            Self::Grow(grow) => return grow.run(cluster).await,
            Self::List(listing) => {
                return listing
                    .print(cluster, |reserved| reserved.volume.is_some())
                    .await;
            }
            Self::Remove {
                volume,
                filter,
                preview,
            } => (volume, filter, preview),
        };
        let agents = cluster.agents().await?;
        let mut volumes = filter.apply(&agents)?;
        volumes.retain(|one| one.volume.is_some());
        if let Some(typed) = &filter.agent {
            preview.find(&agents, typed)?;
        }
        let volume = preview.find(&volumes, volume)?;
        let name = format!("volume '{}' on {}", volume.id(), volume.hostname);
        let snapshot = cluster.snapshot().await?;
        let touched = touched(cluster, &snapshot, vec![volume.clone()]).await?;
        if !preview.confirms(
            &format!("Destroy {name}: its data is deleted."),
            &touched,
            cluster.format,
        )? {
            return Ok(());
        }
        let call = Write::DestroyVolumes {
            agent: &volume.agent_id,
            volumes: resources_of(&touched),
        };
        let confirmation = Confirmation::prepare(cluster, &volume.agent_id, Type::Destroy).await?;
        remove(cluster, call, &touched).await?;

        // The disk stays reserved, so a list without the role is one that ACLs have filtered.
        let is_destroyed = |listed: &[Reserved]| {
            listed.iter().any(|one| one.role == volume.role)
                && !(listed.iter()).any(|one| one.is_volume(volume.id(), &volume.role))
        };
        let cluster = confirmation.wait(is_destroyed).await?;
        check_deletion(&cluster, volume).await?;
        cluster.format.done(&format!("The {name} is destroyed."))
    }
}

/// Our agent destroys a volume even if it cannot delete all files, and tells only doctor.
async fn check_deletion(cluster: &Cluster, volume: &Reserved) -> Result<(), Failure> {
    const FINDING: &str = "volumes_undeleted";

    let unconfirmed = |cause: &str| {
        let text = format!("The volume is destroyed, but its data may remain: {cause}");
        Kind::WaitExpired.because(escaped(&text))
    };
    let diagnosis = match Diagnosis::read(cluster, &volume.agent_id).await {
        Ok(Some(diagnosis)) if diagnosis.complete => diagnosis,
        Ok(Some(_)) => return Err(unconfirmed("no working leader has examined its agent")),
        // Apache's master has no doctor, and its agent exits if it cannot delete a volume.
        Ok(None) => return Ok(()),
        Err(failure) => return Err(unconfirmed(&failure.to_string())),
    };

    // Doctor quotes the path, which ends with the volume's ID or is the root of a MOUNT disk.
    let source = volume.resource.disk().and_then(|disk| disk.source.as_ref());
    let mount = source.and_then(|source| source.mount.as_ref());
    let path_end = match mount {
        Some(mount) => format!("{}'", mount.root()),
        None => format!("/{}/{}'", volume.role.replace('/', " "), volume.id()),
    };
    let runbook = format!("See {}", runbooks::path(FINDING));
    for (_, line) in diagnosis.lines().filter(|(id, _)| *id == FINDING) {
        let evidence = &line.evidence;
        if evidence.contains(&path_end) {
            let text = format!("The volume is destroyed, but still has data: {evidence}");
            return Err(Failure::new(escaped(&text)).and(&runbook));
        }
        // A reader whom ACLs restrict gets no path, so the line may be about this volume.
        if !evidence.contains('/') {
            return Err(unconfirmed(evidence).and(&runbook));
        }
    }
    Ok(())
}
