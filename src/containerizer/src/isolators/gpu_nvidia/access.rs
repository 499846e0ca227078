//! Grants and revokes GPUs in a container's devices cgroup, and reads them back after a restart.
//!
//! Cgroups v1 lists the allowed devices, which is all that 1.11.0 leaves behind. Cgroups v2 has a program that cannot
//! be listed, so an extended attribute of the cgroup records the GPUs. It disappears with the cgroup. Mesos 1.12 and
//! clusterd record them in a checkpoint instead.

use std::ffi::CStr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use linux::attributes;
use linux::cgroups::{Cgroup, CgroupError, Devices, Hierarchies, Hierarchy, Kind, Rule, Version};

use super::device_state;
use crate::ContainerId;
use crate::host::cgroups::{self, Settings};
use crate::host::gpu::allocator::Minors;
use crate::host::gpu::nodes::{self, MAJOR, MINORS, rule};
use crate::isolators::cgroups::devices;

/// Has one bit for each minor number.
const ATTRIBUTE: &CStr = c"trusted.mesos.gpus";

/// The devices cgroups of all containers.
#[derive(Debug)]
pub struct DeviceAccess {
    hierarchy: Hierarchy,
    root: String,
    /// What `cgroups/devices` allows every container.
    usual: Vec<Rule>,
    /// Allowed even without a GPU, because `nvidia-smi` fails otherwise.
    control: Vec<Rule>,
    /// The checkpoint of an earlier agent of Mesos 1.12 or clusterd.
    device_state: PathBuf,
}

fn gpu_of(rule: &Rule) -> Option<u32> {
    let minor = rule
        .minor
        .filter(|_| rule.kind == Kind::Char && rule.major == Some(MAJOR))?;
    u32::try_from(minor)
        .ok()
        .filter(|minor| MINORS.contains(minor))
}

fn record(cgroup: &Cgroup, minors: &Minors) -> Result<(), CgroupError> {
    let bits = minors.iter().fold(0, |bits, minor| bits | (1 << minor));
    let failed = |source| CgroupError::Io {
        what: "record the GPUs on",
        path: cgroup.path().to_owned(),
        source,
    };
    attributes::write(cgroup.path(), ATTRIBUTE, bits).map_err(failed)
}

impl DeviceAccess {
    pub fn new(settings: &Settings, work_dir: &Path) -> Result<DeviceAccess, String> {
        let control = nodes::control().map(|path| {
            let node = Path::new(path).metadata();
            let node = node.map_err(|error| {
                format!(
                    "Failed to obtain device ID for '{path}': {}",
                    stout::strerror(&error)
                )
            })?;
            Ok(rule(
                libc::major(node.rdev()).into(),
                libc::minor(node.rdev()),
            ))
        });
        Ok(DeviceAccess {
            hierarchy: Hierarchies::at(&settings.hierarchy)
                .find("devices")
                .ok_or("The kernel has no devices cgroup")?,
            root: settings.root.clone(),
            usual: devices::Devices::new(settings)?.allowed,
            control: control.collect::<Result<_, String>>()?,
            device_state: work_dir.join(device_state::FILE),
        })
    }

    fn cgroup(&self, id: &ContainerId) -> Cgroup {
        self.hierarchy.cgroup(cgroups::path(&self.root, id))
    }

    /// The GPUs in `--allowed_devices`, which every container may open.
    fn for_everyone(&self) -> Minors {
        self.usual.iter().filter_map(gpu_of).collect()
    }

    /// Changes the GPUs that a container can open from `before` to `after`.
    pub fn change(
        &self,
        id: &ContainerId,
        before: &Minors,
        after: &Minors,
    ) -> Result<(), CgroupError> {
        let cgroup = self.cgroup(id);
        let added: Vec<Rule> = self
            .control
            .iter()
            .copied()
            .chain(after.iter().map(|minor| rule(MAJOR, *minor)))
            .collect();
        if cgroup.version() == Version::V2 {
            // If the agent dies in between, the record covers every GPU that the container can open.
            record(&cgroup, &(before | after))?;
            Devices(&cgroup).replace(&[self.usual.as_slice(), added.as_slice()].concat())?;
            return record(&cgroup, after);
        }
        for minor in &(before - after) - &self.for_everyone() {
            Devices(&cgroup).deny(&rule(MAJOR, minor))?;
        }
        // A denial reaches the cgroups below, but a permission must be given on each level, from the top.
        let path = cgroups::path(&self.root, id);
        let top = cgroups::path(&self.root, id.root());
        let levels: Vec<&Path> = path
            .ancestors()
            .take_while(|level| level.starts_with(&top))
            .collect();
        for level in levels.into_iter().rev() {
            let level = self.hierarchy.cgroup(level);
            added
                .iter()
                .try_for_each(|rule| Devices(&level).allow(rule))?;
        }
        Ok(())
    }

    /// `None` if the checkpoint cannot be read, so that the container keeps what it has.
    fn granted_by_fork(&self, id: &ContainerId) -> Option<Minors> {
        let rules = device_state::allowed(&self.device_state, &cgroups::path(&self.root, id));
        let rules = rules.inspect_err(|error| {
            tracing::warn!(
                "The GPUs of container {id} are unknown, and may be given to other tasks too: failed to read '{}': {}",
                self.device_state.display(),
                stout::strerror(error)
            );
        });
        let minors: Minors = rules.ok()?.iter().filter_map(gpu_of).collect();
        Some(&minors - &self.for_everyone())
    }

    /// The GPUs that were granted to a container; `None` if its cgroup is gone or does not restrict devices.
    pub fn granted(&self, id: &ContainerId) -> Result<Option<Minors>, CgroupError> {
        let cgroup = self.cgroup(id);
        if !cgroup.exists() {
            return Ok(None);
        }
        if cgroup.version() == Version::V2 {
            let minors = match attributes::read(cgroup.path(), ATTRIBUTE) {
                Some(bits) => Some(MINORS.filter(|minor| bits & (1 << minor) != 0).collect()),
                None => self.granted_by_fork(id),
            };
            return Ok(Devices(&cgroup).is_filtered()?.then_some(minors).flatten());
        }
        let rules = Devices(&cgroup).list()?;
        let minors: Minors = rules.iter().filter_map(gpu_of).collect();
        Ok((!rules.contains(&Rule::ALL)).then(|| &minors - &self.for_everyone()))
    }
}
