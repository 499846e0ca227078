//! Containers from before the agent was restarted: those that the agent knows are watched again, with those in them;
//! so are containers that belong to no executor. All others are orphans and end, unless they are another agent's.
//!
//! Upstream: `MesosContainerizerProcess::recover`, `__recover`.

mod neighbours;
mod runtime;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use proto::mesos::ContainerInfo;
use proto::mesos::slave::{ContainerConfig, ContainerTermination};

pub(crate) use self::neighbours::Neighbours;
use crate::ContainerId;
use crate::containerizer::{Container, Containerizer, Facts, Owner, Shared, State};
use crate::isolator::Recovered;
use crate::process::{Handle, Leader, has_leftovers};
use crate::switchboard::Switchboard;
use crate::{checkpoint, docker, life, paths};

/// Who runs a container, and what its first process is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// This agent: the process leads the container.
    Mesos,
    /// Docker, for a task: the process is its docker executor.
    DockerTask,
    /// Docker, for an executor: the process is in the container.
    DockerExecutor,
}

/// A container that the agent's checkpoints list as not ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recoverable {
    /// Its id.
    pub container: String,
    /// Its first process, if one was started.
    pub forked_pid: Option<i32>,
    /// Its sandbox.
    pub directory: PathBuf,
    /// Who runs it.
    pub kind: Kind,
}

/// What was found about one container.
pub(crate) enum Found {
    /// Watched from now on.
    Alive(Arc<Container>, Handle),
    /// Its first process is gone; the rest of it may not be.
    Ended(Arc<Container>, Option<i32>),
}

/// What the runtime directory says about containers that are not in the agent's checkpoints.
#[derive(Default)]
struct Survey {
    /// To be taken over.
    callers: Vec<Recoverable>,
    /// To be ended, the innermost first.
    orphans: Vec<String>,
    /// Those of other agents.
    foreign: Vec<String>,
    /// Sandboxes of nested containers that have ended.
    left: Vec<PathBuf>,
}

impl Containerizer {
    /// Takes containers over. The ends of those that are dead already follow as notices.
    pub async fn recover(&self, containers: Vec<Recoverable>) -> Result<(), String> {
        let mut pids = BTreeSet::new();
        for container in &containers {
            if let Some(pid) = container.forked_pid
                && !pids.insert(pid)
            {
                return Err(format!("Detected duplicate pid {pid} for container {}", container.container));
            }
        }
        let is_idle = containers.is_empty();
        let (containers, others) = containers.into_iter().partition(|container| container.kind == Kind::Mesos);
        docker::recovery::recover(&self.shared, others, is_idle).await;
        let containers: Vec<Recoverable> = containers;
        let (mut alive, mut ended) = (Vec::new(), Vec::new());
        let mut sandboxes = BTreeMap::new();
        let known: BTreeSet<String> = containers.iter().map(|container| container.container.clone()).collect();
        for container in containers {
            tracing::info!("Recovering container {}", container.container);
            let (id, directory) = (container.container.clone(), container.directory.clone());
            match take_over(container, Owner::Agent, None) {
                Found::Alive(container, handle) => {
                    runtime::examine(&self.shared.config.runtime_dir, &id, Some(handle.pid()));
                    sandboxes.insert(id, directory);
                    alive.push((container, handle));
                }
                Found::Ended(_, pid) => {
                    runtime::examine(&self.shared.config.runtime_dir, &id, None);
                    ended.push((id, pid));
                }
            }
        }
        let survey = self.recover_isolation(known, sandboxes).await?;
        for container in survey.callers {
            tracing::info!("Recovering container {}", container.container);
            let (id, directory) = (container.container.clone(), container.directory.clone());
            match take_over(container, Owner::Caller, None) {
                Found::Alive(container, handle) => {
                    if let Some(config) = launched_with(&self.shared.config.runtime_dir, container.name()) {
                        let mut facts = container.facts();
                        (facts.resources, facts.limits) = (Some(config.resources), config.limits);
                    }
                    alive.push((container, handle));
                }
                // Executors ask about it as soon as they can.
                Found::Ended(_, pid) => {
                    finish(Arc::clone(&self.shared), id.clone(), pid).await;
                    if id.contains('.') {
                        self.shared.sandbox(true, directory);
                    }
                }
            }
        }
        survey.left.into_iter().for_each(|directory| self.shared.sandbox(true, directory));
        for (container, handle) in alive {
            let runtime = paths::container(&self.shared.config.runtime_dir, &container.id);
            if let Some(switchboard) = Switchboard::recover(&runtime) {
                container.has_switchboard(switchboard);
            }
            self.shared.containers().insert(container.id.clone(), Arc::clone(&container));
            tokio::spawn(life::watch(Arc::clone(&self.shared), container, handle, crate::release::Refusal::default()));
        }
        let shared = Arc::clone(&self.shared);
        tokio::spawn(async move {
            // What was in a container that has ended goes before it.
            for orphan in survey.orphans {
                let shared = Arc::clone(&shared);
                let _ = tokio::task::spawn_blocking(move || end_orphan(&shared, &orphan)).await;
            }
            for (id, pid) in ended {
                let termination = finish(Arc::clone(&shared), id.clone(), pid).await;
                shared.exited(&id, termination);
            }
        });
        Ok(())
    }

