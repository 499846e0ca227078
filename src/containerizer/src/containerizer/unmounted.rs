//! The lasting volumes that containers run without, or cannot write to, for `mesos doctor`.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::task::JoinSet;

use crate::concurrency::blocking::{self, Dependency};
use crate::container::Container;
use crate::docker::unused_volumes;
use crate::isolators::filesystem_posix::persistence_id;
use crate::placement::Placement;
use crate::steps::cut_off_volumes;
use crate::{ContainerId, Containerizer};

/// A volume that is not mounted where or how its task or executor asked.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct UnmountedVolume {
    /// The ID of the executor's container.
    pub container: String,
    /// The last part of the ID of the nested container that asked for the volume, if one did.
    pub nested: Option<String>,
    /// The persistence ID. Empty for a volume of a `ContainerInfo`.
    pub id: String,
    /// Has the path and the reason.
    pub warning: String,
}

fn entry(container: &Container, id: &str, warning: String) -> UnmountedVolume {
    let is_nested = container.id.parent.is_some();
    UnmountedVolume {
        container: container.id.root().value.clone(),
        nested: is_nested.then(|| container.id.value.clone()),
        id: id.to_owned(),
        warning,
    }
}

fn entries(
    container: &Container,
    warning: impl Fn(&Placement) -> Option<String>,
) -> impl Iterator<Item = UnmountedVolume> {
    let placements = container.volumes.get().into_iter().flatten();
    let admitted = placements.filter(|one| !one.is_pending);
    admitted.filter_map(move |one| {
        Some(entry(
            container,
            persistence_id(&one.resource),
            warning(&one)?,
        ))
    })
}

impl Containerizer {
    /// Includes those of nested containers. Each warning says what the next launch does.
    pub fn unmounted_volumes(&self) -> BTreeSet<UnmountedVolume> {
        let mut unmounted = BTreeSet::new();
        for container in self.all_containers() {
            unmounted.extend(entries(&container, |one| {
                let outlook = one.place.as_ref().err()?.outlook();
                Some(format!("{}. {outlook}", one.warning()?))
            }));

            for one in container.volumes.skipped() {
                let warning = format!("{}. {}", one.warning(), one.obstacle.outlook());
                unmounted.insert(entry(&container, "", warning));
            }
        }
        unmounted
    }

    /// The volumes that a nested container has in mode RW, but may not write to.
    pub fn unwritable_volumes(&self) -> BTreeSet<UnmountedVolume> {
        let containers = self.all_containers();
        let each = containers.iter();
        each.flat_map(|one| entries(one, Placement::unwritable_warning))
            .collect()
    }

    /// Those of the `roots` of MOUNT disks that are no mount points.
    pub async fn unmounted_disks(&self, mut roots: BTreeSet<String>) -> BTreeSet<String> {
        if roots.is_empty() {
            return roots;
        }

        let dependency = Dependency::file_systems(roots.iter().map(PathBuf::from));
        let look = blocking::run_as("look", dependency, move || {
            let table = linux::mounts::table().ok()?;
            roots.retain(|root| match std::fs::canonicalize(root) {
                Ok(real) => table.iter().all(|mount| mount.target != real),
                Err(error) => error.kind() == std::io::ErrorKind::NotFound,
            });
            Some(roots)
        });
        let found = self.driver.job().run(Box::pin(look)).await;
        found.ok().flatten().unwrap_or_default()
    }

    /// The paths below the work directory at which tasks have replaced the link to a volume.
    pub async fn cut_off_volumes(&self) -> BTreeSet<PathBuf> {
        self.cut_off_after_look_at(self.all_containers()).await
    }

    async fn cut_off_after_look_at(&self, containers: Vec<Arc<Container>>) -> BTreeSet<PathBuf> {
        let work_dir = self.config().work_dir.clone();
        let find = async {
            for container in containers {
                self.driver.record_cut_off_volumes(&container).await;
            }
            let dependency = Dependency::file_system(&work_dir);
            blocking::run_as("look", dependency, move || {
                cut_off_volumes::recorded(&work_dir)
            })
            .await
        };
        let found = self.driver.job().run(Box::pin(find)).await;
        found.ok().and_then(Result::ok).unwrap_or_default()
    }

    /// The empty volumes of Docker containers that write to an anonymous one.
    pub async fn unused_volumes(&self) -> Vec<UnmountedVolume> {
        let mut looks = JoinSet::new();
        for container in self.all_containers() {
            let this = self.clone();
            looks.spawn(async move { this.unused_volume(&container).await });
        }
        let found = looks.join_all().await.into_iter().flatten();
        Vec::from_iter(BTreeSet::from_iter(found))
    }

    async fn unused_volume(&self, container: &Container) -> Option<UnmountedVolume> {
        let find = Box::pin(unused_volumes::find(self.config(), container));
        let (id, warning) = self.driver.job().run(find).await?;
        Some(entry(container, &id, warning))
    }

    /// For the last status of a task in that container: where its data is, if not in its volumes.
    pub async fn stray_data(&self, id: &str) -> Vec<String> {
        // A nested container is gone by then, but its cleanup has looked at it.
        let container = self.driver.container(id);
        let looked = Vec::from_iter(container.clone());
        let paths = self.cut_off_after_look_at(looked).await.into_iter();

        let name = ContainerId::parse(id).value;
        let own = paths.filter(|path| path.iter().any(|one| *one == *name));
        let work_dir = &self.config().work_dir;
        let mut notes = Vec::from_iter(own.map(|path| cut_off_volumes::describe(work_dir, &path)));
        if let Some(container) = container {
            notes.extend(self.unused_volume(&container).await.map(|one| one.warning));
        }
        notes
    }

    fn all_containers(&self) -> Vec<Arc<Container>> {
        self.driver
            .read(|table| Vec::from_iter(table.containers().cloned()))
    }
}
