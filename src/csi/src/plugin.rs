//! What can be asked of a plugin.
//!
//! Both versions of the interface have the same messages on the wire, with other names; so the types are those of version 0.
//! What differs is written down here: how volumes are validated, where lists of capabilities are, how a node is asked for
//! its id.
//!
//! Upstream: src/csi/{v0,v1}_client.cpp, src/csi/{v0,v1}_utils.hpp.

use std::path::PathBuf;
use std::sync::Arc;

use prost::Message;
use proto::csi::v0;
use proto::evolve::reinterpret;
use proto::mesos::volume::source::csi_volume::VolumeCapability;

use crate::{Counts, Parameters, Status, grpc};

/// Of the interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    /// `csi.v0`
    V0,
    /// `csi.v1`
    V1,
}

/// Where a plugin answers, and in which version.
#[derive(Debug, Clone)]
pub struct Plugin {
    socket: PathBuf,
    version: Version,
    counts: Arc<Counts>,
}

/// What a plugin can do besides what all can.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Able {
    /// CONTROLLER_SERVICE
    pub controller: bool,
    /// CREATE_DELETE_VOLUME
    pub create: bool,
    /// PUBLISH_UNPUBLISH_VOLUME
    pub attach: bool,
    /// LIST_VOLUMES
    pub list: bool,
    /// GET_CAPACITY
    pub capacity: bool,
    /// STAGE_UNSTAGE_VOLUME
    pub stage: bool,
}

/// A volume, as its plugin describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Volume {
    pub id: String,
    /// In bytes.
    pub capacity: u64,
    /// To be told the plugin again.
    pub context: Parameters,
}

impl From<v0::Volume> for Volume {
    fn from(volume: v0::Volume) -> Self {
        Self { id: volume.id, capacity: u64::try_from(volume.capacity_bytes).unwrap_or(0), context: volume.attributes }
    }
}

/// `ProbeResponse` since version 0.3. A plugin that does not say is ready.
#[derive(Clone, PartialEq, Message)]
struct Probed {
    #[prost(message, optional, tag = "1")]
    ready: Option<bool>,
}

/// `GetPluginCapabilitiesResponse` of both versions.
#[derive(Clone, PartialEq, Message)]
struct PluginCapabilities {
    #[prost(message, repeated, tag = "1")]
    v1: Vec<v0::PluginCapability>,
    #[prost(message, repeated, tag = "2")]
    v0: Vec<v0::PluginCapability>,
}

/// `ControllerGetCapabilitiesResponse` of both versions.
#[derive(Clone, PartialEq, Message)]
struct ControllerCapabilities {
    #[prost(message, repeated, tag = "1")]
    v1: Vec<v0::ControllerServiceCapability>,
    #[prost(message, repeated, tag = "2")]
    v0: Vec<v0::ControllerServiceCapability>,
}

/// `csi.v1.ValidateVolumeCapabilitiesRequest`
#[derive(Clone, PartialEq, Message)]
struct ValidateRequest {
    #[prost(string, tag = "1")]
    volume_id: String,
    #[prost(btree_map = "string, string", tag = "2")]
    volume_context: Parameters,
    #[prost(message, repeated, tag = "3")]
    volume_capabilities: Vec<v0::VolumeCapability>,
    #[prost(btree_map = "string, string", tag = "4")]
    parameters: Parameters,
}

/// `csi.v1.ValidateVolumeCapabilitiesResponse.Confirmed`
#[derive(Clone, PartialEq, Message)]
struct Confirmed {
    #[prost(btree_map = "string, string", tag = "1")]
    volume_context: Parameters,
    #[prost(message, repeated, tag = "2")]
    volume_capabilities: Vec<v0::VolumeCapability>,
    #[prost(btree_map = "string, string", tag = "3")]
    parameters: Parameters,
}

/// `csi.v1.ValidateVolumeCapabilitiesResponse`
#[derive(Clone, PartialEq, Message)]
struct ValidateResponse {
    #[prost(message, optional, tag = "1")]
    confirmed: Option<Confirmed>,
    #[prost(string, tag = "2")]
    message: String,
}

impl Plugin {
    /// Whoever listens at `socket`, if it answers in one of the versions and is ready.
    pub async fn probe(socket: PathBuf, counts: Arc<Counts>) -> Result<Self, Status> {
        let mut plugin = Self { socket, version: Version::V1, counts };
        let mut probed = plugin.call::<Probed>("Identity/Probe", &v0::ProbeRequest {}).await;
        if probed.as_ref().is_err_and(Status::is_unimplemented) {
            plugin.version = Version::V0;
            probed = plugin.call("Identity/Probe", &v0::ProbeRequest {}).await;
        }
        if probed?.ready == Some(false) { Err(grpc::unavailable("the plugin is not ready")) } else { Ok(plugin) }
    }

