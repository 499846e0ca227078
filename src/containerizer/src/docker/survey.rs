//! Tells `mesos-preflight` which lasting data the mounts of a running container cover, by the rule
//! of a launch. Changes nothing. Blocks.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use docker::{Container, Mount, Origin};
use linux::mounts;
use proto::mesos::Resource;

use super::image_links::Links;
use super::user::Image;
use super::volumes::layout::{Data, Layout};
use super::volumes::obstacle::DockerObstacle;
use super::volumes::sources::covers_data;
use crate::Config;
use crate::isolators::filesystem_posix::persistence_id;
use crate::placement::rules::Target;
use crate::placement::{Placement, asked_path, executor};

/// A mount that covers lasting data.
#[derive(Debug)]
pub struct Overlap {
    /// Its path in the container.
    pub at: PathBuf,
    /// It is an anonymous volume, and so has the container's writes until that is removed.
    pub is_anonymous: bool,
    /// The image declares a `VOLUME` there.
    pub is_declared: bool,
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
        /// What a launch does if the mount is that of a `VOLUME`.
        launch: Launch,
    },
    /// That directory of the host, or one in it, with the reason why a launch fails.
    Host(PathBuf, Refusal),
    /// A volume of a driver.
    Named,
}

/// What a launch does about a `VOLUME` in a persistent volume.
#[derive(Debug)]
pub enum Launch {
    /// It puts the volume's own directory there.
    Backs,
    /// It fails, because the image has files there.
    RefusesFiles(Refusal),
    /// One of those two: this process cannot read the image's files.
    Unknown,
    /// It fails whatever the image has.
    Refuses,
}

/// The words of a task's status.
#[derive(Debug)]
pub struct Refusal {
    /// Completes "cannot be mounted:".
    pub cause: String,
    /// Whole sentences, without the last period.
    pub remedy: String,
}

impl Refusal {
    fn of(obstacle: &DockerObstacle) -> Refusal {
        Refusal {
            cause: obstacle.to_string(),
            remedy: obstacle.remedy().to_owned(),
        }
    }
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

    // A container's settings include the `VOLUME`s of its image.
    let declared = Image::parse(inspected).unwrap_or_default().volumes;
    let declared = Vec::from_iter(declared.iter().map(docker::clean_path));

    let mut overlaps = Vec::new();
    for mount in &layout.mounts {
        let hidden = layout.hidden_by(&mount.at, &links).into_iter();
        let hidden = hidden.filter_map(|data| covered(&layout, pid, data, &mount.at));
        overlaps.extend(hidden.map(|covered| Overlap {
            at: mount.at.clone(),
            is_anonymous: mount.origin == Origin::Anonymous,
            is_declared: mount.origin == Origin::Anonymous || declared.contains(&mount.at),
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

/// Whether the image of the container with that first process has files `at` a path. Its mounts
/// hide them, but the process that has started it sees its root file system without those.
fn has_image_files(pid: i32, at: &Path) -> Option<bool> {
    let table = |pid| std::fs::read(format!("/proc/{pid}/mountinfo")).map(mounts::parse);
    let parent = linux::process::Stat::read(pid).ok()??.parent;
    let (inside, outside) = (table(pid).ok()?, table(parent).ok()?);

    let own = mounts::around(&inside, Path::new("/"))?;
    let identity = |path: &Path| path.metadata().ok().map(|one| (one.dev(), one.ino()));
    let expected = identity(format!("/proc/{pid}/root").as_ref())?;

    let same_device = outside.iter().filter(|mount| mount.device == own.device);
    let mut paths = same_device.filter_map(|mount| {
        let path = mount.target.join(own.root.strip_prefix(&mount.root).ok()?);
        Some(Path::new(&format!("/proc/{parent}/root")).join(path.strip_prefix("/").ok()?))
    });
    let root = paths.find(|path| identity(path) == Some(expected))?;

    match guards::within(&root, at).ok()?.read_dir() {
        Ok(mut entries) => Some(entries.next().is_some()),
        Err(error) => (error.kind() == std::io::ErrorKind::NotFound).then_some(false),
    }
}

fn covered(layout: &Layout, pid: Option<i32>, data: Data, at: &Path) -> Option<Covered> {
    let persistent = |volume: &Resource, is_whole, launch| Covered::Persistent {
        id: persistence_id(volume).to_owned(),
        is_whole,
        launch,
    };
    Some(match data {
        Data::Part(root, part) => {
            let launch = match pid.and_then(|pid| has_image_files(pid, at)) {
                _ if root.volume.shared.is_some() => Launch::Refuses,
                Some(true) => {
                    let remedy = layout.remedy_for_files(&root.volume, &part, at);
                    Launch::RefusesFiles(Refusal::of(&DockerObstacle::ImageFiles(remedy)))
                }
                Some(false) => Launch::Backs,
                None => Launch::Unknown,
            };
            persistent(&root.volume, part.as_os_str().is_empty(), launch)
        }
        Data::Around(volume) => persistent(&volume, true, Launch::Refuses),
        Data::Host(source, covered) if !covers_data(&source, &covered) => return None,
        Data::Host(source, covered) => {
            let obstacle = DockerObstacle::covered_host_path(&covered, at);
            Covered::Host(source, Refusal::of(&obstacle))
        }
        Data::Named => Covered::Named,
    })
}