    /// Lets launcher and isolators find what they made for containers. `known` are those of the agent; `sandboxes` has
    /// those of them that are alive.
    async fn recover_isolation(
        &self,
        known: BTreeSet<String>,
        sandboxes: BTreeMap<String, PathBuf>,
    ) -> Result<Survey, String> {
        let shared = Arc::clone(&self.shared);
        let work = move || {
            let neighbours = Neighbours::new(&shared.config);
            let mut survey = survey(&shared, &known, sandboxes, &neighbours);
            let callers = survey.callers.iter().map(|caller| &caller.container);
            let ids: Vec<ContainerId> = known.iter().chain(callers).map(|id| ContainerId::parse(id)).collect();
            for orphan in shared.launcher.recover(&ids)? {
                let id = orphan.to_string();
                if !survey.orphans.contains(&id) && !survey.foreign.contains(&id) {
                    let list = if neighbours.own(&id) { &mut survey.foreign } else { &mut survey.orphans };
                    list.push(id);
                }
            }
            survey.orphans.sort_by_key(|id| std::cmp::Reverse(id.matches('.').count()));
            // Isolators remove what they are not told of, and leave orphans until those are ended.
            let orphans: Vec<ContainerId> = survey.orphans.iter().chain(&survey.foreign).map(|id| ContainerId::parse(id)).collect();
            let infos = ids.iter().map(|id| launched_with(&shared.config.runtime_dir, id)?.container_info);
            let infos: Vec<Option<ContainerInfo>> = infos.collect();
            let containers = ids.iter().zip(&infos).map(|(id, info)| Recovered { id, info: info.as_ref() });
            let containers: Vec<Recovered<'_>> = containers.collect();
            survey.orphans.extend(shared.isolators.recover(&containers, &orphans)?.iter().map(ToString::to_string));
            shared.provisioner.recover(&ids.iter().chain(&orphans).cloned().collect());
            Ok(survey)
        };
        tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| Err(format!("internal failure: {error}")))
    }
}

/// What a container was launched with, if that is known.
pub fn launched_with(runtime_dir: &Path, id: &ContainerId) -> Option<ContainerConfig> {
    checkpoint::read_message(&paths::container(runtime_dir, &id.to_string()).join(paths::CONFIG)).ok().flatten()
}

/// Sorts what the runtime directory has. `sandboxes` are those of live containers, and get more as they are found.
fn survey(shared: &Shared, known: &BTreeSet<String>, mut sandboxes: BTreeMap<String, PathBuf>, neighbours: &Neighbours<'_>) -> Survey {
    let mut survey = Survey::default();
    for id in paths::list(&shared.config.runtime_dir) {
        let runtime = paths::container(&shared.config.runtime_dir, &id);
        let name = ContainerId::parse(&id);
        if known.contains(&id) {
            continue;
        }
        if !known.contains(&name.root().to_string()) && neighbours.own(&id) {
            survey.foreign.push(id);
            continue;
        }
        runtime::examine(&shared.config.runtime_dir, &id, None);
        if runtime.join(paths::TERMINATION).exists() {
            let root = sandboxes.get(&name.root().to_string()).map(|root| paths::nested_sandbox(root, &id));
            survey.left.extend(root.filter(|directory| directory.exists()));
            continue;
        }
        let directory = match sandboxes.get(&name.root().to_string()) {
            Some(root) => Some(paths::nested_sandbox(root, &id)),
            None if name.parent.is_none() && runtime.join(paths::STANDALONE).exists() => {
                Some(paths::standalone_sandbox(&shared.config.work_dir, &id))
            }
            None => None,
        };
        let pid = runtime::pid(&shared.config.runtime_dir, &id);
        match directory.filter(|_| pid.is_some() && !runtime.join(paths::DESTROY_ON_RECOVERY).exists()) {
            Some(directory) => {
                if name.parent.is_none() {
                    sandboxes.insert(id.clone(), directory.clone());
                }
                survey.callers.push(Recoverable { container: id, forked_pid: pid, directory, kind: Kind::Mesos });
            }
            None => survey.orphans.push(id),
        }
    }
    survey
}