    /// `method` is that of a service, `Service/Method`.
    pub(crate) async fn call<Answer: Message + Default>(&self, method: &str, request: &impl Message) -> Result<Answer, Status> {
        let version = match self.version {
            Version::V0 => "v0",
            Version::V1 => "v1",
        };
        let pending = self.counts.call();
        let answer = grpc::call(&self.socket, &format!("/csi.{version}.{method}"), request).await;
        pending.ended(answer.is_ok());
        answer
    }

    /// What the plugin as a whole and its controller can do.
    pub(crate) async fn controller_able(&self) -> Result<Able, Status> {
        use v0::controller_service_capability::{Type, rpc};
        let request = v0::ControllerGetCapabilitiesRequest {};
        let answer: ControllerCapabilities = self.call("Controller/ControllerGetCapabilities", &request).await?;
        let can = |wanted: rpc::Type| {
            let one = |found: &v0::ControllerServiceCapability| matches!(&found.r#type, Some(Type::Rpc(rpc)) if rpc.r#type() == wanted);
            answer.v1.iter().chain(&answer.v0).any(one)
        };
        Ok(Able {
            controller: true,
            create: can(rpc::Type::CreateDeleteVolume),
            attach: can(rpc::Type::PublishUnpublishVolume),
            list: can(rpc::Type::ListVolumes),
            capacity: can(rpc::Type::GetCapacity),
            stage: false,
        })
    }

    /// Whether it has a controller at all.
    pub(crate) async fn has_controller(&self) -> Result<bool, Status> {
        use v0::plugin_capability::{Type, service};
        let request = v0::GetPluginCapabilitiesRequest {};
        let answer: PluginCapabilities = self.call("Identity/GetPluginCapabilities", &request).await?;
        let controller = service::Type::ControllerService;
        let is_controller = |found: &v0::PluginCapability| matches!(&found.r#type, Some(Type::Service(service)) if service.r#type() == controller);
        Ok(answer.v1.iter().chain(&answer.v0).any(is_controller))
    }

    /// Whether a node can stage volumes before it publishes them.
    pub(crate) async fn can_stage(&self) -> Result<bool, Status> {
        use v0::node_service_capability::{Type, rpc};
        let request = v0::NodeGetCapabilitiesRequest {};
        let answer: v0::NodeGetCapabilitiesResponse = self.call("Node/NodeGetCapabilities", &request).await?;
        let stage = rpc::Type::StageUnstageVolume;
        Ok(answer.capabilities.iter().any(|found| matches!(&found.r#type, Some(Type::Rpc(rpc)) if rpc.r#type() == stage)))
    }

    /// What the controller calls this machine.
    pub(crate) async fn node_id(&self) -> Result<String, Status> {
        let method = match self.version {
            Version::V0 => "Node/NodeGetId",
            Version::V1 => "Node/NodeGetInfo",
        };
        let answer: v0::NodeGetIdResponse = self.call(method, &v0::NodeGetIdRequest {}).await?;
        Ok(answer.node_id)
    }

    /// Whether a volume that is there already can be used like this; the inner error says why not, in upstream's words.
    pub(crate) async fn validate(
        &self,
        volume: &Volume,
        capability: &VolumeCapability,
        parameters: &Parameters,
    ) -> Result<Result<(), String>, Status> {
        let method = "Controller/ValidateVolumeCapabilities";
        let failed = |why: &str| Ok(Err(format!("Validation failed for volume '{}': {why}", volume.id)));
        let wanted: v0::VolumeCapability = reinterpret(capability);
        if self.version == Version::V0 {
            let request = v0::ValidateVolumeCapabilitiesRequest {
                volume_id: volume.id.clone(),
                volume_capabilities: vec![wanted],
                volume_attributes: volume.context.clone(),
            };
            let answer: v0::ValidateVolumeCapabilitiesResponse = self.call(method, &request).await?;
            return if answer.supported { Ok(Ok(())) } else { Ok(Err(format!("Unsupported volume capability for volume '{}': {}", volume.id, answer.message))) };
        }
        let request = ValidateRequest {
            volume_id: volume.id.clone(),
            volume_context: volume.context.clone(),
            volume_capabilities: vec![wanted.clone()],
            parameters: parameters.clone(),
        };
        let answer: ValidateResponse = self.call(method, &request).await?;
        match answer.confirmed {
            None => failed(&answer.message),
            Some(confirmed) if confirmed.volume_context != volume.context => failed("Mismatched volume context"),
            Some(confirmed) if !confirmed.volume_capabilities.contains(&wanted) => failed("Unsupported volume capability"),
            Some(confirmed) if confirmed.parameters != *parameters => failed("Mismatched parameters"),
            Some(_) => Ok(Ok(())),
        }
    }
}
