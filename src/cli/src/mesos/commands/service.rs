//! `mesos service`: tasks grouped as doctor, drains and the web UI group them.

mod addresses;
mod advice;
mod diff;
mod endings;
mod forgotten;
mod import;
mod job;
mod machines;
mod stored_image;
mod wait;

use std::collections::HashSet;
use std::fmt::Display;
use std::path::PathBuf;
use std::time::Duration;

use outcomes::{Observation, UpdateState};
use proto::mesos::TaskState;
use serde::Serialize;

use self::addresses::Address;
use self::endings::Ending;
use super::task;
use crate::mesos::client::Scope;
use crate::mesos::cluster::names::{self, Named};
use crate::mesos::cluster::{Cluster, Snapshot};
use crate::mesos::model::{AgentState, Task, name_and_id, name_or};
use crate::mesos::output::plan::BRIEF;
use crate::mesos::output::table::Table;
use crate::mesos::output::time;
use crate::mesos::output::watch::Watch;
use crate::mesos::output::{self, Format, note};
use crate::mesos::run::control;
use crate::mesos::settings::options::Options;
use crate::mesos::{Failure, Kind};

/// The state of a service that has a replica on each machine, while no active agent matches.
const NO_AGENT: &str = "no-agent";
const DIFF_WAIT: Duration = Duration::from_secs(600);

#[derive(clap::Subcommand)]
pub enum Command {
    /// List the services that have or want a replica, or have a problem, and recurring jobs
    #[command(after_help = "Example: mesos service list --framework marathon")]
    List {
        /// Include declared jobs, and services whose tasks have all ended
        #[arg(short, long)]
        all: bool,
        /// Only those of this framework
        #[arg(long)]
        framework: Option<String>,
        #[command(flatten)]
        watch: Watch,
    },
    /// Show a service with its problems and tasks
    #[command(after_help = "Example: mesos service show web")]
    Show {
        /// Name, NAME@FRAMEWORK_ID, or a unique prefix of either
        service: String,
        /// Look only in this framework
        #[arg(long)]
        framework: Option<String>,
        /// First wait until all replicas are updated and healthy, at most for this long
        #[arg(long, value_name = "DURATION", require_equals = true, value_parser = time::duration)]
        wait: Option<Option<Duration>>,
    },
    /// Show what a reload of service files would start, scale, update or refuse
    #[command(after_help = "Example: mesos service diff services.toml --wait")]
    Diff {
        /// A service file, or a directory of them
        path: PathBuf,
        /// Only these services [default: all in the files]
        #[arg(value_name = "SERVICE")]
        names: Vec<String>,
        /// First wait until these definitions run and are healthy, at most for this long [default: 10m]
        #[arg(long, value_name = "DURATION", require_equals = true, value_parser = time::duration)]
        wait: Option<Option<Duration>>,
    },
    /// Make 'mesos run --file' or 'mesos proxy' here apply its files, and report the result
    #[command(after_help = "Example: mesos service reload")]
    Reload {
        /// The --control of that process
        #[arg(long, value_name = "SOCKET", default_value = control::DEFAULT_SOCKET)]
        control: PathBuf,
    },
    /// Convert Marathon's JSON for an app, a group or /v2/apps, and print a service file
    #[command(after_help = "Example: mesos service import app.json --user nobody")]
    Import(import::Arguments),
}

#[derive(Serialize)]
struct Service {
    /// `NAME@FRAMEWORK_ID`, because a name is unique only within its framework.
    id: String,
    state: &'static str,
    /// When its latest task started, in seconds since 1970.
    last_start: Option<f64>,
    #[serde(flatten)]
    summary: outcomes::Service,
}

impl From<outcomes::Service> for Service {
    fn from(summary: outcomes::Service) -> Self {
        let expected = summary.wanted.unwrap_or(summary.replicas);
        let of_job = summary.job.as_ref().map(|one| job::state(one, &summary));
        let state = match (summary.problems.is_empty(), summary.replicas) {
            (_, replicas) if is_told_to_stop(&summary) => match replicas + summary.lingering {
                0 => "stopped",
                _ => "stopping",
            },
            (true, 0) if summary.per_host && expected == 0 => NO_AGENT,
            (true, _) if summary.healthy < expected.max(summary.replicas) => "starting",
            (true, 0) => "completed",
            (true, _) => "healthy",
            (false, 0) => "down",
            (false, _) => "unhealthy",
        };
        Self {
            id: format!("{}@{}", summary.name, summary.framework_id),
            state: of_job.unwrap_or(state),
            last_start: Some(summary.last_start).filter(|time| *time > 0.0),
            summary,
        }
    }
}

