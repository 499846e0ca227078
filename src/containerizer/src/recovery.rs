//! Containers from before the agent was restarted. This module finds them, and `container-core` decides which of them end.
//! Recovery waits for no kill and no cleanup.
//!
//! Upstream: `MesosContainerizerProcess::recover`, `__recover`.

mod docker;
mod docker_logs;
mod findings;
mod neighbours;
mod runtime;
mod survey;

use std::collections::{BTreeMap, BTreeSet};

use container_core::recovery::{Claim, decide};
use container_core::{Cause, Owner};

use self::findings::Findings;
pub use self::findings::{Kind, Recoverable};
use self::survey::Survey;
use crate::container::Container;
use crate::driver::{Acquired, Allocation, Entry};
use crate::isolator::Recovered;
use crate::files::runtime_dir::{self, launched_with};
use crate::{ContainerId, Containerizer, Notice};

impl Containerizer {
    /// Takes containers over. The ends of those that are dead already follow as notices.
    pub async fn recover(&self, mut containers: Vec<Recoverable>) -> Result<(), String> {
        findings::settle_shared_pids(&self.config().runtime_dir, &mut containers);

        let mut pids = BTreeSet::new();
        for container in &containers {
            // An executor stays in the checkpoints until its statuses are acknowledged, so those that exited can share an ID.
            if let Some(pid) = container.forked_pid
                && !pids.insert(pid)
                && findings::may_run(pid, &container.container)
            {
                return Err(format!(
                    "Detected duplicate pid {pid} for container {}",
                    container.container
                ));
            }
        }
        let is_idle = containers.is_empty();
        let (containers, others) = containers
            .into_iter()
            .partition(|container| container.kind == Kind::Mesos);
        let orphans = docker::recover(self, others, is_idle).await;
        let this = self.clone();
        self.on_thread(move || recover_mesos(&this, containers))
            .await??;
        let provisioner = &self.driver.steps.provisioner;
        provisioner.start_checks(self.driver.job());
        if let Some(orphans) = orphans {
            tokio::spawn(orphans.remove(self.clone()));
        }
        Ok(())
    }

    /// Returns when the orphans that [`Self::recover`] ends have stopped, or their time is over.
    pub async fn await_orphans(&self) {
        self.driver.await_orphans().await;
    }
}

/// The isolators recover before the core does, because the core starts cleanups. Blocks.
fn recover_mesos(this: &Containerizer, executors: Vec<Recoverable>) -> Result<(), String> {
    let driver = &this.driver;
    let steps = &driver.steps;
    crate::fetcher::survivors::kill(&steps.config.work_dir);

    let Survey {
        findings,
        foreign,
        ended_sandboxes,
    } = Survey::take(
        &steps.config,
        &steps.launcher,
        &steps.provisioner,
        executors,
    )?;
    let mut decisions = decide(findings.found);
    // Isolators remove what they are not told of, and leave orphans until those are ended.
    let mut orphans: Vec<ContainerId> = foreign.iter().map(|id| ContainerId::parse(id)).collect();
    let (mut containers, mut known, mut entries) =
        (findings.containers, Vec::new(), BTreeMap::new());
    for decision in &decisions {
        let Some(mut container) = containers.remove(&decision.id) else {
            continue;
        };
        let mut allocation = None;
        let mut config = launched_with(&steps.config.runtime_dir, &container.id);
        let acquired = config.as_ref().map(Acquired::of).unwrap_or_default();
        if decision.cause == Some(Cause::Orphaned) {
            // Its process is inspected again when it is killed.
            container.process = None;
            orphans.push(container.id.clone());
        } else {
            tracing::info!("Recovering container {}", decision.id);
            if container.process.is_some() {
                // Apache Mesos and earlier releases have not done this.
                runtime_dir::reserve_status(&runtime_dir::of(&steps.config.runtime_dir, &container.id));
            }
            known.push((
                container.id.clone(),
                config
                    .as_mut()
                    .and_then(|config| config.container_info.take()),
            ));
            // An executor's resources may have changed, and are known again when it reregisters.
            let unchanged = config.filter(|_| decision.owner == Owner::Caller);
            allocation = unchanged.map(|config| Allocation {
                resources: config.resources,
                limits: config.limits,
            });
        }
        let mut entry = Entry::new(container, allocation);
        entry.acquired = acquired;
        entries.insert(decision.id.clone(), entry);
    }
    let known: Vec<Recovered<'_>> = known
        .iter()
        .map(|(id, info)| Recovered {
            id,
            info: info.as_ref(),
        })
        .collect();
    let mut leftovers = Findings::default();
    for id in steps.isolators.recover(&known, &orphans)? {
        leftovers.add(
            Container::new(&id.to_string(), None, None),
            None,
            Claim::None,
            false,
        );
    }
    decisions.extend(decide(leftovers.found));
    for (id, container) in leftovers.containers {
        entries
            .entry(id)
            .or_insert_with(|| Entry::new(container, None));
    }
    for directory in ended_sandboxes {
        if directory.exists() {
            driver.notify(Notice::SandboxLeft { directory });
        } else if steps.config.collect_nested_sandboxes {
            this.sandbox_collected(directory);
        }
    }
    driver.recover(&decisions, entries);
    Ok(())
}
