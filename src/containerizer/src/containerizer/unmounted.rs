//! The lasting volumes that containers run without, or cannot write to, for `mesos doctor`.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::Containerizer;
use crate::container::Container;
use crate::isolators::filesystem_posix::persistence_id;
use crate::placement::Placement;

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

    fn all_containers(&self) -> Vec<Arc<Container>> {
        self.driver
            .read(|table| Vec::from_iter(table.containers().cloned()))
    }
}
