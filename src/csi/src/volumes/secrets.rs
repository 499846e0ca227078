//! The secrets of a volume. One that a resolver has read has both its reference and its value; only the reference is stored.

use std::collections::BTreeMap;

use containerizer::secret_value;
use proto::mesos::csi::state::VolumeState;
use proto::mesos::{Secret, secret};

use super::{Result, other};
use crate::Parameters;

/// What the plugin is sent.
pub(super) fn values(secrets: &BTreeMap<String, Secret>) -> Result<Parameters> {
    let value = |(name, secret): (&String, &Secret)| match secret_value(secret) {
        Ok(value) => Ok((name.clone(), String::from_utf8_lossy(value).into_owned())),
        Err(error) => other(format!(
            "Failed to read the secret '{name}' of the volume: {error}"
        )),
    };
    secrets.iter().map(value).collect()
}

/// The state without resolved values.
pub(super) fn for_checkpoint(state: &VolumeState) -> VolumeState {
    let mut state = state.clone();
    let all = state
        .node_stage_secrets
        .values_mut()
        .chain(state.node_publish_secrets.values_mut());
    for secret in all.filter(|secret| secret.reference.is_some()) {
        secret.set_type(secret::Type::Reference);
        secret.value = None;
    }
    state
}

/// A reference counts if the task was allowed to resolve it, even if the secret has been rotated since the mount.
fn is_same(given: &Secret, needed: &Secret) -> bool {
    given == needed
        || (given.reference.is_some()
            && given.reference == needed.reference
            && secret_value(given).is_ok())
}

/// The plugin is not asked again for a volume that is mounted, so it cannot refuse wrong secrets itself.
pub(super) fn has_those_of(given: &VolumeState, mounted: &VolumeState) -> bool {
    let both = [
        (&given.node_stage_secrets, &mounted.node_stage_secrets),
        (&given.node_publish_secrets, &mounted.node_publish_secrets),
    ];
    both.iter().all(|(given, needed)| {
        needed
            .iter()
            .all(|(name, needed)| given.get(name).is_some_and(|given| is_same(given, needed)))
    })
}

/// Takes over the current values of references, for the steps that are still to be taken.
pub(super) fn refresh(state: &mut VolumeState, given: &VolumeState) {
    let both = [
        (&mut state.node_stage_secrets, &given.node_stage_secrets),
        (&mut state.node_publish_secrets, &given.node_publish_secrets),
    ];
    for (secrets, given) in both {
        for (name, secret) in secrets {
            if let Some(current) = given.get(name).filter(|current| is_same(current, secret)) {
                secret.clone_from(current);
            }
        }
    }
}
