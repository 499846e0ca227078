//! The calls that move a volume by one step.

use std::path::Path;

use prost::Message;
use proto::csi::v0;
use proto::evolve::reinterpret;
use proto::mesos::csi::state::VolumeState;

use super::secrets::values;
use super::{Location, Result, Shared, VolumeError, other};
use crate::step::Step;
use crate::{Service, blocking};

impl Shared {
    async fn node<Answer: Message + Default>(&self, method: &str, request: &impl Message) -> Result<Answer> {
        self.call(Service::Node, &format!("Node/{method}"), request).await
    }

    /// Takes the step; what the plugin tells is kept in `state`.
    pub(super) async fn take(&self, step: Step, volume: &Location, state: &mut VolumeState) -> Result<()> {
        let volume_id = volume.id.clone();
        let volume_capability = state.volume_capability.as_ref().map(reinterpret);
        let Location { staging, target, .. } = volume;
        let text = |path: &Path| path.to_string_lossy().into_owned();
        match step {
            Step::ControllerPublish => {
                let request = v0::ControllerPublishVolumeRequest {
                    volume_id,
                    node_id: self.node.clone(),
                    volume_capability,
                    readonly: state.readonly,
                    volume_attributes: state.volume_context.clone(),
                    ..v0::ControllerPublishVolumeRequest::default()
                };
                let answer: v0::ControllerPublishVolumeResponse = self.controller("ControllerPublishVolume", &request).await?;
                state.publish_context = answer.publish_info;
            }
            Step::ControllerUnpublish => {
                let node_id = self.node.clone();
                let request = v0::ControllerUnpublishVolumeRequest { volume_id, node_id, ..v0::ControllerUnpublishVolumeRequest::default() };
                self.controller::<v0::ControllerUnpublishVolumeResponse>("ControllerUnpublishVolume", &request).await?;
            }
            Step::NodeStage => {
                make(staging).await?;
                let request = v0::NodeStageVolumeRequest {
                    volume_id,
                    publish_info: state.publish_context.clone(),
                    staging_target_path: text(staging),
                    volume_capability,
                    volume_attributes: state.volume_context.clone(),
                    node_stage_secrets: values(&state.node_stage_secrets)?,
                };
                self.node::<v0::NodeStageVolumeResponse>("NodeStageVolume", &request).await?;
            }
            Step::NodeUnstage => {
                let request = v0::NodeUnstageVolumeRequest { volume_id, staging_target_path: text(staging) };
                self.node::<v0::NodeUnstageVolumeResponse>("NodeUnstageVolume", &request).await?;
            }
            Step::NodePublish => {
                make(if self.keeps_target { target } else { target.parent().unwrap_or(target) }).await?;
                let request = v0::NodePublishVolumeRequest {
                    volume_id,
                    publish_info: state.publish_context.clone(),
                    staging_target_path: if self.able.stage { text(staging) } else { String::new() },
                    target_path: text(target),
                    volume_capability,
                    readonly: state.readonly,
                    volume_attributes: state.volume_context.clone(),
                    node_publish_secrets: values(&state.node_publish_secrets)?,
                };
                self.node::<v0::NodePublishVolumeResponse>("NodePublishVolume", &request).await?;
                if !exists(target).await {
                    return other(format!("Target path '{}' not created", target.display()));
                }
            }
            Step::NodeUnpublish => {
                let request = v0::NodeUnpublishVolumeRequest { volume_id, target_path: text(target) };
                self.node::<v0::NodeUnpublishVolumeResponse>("NodeUnpublishVolume", &request).await?;
                if !self.keeps_target && exists(target).await {
                    return other(format!("Target path '{}' not removed", target.display()));
                }
            }
        }
        Ok(())
    }
}

async fn exists(path: &Path) -> bool {
    blocking::on_volume(path, Path::try_exists).await.unwrap_or(false)
}

async fn make(directory: &Path) -> Result<()> {
    let made = blocking::on_volume(directory, |path| std::fs::create_dir_all(path)).await;
    made.map_err(|error| VolumeError::Other(format!("Failed to create '{}': {}", directory.display(), stout::strerror(&error))))
}
