//! From `--isolation`, `--resources` and `--nvidia_gpu_devices` to the GPUs that the agent offers and manages.
//!
//! NVML is loaded only if `--isolation` has `gpu/nvidia`. That also applies to an agent with only the Docker containerizer.

use containerizer::gpu::{self, ISOLATOR, Inventory, Request, SelectionError};
use proto::mesos::Resource;
use resources::Resources;

use crate::flags::AgentFlags;

fn is_enabled(flags: &AgentFlags) -> bool {
    flags
        .containerizer
        .isolation
        .split(',')
        .any(|name| name == ISOLATOR)
}

/// The amount of `gpus` among the `configured` resources, if the operator chose one.
fn amount(flags: &AgentFlags, configured: &[Resource]) -> Option<f64> {
    // Parsing drops `gpus:0`. Like 1.11.0, look for the word anywhere, or a takeover would change the agent's resources.
    let mentioned = flags
        .resources
        .resources
        .as_deref()
        .is_some_and(|text| text.contains("gpus"));
    mentioned.then(|| {
        Resources::from_proto(configured)
            .gpus()
            .map_or(0.0, |gpus| gpus.value())
    })
}

/// The GPUs to manage; `None` if `gpus` is only a number to this agent. `configured` is the result of `--resources`.
pub fn inventory(
    flags: &AgentFlags,
    configured: &[Resource],
) -> Result<Option<Inventory>, SelectionError> {
    let indexes = flags.linux.nvidia_gpu_devices.as_deref();
    if !is_enabled(flags) {
        let unused = SelectionError::Flags(
            "'--nvidia_gpu_devices' can only be specified if the `--isolation` flag contains 'gpu/nvidia'",
        );
        return indexes.map_or(Ok(None), |_| Err(unused));
    }
    let only_docker = !flags
        .containerizer
        .containerizers
        .split(',')
        .any(|name| name == "mesos");
    match gpu::driver() {
        Err(SelectionError::NoLibrary(_)) if only_docker => Ok(None),
        driver => gpu::select(
            Request {
                amount: amount(flags, configured),
                indexes,
            },
            driver?,
        )
        .map(Some),
    }
}

/// Adds the GPUs that were discovered to the `configured` resources.
pub fn complete(
    flags: &AgentFlags,
    mut configured: Vec<Resource>,
) -> Result<Vec<Resource>, String> {
    let inventory = inventory(flags, &configured)
        .map_err(|error| format!("Failed to obtain GPU resources: {error}"))?;
    match (inventory, amount(flags, &configured)) {
        (Some(inventory), None) => {
            let discovered = Resources::parse_combined(
                &format!("gpus:{}", inventory.minors.len()),
                &flags.resources.default_role,
            )?;
            configured.extend(discovered.to_proto());
        }
        (None, _) if is_enabled(flags) => {
            tracing::warn!(
                "'{ISOLATOR}' has no effect, because NVML (libnvidia-ml.so.1) is not installed"
            );
        }
        (None, Some(amount)) if amount > 0.0 => {
            tracing::warn!(
                "The gpus in --resources are offered but not isolated: add '{ISOLATOR}' to --isolation"
            );
        }
        _ => {}
    }
    Ok(configured)
}
