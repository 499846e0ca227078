//! `disk/xfs`: each sandbox and each persistent volume is an XFS project, whose usage the kernel counts and limits.
//!
//! Nested containers count toward the sandbox that they are in. A container that was launched without this isolator has no
//! project and is left alone.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/xfs/disk.cpp`.

mod kernel;
mod mount_disk;
mod projects;
mod quota;
mod settings;

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo, ContainerLimitation};
use proto::mesos::{Resource, ResourceStatistics};
use tokio::sync::watch;

use super::filesystem_posix::{one_at_a_time, volume_path};
use crate::ContainerId;
use crate::concurrency::periodic;
use crate::error::Error;
use crate::isolator::{Dependency, Isolator, Limited, Operation, Processes, Recovered, Update};
use projects::{Project, Projects};
use quota::{Quotas, Volume};
pub use settings::{XfsEnforcement, XfsSettings};

#[derive(Debug)]
struct Container {
    quotas: Quotas,
    exceeded: watch::Sender<Option<ContainerLimitation>>,
}

#[derive(Debug, Default)]
struct Containers(Mutex<HashMap<ContainerId, Container>>);

impl Containers {
    fn lock(&self) -> MutexGuard<'_, HashMap<ContainerId, Container>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, id: &ContainerId, sandbox: Arc<Project>) {
        self.lock().insert(
            id.clone(),
            Container {
                quotas: Quotas::new(sandbox),
                exceeded: watch::Sender::default(),
            },
        );
    }

    fn quotas(&self, id: &ContainerId) -> Option<Quotas> {
        Some(self.lock().get(id)?.quotas.clone())
    }

    /// Ends the containers that are above a soft limit.
    fn enforce(&self) {
        let all: Vec<_> = self
            .lock()
            .values()
            .map(|one| (one.quotas.clone(), one.exceeded.clone()))
            .collect();
        for (quotas, exceeded) in all {
            if let Some(limitation) = quotas.exceeded() {
                exceeded.send_replace(Some(limitation));
            }
        }
    }
}

/// `disk/xfs`.
#[derive(Debug)]
pub struct DiskXfs {
    work_dir: PathBuf,
    settings: XfsSettings,
    projects: Arc<Projects>,
    containers: Arc<Containers>,
}

impl DiskXfs {
    /// Checks the file systems, and starts the periodic work.
    pub fn new(work_dir: &Path, settings: &XfsSettings) -> Result<DiskXfs, String> {
        settings.check(work_dir)?;
        settings.warn_if_not_enforced(work_dir);
        let (projects, containers) = (
            Arc::new(Projects::new(settings.projects.clone())),
            Arc::default(),
        );
        periodic::repeat(
            "xfs-reclaim",
            settings.reclaim_interval,
            &projects,
            Projects::reclaim,
        )?;
        if settings.enforcement == XfsEnforcement::Kill {
            periodic::repeat(
                "xfs-enforce",
                settings.watch_interval,
                &containers,
                Containers::enforce,
            )?;
        }
        Ok(DiskXfs {
            work_dir: work_dir.to_owned(),
            settings: settings.clone(),
            projects,
            containers,
        })
    }

    fn set_quotas(&self, id: &ContainerId, resources: &[Resource]) -> Result<(), Error> {
        let Some(mut quotas) = self.containers.quotas(id) else {
            return Ok(());
        };
        quotas.limit_sandbox(resources, self.settings.enforcement)?;
        let volumes = resources.iter().filter(|resource| {
            resource
                .disk
                .as_ref()
                .is_some_and(|disk| disk.persistence.is_some())
        });
        let volumes = volumes.filter_map(|volume| {
            Some(self.limit_volume(volume, volume_path(&self.work_dir, volume)?))
        });
        quotas.volumes = volumes.collect::<Result<_, _>>()?;
        if let Some(container) = self.containers.lock().get_mut(id) {
            container.quotas = quotas;
        }
        Ok(())
    }

    fn limit_volume(&self, resource: &Resource, directory: PathBuf) -> Result<Volume, Error> {
        if quota::is_mount_disk(resource) {
            return Ok(Volume::mount_disk(resource, directory));
        }
        let _alone = one_at_a_time(resource);
        let project = match self.projects.adopt(&directory)? {
            Some(project) => project,
            None => self.projects.assign(&directory)?,
        };
        Volume::limited(resource, project, self.settings.enforcement)
    }

