//! `mesos service diff`: compares service files with the cluster, and can wait until they run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

use outcomes::runner::Runner;
use outcomes::update::STABLE_SECONDS;
use serde::Serialize;
use service_core::Definition;
use service_core::definition::Definitions;
use service_core::group::plan::Comparison;
use service_core::lists::{Framework, Lists, State, Task};
use service_core::takeover::Refusal;
use service_core::volume_claims;

use super::machines::{self, Machines};
use super::{advice, forgotten, stored_image};
use crate::mesos::cluster::Cluster;
use crate::mesos::model::Agent;
use crate::mesos::output::table::Table;
use crate::mesos::output::{counted, escaped, note, time, watch};
use crate::mesos::run::{directory, lists};
use crate::mesos::settings::options::Options;
use crate::mesos::{Failure, Kind};

const STABLE_AFTER: Duration = Duration::from_secs(STABLE_SECONDS);

#[derive(Serialize)]
struct Row {
    name: String,
    action: &'static str,
    details: String,
}

enum Readiness {
    /// With the IDs of its replicas.
    Healthy(BTreeSet<String>),
    /// It has a count of 0, and no replica can still run.
    Stopped,
    /// It should have a replica on each machine, and no agent matches.
    NoAgent,
    /// A job whose scheduler has this definition.
    Scheduled,
    Waiting(String),
    Failed(String),
}

struct Diff {
    cluster: Cluster,
    definitions: Definitions,
    /// Otherwise the user has named some services.
    has_all: bool,
    /// The services that the wait has last found not ready.
    awaited: Vec<String>,
}

/// Without `names`, it takes all services.
pub async fn run(
    path: &Path,
    names: &[String],
    wait: Option<Duration>,
    options: &Options,
) -> Result<(), Failure> {
    let mut diff = Diff {
        definitions: match names {
            [] => directory::load(path)?,
            _ => directory::load_named(path, names)?,
        },
        has_all: names.is_empty(),
        awaited: Vec::new(),
        cluster: Cluster::find(options).await?,
    };
    if let Some(limit) = wait {
        let result = diff.wait_at_most(limit).await;
        advice::with_failed_replicas(&diff.cluster, &diff.awaited, result).await?;
    }

    let lists = lists::read_once(&diff.cluster.master, &names_of(&diff.definitions)).await?;
    if let Some(agent) = lists.recovering_agents().next() {
        note(&format!(
            "Warning: services on agents that have not reregistered, such as {}, are not known.",
            agent.hostname
        ));
    }

    let rows = diff.rows(&lists);
    let mut table = Table::new(&["Name", "Action", "Details"], &[]);
    for row in &rows {
        table.row(&[&row.name, &row.action, &row.details]);
    }
    diff.cluster.format.list(&rows, &table)?;

    match rows.iter().filter(|row| row.action == "refuse").count() {
        0 => Ok(()),
        count => Err(Failure::new(format!(
            "A reload would refuse {}",
            counted(count, "service")
        ))),
    }
}

fn names_of(definitions: &Definitions) -> Vec<&str> {
    definitions.keys().map(String::as_str).collect()
}

impl Diff {
    /// A person who compares the files need not have the principal that runs them.
    fn principal<'a>(&'a self, lists: &'a Lists) -> &'a str {
        let mut frameworks = lists.frameworks.iter();
        let known = frameworks
            .find(|one| one.group().is_some() && self.definitions.contains_key(&one.name));
        let own = self.cluster.master.access.credential.as_ref();
        let principal = known.map(|one| &one.principal).or(own.map(|own| &own.0));
        principal.map_or("", String::as_str)
    }

