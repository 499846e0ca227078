//! From `--isolation`, `--resources` and `--nvidia_gpu_devices` to the GPUs that the agent offers and manages.
//!
//! NVML is loaded only if `--isolation` has `gpu/nvidia`. That also applies to an agent with only the Docker containerizer.

use containerizer::Machine;
use containerizer::gpu::{self, ISOLATOR, Inventory, Request, SelectionError};
use proto::mesos::Resource;
use resources::Resources;

use super::error::{ErrorKind, PlanError};
use super::selection::Selection;
use crate::flags::AgentFlags;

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

/// The GPUs to manage; `None` if `gpus` is only a number to this agent, or the machine is another one.
fn inventory(
    request: Request<'_>,
    selection: &Selection,
    machine: &Machine,
) -> Result<Option<Inventory>, SelectionError> {
    if !selection.gpus {
        let unused = SelectionError::Flags(
            "'--nvidia_gpu_devices' can only be specified if the `--isolation` flag contains 'gpu/nvidia'",
        );
        return request.indexes.map_or(Ok(None), |_| Err(unused));
    }
    if !machine.is_local() {
        return request.check().map(|()| None);
    }
    match gpu::driver() {
        Err(SelectionError::NoLibrary(_)) if !selection.mesos => Ok(None),
        driver => gpu::select(request, driver?).map(Some),
    }
}

/// Adds the GPUs that were discovered to the result of `--resources`, and returns the GPUs to manage.
pub(super) fn complete(
    flags: &AgentFlags,
    selection: &Selection,
    mut configured: Vec<Resource>,
    machine: &Machine,
) -> Result<(Vec<Resource>, Option<Inventory>), PlanError> {
    let request = Request {
        amount: amount(flags, &configured),
        indexes: flags.linux.nvidia_gpu_devices.as_deref(),
    };
    let inventory = inventory(request, selection, machine).map_err(|error| {
        let kind = if matches!(error, SelectionError::Flags(_)) {
            ErrorKind::Flag
        } else {
            ErrorKind::Machine
        };
        PlanError::new(kind, format!("Failed to obtain GPU resources: {error}"))
    })?;
    match (&inventory, request.amount) {
        (Some(inventory), None) => {
            let discovered = Resources::parse_combined(
                &format!("gpus:{}", inventory.cards.len()),
                &flags.resources.default_role,
            );
            configured.extend(discovered.map_err(PlanError::flag)?.to_proto());
        }
        (None, _) if !machine.is_local() => {}
        (None, _) if selection.gpus => {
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
    Ok((configured, inventory))
}
