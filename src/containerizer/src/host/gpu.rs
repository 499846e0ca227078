//! Nvidia GPUs: which ones the agent offers, which container holds which, and the driver's files for images.
//!
//! One [`Gpus`] serves both containerizers. The isolator `gpu/nvidia` enforces allocations with the devices cgroup, and
//! the Docker containerizer passes them to `docker run`. No allocation is checkpointed: after a restart, each
//! containerizer reads them back from the cgroups or from Docker.
//!
//! A GPU is identified by the minor number of its device node, `/dev/nvidia<minor>`.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/gpu`.

pub(crate) mod allocator;
pub(crate) mod image;
pub(crate) mod nodes;
mod nvml;
mod selection;
pub(crate) mod volume;

use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use proto::mesos::Resource;
use resources::Resources;

use self::allocator::Allocator;
pub use self::nvml::driver;
pub use self::selection::{Driver, Inventory, Request, SelectionError, select};
use self::volume::DriverVolume;
pub use self::volume::libraries;

/// The name of the isolator, which also enables GPUs in Docker containers.
pub const ISOLATOR: &str = "gpu/nvidia";

/// The GPUs that an agent manages.
#[derive(Debug)]
pub struct Gpus {
    allocator: Mutex<Allocator>,
    pub(crate) volume: DriverVolume,
}

impl Gpus {
    /// Changes nothing on the machine.
    pub fn new(inventory: Inventory, runtime_dir: &Path) -> Gpus {
        Gpus {
            volume: DriverVolume::new(runtime_dir, inventory.driver_version),
            allocator: Mutex::new(Allocator::new(inventory.minors)),
        }
    }

    /// Creates missing control devices and copies the driver's files. Blocks.
    pub(crate) fn set_up(&self) -> Result<(), String> {
        nodes::load_unified_memory()?;
        if let Err(error) = self.volume.path() {
            tracing::warn!("{error}. The next launch that needs the driver's files tries again");
        }
        Ok(())
    }

    pub(crate) fn allocator(&self) -> MutexGuard<'_, Allocator> {
        self.allocator
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// The number of GPUs in `resources`. The error is upstream's text.
pub(crate) fn count(resources: &[Resource]) -> Result<usize, String> {
    let amount = Resources::from_proto(resources)
        .gpus()
        .map_or(0.0, |gpus| gpus.value());
    whole(amount).ok_or_else(|| "The 'gpus' resource must be an unsigned integer".to_owned())
}

fn whole(amount: f64) -> Option<usize> {
    (amount >= 0.0 && amount.fract() == 0.0).then_some(amount as usize)
}
