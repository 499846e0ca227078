//! The volumes of one plugin, and where they are on their way to containers.
//!
//! Upstream: src/csi/v1_volume_manager.cpp.

mod calls;
mod readers;
mod records;
mod secrets;
mod retry;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use guards::Guard;
use prost::Message;
use proto::csi::v0;
use proto::evolve::reinterpret;
use proto::mesos::CsiPluginInfo;
use proto::mesos::csi::state::{VolumeState, volume_state::State};
use tokio::task::JoinSet;

use self::records::{Location, Record, Records};
use crate::step::{self, Step};
use crate::{Able, Parameters, Service, ServiceError, Services, Status, Volume, blocking, durable, paths};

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
    records: Arc<Records>,
    /// The plugin wants to find the target path, and leaves it.
    keeps_target: bool,
}

impl Volumes {
    /// Asks the plugin what it can do. Mounts nothing, and waits for no volume.
    pub async fn recover(services: Services, root: &Path, info: &CsiPluginInfo) -> Result<Self> {
        let directory = paths::plugin(root, info);
        let (able, node) = abilities(&services, info).await?;
        let mounts = info.target_path_root.as_ref().map_or_else(|| paths::mounts(&directory), PathBuf::from);
        let records = Records::open(directory, mounts).await?;
        Ok(Self { shared: Arc::new(Shared { services, able, node, records, keeps_target: info.target_path_exists() }) })
    }

    /// Starts to publish a resource provider's volumes again, each independently, until the result is dropped. One that fails is
    /// tried again when it is needed.
    pub async fn republish(&self) -> JoinSet<()> {
        let one = |volume: String| {
            let this = self.clone();
            async move {
                let restored = async { this.restore(&mut *this.shared.records.lock(&volume).await?).await };
                restored.await.unwrap_or_else(|error| tracing::error!("Failed to publish volume '{volume}' again: {error}"));
            }
        };
        self.shared.records.stored().await.into_iter().map(one).collect()
    }

