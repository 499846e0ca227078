//! The state of each volume of a plugin. A volume has its own lock and is read from disk under it, so that its errors and delays
//! affect no other volume.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use containerizer::checkpoint::{self, ReadError};
use proto::mesos::csi::state::{VolumeState, volume_state::State};
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

use super::{Result, VolumeError, other};
use crate::{blocking, durable, paths};

/// A volume's ID and paths.
#[derive(Debug, Clone, Default)]
pub(super) struct Location {
    pub id: String,
    pub checkpoint: PathBuf,
    pub staging: PathBuf,
    pub target: PathBuf,
}

#[derive(Debug, Default)]
pub(super) struct Record {
    pub location: Location,
    /// `None` for an unknown volume.
    pub state: Option<VolumeState>,
    /// Whether a reboot removed its mounts, and the plugin has not been called for it since.
    pub lost_mounts: bool,
}

/// The records of one plugin.
#[derive(Debug)]
pub(super) struct Records {
    directory: PathBuf,
    pub mounts: PathBuf,
    pub boot: String,
    cache: Mutex<BTreeMap<String, Arc<AsyncMutex<Record>>>>,
}

fn failure(what: &str, error: &io::Error) -> VolumeError {
    VolumeError::Other(format!("Failed to {what}: {}", stout::strerror(error)))
}

impl Records {
    /// `directory` is the plugin's, and `mounts` is where its volumes are mounted.
    pub async fn open(directory: PathBuf, mounts: PathBuf) -> Result<Arc<Self>> {
        let boot = blocking::run(|| std::fs::read_to_string("/proc/sys/kernel/random/boot_id"));
        let boot = boot.await.map_err(|error| failure("get boot ID", &error))?;
        let records = Arc::new(Self {
            directory,
            mounts,
            boot: boot.trim().to_owned(),
            cache: Mutex::default(),
        });
        tokio::spawn(Arc::clone(&records).sweep());
        Ok(records)
    }

    /// The volumes that have a checkpoint.
    pub async fn stored(&self) -> Vec<String> {
        blocking::with(&self.directory, |plugin| {
            paths::volumes(&plugin.join("volumes"))
        })
        .await
    }

    /// Reports damaged checkpoints, and removes the mount points of unknown volumes.
    async fn sweep(self: Arc<Self>) {
        let mut volumes = blocking::with(&self.mounts, |mounts| paths::volumes(&mounts)).await;
        volumes.extend(self.stored().await);
        volumes.sort_unstable();
        volumes.dedup();
        for volume in volumes {
            match self.lock(&volume).await {
                Ok(record) if record.state.is_none() => {
                    blocking::run(move || record.location.remove_mount_points()).await
                }
                Ok(_) => {}
                Err(error) => tracing::error!("{error}"),
            }
        }
    }

    /// Waits until no other operation uses the volume.
    pub async fn lock(self: &Arc<Self>, volume: &str) -> Result<OwnedMutexGuard<Record>> {
        let mut record = self.entry(volume).lock_owned().await;
        if record.state.is_none() {
            let this = Arc::clone(self);
            *record = blocking::with(volume, move |volume| this.read(volume)).await?;
        }
        Ok(record)
    }

    fn entry(&self, volume: &str) -> Arc<AsyncMutex<Record>> {
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if !cache.contains_key(volume) {
            // Tasks choose the IDs, so unknown ones must not accumulate.
            cache.retain(|_, entry| {
                Arc::strong_count(entry) > 1
                    || entry.try_lock().is_ok_and(|record| record.state.is_some())
            });
        }
        Arc::clone(cache.entry(volume.to_owned()).or_default())
    }

    fn read(&self, id: String) -> Result<Record> {
        let location = Location {
            checkpoint: paths::state(&self.directory, &id),
            staging: paths::staging(&self.mounts, &id),
            target: paths::target(&self.mounts, &id),
            id,
        };
        let (mut state, mut lost_mounts) = (location.read()?, false);
        if let Some(state) = &mut state
            && is_mounted(state.state())
            && state.boot_id != self.boot
        {
            state.set_state(State::NodeReady);
            state.boot_id.clear();
            lost_mounts = true;
        }
        Ok(Record {
            location,
            state,
            lost_mounts,
        })
    }
}

fn is_mounted(state: State) -> bool {
    match state {
        State::VolReady
        | State::Published
        | State::NodeUnstage
        | State::NodePublish
        | State::NodeUnpublish => true,
        State::Unknown
        | State::Created
        | State::NodeReady
        | State::ControllerPublish
        | State::ControllerUnpublish
        | State::NodeStage => false,
    }
}

impl Record {
    /// Removes the volume's checkpoint and mount points.
    pub async fn forget(&mut self) -> Result<()> {
        let remove = |location: Location| {
            let directory = location.checkpoint.parent().filter(|path| path.exists());
            directory.map_or(Ok(()), std::fs::remove_dir_all)?;
            location.remove_mount_points();
            Ok(())
        };
        let removed = blocking::with(&self.location, remove).await;
        removed.map_err(|error| failure("remove volume state", &error))?;
        self.state = None;
        Ok(())
    }
}

impl Location {
    fn read(&self) -> Result<Option<VolumeState>> {
        let path = &self.checkpoint;
        let damage = match durable::read::<VolumeState>(path) {
            Ok(Some(state)) if state.state() == State::Unknown => "its state is UNKNOWN".to_owned(),
            Ok(state) => return Ok(state),
            // The ID is too long to have a checkpoint.
            Err(ReadError::Io(error)) if error.kind() == ErrorKind::InvalidFilename => {
                return Ok(None);
            }
            Err(error @ ReadError::Io(_)) => {
                return other(format!(
                    "Failed to read volume state from '{}': {error}",
                    path.display()
                ));
            }
            Err(error) => error.to_string(),
        };
        let remedy = "the volume stays as it is, and is unknown until the file is restored or a task names it";
        checkpoint::report_damage(path, &damage, remedy);
        Ok(None)
    }

    /// Removes only empty directories: the volume may still be mounted.
    fn remove_mount_points(&self) {
        let points = [self.staging.as_path(), self.target.as_path()];
        for path in points.into_iter().chain(self.staging.parent()) {
            if let Err(error) = std::fs::remove_dir(path)
                && error.kind() != ErrorKind::NotFound
            {
                tracing::error!(
                    "Failed to remove directory '{}': {}",
                    path.display(),
                    stout::strerror(&error)
                );
            }
        }
    }
}