    /// A directory that cannot be read must not keep the agent from recovering its tasks.
    fn adopt(&self, directory: &Path) -> Option<Arc<Project>> {
        self.projects
            .adopt(directory)
            .inspect_err(|error| tracing::warn!("{error}"))
            .ok()?
    }
}

/// The directories below `root` that match a pattern of names and `*`. A `*` matches no symbolic link.
fn directories(root: &Path, pattern: &str) -> Vec<PathBuf> {
    pattern
        .split('/')
        .fold(vec![root.to_owned()], |found, name| {
            if name != "*" {
                return found
                    .into_iter()
                    .map(|directory| directory.join(name))
                    .collect();
            }
            let entries = found
                .iter()
                .filter_map(|directory| directory.read_dir().ok())
                .flatten()
                .flatten();
            entries
                .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
                .map(|entry| entry.path())
                .collect()
        })
}

impl Isolator for DiskXfs {
    fn name(&self) -> &'static str {
        "disk/xfs"
    }

    fn nests(&self) -> bool {
        false
    }

    fn stands_alone(&self) -> bool {
        false
    }

    fn recover(&self, containers: &[Recovered<'_>], _: &[ContainerId]) -> Result<(), Error> {
        let sandboxes = directories(&self.work_dir, "slaves/*/frameworks/*/executors/*/runs/*");
        let sandboxes = sandboxes
            .iter()
            .filter_map(|sandbox| Some((sandbox.file_name()?.to_str()?, self.adopt(sandbox)?)));
        let mut sandboxes: HashMap<&str, Arc<Project>> = sandboxes.collect();
        for container in containers {
            if let Some(sandbox) = sandboxes.remove(container.id.value.as_str()) {
                self.containers.add(container.id, sandbox);
            }
        }
        for volume in self
            .settings
            .roots(&self.work_dir)
            .flat_map(|root| directories(&root, "volumes/roles/*/*"))
        {
            self.adopt(&volume);
        }
        Ok(())
    }

    fn dependency(&self, _: &ContainerId, operation: Operation<'_>) -> Dependency {
        super::volume_paths::dependency(&self.work_dir, operation)
    }

    fn prepare(
        &self,
        id: &ContainerId,
        config: &ContainerConfig,
    ) -> Result<ContainerLaunchInfo, Error> {
        let sandbox = self.projects.assign(Path::new(&config.directory))?;
        // They are deleted with the container, and thus before the sandbox that keeps the ID in use.
        config
            .ephemeral_volumes
            .iter()
            .try_for_each(|directory| sandbox.label(Path::new(directory)))?;
        self.containers.add(id, sandbox);
        self.set_quotas(id, &config.resources)?;
        Ok(ContainerLaunchInfo::default())
    }

    fn watch(&self, id: &ContainerId) -> Limited {
        let exceeded = self
            .containers
            .lock()
            .get(id)
            .map(|container| container.exceeded.subscribe());
        let found = async move { exceeded?.wait_for(Option::is_some).await.ok()?.clone() };
        Box::pin(async move {
            match found.await {
                Some(limitation) => limitation,
                None => std::future::pending().await,
            }
        })
    }

    /// A group's tasks are killed before their executor, which may still report them.
    fn exceeded(&self, id: &ContainerId) -> Option<ContainerLimitation> {
        let containers = self.containers.lock();
        containers.get(id.root())?.exceeded.borrow().clone()
    }

    fn update(&self, id: &ContainerId, update: &Update<'_>) -> Result<(), Error> {
        self.set_quotas(id, update.resources)
    }

    fn usage(&self, id: &ContainerId, _: i32, _: &Processes) -> Result<ResourceStatistics, Error> {
        let statistics = self
            .containers
            .quotas(id)
            .map(|quotas| quotas.statistics())
            .transpose();
        statistics
            .map(Option::unwrap_or_default)
            .map_err(|error| Error::io("Failed to get disk usage", &error))
    }

    fn metrics(&self) -> Vec<(&'static str, u64)> {
        let (total, free) = self.projects.total_and_free();
        vec![
            ("containerizer/mesos/disk/project_ids_total", total),
            ("containerizer/mesos/disk/project_ids_free", free),
        ]
    }

    fn cleanup(&self, id: &ContainerId) -> Result<(), Error> {
        self.containers.lock().remove(id);
        Ok(())
    }
}