fn end_orphan(shared: &Arc<Shared>, id: &str) {
    tracing::info!("Cleaning up orphan container {id}");
    let pid = runtime::pid(&shared.config.runtime_dir, id).filter(|pid| is_helper(*pid, id));
    match shared.launcher.destroy(&ContainerId::parse(id), pid) {
        Ok(()) => {
            let status = life::exit_status(&shared.config.runtime_dir, id, None);
            life::remove(shared, id, &ContainerTermination { status, ..ContainerTermination::default() });
        }
        Err(error) => tracing::error!("Failed to kill orphan container {id}: {error}"),
    }
}

pub(crate) fn take_over(container: Recoverable, owner: Owner, docker: Option<docker::Facts>) -> Found {
    let pid = container.forked_pid;
    let may_run = |pid: &i32| matches!(leader(*pid, &container.container), Leader::Running | Leader::Unknown);
    let handle = pid.filter(may_run).and_then(|pid| Handle::open(pid).ok());
    let facts = Facts {
        state: State::Running,
        pid,
        directory: container.directory,
        // Known again when the executor comes back.
        resources: None,
        limits: Default::default(),
    };
    let container = Container::new(container.container, facts, owner, docker);
    match handle {
        Some(handle) => {
            let _ = container.process.set(Arc::downgrade(handle.watch()));
            Found::Alive(container, handle)
        }
        None => Found::Ended(container, pid),
    }
}

/// Whether a process can be the first one of a container: it leads its session, as none does that got the same id
/// by chance and was not made a session leader.
fn is_helper(pid: i32, container: &str) -> bool {
    leader(pid, container) == Leader::Running
}

fn leader(pid: i32, container: &str) -> Leader {
    let leader = Leader::of(pid);
    match leader {
        Leader::Replaced => tracing::warn!("Process {pid} no longer belongs to container {container}"),
        Leader::Unknown => tracing::warn!("Cannot inspect process {pid} of container {container}; assuming that it runs"),
        Leader::Running | Leader::Exited => {}
    }
    leader
}

/// Cleans up after a container that ended while the agent was away. `None` if it never had a process.
async fn finish(shared: Arc<Shared>, id: String, pid: Option<i32>) -> Option<ContainerTermination> {
    let work = move || {
        let name = ContainerId::parse(&id);
        // Its tasks are reported as ended, so it must not run on if only the agent's checkpoints have lost it.
        let alive = runtime::pid(&shared.config.runtime_dir, &id).filter(|pid| is_helper(*pid, &id));
        if let Err(error) = shared.launcher.destroy(&name, alive.or(pid.filter(|pid| has_leftovers(*pid, &id)))) {
            tracing::error!("Failed to kill what is left of container {id}: {error}");
        }
        let status = life::exit_status(&shared.config.runtime_dir, &id, None);
        let termination = ContainerTermination { status, ..ContainerTermination::default() };
        life::remove(&shared, &id, &termination);
        pid.map(|_| termination)
    };
    tokio::task::spawn_blocking(work).await.ok().flatten()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// The process that runs `sleep` by way of this program, ended when the check is done.
    fn is_taken_over(program: &str, arguments: &[&str]) -> bool {
        let mut child = Command::new(program).args(arguments).spawn().unwrap();
        let pid = child.id() as i32;
        let running = || std::fs::read(format!("/proc/{pid}/cmdline")).unwrap().starts_with(b"sleep");
        while !running() {
            std::thread::yield_now();
        }
        let found = is_helper(pid, "c");
        child.kill().unwrap();
        child.wait().unwrap();
        found
    }

    #[test]
    fn a_process_that_has_the_id_of_a_container_by_chance_is_not_taken_over() {
        assert!(is_taken_over("setsid", &["sleep", "1000"]));
        assert!(!is_taken_over("sleep", &["1000"]));
    }
}