/// Another framework declares a count of 0 to remove its service.
fn is_told_to_stop(summary: &outcomes::Service) -> bool {
    wants_none(summary) && summary.runner.is_some()
}

/// A count that follows the machines is no order to stop.
fn wants_none(summary: &outcomes::Service) -> bool {
    summary.wanted == Some(0) && !summary.per_host
}

impl Named for Service {
    const NOUN: &str = "service";
    fn id(&self) -> &str {
        &self.id
    }
    fn name(&self) -> &str {
        &self.summary.name
    }
    fn is_current(&self) -> bool {
        self.summary.replicas > 0
            || self.expected() > 0
            || !self.summary.problems.is_empty()
            || is_told_to_stop(&self.summary)
            || self.summary.per_host
            || self.summary.job.is_some()
    }
    fn detail(&self) -> String {
        let state = self.state_in_words();
        let started = names::started(self.summary.last_start);
        format!("{}  {state}{started}", self.summary.framework_name)
    }
}

impl Service {
    fn expected(&self) -> usize {
        self.summary.wanted.unwrap_or(self.summary.replicas)
    }

    /// Scripts match the value in JSON, which calls replicas without a health check healthy, and
    /// any job that has ended completed.
    fn state_in_words(&self) -> &'static str {
        match (self.state, self.summary.update) {
            (_, Some(UpdateState::Failed)) => "update-failed",
            (_, Some(UpdateState::Stalled)) => "update-stalled",
            ("healthy" | "starting", Some(UpdateState::Updating)) => "updating",
            ("healthy", _) if !self.summary.health_checked => "running",
            ("completed", _) => self.ending(),
            (state, _) => state,
        }
    }

    fn ending(&self) -> &'static str {
        match self.summary.last_end {
            None | Some(TaskState::TaskFinished) => "completed",
            Some(TaskState::TaskFailed | TaskState::TaskError) => "failed",
            Some(TaskState::TaskKilling) => "stopping",
            Some(TaskState::TaskKilled) => "killed",
            Some(TaskState::TaskUnreachable) => "unreachable",
            Some(_) => "lost",
        }
    }

    /// Whether `typed` is its whole name or ID, and [`scope_of`] therefore has all its tasks.
    fn is_exactly(&self, typed: &str) -> bool {
        scope_of(typed).service == Some(self.name()) && [self.name(), self.id()].contains(&typed)
    }

    fn is_current_service(&self) -> bool {
        self.is_current() && !self.is_single_task()
    }

    fn is_single_task(&self) -> bool {
        self.summary.declared_job && self.summary.job.is_none()
    }

    fn kind(&self) -> &'static str {
        if self.summary.presumed_job || self.summary.declared_job {
            "job"
        } else if self.summary.per_host {
            "per-host"
        } else {
            "service"
        }
    }

    fn named_by(&self) -> &'static str {
        if self.summary.labeled {
            "label"
        } else {
            "task names"
        }
    }
}

impl Command {
    pub async fn run(self, options: &Options) -> Result<(), Failure> {
        match self {
            Self::List {
                all,
                framework,
                watch,
            } => {
                let cluster = &Cluster::find(options).await?;
                let list = async |cluster: &Cluster| {
                    let (mut services, _) = read(cluster, framework.as_deref(), None).await?;
                    services.retain(|service| all || service.is_current_service());
                    cluster.format.text(&services, &table(&services, all))
                };
                watch.print(cluster, list).await
            }
            Self::Show {
                service,
                framework,
                wait: None,
            } => {
                show(
                    &Cluster::find(options).await?,
                    &service,
                    framework.as_deref(),
                )
                .await
            }
            Self::Show {
                service,
                framework,
                wait: Some(limit),
            } => {
                let mut cluster = Cluster::find(options).await?;
                let waiting = wait::wait(&mut cluster, &service, framework.as_deref());
                let (name, result) = match wait::at_most(limit, &service, waiting).await {
                    Ok((id, result)) => {
                        show(&cluster, &id, None).await?;
                        (id, result)
                    }
                    Err(failure) if failure.kind == Kind::WaitExpired => (service, Err(failure)),
                    Err(failure) => return Err(failure),
                };
                advice::with_failed_replicas(&cluster, &[name], result).await
            }
            Self::Diff { path, names, wait } => {
                let wait = wait.map(|limit| limit.unwrap_or(DIFF_WAIT));
                diff::run(&path, &names, wait, options).await
            }
            Self::Import(arguments) => import::run(&arguments, options.output),
            Self::Reload { control } => {
                let report = control::request_reload(&control).await?;
                options.output.done(&report)
            }
        }
    }
}

/// The services with this name, in all frameworks. Their state depends on no other task.
fn scope_of(typed: &str) -> Scope<'_> {
    Scope::service(typed.rsplit_once('@').map_or(typed, |(name, _)| name))
}

