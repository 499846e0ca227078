//! Finds Mesos containers in the agent's checkpoints, the runtime directory, the launcher's cgroups and the provisioner's directory.

use std::collections::BTreeSet;
use std::path::PathBuf;

use container_core::recovery::Claim;

use super::findings::{Findings, Recoverable};
use super::neighbours::{Neighbours, Ownership};
use super::runtime::examine;
use crate::container::Container;
use crate::files::{paths, runtime_dir};
use crate::host::launcher::Launcher;
use crate::io::switchboard::Switchboard;
use crate::provisioner::Provisioner;
use crate::{Config, ContainerId};

#[derive(Default)]
pub(super) struct Survey {
    pub findings: Findings,
    /// The containers of other agents.
    pub foreign: BTreeSet<String>,
    /// The sandboxes of nested containers that have ended. Some may have been collected.
    pub ended_sandboxes: Vec<PathBuf>,
}

impl Survey {
    /// Blocks.
    pub fn take(
        config: &Config,
        launcher: &Launcher,
        provisioner: &Provisioner,
        executors: Vec<Recoverable>,
    ) -> Result<Survey, String> {
        let (mut survey, neighbours) = (Survey::default(), Neighbours::new(config));
        for Recoverable {
            container: id,
            forked_pid,
            directory,
            ..
        } in executors
        {
            let added = survey.add(
                config,
                Container::new(&id, Some(directory), None),
                forked_pid,
                Claim::Executor,
            );
            examine(&config.runtime_dir, &id, added.pid());
        }
        for id in paths::list(&config.runtime_dir) {
            if let Some(container) = survey.if_new(&neighbours, &id) {
                examine(&config.runtime_dir, &id, None);
                survey.add_recorded(config, container);
            }
        }
        let known: Vec<ContainerId> = survey
            .findings
            .containers
            .values()
            .map(|one| one.id.clone())
            .collect();
        let with_cgroup = launcher
            .recover(&known)?
            .into_iter()
            .map(|id| id.to_string());
        for id in BTreeSet::from_iter(with_cgroup.chain(provisioner.containers())) {
            if let Some(container) = survey.if_new(&neighbours, &id) {
                survey.add(config, container, None, Claim::None);
            }
        }
        Ok(survey)
    }

    /// `None` if the container has been added, or is another agent's. Its root container must come first.
    fn if_new(&mut self, neighbours: &Neighbours<'_>, id: &str) -> Option<Container> {
        if self.findings.containers.contains_key(id) {
            return None;
        }
        let mut container = Container::new(id, None, None);
        let root = &container.id.root().value;
        if let Some(root) = self.findings.containers.get(root) {
            let of_root = root.sandbox.as_ref().filter(|_| root.process.is_some());
            container.sandbox = of_root.map(|directory| paths::nested_sandbox(directory, id));
            return Some(container);
        }
        let ownership = if self.foreign.contains(root) {
            Ownership::Neighbour
        } else {
            neighbours.ownership(root)
        };
        match ownership {
            Ownership::Own => {}
            Ownership::Predecessor { work_dir } => container.former_work_dir = Some(work_dir),
            Ownership::Neighbour => {
                self.foreign.insert(id.to_owned());
                return None;
            }
        }
        Some(container)
    }

    /// Adds a container of the runtime directory, unless it has been cleaned up.
    fn add_recorded(&mut self, config: &Config, mut container: Container) {
        let id = container.id.to_string();
        let directory = paths::container(&config.runtime_dir, &id);
        if directory.join(paths::TERMINATION).exists() {
            return self.ended_sandboxes.extend(container.sandbox);
        }
        let mut claim = Claim::None;
        if container.id.parent.is_none()
            && container.former_work_dir.is_none()
            && directory.join(paths::STANDALONE).exists()
        {
            claim = Claim::Standalone;
            container.sandbox = Some(paths::standalone_sandbox(&config.work_dir, &id));
        }
        self.add(
            config,
            container,
            runtime_dir::pid(&config.runtime_dir, &id),
            claim,
        );
    }

    fn add(
        &mut self,
        config: &Config,
        mut container: Container,
        pid: Option<i32>,
        claim: Claim,
    ) -> &Container {
        let directory = runtime_dir::of(&config.runtime_dir, &container.id);
        container.switchboard = Switchboard::recover(&directory);
        self.findings.add(
            container,
            pid,
            claim,
            directory.join(paths::DESTROY_ON_RECOVERY).exists(),
        )
    }
}
