//! Finds Docker containers: those in the agent's checkpoints, and orphans with names like ours.
//!
//! Upstream: `recover`, `_recover`, `__recover` of `DockerContainerizerProcess`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use container_core::recovery::{Claim, Found, Process, decide};
use container_core::{Event, Runtime};
use docker::{
    AGENT_ADDRESS_LABEL, AGENT_ID_LABEL, Listed, container_id, container_name, parse_list,
};
use stout::Duration;

use super::docker_logs::Logs;
use super::findings::{Findings, Kind, Recoverable};
use super::neighbours::{Neighbours, Ownership};
use crate::container::Container;
use crate::containerizer::docker_session;
use crate::docker::executor::EXECUTOR;
use crate::docker::{Facts, Settings, cli, gpus, home};
use crate::driver::Entry;
use crate::{Containerizer, Notice};

/// A daemon that is starting may be slow.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// How long containers wait for the list. Only the names that agents before 1.4 chose are unknown without it.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// One in so many failed attempts is logged.
const ATTEMPTS_PER_WARNING: u32 = 30;
/// How long an ended orphan waits for the one before it. There can be thousands, which must not crowd out other calls of Docker.
const ORPHAN_INTERVAL: Duration = Duration::from_millis(250);

/// All containers that look like ours, for [`parse_list`]. Waits for the Docker daemon.
async fn list(settings: &Settings) -> String {
    await_list(settings, &settings.docker.list()).await
}

async fn await_list(settings: &Settings, command: &[String]) -> String {
    let mut failures = 0;
    loop {
        let listed = cli::within(settings, REQUEST_TIMEOUT, command).await;
        match listed.and_then(|listed| listed.result.map(|()| listed.text)) {
            Ok(names) => return names,
            Err(error) if failures == 0 => {
                tracing::warn!(target: "docker.cpp", "Waiting for the Docker daemon; start it, or correct --docker_socket: {error}");
            }
            Err(_) => {}
        }
        failures = (failures + 1) % ATTEMPTS_PER_WARNING;
        tokio::time::sleep(RETRY_INTERVAL.to_std()).await;
    }
}

/// Takes the executors' containers over. An agent that `is_idle` has no executor that would give up on it, so it waits for the
/// Docker daemon instead of accepting tasks that would fail.
pub(super) async fn recover(
    containerizer: &Containerizer,
    executors: Vec<Recoverable>,
    is_idle: bool,
) -> Option<Orphans> {
    recover_networks(containerizer, &executors).await;
    let Some(settings) = &containerizer.config().docker else {
        for Recoverable { container, .. } in executors {
            tracing::warn!(target: "docker.cpp", "Container {container} is one of docker, which is not among --containerizers");
            containerizer.driver.notify(Notice::Exited {
                container,
                termination: None,
            });
        }
        return None;
    };
    let work_dir = containerizer.config().work_dir.clone();
    if let Ok(Err(error)) = containerizer
        .on_thread(move || home::remove_leftovers(&work_dir))
        .await
    {
        tracing::warn!(target: "docker.cpp", "Failed to remove the credentials of interrupted pulls: {error}");
    }
    let timeout = if is_idle {
        std::time::Duration::MAX
    } else {
        LIST_TIMEOUT.to_std()
    };
    let listed = tokio::time::timeout(timeout, list(settings)).await.ok();
    let names = listed
        .iter()
        .flat_map(|listed| parse_list(listed))
        .filter_map(|Listed { name, .. }| Some((container_id(name)?, name)));
    let names: BTreeMap<&str, &str> = names.collect();
    let logs = Logs::find(containerizer, &executors).await;
    let mut findings = Findings::default();
    for Recoverable {
        container: id,
        forked_pid,
        directory,
        kind,
        info,
    } in executors
    {
        tracing::info!(target: "docker.cpp", "Recovering container {id}");
        let name = names
            .get(id.as_str())
            .map_or_else(|| container_name(&id), |name| (*name).to_owned());
        let mut facts = Facts::new(name, kind == Kind::DockerTask);
        facts.recovered_info = info;
        findings.add(
            Container::new(&id, Some(directory), Some(facts)),
            forked_pid,
            Claim::Executor,
            false,
        );
    }
    let known: BTreeSet<String> = findings.containers.keys().cloned().collect();
    // Before a container can end, which releases its GPUs.
    if let Some(gpus) = containerizer
        .config()
        .gpus
        .as_ref()
        .filter(|_| !known.is_empty())
    {
        let all = findings
            .containers
            .values()
            .filter_map(|one| Some((&one.id, one.docker.as_deref()?, one.pid())));
        let all: Vec<_> = all.collect();
        gpus::recover(gpus, settings, &all).await;
    }
    take_over(containerizer, findings);
    if !logs.is_empty() {
        let (this, settings, listed) = (containerizer.clone(), settings.clone(), listed.clone());
        tokio::spawn(async move {
            let listed = match listed {
                Some(listed) => listed,
                None => list(&settings).await,
            };
            logs.resume(this, listed).await;
        });
    }
    if settings.sessions && !known.is_empty() {
        tokio::spawn(docker_session::end_leftovers(
            containerizer.sessions.clone(),
            known.clone(),
        ));
    }
    settings.kill_orphans.then(|| Orphans {
        settings: settings.clone(),
        listed,
        known,
    })
}