/// At least the services that `typed` may mean, also as a prefix.
fn scope_like(typed: &str) -> Scope<'_> {
    let part = names::certain_part(typed);
    Scope::containing(part.split_once('@').map_or(part, |(name, _)| name))
}

/// Only the v1 API says why a task ended, and it may need credentials that the other endpoints do not.
/// Its refusal is returned too.
async fn state(
    cluster: &Cluster,
    scope: Scope<'_>,
) -> Result<(Snapshot, Option<Failure>), Failure> {
    match cluster.master.brief_state_in(scope).await {
        Err(failure) if failure.kind == Kind::Denied => {
            Ok((cluster.snapshot_of(scope).await?, Some(failure)))
        }
        state => Ok((state?, None)),
    }
}

/// The agents that a new leader still waits for. Their tasks are in no list.
fn recovering_agents(state: &Snapshot) -> usize {
    let states = state.agents.iter().map(|agent| &agent.state);
    states
        .filter(|state| **state == AgentState::Recovering)
        .count()
}

/// One reading of the services.
struct Listed {
    services: Vec<Service>,
    recovering_agents: usize,
    refusal: Option<Failure>,
}

/// The services, and the number of [`recovering_agents`]. With `typed`, it may have only the
/// services which that can mean.
async fn read(
    cluster: &Cluster,
    framework: Option<&str>,
    typed: Option<&str>,
) -> Result<(Vec<Service>, usize), Failure> {
    let scope = typed.map(scope_of).unwrap_or_default();
    let mut listed = read_in(cluster, framework, scope).await?;
    if let Some(typed) = typed
        && !listed.services.iter().any(|one| one.is_exactly(typed))
    {
        listed = read_in(cluster, framework, scope_like(typed)).await?;
        if !names::has_match(&listed.services, typed) {
            listed = read_in(cluster, framework, Scope::default()).await?;
        }
    }

    if let Some(failure) = listed.refusal {
        note(&format!(
            "Warning: replicas that a drain has stopped are not reported as missing. {failure}"
        ));
    }
    // Without a declared count, the one service that is asked for may be short too.
    let is_short = |one: &outcomes::Service| match one.wanted {
        Some(wanted) => wanted > one.replicas,
        None => typed.is_some(),
    };
    let mut summaries = listed.services.iter().map(|one| &one.summary);
    if listed.recovering_agents > 0 && summaries.any(is_short) {
        note("Warning: replicas on agents that have not reregistered are not counted.");
    }
    Ok((listed.services, listed.recovering_agents))
}

async fn read_in(
    cluster: &Cluster,
    framework: Option<&str>,
    scope: Scope<'_>,
) -> Result<Listed, Failure> {
    let time = cluster.master.leader_time().await?;
    let (mut state, refusal) = state(cluster, scope).await?;
    cluster.master.mark_disconnected(&mut state.agents).await?;
    let mut services = outcomes::services(&Observation {
        time,
        ..state.observation()
    });
    if let Some(typed) = framework {
        let framework = names::find(&state.frameworks, typed)?;
        services.retain(|service| service.framework_id == framework.id);
    }
    // The frameworks also declare other services, whose tasks were not read.
    services.retain(|service| scope.service.is_none_or(|name| name == service.name));

    // A stopped service's replica may run on an agent that has not reregistered.
    for service in &mut services {
        service.lingering += recovering_agents(&state);
    }

    services.sort_by(|a, b| (&a.name, &a.framework_name).cmp(&(&b.name, &b.framework_name)));
    Ok(Listed {
        services: services.into_iter().map(Service::from).collect(),
        recovering_agents: recovering_agents(&state),
        refusal,
    })
}

/// With `has_jobs`, it has the time that tells the runs of a job apart.
fn table(services: &[Service], has_jobs: bool) -> Table {
    let mut titles = vec![
        "Name",
        "Framework",
        "State",
        "Replicas",
        "Agents",
        "Failures",
    ];
    titles.extend(has_jobs.then_some("Last start"));
    let has_schedules = services.iter().any(|one| one.summary.job.is_some());
    if has_schedules {
        titles.extend(["Last result", "Next run"]);
    }
    let mut table = Table::new(&titles, &["Kind", "Named by", "Framework ID", "Problems"]);

    for service in services {
        let summary = &service.summary;
        let usual: [&dyn Display; 6] = [
            &summary.name,
            &name_or(&summary.framework_name, &summary.framework_id),
            &service.state_in_words(),
            &format!("{}/{}", summary.healthy, service.expected()),
            &summary.agents,
            &summary.recent_failures,
        ];
        let started: [&dyn Display; 1] = [&time::shown(summary.last_start)];
        let wide: [&dyn Display; 4] = [
            &service.kind(),
            &service.named_by(),
            &summary.framework_id,
            &summary.problems.join("; "),
        ];
        let started = if has_jobs { &started[..] } else { &[] };
        let runs: [&dyn Display; 2] = [
            &summary.job.as_ref().map_or("", job::last_result),
            &summary.job.as_ref().map_or_default(job::next_run),
        ];
        let runs = if has_schedules { &runs[..] } else { &[] };
        table.row(&[&usual[..], started, runs, &wide[..]].concat());
    }
    table
}

