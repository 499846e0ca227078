//! The settings of an agent that decide which volumes its tasks get.

use std::collections::BTreeSet;
use std::path::Path;

use containerizer::Isolation;
use guards::Guard;
use serde_json::Value;
use stout::{Release, Version};

use super::VolumeObstacle;
use crate::migrate::build::Build;
use crate::workload::Volume;

/// The last release that runs a task without a lasting volume by default.
pub const LAST_THAT_RUNS_WITHOUT: Release = Release::Own(10);

pub(super) const STARTED_EARLIER: &str = "Apache Mesos or a release before 0.11.0 started its task";

/// The program that runs now. It has probably started the running tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// Also a fork.
    Apache,
    /// Up to [`LAST_THAT_RUNS_WITHOUT`], or one of ours that hides its release.
    Earlier,
    Current,
    Unknown,
}

impl Origin {
    pub fn of(build: &Build) -> Origin {
        let release = match build {
            Build::Ours { release, .. } => release.as_deref(),
            Build::Unknown => return Origin::Unknown,
            _ => return Origin::Apache,
        };

        let version = release.and_then(|release| Version::parse(release).ok());
        match version.map(|version| (version.major, Release::Own(version.minor))) {
            Some((0, release)) if release <= LAST_THAT_RUNS_WITHOUT => Origin::Earlier,
            Some(_) => Origin::Current,
            None => Origin::Earlier,
        }
    }

    pub fn may_be_apache(self) -> bool {
        matches!(self, Origin::Apache | Origin::Unknown)
    }
}

/// Which of the isolators for volumes an agent has.
#[derive(Debug, Clone, Copy)]
pub struct Isolators {
    /// `filesystem/linux`
    pub mounts: bool,
    /// `volume/sandbox_path`
    pub parent_volumes: bool,
    /// `docker/volume`
    pub drivers: bool,
    /// `volume/csi`
    pub csi: bool,
}

impl Isolators {
    /// For an agent that hides its flags, because no warning may rest on a missing isolator then.
    pub const ALL: Isolators = Isolators {
        mounts: true,
        parent_volumes: true,
        drivers: true,
        csi: true,
    };

    pub fn of(isolation: &Isolation) -> Isolators {
        Isolators {
            mounts: isolation.has("filesystem/linux"),
            parent_volumes: isolation.has("volume/sandbox_path"),
            drivers: isolation.has("docker/volume"),
            csi: isolation.has("volume/csi"),
        }
    }

    /// From the value of `--isolation`.
    pub fn parse(flag: &str) -> Isolators {
        Isolators::of(&Isolation::resolve(flag).isolation)
    }
}

/// What only a program on the agent's machine knows.
#[derive(Debug)]
pub struct Local {
    /// False for a socket, a device or a FIFO of the host.
    pub keeps_data: fn(&Path) -> bool,
    /// The disk's root and the ID of each persistent volume that is inside the agent's container.
    pub in_agents_container: BTreeSet<(String, String)>,
}

#[derive(Debug)]
pub struct Agent {
    pub origin: Origin,
    /// Those with which its tasks were started.
    pub running: Isolators,
    /// Those of their next launch.
    pub next: Isolators,
    /// Its `--default_container_info`, or null.
    pub default_container: Value,
    pub sandbox_directory: String,
    /// The guard `lasting_volumes` is on.
    pub is_guarded: bool,
    pub switches_user: bool,
    /// It has `--volume_gid_range`.
    pub has_volume_groups: bool,
    /// It has `--docker_mesos_image`.
    pub has_mesos_image: bool,
    /// It has `--docker_unprivileged`.
    pub is_docker_unprivileged: bool,
    pub local: Option<Local>,
}

impl Default for Agent {
    /// One of which nothing is known.
    fn default() -> Agent {
        Agent {
            origin: Origin::Unknown,
            running: Isolators::ALL,
            next: Isolators::ALL,
            default_container: Value::Null,
            sandbox_directory: "/mnt/mesos/sandbox".to_owned(),
            is_guarded: true,
            switches_user: true,
            has_volume_groups: false,
            has_mesos_image: false,
            is_docker_unprivileged: false,
            local: None,
        }
    }
}

impl Agent {
    /// Whether the guard is on with this `--disabled_guards`.
    pub fn is_guarded_with(disabled: Option<&str>) -> bool {
        let disabled = guards::parse(disabled.unwrap_or_default()).unwrap_or_default();
        !disabled.contains(&Guard::LastingVolumes)
    }

    /// From another machine, only the usual names tell a socket or a device from a directory.
    pub(super) fn keeps_data(&self, host_path: &str) -> bool {
        match &self.local {
            Some(local) => (local.keeps_data)(Path::new(host_path)),
            None => {
                let is_device =
                    host_path.starts_with("/dev/") && !host_path.starts_with("/dev/shm");
                !is_device && !host_path.ends_with(".sock") && !host_path.ends_with(".socket")
            }
        }
    }

    /// Set if the volume is deleted with the agent's container.
    pub fn obstacle_of_disk(&self, volume: &Volume) -> Option<VolumeObstacle> {
        let key = (volume.disk_root.clone(), volume.id.clone());
        let (root, _) = self.local.as_ref()?.in_agents_container.get(&key)?;
        Some(VolumeObstacle::InAgentsContainer(root.into()))
    }
}
