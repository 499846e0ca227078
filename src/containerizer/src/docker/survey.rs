//! Tells `mesos-preflight` which lasting data the mounts of a running container cover, by the rule
//! of a launch. Changes nothing. Blocks.

use std::path::{Path, PathBuf};

use docker::{Container, Mount, Origin};
use proto::mesos::Resource;

use super::image_links::Links;
use super::volumes::layout::{Data, Layout};
use crate::Config;
use crate::isolators::filesystem_posix::persistence_id;
use crate::placement::site::Target;
use crate::placement::{Placement, asked_path, executor};

/// A mount that covers lasting data.
#[derive(Debug)]
pub struct Overlap {
    /// Its path in the container.
    pub at: PathBuf,
    /// It is an anonymous volume, and so has the container's writes until that is removed.
    pub is_anonymous: bool,
    /// What the container would see there without it.
    pub covered: Covered,
}

/// Writable data that outlives the container.
#[derive(Debug)]
pub enum Covered {
    /// A persistent volume, or a directory in it.
    Persistent {
        /// Its persistence ID.
        id: String,
        /// Nothing of it is left to see.
        is_whole: bool,
        /// A launch puts the volume's own directory there, and does not fail.
        is_backed: bool,
    },
    /// That directory of the host, or one in it.
    Host(PathBuf),
    /// A volume of a driver.
    Named,
}

/// False for a socket, a device or a FIFO of the host.
pub fn keeps_data(host_path: &Path) -> bool {
    super::volumes::sources::keeps_data(host_path)
}

/// `inspected` is the output of `docker inspect`, and `volumes` are the persistent ones.
pub fn overlaps(agent: &Config, inspected: &str, volumes: &[Resource]) -> Vec<Overlap> {
    let Some((_, mounts)) = docker::parse_mounts(inspected) else {
        return Vec::new();
    };
    let pid = Container::parse(inspected).ok().and_then(|one| one.pid);
    let links = pid.map(|pid| links(pid, &mounts)).unwrap_or_default();

    let mapped = &agent.sandbox_directory;
    let placements = Vec::from_iter(volumes.iter().filter_map(|one| placed(one, mapped)));
    let layout = Layout::new(&agent.work_dir, mapped, mounts, &placements);

    let mut overlaps = Vec::new();
    for mount in &layout.mounts {
        let hidden = layout.hidden_by(&mount.at, &links).into_iter();
        overlaps.extend(hidden.filter_map(covered).map(|covered| Overlap {
            at: mount.at.clone(),
            is_anonymous: mount.origin == Origin::Anonymous,
            covered,
        }));
    }
    overlaps
}

/// Where a launch puts the volume in the sandbox.
fn placed(volume: &Resource, mapped: &Path) -> Option<Placement> {
    let place = match Target::parse(asked_path(volume), Some(mapped)).ok()? {
        Target::Sandbox(path) => path,
        Target::Image(_) => executor::possible_paths(volume).next()?,
    };
    Some(Placement::new(volume.clone(), Ok(place)))
}

/// Where each mount point leads in the container of that process. A launch asks the image instead,
/// through a container that it has to create.
fn links(pid: i32, mounts: &[Mount]) -> Links {
    let root = PathBuf::from(format!("/proc/{pid}/root"));
    let resolved = mounts.iter().filter_map(|mount| {
        let real = guards::within(&root, &mount.at).ok()?;
        let real = Path::new("/").join(real.strip_prefix(&root).ok()?);
        Some((mount.at.clone(), real))
    });
    resolved.collect()
}

fn covered(data: Data) -> Option<Covered> {
    let persistent = |volume: &Resource, is_whole, is_backed| Covered::Persistent {
        id: persistence_id(volume).to_owned(),
        is_whole,
        is_backed,
    };
    Some(match data {
        Data::Part(root, part) => {
            let is_exclusive = root.volume.shared.is_none();
            persistent(&root.volume, part.as_os_str().is_empty(), is_exclusive)
        }
        Data::Around(volume) => persistent(&volume, true, false),
        Data::Host(source) => keeps_data(&source).then_some(Covered::Host(source))?,
        Data::Named => Covered::Named,
    })
}
