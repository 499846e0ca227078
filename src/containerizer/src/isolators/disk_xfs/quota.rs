//! The quotas of one container: sets them from its resources, and compares them with its usage.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use proto::mesos::resource::DiskInfo;
use proto::mesos::resource::disk_info::source;
use proto::mesos::slave::ContainerLimitation;
use proto::mesos::task_status::Reason;
use proto::mesos::{DiskStatistics, Resource, ResourceStatistics, value};
use stout::Bytes;

use super::XfsEnforcement;
use super::mount_disk::MountDisk;
use super::projects::Project;
use crate::error::Error;

const MEGABYTE: u64 = Bytes::megabytes(1).bytes();
/// How far a container can exceed its quota, so that the agent sees it and kills the container.
const HEADROOM: u64 = 10 * MEGABYTE;

/// A persistent volume of a container.
#[derive(Debug, Clone)]
pub struct Volume {
    disk: DiskInfo,
    space: Space,
}

#[derive(Debug, Clone)]
enum Space {
    Project(Arc<Project>, Bytes),
    /// A MOUNT disk is its own limit, and need not be XFS.
    Mount(Arc<MountDisk>),
}

pub fn is_mount_disk(resource: &Resource) -> bool {
    let source = resource.disk.as_ref().and_then(|disk| disk.source.as_ref());
    source.is_some_and(|source| source.r#type() == source::Type::Mount)
}

/// Whole megabytes, and at least one: zero would mean no limit.
fn size(resource: &Resource) -> u64 {
    (resource.scalar.as_ref().map_or(0.0, |scalar| scalar.value) as u64)
        .max(1)
        .saturating_mul(MEGABYTE)
}

fn set_limit(project: &Project, limit: Bytes, enforcement: XfsEnforcement) -> Result<(), Error> {
    let Project { id, filesystem, .. } = project;
    let set = match enforcement {
        XfsEnforcement::Off => filesystem.clear_limits(*id),
        XfsEnforcement::FailWrites => filesystem.set_limits(*id, limit, limit),
        XfsEnforcement::Kill => {
            filesystem.set_limits(*id, limit, Bytes(limit.bytes().saturating_add(HEADROOM)))
        }
    };
    set.map_err(|error| {
        Error::io(
            format_args!("Failed to update quota for project {id}"),
            &error,
        )
    })
}

impl Volume {
    fn new(resource: &Resource, space: Space) -> Volume {
        Volume {
            disk: resource.disk.as_deref().cloned().unwrap_or_default(),
            space,
        }
    }

    pub fn mount_disk(resource: &Resource, directory: PathBuf) -> Volume {
        Volume::new(resource, Space::Mount(Arc::new(MountDisk::new(directory))))
    }

    /// Sets the project's limit to the volume's size.
    pub fn limited(
        resource: &Resource,
        project: Arc<Project>,
        enforcement: XfsEnforcement,
    ) -> Result<Volume, Error> {
        let limit = Bytes(size(resource));
        set_limit(&project, limit, enforcement)?;
        Ok(Volume::new(resource, Space::Project(project, limit)))
    }

    fn statistics(&self) -> io::Result<DiskStatistics> {
        let (used_bytes, limit_bytes) = match &self.space {
            Space::Project(project, limit) => (
                Some(project.filesystem.usage(project.id)?.used.bytes()),
                Some(limit.bytes()),
            ),
            Space::Mount(disk) => (disk.used_bytes()?, None),
        };
        let DiskInfo {
            source,
            persistence,
            ..
        } = self.disk.clone();
        Ok(DiskStatistics {
            source,
            persistence,
            limit_bytes,
            used_bytes,
        })
    }
}

/// The sandbox and volumes of a container.
#[derive(Debug, Clone)]
pub struct Quotas {
    sandbox: Arc<Project>,
    /// Unknown after a restart, until the executor has reregistered.
    sandbox_limit: Option<Bytes>,
    pub volumes: Vec<Volume>,
}

impl Quotas {
    pub fn new(sandbox: Arc<Project>) -> Quotas {
        Quotas {
            sandbox,
            sandbox_limit: None,
            volumes: Vec::new(),
        }
    }

    /// If `resources` have no disk for the sandbox, it keeps the limit that it has.
    pub fn limit_sandbox(
        &mut self,
        resources: &[Resource],
        enforcement: XfsEnforcement,
    ) -> Result<(), Error> {
        let disks = resources
            .iter()
            .filter(|resource| resource.name == "disk" && resource.disk.is_none());
        if let Some(limit) = disks.map(size).reduce(u64::saturating_add).map(Bytes) {
            set_limit(&self.sandbox, limit, enforcement)?;
            self.sandbox_limit = Some(limit);
        }
        Ok(())
    }

    pub fn statistics(&self) -> io::Result<ResourceStatistics> {
        let sandbox = self.sandbox.filesystem.usage(self.sandbox.id)?;
        Ok(ResourceStatistics {
            disk_used_bytes: Some(sandbox.used.bytes()),
            disk_limit_bytes: Some(
                self.sandbox_limit
                    .or(sandbox.limit)
                    .unwrap_or_default()
                    .bytes(),
            ),
            disk_statistics: self
                .volumes
                .iter()
                .map(Volume::statistics)
                .collect::<io::Result<_>>()?,
            ..ResourceStatistics::default()
        })
    }

    /// The first soft limit that is exceeded.
    pub fn exceeded(&self) -> Option<ContainerLimitation> {
        exceeded(&self.sandbox, None).or_else(|| {
            self.volumes.iter().find_map(|volume| match &volume.space {
                Space::Project(project, _) => exceeded(project, Some(&volume.disk)),
                Space::Mount(_) => None,
            })
        })
    }
}

fn exceeded(project: &Project, volume: Option<&DiskInfo>) -> Option<ContainerLimitation> {
    let warn = |error: &io::Error| {
        tracing::warn!(
            "Failed to check disk usage in '{}': {}",
            project.directory.display(),
            stout::strerror(error)
        )
    };
    let usage = project
        .filesystem
        .usage(project.id)
        .inspect_err(warn)
        .ok()?;
    let limit = usage.limit.filter(|limit| usage.used > *limit)?;
    let persistence = volume.and_then(|disk| disk.persistence.as_ref());
    let place = persistence
        .map(|persistence| format!(" for volume '{}'", persistence.id))
        .unwrap_or_default();
    let used = Resource {
        name: "disk".to_owned(),
        r#type: value::Type::Scalar as i32,
        scalar: Some(value::Scalar {
            value: (usage.used.bytes() / MEGABYTE) as f64,
        }),
        disk: volume.cloned().map(Box::new),
        ..Resource::default()
    };
    Some(ContainerLimitation {
        resources: vec![used],
        message: Some(format!(
            "Disk usage ({}) exceeded quota ({limit}){place}",
            usage.used
        )),
        reason: Some(Reason::ContainerLimitationDisk as i32),
    })
}