    fn compare<'a>(
        &self,
        definition: &Definition,
        lists: &'a Lists,
    ) -> Result<Comparison<'a>, Refusal> {
        Comparison::new(definition, lists, self.principal(lists), None)?.unless_held(|_| true)
    }

    fn rows(&self, lists: &Lists) -> Vec<Row> {
        let mut rows = Vec::new();
        let mut groups = BTreeSet::new();
        for (name, definition) in &self.definitions {
            let (action, details) = match self.compare(definition, lists) {
                Ok(comparison) => {
                    let group = comparison.framework.and_then(Framework::group);
                    groups.extend(group.map(str::to_owned));
                    comparison.action(definition)
                }
                Err(refusal) => ("refuse", refusal.to_string()),
            };
            rows.push(Row {
                name: name.clone(),
                action,
                details,
            });
        }

        let undefined = lists.frameworks.iter().filter(|framework| {
            self.has_all
                && !self.definitions.contains_key(&framework.name)
                && framework
                    .group()
                    .is_some_and(|group| groups.contains(group))
        });
        rows.extend(undefined.map(|framework| Row {
            name: framework.name.clone(),
            action: "leave",
            details: "not in the files; any replicas keep running".to_owned(),
        }));
        rows
    }

    async fn wait_at_most(&mut self, limit: Duration) -> Result<(), Failure> {
        let mut obstacles = "No master responds".to_owned();
        let result = tokio::time::timeout(limit, self.wait(&mut obstacles)).await;
        result.unwrap_or_else(|_| {
            let span = time::span(limit.as_secs_f64());
            Err(Kind::WaitExpired.because(format!("Not ready after {span}:\n{obstacles}")))
        })
    }

    /// Keeps one line in `obstacles` for each service that is not ready.
    async fn wait(&mut self, obstacles: &mut String) -> Result<(), Failure> {
        let mut healthy_since = BTreeMap::new();
        let mut unmatched_since = BTreeMap::new();
        loop {
            let asked = Instant::now();
            let lists = lists::read(&mut self.cluster, &names_of(&self.definitions)).await?;
            let removed = match self.definitions.values().any(Definition::is_stopped) {
                true => self.cluster.master.removed_agents().await,
                false => Ok(Vec::new()),
            };
            let removed = match removed {
                Ok(removed) => removed,
                // Apache's master shows them only to who may read its registry.
                Err(failure) if failure.kind == Kind::Denied => Vec::new(),
                Err(failure) => {
                    self.cluster.recover(failure).await?;
                    continue;
                }
            };

            let mut earlier = std::mem::take(&mut healthy_since);
            let mut unmatched = std::mem::take(&mut unmatched_since);
            let mut lines = Vec::new();
            self.awaited.clear();
            for (name, definition) in &self.definitions {
                let before = lines.len();
                match self.readiness(definition, &lists, &removed) {
                    Readiness::Failed(why) => {
                        self.awaited = vec![name.clone()];
                        return Err(Failure::new(format!("{name}: {why}")));
                    }
                    Readiness::Waiting(why) => lines.push(format!("{name}: {why}")),
                    Readiness::Stopped | Readiness::Scheduled => {}
                    // An agent may be restarting.
                    Readiness::NoAgent => {
                        let line = format!("{name}: no {}", advice::MATCHING_AGENT);
                        let since = unmatched.remove(name).unwrap_or_else(Instant::now);
                        if since.elapsed() >= STABLE_AFTER {
                            return Err(Failure::new(line));
                        }
                        unmatched_since.insert(name.clone(), since);
                        lines.push(line);
                    }
                    Readiness::Healthy(replicas) => {
                        let since = earlier.remove(&replicas).unwrap_or_else(Instant::now);
                        if since.elapsed() < STABLE_AFTER {
                            lines.push(format!(
                                "{name}: healthy, and watched for {STABLE_SECONDS} s"
                            ));
                        }
                        healthy_since.insert(replicas, since);
                    }
                }
                // A replica that crashes every few seconds is healthy at most readings.
                self.awaited
                    .extend((lines.len() > before).then(|| name.clone()));
            }
            if lines.is_empty() {
                return Ok(());
            }

            let printed: BTreeSet<_> = obstacles.lines().collect();
            for line in lines.iter().filter(|line| !printed.contains(line.as_str())) {
                note(&format!("Waiting for {line}"));
            }
            *obstacles = lines.join("\n");
            tokio::time::sleep(watch::pause_after(asked.elapsed())).await;
        }
    }

    fn readiness(&self, definition: &Definition, lists: &Lists, removed: &[Agent]) -> Readiness {
        let comparison = match self.compare(definition, lists) {
            Ok(comparison) => comparison,
            Err(refusal) => return Readiness::Failed(refusal.to_string()),
        };
        // Without a connected scheduler, the labels may be those that an agent remembers.
        let applied = comparison.framework;
        let applied = applied.filter(|framework| framework.connected && comparison.matches());
        let Some((framework, versions)) = applied.and_then(|one| Some((one, one.versions()?)))
        else {
            return Readiness::Waiting("no scheduler runs this definition".to_owned());
        };
        if definition.is_stopped() {
            return stopped(framework, lists, removed);
        }
        if definition.is_job() {
            return Readiness::Scheduled;
        }
        let labels = framework.labels.iter().map(|one| (&*one.key, &*one.value));
        let runner = Runner::read(labels, &framework.hostname, framework.connected);
        if versions.has_failed {
            let advice = escaped(&advice::after_failure(runner.as_ref()));
            return Readiness::Failed(format!("its update has failed{advice}"));
        }

        let mut active = Vec::from_iter(framework.active_tasks());
        let (wanted, mut missing) = match definition.replicas().count() {
            Some(count) => (count, String::new()),
            None => {
                active.retain(|task| machines::host_of(task, lists).is_some());
                let machines = Machines::new(definition, framework, lists);
                if machines.is_unmatched {
                    return Readiness::NoAgent;
                }
                (machines.wanted, machines.missing())
            }
        };
        let (ready, others): (Vec<_>, Vec<_>) = (active.into_iter())
            .partition(|task| !versions.is_old(&task.id) && serves(task, definition, lists));
        if ready.len() == wanted && others.is_empty() && missing.is_empty() {
            let mut pulling = ready.iter().filter(|_| definition.pull);
            if let Some(cause) =
                pulling.find_map(|task| stored_image::obstacle_of(&task.id, task.container))
            {
                return Readiness::Failed(cause);
            }
            return Readiness::Healthy(ready.iter().map(|task| task.id.clone()).collect());
        }
        missing += &advice::waiting(runner.as_ref());
        Readiness::Waiting(format!(
            "{}/{wanted} replicas ready, and {} not ready{}",
            ready.len(),
            others.len(),
            escaped(&missing)
        ))
    }
}

