//! Nvidia GPUs: which ones the agent offers, which container holds which, and the driver's files for images.
//!
//! One [`Gpus`] serves both containerizers. The isolator `gpu/nvidia` enforces allocations with the devices cgroup, and
//! the Docker containerizer passes them to `docker run`. No allocation is checkpointed: after a restart, each
//! containerizer reads them back from the cgroups or from Docker.
//!
//! A GPU is identified by the minor number of its device node, `/dev/nvidia<minor>`.
//!
//! For an image, `volume` copies the driver, `contents` reads the image, and `supply` decides what is mounted where.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/gpu`.

pub(crate) mod allocator;
pub(crate) mod compatibility;
pub(crate) mod contents;
pub(crate) mod image;
pub(crate) mod loader_cache;
pub(crate) mod nodes;
mod nvml;
mod sampler;
mod selection;
pub(crate) mod supply;
pub(crate) mod task_mounts;
pub(crate) mod volume;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub use launch::gpu_usage::Usage;
use proto::mesos::Resource;
use resources::Resources;

use self::allocator::{Allocator, Minors};
pub use self::compatibility::Note;
pub use self::loader_cache::LoaderCache;
pub use self::nvml::driver;
use self::sampler::Samples;
pub use self::selection::{Card, Driver, Inventory, Request, SelectionError, select};
use self::supply::NoCuda;
use self::volume::DriverVolume;
pub use self::volume::libraries;
use crate::ContainerId;

/// The name of the isolator, which also enables GPUs in Docker containers.
pub const ISOLATOR: &str = "gpu/nvidia";

/// The GPUs that an agent manages.
#[derive(Debug)]
pub struct Gpus {
    /// By minor number.
    cards: BTreeMap<u32, Card>,
    allocator: Mutex<Allocator>,
    samples: Samples,
    pub(crate) volume: DriverVolume,
    /// The names in `--executor_environment_variables`.
    executor_variables: Vec<String>,
}

/// CUDA finds no device on a card in MIG mode, unless it may open one of the card's instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "GPU {index} is in MIG mode, which is not supported. Switch that off with \
     'nvidia-smi -i {index} -mig 0' and restart the agent, or leave the GPU out of \
     --nvidia_gpu_devices"
)]
pub struct Partitioned {
    index: u32,
}

impl Gpus {
    /// Changes nothing on the machine.
    pub fn new(inventory: Inventory, runtime_dir: &Path, executor_variables: Vec<String>) -> Gpus {
        let Inventory {
            driver_version,
            library,
            cards,
        } = inventory;
        let partitioned = cards.values().filter(|card| card.is_partitioned);
        let unusable = partitioned.map(|card| card.minor).collect();
        Gpus {
            volume: DriverVolume::new(runtime_dir, driver_version, library),
            allocator: Mutex::new(Allocator::new(cards.keys().copied().collect(), unusable)),
            samples: Samples::default(),
            cards,
            executor_variables,
        }
    }

    /// Creates missing control devices, copies the driver's files, and starts to sample with
    /// `helper`, which is `mesos-containerizer`. Blocks.
    pub(crate) fn set_up(self: &Arc<Self>, helper: PathBuf) -> Result<(), String> {
        nodes::load_unified_memory()?;
        // The next launch that needs the copy tries again.
        let _ = self.volume.files();
        for fault in self.faults() {
            tracing::warn!("{fault}");
        }
        sampler::start(Arc::downgrade(self), helper)
            .map_err(|error| format!("Failed to start a thread: {}", stout::strerror(&error)))
    }

    /// Why tasks cannot use some or all of the offered GPUs. Never blocks.
    pub fn faults(&self) -> Vec<String> {
        let lack = self.volume.lacks_cuda().then(|| NoCuda.to_string());
        self.faults_with(lack.or(self.volume.error()))
    }

    /// The [`Gpus::faults`] of an agent that would start now. Changes nothing, but blocks.
    pub fn expected_faults(&self) -> Vec<String> {
        self.faults_with(self.volume.would_lack_cuda().then(|| NoCuda.to_string()))
    }

    fn faults_with(&self, of_driver: Option<String>) -> Vec<String> {
        let partitioned = self.cards.values().filter_map(|card| usable(card).err());
        let of_driver = of_driver.filter(|_| !self.cards.is_empty());
        partitioned
            .map(|one| one.to_string())
            .chain(of_driver)
            .collect()
    }

    /// Whether the operator gives executors that variable.
    pub(crate) fn executors_have(&self, name: &str) -> bool {
        self.executor_variables.iter().any(|one| one == name)
    }

    /// The index and the recent use of each GPU that a top-level container holds. Never waits for
    /// the driver.
    pub fn usage(&self, container: &str) -> Vec<(u32, Usage)> {
        let held = self.allocator().open_to(&ContainerId::parse(container));
        let cards = self.cards(&held).into_iter();
        cards
            .map(|card| (card.index, self.samples.get(card.minor)))
            .collect()
    }

    /// Whether a task can compute on each GPU that a container can open.
    pub(crate) fn check(&self, id: &ContainerId) -> Result<(), Partitioned> {
        let minors = self.allocator().open_to(id);
        self.cards(&minors).iter().try_for_each(usable)
    }

    /// A container from before a restart can hold a GPU that is no longer offered.
    pub(crate) fn cards(&self, minors: &Minors) -> Vec<Card> {
        let cards = minors.iter().filter_map(|minor| self.cards.get(minor));
        cards.copied().collect()
    }

    pub(crate) fn allocator(&self) -> MutexGuard<'_, Allocator> {
        self.allocator
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

fn usable(card: &Card) -> Result<(), Partitioned> {
    if card.is_partitioned {
        return Err(Partitioned { index: card.index });
    }
    Ok(())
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
