//! `volume/csi`: volumes of plugins that speak the Container Storage Interface, made by somebody else before.
//!
//! The tasks on an agent share one mount of each volume. That mount is writable even if the first
//! task has the mode RO. It is read-only if the `access_mode` is `MULTI_NODE_SINGLE_WRITER` or ends
//! with `READER_ONLY`, if the volume is a block device, or if the plugin keeps refusing a writable
//! mount.
//!
//! After a reboot, the lost tasks' volumes are unpublished, because they may have moved to another
//! node. A call that returns `ABORTED` or times out is retried. A full disk fails new mounts, and
//! delays a resource provider's operations, but unmounting works.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/volume/csi/isolator.cpp`.

use std::fmt::Debug;
use std::path::PathBuf;
use std::sync::Arc;

use prost::Message;
use proto::mesos::Volume;
use proto::mesos::internal::slave::{CsiVolume as Named, CsiVolumes};
use proto::mesos::volume::Mode;
use proto::mesos::volume::source::Type;
use proto::mesos::volume::source::csi_volume::volume_capability::access_mode::Mode as Access;

use super::driver_volumes::{Driver, DriverVolumes, Key};
use crate::error::Error;
use crate::files::checkpoint;
use crate::{Config, ContainerId};

/// Who knows the plugins. Its methods may block.
pub trait PluginVolumes: Debug + Send + Sync {
    /// Brings a volume to this machine, if it is not here; returns where it is.
    fn publish(&self, volume: &Volume) -> Result<PathBuf, String>;

    /// For the task: how the published volume differs from the one that it asked for.
    fn warnings(&self, volume: &Volume) -> Vec<String>;

    /// No container needs the volume any more.
    fn unpublish(&self, plugin: &str, volume: &str) -> Result<(), String>;
}

/// The plugins as a driver of volumes.
#[derive(Debug)]
pub struct Plugins(Arc<dyn PluginVolumes>);

/// Whether a volume is for this isolator.
pub fn is_csi_volume(volume: &Volume) -> bool {
    volume.source.as_ref().is_some_and(|source| source.r#type() == Type::CsiVolume)
}

const NO_SERVER: &str = "No CSI server is provided";

/// The isolator needs `--csi_plugin_config_dir`.
pub fn check_flags(config: &Config) -> Result<(), String> {
    config.csi_config_dir.as_ref().map(drop).ok_or_else(|| NO_SERVER.to_owned())
}

/// `volume/csi`
pub fn new(config: &Config) -> Result<DriverVolumes<Plugins>, String> {
    let plugins = config.plugin_volumes.clone().ok_or(NO_SERVER)?;
    DriverVolumes::new(Plugins(plugins), config.work_dir.join("isolators/volume/csi"), &config.sandbox_directory)
}

impl Driver for Plugins {
    const NAME: &'static str = "volume/csi";
    const KIND: &'static str = "CSI";
    const KEY: [&'static str; 2] = ["plugin", "volume ID"];

    fn key(&self, _id: &ContainerId, volume: &Volume) -> Result<Option<Key>, Error> {
        if !is_csi_volume(volume) {
            return Ok(None);
        }
        let asked = volume.source.as_ref().and_then(|source| source.csi_volume.as_ref());
        let asked = asked.ok_or_else(|| Error::refused("Invalid volume: 'source.csi_volume' is not set for CSI_VOLUME volume"))?;
        let there = asked.static_provisioning.as_ref();
        let there = there.ok_or_else(|| Error::refused("Invalid volume: 'source.csi_volume.static_provisioning' is not set"))?;
        let access = there.volume_capability.access_mode.mode();
        if matches!(access, Access::SingleNodeReaderOnly | Access::MultiNodeReaderOnly) && volume.mode() == Mode::Rw {
            return Err(Error::refused(format!("Cannot use the read-only volume '{}' in read-write mode", there.volume_id)));
        }
        Ok(Some((asked.plugin_name.clone(), there.volume_id.clone())))
    }

    fn mount(&self, volume: &Volume, _: &super::mount_lock::MountLock) -> Result<String, Error> {
        self.0.publish(volume).map(|path| path.to_string_lossy().into_owned()).map_err(Error::program)
    }

    fn unmount(&self, (plugin, volume): &Key) -> Result<(), Error> {
        self.0.unpublish(plugin, volume).map_err(Error::program)
    }

    fn warnings(&self, volume: &Volume) -> Vec<String> {
        self.0.warnings(volume)
    }

    fn gives_away(&self, mode: Mode, has_writer: bool) -> bool {
        // A reader must not take the volume from its writers, here or on other machines.
        mode == Mode::Rw && !has_writer
    }

    fn encode(&self, keys: &[Key]) -> Vec<u8> {
        let volumes = keys.iter().map(|(plugin, id)| Named { plugin_name: plugin.clone(), id: id.clone() }).collect();
        checkpoint::record(&CsiVolumes { volumes })
    }

    fn decode(&self, written: Vec<u8>) -> Result<Vec<Key>, String> {
        let message = written.get(4..).ok_or("it is too short")?;
        let volumes = CsiVolumes::decode(message).map_err(|error| error.to_string())?;
        Ok(volumes.volumes.into_iter().map(|volume| (volume.plugin_name, volume.id)).collect())
    }

    fn directory_name(&self, id: &ContainerId) -> String {
        id.to_string()
    }
}