fn stopped(framework: &Framework, lists: &Lists, removed: &[Agent]) -> Readiness {
    let claims = volume_claims::listed(framework);
    let hosts = claims.iter().map(|claim| claim.host.as_str()).collect();
    let is_present = |host: &str| lists.agents.values().any(|one| one.hostname == host);

    let (active, unreachable) = (framework.active_tasks(), &framework.unreachable_tasks);
    let obstacle = match (active.count(), lists.recovering_agents().next()) {
        (0, _) if !unreachable.is_empty() => format!(
            "{} unreachable. If the agent will never return, use 'mesos agent gone'",
            counted(unreachable.len(), "replica")
        ),
        (0, _) if !framework.used_resources.nonzero().0.is_empty() => {
            "it still uses resources, so the ACL view_tasks may hide a replica".to_owned()
        }
        (0, Some(agent)) => escaped(&format!(
            "a replica may run on {}, which has not reregistered",
            agent.hostname
        )),
        (0, None) => match forgotten::agent(removed, &hosts, is_present) {
            Some(Agent { id, .. }) => escaped(&format!(
                "a replica may run on an unreachable agent. If it will never return: \
                 mesos agent gone {id}"
            )),
            None => return Readiness::Stopped,
        },
        (count, _) => format!("{} to stop", counted(count, "replica")),
    };
    Readiness::Waiting(obstacle)
}

fn serves(task: &Task, definition: &Definition, lists: &Lists) -> bool {
    let is_healthy = task.healthy() == Some(true) || !definition.has_health_check();

    // The master reports the tasks of a disconnected agent as running.
    let is_placed = lists.agents.get(&task.agent).is_some_and(|agent| {
        !agent.is_away
            && (!definition.is_pinned() || definition.hosts().contains(agent.hostname.as_str()))
    });
    task.state == State::Running && is_healthy && is_placed
}