/// Before a container is watched or cleaned up, which continues or releases its attachment.
async fn recover_networks(containerizer: &Containerizer, executors: &[Recoverable]) {
    let Some(networks) = containerizer.driver.steps.docker_networks.clone() else {
        return;
    };
    let this = containerizer.clone();
    let taken_over = executors.iter().filter(|_| this.config().docker.is_some());
    let known: BTreeSet<String> = taken_over.map(|one| one.container.clone()).collect();
    let recover = move || {
        let neighbours = Neighbours::new(this.config());
        networks
            .recover(|id| known.contains(id) || neighbours.ownership(id) == Ownership::Neighbour);
    };
    if let Err(error) = containerizer.on_thread(recover).await {
        tracing::error!(target: "docker.cpp", "Failed to recover the CNI networks of Docker tasks: {error}");
    }
}

fn take_over(containerizer: &Containerizer, findings: Findings) {
    let entries = findings
        .containers
        .into_iter()
        .map(|(id, container)| (id, Entry::new(container, None)));
    containerizer
        .driver
        .recover(&decide(findings.found), entries.collect());
}

/// The search for containers that no agent knows, which follows recovery.
pub(super) struct Orphans {
    settings: Settings,
    /// `None` if the daemon did not answer in time.
    listed: Option<String>,
    /// The IDs in the agent's checkpoints.
    known: BTreeSet<String>,
}

impl Orphans {
    /// The core learns of the search before this returns, so that no launch can overtake it.
    pub(super) fn remove(self, containerizer: Containerizer) -> impl Future<Output = ()> {
        containerizer.driver.handle(Event::OrphanSearchStarted);
        self.find_and_end(containerizer)
    }

    async fn find_and_end(self, containerizer: Containerizer) {
        let listed = match self.listed {
            Some(listed) => listed,
            None => list(&self.settings).await,
        };
        let this = containerizer.clone();
        let orphans = containerizer
            .on_thread(move || find(&this, &listed, &self.known))
            .await;
        let mut orphans = orphans.unwrap_or_default();
        if !orphans.is_empty() {
            let others = of_other_agents(&containerizer, &self.settings).await;
            orphans.retain(|id, orphan| {
                let is_others = others.contains(id);
                if is_others && orphan.process == Process::Running {
                    tracing::warn!(
                        "Leaving container {id} alone: its labels name another agent. If that \
                         agent is gone for good, run `docker rm -f {}`",
                        orphan.facts.name
                    );
                }
                !is_others
            });
        }

        let (running, ended): (Vec<_>, Vec<_>) = orphans
            .into_iter()
            .partition(|(_, orphan)| orphan.process == Process::Running);
        end_orphans(&containerizer, running);
        containerizer.driver.handle(Event::OrphanSearchFinished);
        for (id, orphan) in ended {
            end_orphans(&containerizer, vec![(id.clone(), orphan)]);
            if let Some(ended) = containerizer.driver.wait(&id) {
                let _ = tokio::time::timeout(ORPHAN_INTERVAL.to_std(), ended).await;
            }
        }
    }
}

