//! The volumes of one plugin, and where they are on their way to containers.
//!
//! Upstream: src/csi/v1_volume_manager.cpp.

mod calls;
mod secrets;
mod retry;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use containerizer::checkpoint::{self, ReadError};
use guards::Guard;
use prost::Message;
use proto::csi::v0;
use proto::evolve::reinterpret;
use proto::mesos::CsiPluginInfo;
use proto::mesos::csi::state::{VolumeState, volume_state::State};
use tokio::sync::Mutex as Turn;

use crate::step::{self, Step};
use crate::{Able, Parameters, Service, ServiceError, Services, Status, Volume, durable, paths};

/// How a volume is used.
pub use proto::mesos::volume::source::csi_volume::VolumeCapability as Capability;

/// Wait before a call that makes or deletes a volume is tried again; doubled each time, up to the most.
const BACKOFF: Duration = Duration::from_secs(1);
const MOST_BACKOFF: Duration = Duration::from_secs(600);

/// Why something cannot be done with a volume.
#[derive(Debug, thiserror::Error)]
pub enum VolumeError {
    #[error(transparent)]
    Service(#[from] ServiceError),
    /// The plugin said so.
    #[error(transparent)]
    Plugin(#[from] Status),
    /// A file cannot be read or written, or the plugin does not do as it says.
    #[error("{0}")]
    Other(String),
}

type Result<T> = std::result::Result<T, VolumeError>;

fn other<T>(text: impl Into<String>) -> Result<T> {
    Err(VolumeError::Other(text.into()))
}

/// All volumes of one plugin. A clone shares them.
#[derive(Debug, Clone)]
pub struct Volumes {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    services: Services,
    able: Able,
    node: String,
    directory: PathBuf,
    mounts: PathBuf,
    /// The plugin wants to find the target path, and leaves it.
    keeps_target: bool,
    boot: String,
    /// One thing is done with a volume at a time.
    known: Mutex<BTreeMap<String, Arc<Turn<VolumeState>>>>,
}

impl Volumes {
    /// Asks the plugin what it can do, and brings the volumes back to where they were before a restart.
    pub async fn recover(services: Services, root: &Path, info: &CsiPluginInfo) -> Result<Self> {
        let directory = paths::plugin(root, info);
        let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id");
        let boot = boot.map_err(|error| VolumeError::Other(format!("Failed to get boot ID: {}", stout::strerror(&error))))?;
        let (able, node) = abilities(&services, info).await?;
        let shared = Shared {
            services,
            able,
            node,
            mounts: info.target_path_root.as_ref().map_or_else(|| paths::mounts(&directory), PathBuf::from),
            keeps_target: info.target_path_exists(),
            boot: boot.trim().to_owned(),
            known: Mutex::default(),
            directory,
        };
        let this = Self { shared: Arc::new(shared) };
        for volume in paths::volumes(&this.shared.directory.join("volumes")) {
            this.recover_volume(&volume).await?;
        }
        for volume in paths::volumes(&this.shared.mounts) {
            if this.volume(&volume).is_none() {
                this.forget_mounts(&volume);
            }
        }
        Ok(this)
    }

    async fn recover_volume(&self, volume: &str) -> Result<()> {
        let path = paths::state(&self.shared.directory, volume);
        let give_up = |why: &dyn std::fmt::Display| {
            checkpoint::report_damage(&path, why, "the volume stays as it is, and is unknown until the file is restored or a task names it");
            Ok(())
        };
        let mut state: VolumeState = match durable::read(&path) {
            Ok(Some(state)) => state,
            Ok(None) => return Ok(()),
            Err(error @ ReadError::Io(_)) => return other(format!("Failed to read volume state from '{}': {error}", path.display())),
            Err(error) => return give_up(&error),
        };
        let on_this_boot = match state.state() {
            State::Unknown => return give_up(&"its state is UNKNOWN"),
            State::Created | State::NodeReady | State::ControllerPublish | State::ControllerUnpublish | State::NodeStage => false,
            State::VolReady | State::Published | State::NodeUnstage | State::NodePublish | State::NodeUnpublish => true,
        };
        if on_this_boot && state.boot_id != self.shared.boot {
            state.set_state(State::NodeReady);
            state.boot_id.clear();
        }
        // Values of references are not stored: the next task that names the volume brings them.
        let needed = state.node_publish_required && secrets::are_known(&state);
        self.shared.known().insert(volume.to_owned(), Arc::new(Turn::new(state)));
        if needed { self.publish(volume).await } else { Ok(()) }
    }

    /// Where volumes are mounted.
    pub fn mounts(&self) -> &Path {
        &self.shared.mounts
    }

    fn volume(&self, volume: &str) -> Option<Arc<Turn<VolumeState>>> {
        self.shared.known().get(volume).cloned()
    }

    /// All volumes that the plugin has; none if it cannot tell.
    pub async fn list(&self) -> Result<Vec<Volume>> {
        let mut volumes = Vec::new();
        if self.shared.able.list {
            volumes = retry::while_pending("ListVolumes", || self.shared.list_pages()).await?;
            volumes.retain(|volume| is_usable(&volume.id));
        }
        Ok(volumes)
    }

    /// Bytes that are left for volumes of this kind; none if the plugin cannot tell.
    pub async fn capacity(&self, capability: &Capability, parameters: &Parameters) -> Result<u64> {
        if !self.shared.able.capacity {
            return Ok(0);
        }
        let request = v0::GetCapacityRequest { volume_capabilities: vec![reinterpret(capability)], parameters: parameters.clone() };
        let answer: v0::GetCapacityResponse = self.shared.controller("GetCapacity", &request).await?;
        Ok(u64::try_from(answer.available_capacity).unwrap_or(0))
    }

    /// Makes a volume of this many bytes. The same `name` gives the same volume.
    pub async fn create(&self, name: &str, bytes: u64, capability: &Capability, parameters: &Parameters) -> Result<Volume> {
        if !self.shared.able.create {
            return other("CREATE_DELETE_VOLUME controller capability is not supported for the CSI plugin");
        }
        let size = i64::try_from(bytes).unwrap_or(i64::MAX);
        let request = v0::CreateVolumeRequest {
            name: name.to_owned(),
            capacity_range: Some(v0::CapacityRange { required_bytes: size, limit_bytes: size }),
            volume_capabilities: vec![reinterpret(capability)],
            parameters: parameters.clone(),
            ..v0::CreateVolumeRequest::default()
        };
        let answer: v0::CreateVolumeResponse = self.shared.patiently("CreateVolume", &request).await?;
        let volume = Volume { capacity: bytes, ..answer.volume.unwrap_or_default().into() };
        if !is_usable(&volume.id) {
            return other(format!("The plugin made a volume with the id '{}'", volume.id));
        }
        if self.volume(&volume.id).is_none() {
            self.take_on(&volume, capability, parameters).await;
        }
        Ok(volume)
    }

    /// Takes on a volume that is there already; the inner error says why it cannot be used like this.
    pub async fn validate(
        &self,
        volume: &Volume,
        capability: &Capability,
        parameters: &Parameters,
    ) -> Result<std::result::Result<(), String>> {
        if let Some(known) = self.volume(&volume.id) {
            let known = known.lock().await;
            return Ok(if known.volume_capability.as_ref() != Some(capability) {
                Err(format!("Unsupported volume capability for volume '{}'", volume.id))
            } else if known.parameters != *parameters {
                Err(format!("Mismatched parameters for volume '{}'", volume.id))
            } else {
                Ok(())
            });
        }
        let plugin = self.shared.services.plugin(Service::Controller).await?;
        let valid = retry::while_pending("ValidateVolumeCapabilities", || async { Ok(plugin.validate(volume, capability, parameters).await?) }).await?;
        if valid.is_ok() {
            self.take_on(volume, capability, parameters).await;
        }
        Ok(valid)
    }

    async fn take_on(&self, volume: &Volume, capability: &Capability, parameters: &Parameters) {
        let mut state = VolumeState {
            volume_capability: Some(capability.clone()),
            parameters: parameters.clone(),
            volume_context: volume.context.clone(),
            ..VolumeState::default()
        };
        state.set_state(State::Created);
        durable::write_when_possible(&paths::state(&self.shared.directory, &volume.id), &state).await;
        self.shared.known().insert(volume.id.clone(), Arc::new(Turn::new(state)));
    }

    /// Takes a volume away from this machine and deletes it, if the plugin can. Whether it did.
    pub async fn delete(&self, volume: &str) -> Result<bool> {
        let known = self.volume(volume);
        let mut turn = match &known {
            Some(known) => Some(known.lock().await),
            None => None,
        };
        if let Some(state) = turn.as_deref_mut() {
            if state.node_publish_required {
                // The next owner must not find what the last one left.
                self.empty(volume)?;
                state.node_publish_required = false;
                self.shared.write(volume, state, State::Created).await?;
            }
            self.bring(volume, state, State::Created).await?;
        }
        if self.shared.able.create {
            let request = v0::DeleteVolumeRequest { volume_id: volume.to_owned(), ..v0::DeleteVolumeRequest::default() };
            self.shared.patiently::<v0::DeleteVolumeResponse>("DeleteVolume", &request).await?;
        }
        if turn.is_some() {
            self.forget(volume)?;
        }
        Ok(self.shared.able.create)
    }

    fn forget(&self, volume: &str) -> Result<()> {
        let state = paths::state(&self.shared.directory, volume);
        let removed = state.parent().filter(|directory| directory.exists()).map_or(Ok(()), std::fs::remove_dir_all);
        removed.map_err(|error| VolumeError::Other(format!("Failed to remove volume state: {}", stout::strerror(&error))))?;
        self.shared.known().remove(volume);
        self.forget_mounts(volume);
        Ok(())
    }

    /// Like `publish`, for a volume that somebody else made and attached; `given` says how it is used, unless it is in use.
    pub async fn publish_given(&self, volume: &str, given: VolumeState) -> Result<()> {
        if !is_usable(volume) {
            return other(format!("'{volume}' cannot be the id of a volume"));
        }
        let known = self.shared.known().entry(volume.to_owned()).or_insert_with(|| Arc::new(Turn::new(given.clone()))).clone();
        let mut state = known.lock().await;
        if !state.pre_provisioned {
            return other(format!("Volume '{volume}' belongs to a resource provider"));
        }
        if state.state() == State::NodeReady {
            *state = given;
            self.shared.write(volume, &state, State::Published).await?;
        } else if Guard::CsiSecrets.is_on() && !secrets::has_those_of(&given, &state) {
            return other(Guard::CsiSecrets.refusal(format!("Volume '{volume}' is mounted with other secrets than the task's")));
        } else {
            secrets::refresh(&mut state, &given);
        }
        self.bring(volume, &mut state, State::Published).await
    }

    /// Takes such a volume away from this machine, and forgets it. One that is unknown is not here.
    pub async fn unpublish(&self, volume: &str) -> Result<()> {
        let Some(known) = self.volume(volume) else { return Ok(()) };
        let mut state = known.lock().await;
        self.bring(volume, &mut state, State::NodeReady).await?;
        if state.pre_provisioned { self.forget(volume) } else { Ok(()) }
    }

    /// Removes all that is in a volume, if it is here.
    pub fn empty(&self, volume: &str) -> Result<()> {
        empty(&paths::target(&self.shared.mounts, volume))
    }

    /// Makes a volume usable for containers on this machine, and after a restart again.
    pub async fn publish(&self, volume: &str) -> Result<()> {
        let Some(known) = self.volume(volume) else { return other(format!("Cannot publish unknown volume '{volume}'")) };
        let mut state = known.lock().await;
        self.bring(volume, &mut state, State::Published).await
    }

    async fn bring(&self, volume: &str, state: &mut VolumeState, goal: State) -> Result<()> {
        while let Some(step) = step::next(state.state(), goal) {
            let able = match step {
                Step::ControllerPublish | Step::ControllerUnpublish => self.shared.able.attach,
                Step::NodeStage | Step::NodeUnstage => self.shared.able.stage,
                Step::NodePublish | Step::NodeUnpublish => true,
            };
            if able {
                if state.state() != step.during() {
                    let during = VolumeState { state: step.during() as i32, ..state.clone() };
                    self.shared.write(volume, &during, goal).await?;
                    *state = during;
                }
                tracing::info!("Taking the step {step:?} with volume '{volume}'");
                self.shared.take(step, volume, state).await?;
            }
            state.set_state(step.after());
            match step {
                Step::NodeStage => state.boot_id.clone_from(&self.shared.boot),
                Step::NodeUnstage => state.boot_id.clear(),
                Step::ControllerUnpublish => state.publish_context.clear(),
                Step::NodePublish => state.node_publish_required = true,
                Step::ControllerPublish | Step::NodeUnpublish => {}
            }
            if able {
                self.shared.write(volume, state, goal).await?;
            }
        }
        Ok(())
    }

    /// Only empty directories go: a volume may still be mounted there.
    fn forget_mounts(&self, volume: &str) {
        let (staging, target) = (paths::staging(&self.shared.mounts, volume), paths::target(&self.shared.mounts, volume));
        for path in [Some(staging.as_path()), Some(target.as_path()), staging.parent()].into_iter().flatten() {
            match std::fs::remove_dir(path) {
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                    tracing::error!("Failed to remove directory '{}': {}", path.display(), stout::strerror(&error));
                }
                Ok(()) | Err(_) => {}
            }
        }
    }
}

/// Whether the id can name a directory.
fn is_usable(volume: &str) -> bool {
    !matches!(volume, "" | "." | "..")
}

fn empty(directory: &Path) -> Result<()> {
    // That of a block device is a file.
    let emptied = if directory.is_dir() { containerizer::empty_directory(directory) } else { Ok(()) };
    emptied.map_err(|error| VolumeError::Other(format!("Failed to clean up '{}': {}", directory.display(), stout::strerror(&error))))
}

async fn abilities(services: &Services, info: &CsiPluginInfo) -> Result<(Able, String)> {
    let node = services.plugin(Service::Node).await?;
    let about: v0::GetPluginInfoResponse = node.call("Identity/GetPluginInfo", &v0::GetPluginInfoRequest {}).await?;
    tracing::info!("The CSI plugin is {} {}", about.name, about.vendor_version);
    let stage = node.can_stage().await?;
    if !services.has(Service::Controller) {
        return Ok((Able { stage, ..Able::default() }, String::new()));
    }
    let controller = services.plugin(Service::Controller).await?;
    if !controller.has_controller().await? {
        return other(format!(
            "CONTROLLER_SERVICE plugin capability is not supported for CSI plugin type '{}' and name '{}'",
            info.r#type,
            info.name()
        ));
    }
    let able = Able { stage, ..controller.controller_able().await? };
    let id = if able.attach { node.node_id().await? } else { String::new() };
    Ok((able, id))
}

impl Shared {
    fn known(&self) -> MutexGuard<'_, BTreeMap<String, Arc<Turn<VolumeState>>>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What a full disk costs depends on where the volume is going: a deletion waits, a launch fails, and the end of a
    /// container, which makes room, goes on.
    async fn write(&self, volume: &str, state: &VolumeState, goal: State) -> Result<()> {
        let path = paths::state(&self.directory, volume);
        let state = &secrets::for_checkpoint(state);
        if goal == State::Created {
            durable::write_when_possible(&path, state).await;
            return Ok(());
        }
        let Err(error) = durable::write(&path, state).await else { return Ok(()) };
        let text = format!("Failed to checkpoint volume state to '{}': {}", path.display(), stout::strerror(&error));
        tracing::warn!("{text}");
        // No file may go on saying that the volume is published.
        let forgotten = goal == State::NodeReady && state.pre_provisioned && (!path.exists() || std::fs::remove_file(&path).is_ok());
        if forgotten { Ok(()) } else { other(text) }
    }

    async fn call<Answer: Message + Default>(&self, service: Service, method: &str, request: &impl Message) -> Result<Answer> {
        retry::while_pending(method, || async { Ok(self.services.plugin(service).await?.call(method, request).await?) }).await
    }

    async fn controller<Answer: Message + Default>(&self, method: &str, request: &impl Message) -> Result<Answer> {
        self.call(Service::Controller, &format!("Controller/{method}"), request).await
    }

    /// Until the plugin has decided.
    async fn patiently<Answer: Message + Default>(&self, method: &str, request: &impl Message) -> Result<Answer> {
        let mut backoff = BACKOFF;
        loop {
            match self.controller(method, request).await {
                Err(VolumeError::Plugin(status)) if status.is_temporary() => {
                    tracing::error!("Received '{status}' from {method}. Retrying in {backoff:?}");
                    tokio::time::sleep(backoff).await;
                    backoff = (backoff * 2).min(MOST_BACKOFF);
                }
                answer => return answer,
            }
        }
    }
}
