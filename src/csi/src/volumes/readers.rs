//! Publishes a volume whose first task only reads.
//!
//! Later tasks share that mount, so it should be writable. But the reader's credentials, or this
//! machine, may have no permission to write, and plugins report that with any status.

use std::time::Duration;

use proto::mesos::csi::state::{VolumeState, volume_state::State};

use super::records::Location;
use super::{Result, VolumeError, Volumes};

/// The pauses between the attempts at a writable mount.
const PAUSES: [Duration; 3] = [
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_secs(2),
];

impl Volumes {
    /// Publishes the volume read-only if the plugin refuses every attempt at a writable mount.
    pub(super) async fn publish_for_reader(
        &self,
        volume: &Location,
        state: &mut VolumeState,
    ) -> Result<()> {
        let mut pauses = PAUSES.into_iter();
        loop {
            // A plugin that is busy or unavailable has refused nothing, and was already retried.
            let refusal = match self.bring(volume, state, State::Published).await {
                Err(VolumeError::Plugin(status))
                    if state.state() == State::NodePublish && !status.is_temporary() =>
                {
                    status
                }
                published => return published,
            };

            let failure = format!("Failed to publish volume '{}' as writable", volume.id);
            let Some(pause) = pauses.next() else {
                tracing::warn!("{failure}, so trying read-only: {refusal}");
                return self.publish_read_only(volume, state).await;
            };
            tracing::warn!("{failure}, so retrying in {pause:?}: {refusal}");
            tokio::time::sleep(pause).await;
        }
    }

    async fn publish_read_only(&self, volume: &Location, state: &mut VolumeState) -> Result<()> {
        state.readonly = true;
        let published = self.bring(volume, state, State::Published).await;

        // If this has failed too, a writer that waits for the volume must not inherit the flag.
        state.readonly = state.state() == State::Published;
        published
    }
}