/// A single task that has a service's name must not make that name ambiguous.
fn hide_namesake_jobs(services: &mut Vec<Service>, typed: &str) {
    let mut current = services.iter().filter(|one| one.is_current_service());
    if current.any(|service| service.name() == typed) {
        services.retain(|service| !service.is_single_task());
    }
}

async fn show(cluster: &Cluster, typed: &str, framework: Option<&str>) -> Result<(), Failure> {
    #[derive(Serialize)]
    struct Shown<'a> {
        #[serde(flatten)]
        service: &'a Service,
        addresses: Vec<Address<'a>>,
        /// Unless this is 0, healthy replicas may be missing from `addresses`.
        recovering_agents: usize,
        tasks: Vec<&'a Task>,
        ended_tasks: Vec<Ending>,
    }

    let (mut services, recovering_before) = read(cluster, framework, Some(typed)).await?;
    hide_namesake_jobs(&mut services, typed);
    let mut service = Service::from(names::find(&services, typed)?.summary.clone());
    let summary = &service.summary;
    let scope = Scope {
        service: Some(&summary.name),
        ..Scope::framework(&summary.framework_id)
    };
    let mut snapshot = cluster.snapshot_of(scope).await?;
    (cluster.master.mark_disconnected(&mut snapshot.agents)).await?;
    mark_out_of_contact(&mut snapshot);
    let (tasks, ended): (Vec<_>, Vec<_>) = snapshot
        .tasks
        .iter()
        .filter(|task| task.framework_id == summary.framework_id && task.service == summary.name)
        .partition(|task| task.is_current());
    let ended_tasks = endings::of_service(cluster, summary, &snapshot, &tasks, &ended).await?;
    let uncounted = ended_tasks.iter().filter(|one| one.is_uncounted_failure());
    service.summary.recent_failures += uncounted.count();
    let (service, summary) = (&service, &service.summary);
    let addresses = addresses::of_healthy(&tasks, &snapshot.agents);

    if cluster.format == Format::Json {
        return output::json(&Shown {
            service,
            addresses,
            // The snapshot may list an agent that returned just after its tasks were read.
            recovering_agents: recovering_before.max(recovering_agents(&snapshot)),
            tasks,
            ended_tasks,
        });
    }

    match &summary.job {
        Some(recurring) => job::show(service, recurring)?,
        None => show_fields(service, &addresses)?,
    }
    task::table(tasks).section("Tasks", BRIEF, cluster.format)?;
    endings::table(&ended_tasks).section("Ended tasks", BRIEF, cluster.format)
}

fn show_fields(service: &Service, addresses: &[Address<'_>]) -> Result<(), Failure> {
    let summary = &service.summary;
    let runner = summary.runner.as_ref();
    let waiting = runner.and_then(|runner| runner.waiting.as_ref());
    let of_files = runner.filter(|runner| runner.from_files);
    output::fields(&[
        ("Name", &summary.name),
        ("Named by", &service.named_by()),
        (
            "Framework",
            &name_and_id(&summary.framework_name, &summary.framework_id),
        ),
        ("Scheduler", &of_files.map_or_default(ToString::to_string)),
        ("Kind", &service.kind()),
        ("State", &service.state_in_words()),
        (
            if summary.health_checked {
                "Healthy"
            } else {
                "Running"
            },
            &format!("{} of {}", summary.healthy, service.expected()),
        ),
        ("Agents", &summary.agents),
        ("Addresses", &addresses::text(addresses)),
        (
            "Failures",
            &format!("{} in the last 10 minutes", summary.recent_failures),
        ),
        ("Problems", &summary.problems.join("; ")),
        ("Asks for", &waiting.map_or("", |one| &one.request)),
        ("Waiting", &waiting.map_or("", |one| &one.cause)),
        ("Remedy", &advice::remedy(service).unwrap_or_default()),
    ])
}

fn mark_out_of_contact(snapshot: &mut Snapshot) {
    let away = snapshot.agents.iter().filter(|agent| agent.is_away());
    let away: HashSet<_> = away.map(|agent| &agent.id).collect();
    for task in &mut snapshot.tasks {
        task.is_out_of_contact = task.is_current() && away.contains(&task.slave_id);
    }
}