    /// Publishes a provider's volume if it may hold data. A pre-provisioned one may have moved to another node.
    async fn restore(&self, record: &mut Record) -> Result<()> {
        match &mut record.state {
            Some(state) if state.node_publish_required && !state.pre_provisioned => self.bring(&record.location, state, State::Published).await,
            _ => Ok(()),
        }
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
        let mut record = self.shared.records.lock(&volume.id).await?;
        if record.state.is_none() {
            Self::take_on(&mut record, &volume, capability, parameters).await;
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
        let mut record = self.shared.records.lock(&volume.id).await?;
        if let Some(known) = &record.state {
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
            Self::take_on(&mut record, volume, capability, parameters).await;
        }
        Ok(valid)
    }

    async fn take_on(record: &mut Record, volume: &Volume, capability: &Capability, parameters: &Parameters) {
        let mut state = VolumeState {
            volume_capability: Some(capability.clone()),
            parameters: parameters.clone(),
            volume_context: volume.context.clone(),
            ..VolumeState::default()
        };
        state.set_state(State::Created);
        durable::write_when_possible(&record.location.checkpoint, &state).await;
        record.state = Some(state);
    }

    /// Takes a volume away from this machine and deletes it, if the plugin can. Whether it did.
    pub async fn delete(&self, volume: &str) -> Result<bool> {
        let record = &mut *self.shared.records.lock(volume).await?;
        self.restore(record).await?;
        if let Record { location, state: Some(state), .. } = record {
            if state.node_publish_required {
                // The next owner must not find what the last one left.
                empty(&location.target).await?;
                state.node_publish_required = false;
                self.shared.write(location, state, State::Created).await?;
            }
            self.bring(location, state, State::Created).await?;
        }
        if self.shared.able.create {
            let request = v0::DeleteVolumeRequest { volume_id: volume.to_owned(), ..v0::DeleteVolumeRequest::default() };
            self.shared.patiently::<v0::DeleteVolumeResponse>("DeleteVolume", &request).await?;
        }
        if record.state.is_some() {
            record.forget().await?;
        }
        Ok(self.shared.able.create)
    }

    /// Like `publish`, for a volume that somebody else made and attached; `given` says how it is used, unless it is in use.
    /// If the plugin keeps refusing a writable mount, a reader gets a read-only one. Returns where
    /// it is mounted.
    pub async fn publish_given(&self, volume: &str, given: VolumeState, is_reader: bool) -> Result<PathBuf> {
        if !is_usable(volume) {
            return other(format!("'{volume}' cannot be the id of a volume"));
        }
        let Record { location, state, lost_mounts } = &mut *self.shared.records.lock(volume).await?;
        let state = state.get_or_insert_with(|| given.clone());
        if !state.pre_provisioned {
            return other(format!("Volume '{volume}' belongs to a resource provider"));
        }
        if state.state() == State::NodeReady {
            *state = given;
            self.shared.write(location, state, State::Published).await?;
            *lost_mounts = false;
        } else if Guard::CsiSecrets.is_on() && !secrets::has_those_of(&given, state) {
            return other(Guard::CsiSecrets.refusal(format!("Volume '{volume}' is mounted with other secrets than the task's")));
        } else {
            secrets::refresh(state, &given);
        }

        if is_reader && !state.readonly {
            self.publish_for_reader(location, state).await?;
        } else {
            self.bring(location, state, State::Published).await?;
        }
        Ok(location.target.clone())
    }

    /// How a volume is used on this machine.
    pub(crate) async fn state(&self, volume: &str) -> Option<VolumeState> {
        self.shared.records.lock(volume).await.ok()?.state.clone()
    }

    /// Takes such a volume away from this machine, and forgets it. One that is unknown is not here.
    pub async fn unpublish(&self, volume: &str) -> Result<()> {
        let record = &mut *self.shared.records.lock(volume).await?;
        let Some(state) = record.state.as_mut().filter(|state| state.pre_provisioned) else { return Ok(()) };
        if record.lost_mounts {
            // The plugin may still hold files or a lock for this node. Nothing is mounted, so a refusal is no reason to keep the volume.
            for step in [Step::NodeUnpublish].into_iter().chain(self.shared.able.stage.then_some(Step::NodeUnstage)) {
                let taken = self.shared.take(step, &record.location, state).await;
                taken.unwrap_or_else(|error| tracing::warn!("{step:?} failed for volume '{volume}', which a reboot has unmounted: {error}"));
            }
        }
        self.bring(&record.location, state, State::NodeReady).await?;
        record.forget().await
    }

    /// Removes all that is in a volume. Fails if it may hold data and cannot be mounted.
    pub async fn empty(&self, volume: &str) -> Result<()> {
        let mut record = self.shared.records.lock(volume).await?;
        self.restore(&mut record).await?;
        empty(&record.location.target).await
    }

    /// Makes a volume usable for containers on this machine, and after a restart again.
    pub async fn publish(&self, volume: &str) -> Result<()> {
        let Record { location, state, .. } = &mut *self.shared.records.lock(volume).await?;
        let Some(state) = state else { return other(format!("Cannot publish unknown volume '{volume}'")) };
        self.bring(location, state, State::Published).await
    }

    async fn bring(&self, volume: &Location, state: &mut VolumeState, goal: State) -> Result<()> {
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
                tracing::info!("Taking the step {step:?} with volume '{}'", volume.id);
                self.shared.take(step, volume, state).await?;
            }
            state.set_state(step.after());
            match step {
                Step::NodeStage => state.boot_id.clone_from(&self.shared.records.boot),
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
}

/// Whether the id can name a directory.
fn is_usable(volume: &str) -> bool {
    !matches!(volume, "" | "." | "..")
}

async fn empty(directory: &Path) -> Result<()> {
    // That of a block device is a file.
    let emptied = blocking::on_volume(directory, |path| if path.is_dir() { containerizer::empty_directory(path) } else { Ok(()) }).await;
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
    /// What a full disk costs depends on where the volume is going: a deletion waits, a launch fails, and the end of a
    /// container, which makes room, goes on.
    async fn write(&self, volume: &Location, state: &VolumeState, goal: State) -> Result<()> {
        let path = volume.checkpoint.clone();
        let state = &secrets::for_checkpoint(state);
        if goal == State::Created {
            durable::write_when_possible(&path, state).await;
            return Ok(());
        }
        let Err(error) = durable::write(&path, state).await else { return Ok(()) };
        let text = format!("Failed to checkpoint volume state to '{}': {}", path.display(), stout::strerror(&error));
        tracing::warn!("{text}");
        // No file may go on saying that the volume is published.
        let forgotten = goal == State::NodeReady && state.pre_provisioned && blocking::run(move || !path.exists() || std::fs::remove_file(&path).is_ok()).await;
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
