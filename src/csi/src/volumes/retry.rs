//! Calls that a plugin cannot complete at once: it is busy with the volume, or returns a list in pages.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proto::csi::v0;

use super::{Result, Shared, VolumeError, other};
use crate::Volume;

/// The first wait; doubled each time, up to the longest.
const FIRST_WAIT: Duration = Duration::from_millis(100);
const LONGEST_WAIT: Duration = Duration::from_secs(10);
/// After this long the plugin's refusal is final.
const PATIENCE: Duration = Duration::from_secs(600);
/// Retries of a plugin that is unavailable, as during its restart. They take six seconds.
const UNAVAILABLE_RETRIES: u32 = 6;

/// Repeats a call while the plugin has an operation pending, or is briefly unavailable. All calls of the interface are idempotent.
pub(super) async fn while_pending<T, Call: Future<Output = Result<T>>>(
    method: &str,
    call: impl Fn() -> Call,
) -> Result<T> {
    let (began, mut wait) = (tokio::time::Instant::now(), FIRST_WAIT);
    let mut retries = 0..UNAVAILABLE_RETRIES;
    loop {
        match call().await {
            Err(VolumeError::Plugin(status))
                if status.is_pending() && began.elapsed() < PATIENCE
                    || status.is_temporary()
                        && !status.is_pending()
                        && retries.next().is_some() =>
            {
                tracing::warn!("Received '{status}' from {method}. Retrying in {wait:?}");
            }
            result => return result,
        }
        tokio::time::sleep(wait).await;
        wait = (wait * 2).min(LONGEST_WAIT);
    }
}

impl Shared {
    /// Every volume once. ABORTED means here that the token has expired, so a retry begins at the first page.
    pub(super) async fn list_pages(&self) -> Result<Vec<Volume>> {
        let plugin = self.services.plugin(crate::Service::Controller).await?;
        let (mut volumes, mut tokens) = (BTreeMap::new(), BTreeSet::new());
        let mut request = v0::ListVolumesRequest::default();
        while tokens.insert(request.starting_token.clone()) {
            let page: v0::ListVolumesResponse =
                plugin.call("Controller/ListVolumes", &request).await?;
            volumes.extend(
                page.entries
                    .into_iter()
                    .filter_map(|entry| entry.volume)
                    .map(|volume| (volume.id.clone(), volume.into())),
            );
            if page.next_token.is_empty() {
                return Ok(volumes.into_values().collect());
            }
            request.starting_token = page.next_token;
        }
        other(format!(
            "ListVolumes returned the token '{}' twice",
            request.starting_token
        ))
    }
}