/// The IDs of the containers whose labels name neither this agent's address nor an ID that it has
/// had. This also finds a neighbor whose processes and files the agent cannot see.
async fn of_other_agents(containerizer: &Containerizer, settings: &Settings) -> BTreeSet<String> {
    let config = containerizer.config();
    let work_dir = config.work_dir.clone();
    let ids = containerizer.on_thread(move || agent_ids(&work_dir)).await;

    let mut own = vec![format!("{AGENT_ADDRESS_LABEL}={}", config.agent_address)];
    own.extend((ids.iter().flatten()).map(|id| format!("{AGENT_ID_LABEL}={id}")));

    let mut others = labelled(settings, AGENT_ID_LABEL).await;
    for label in own {
        if !others.is_empty() {
            others = &others - &labelled(settings, &label).await;
        }
    }
    others
}

/// The IDs under which the work directory has sandboxes. Blocks.
fn agent_ids(work_dir: &Path) -> Vec<String> {
    let entries = work_dir.join("slaves").read_dir().into_iter().flatten();
    let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    names.collect()
}

/// The IDs of the containers that have a label. `docker inspect` could hang for a single container.
async fn labelled(settings: &Settings, label: &str) -> BTreeSet<String> {
    let listed = await_list(settings, &settings.docker.list_labelled(label)).await;
    let names = parse_list(&listed).map(|one| one.name.strip_suffix(EXECUTOR).unwrap_or(one.name));
    names.filter_map(container_id).map(str::to_owned).collect()
}

struct Orphan {
    facts: Facts,
    /// As Docker reports it.
    process: Process,
}

fn end_orphans(containerizer: &Containerizer, orphans: Vec<(String, Orphan)>) {
    let mut findings = Findings::default();
    for (id, Orphan { facts, process }) in orphans {
        tracing::info!(target: "docker.cpp", "Removing the orphaned docker container {}", facts.name);
        let container = Container::new(&id, None, Some(facts));
        findings.containers.insert(id.clone(), container);
        findings.found.push(Found {
            id,
            runtime: Runtime::Docker,
            claim: Claim::None,
            process,
            is_marked: false,
        });
    }
    take_over(containerizer, findings);
}

/// By container ID. `listed` may be newer than the recovery. Blocks.
fn find(
    containerizer: &Containerizer,
    listed: &str,
    known: &BTreeSet<String>,
) -> BTreeMap<String, Orphan> {
    let mut orphans = BTreeMap::new();
    for Listed { name, may_run } in parse_list(listed) {
        // With `--docker_mesos_image`, executors have containers of their own.
        let of_task = name.strip_suffix(EXECUTOR).unwrap_or(name);
        let Some(id) = container_id(of_task) else {
            continue;
        };
        let orphan = orphans.entry(id.to_owned()).or_insert_with(|| Orphan {
            facts: Facts::new(of_task.to_owned(), false),
            process: Process::Exited,
        });
        if may_run {
            orphan.process = Process::Running;
        }
        if name != of_task {
            orphan.facts.orphaned_executor = Some(name.to_owned());
        }
    }
    let neighbours = Neighbours::new(containerizer.config());
    orphans.retain(|id, _| {
        !known.contains(id)
            && containerizer.driver.container(id).is_none()
            && neighbours.ownership(id) != Ownership::Neighbour
    });
    orphans
}
