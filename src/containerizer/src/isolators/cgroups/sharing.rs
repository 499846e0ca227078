//! Nested containers in cgroups v2.
//!
//! ```text
//! <root>/<pod>                 the pod's limits
//!   leaf                       the executor; a copy of the limits
//!   mesos/<sharing task>       a copy of the limits
//!   mesos/<task with limits>   its own limits
//! ```
//!
//! In cgroups v1, a container that shares its parent's cgroups is in them. In v2 it needs a child cgroup, so that it can be
//! killed alone. Runtimes such as Java and Go read only the files of their own cgroup, so that child gets a copy of the limits.

use linux::cgroups::{Cgroup, CgroupError, Version};

use crate::ContainerId;
use crate::host::cgroups::SEPARATOR;

/// The files that runtimes read.
const LIMITS: [&str; 4] = ["cpu.max", "memory.max", "memory.swap.max", "memory.low"];

/// Splits the cgroup of a container, and returns the cgroup for the containers in it.
pub fn make_room(parent: &Cgroup, controllers: &[&str]) -> Result<Cgroup, CgroupError> {
    parent.split(controllers)?;
    let children = parent.create_child(SEPARATOR)?;
    children.enable(controllers)?;
    Ok(children)
}

/// The cgroups below that of container `id` whose processes count as the container's own. Cgroups v1 has none.
pub fn sharers(
    id: &ContainerId,
    cgroup: &Cgroup,
    has_own: &dyn Fn(&ContainerId) -> bool,
) -> Vec<Cgroup> {
    if cgroup.version() == Version::V1 {
        return Vec::new();
    }
    let mut found: Vec<Cgroup> = cgroup.leaf().into_iter().collect();
    let children = cgroup.child(SEPARATOR);
    let Ok(entries) = children.path().read_dir() else {
        return found;
    };
    for entry in entries
        .flatten()
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
    {
        let nested = ContainerId {
            value: entry.file_name().to_string_lossy().into_owned(),
            parent: Some(Box::new(id.clone())),
        };
        if !has_own(&nested) {
            let child = children.child(entry.file_name());
            found.extend(sharers(&nested, &child, has_own));
            found.push(child);
        }
    }
    found
}

/// Copies the limits of `owner` to its sharers.
pub fn copy_limits(owner: &Cgroup, sharers: &[Cgroup]) -> Result<(), CgroupError> {
    for file in LIMITS
        .into_iter()
        .filter(|file| !sharers.is_empty() && owner.has(file))
    {
        let value = owner.read(file)?;
        // Memory is protected only as far as it is in each cgroup above.
        let between = sharers
            .iter()
            .chain([owner])
            .filter(|_| file == "memory.low")
            .map(|one| one.child(SEPARATOR));
        for cgroup in sharers.iter().cloned().chain(between) {
            // The cgroup may lack the controller, or be gone.
            cgroup
                .write(file, value.trim())
                .or_else(|error| if cgroup.has(file) { Err(error) } else { Ok(()) })?;
        }
    }
    Ok(())
}
