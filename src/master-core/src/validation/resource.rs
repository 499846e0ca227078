//! Resources that tasks and executors ask for (upstream: src/master/validation.cpp `resource::*`).

use std::collections::BTreeSet;

use proto::mesos::Resource as ResourceMessage;
use resources::{Resource, ResourceQuantities, Resources};

use super::{Validation, id};

/// Whether each resource is valid by itself.
pub(crate) fn validate(messages: &[ResourceMessage]) -> Validation {
    validate_with_sum(messages, &Resources::from_proto(messages))
}

/// The same for a caller who has already made `resources` of the messages.
pub(crate) fn validate_with_sum(messages: &[ResourceMessage], resources: &Resources) -> Validation {
    resources::validate(messages).map_err(|text| format!("Invalid resources: {text}"))?;
    resources::validate_gpus(resources).map_err(|text| format!("Invalid 'gpus' resource: {text}"))?;
    messages.iter().try_for_each(validate_disk).map_err(|text| format!("Invalid DiskInfo: {text}"))?;
    resources
        .iter()
        .try_for_each(validate_dynamic_reservation)
        .map_err(|text| format!("Invalid ReservationInfo: {text}"))
}

fn validate_disk(message: &ResourceMessage) -> Validation {
    let Some(disk) = &message.disk else { return Ok(()) };
    let Some(persistence) = &disk.persistence else {
        if disk.volume.is_some() {
            return Err("Non-persistent volume not supported".into());
        }
        if disk.source.is_none() {
            return Err("DiskInfo is set but empty".into());
        }
        return Ok(());
    };
    if message.revocable.is_some() {
        return Err("Persistent volumes cannot be created from revocable resources".into());
    }
    if Resource::from_proto(message).is_some_and(|resource| resource.is_unreserved()) {
        return Err("Persistent volumes cannot be created from unreserved resources".into());
    }
    match &disk.volume {
        None => return Err("Expecting 'volume' to be set for persistent volume".into()),
        Some(volume) if volume.host_path.is_some() => {
            return Err("Expecting 'host_path' to be unset for persistent volume".into());
        }
        Some(_) => {}
    }
    id::validate(&persistence.id).map_err(|text| format!("Invalid persistence ID for persistent volume: {text}"))
}

fn validate_dynamic_reservation(resource: &Resource) -> Validation {
    if resource.is_dynamically_reserved() && resource.is_revocable() {
        return Err(format!(
            "Dynamically reserved resource {resource} cannot be created from revocable resources"
        ));
    }
    Ok(())
}

/// No two persistent volumes of one role may share their id.
pub(crate) fn validate_unique_persistence_ids(resources: &Resources) -> Validation {
    let mut seen = BTreeSet::new();
    for volume in resources.persistent_volumes().iter() {
        let id = volume.persistence_id().unwrap_or_default().to_owned();
        let role = volume.reservation_role().unwrap_or_default().to_owned();
        if !seen.insert((role, id.clone())) {
            return Err(format!("Persistence ID '{id}' is not unique"));
        }
    }
    Ok(())
}

/// Resources of one name are either all revocable or none.
pub(crate) fn validate_revocability(resources: &Resources) -> Validation {
    if !resources.iter().any(Resource::is_revocable) {
        return Ok(());
    }
    for name in resources.names() {
        let named = resources.named(name.as_str());
        let revocable = named.revocable();
        if !revocable.is_empty() && revocable != named {
            return Err(format!("Cannot use both revocable and non-revocable '{name}' at the same time"));
        }
    }
    Ok(())
}

/// All resources must be allocated, and to the same role. An empty one is a role here.
pub(crate) fn validate_single_role(messages: &[ResourceMessage]) -> Validation {
    fn role_of(message: &ResourceMessage) -> Option<&str> {
        message.allocation_info.as_ref()?.role.as_deref()
    }
    let first = messages.first().and_then(role_of);
    if first.is_some() && messages.iter().all(|message| role_of(message) == first) {
        return Ok(());
    }
    let mut role: Option<&str> = None;
    for message in messages.iter().filter(|message| !Resources::from_proto(std::slice::from_ref(*message)).is_empty()) {
        let Some(own) = role_of(message) else {
            return Err("The resources are not allocated to a role".into());
        };
        if let Some(other) = role.filter(|role| *role != own) {
            return Err(format!(
                "The resources have multiple allocation roles ('{own}' and '{other}') \
                 but only one allocation role is allowed"
            ));
        }
        role = Some(own);
    }
    Ok(())
}

/// Whether ports or set items are asked for more than once.
pub(crate) fn overlap(parts: &[Resources]) -> bool {
    let mut quantities = ResourceQuantities::new();
    let mut total = Resources::new();
    for part in parts {
        quantities += &part.quantities();
        total += part;
    }
    quantities != total.quantities()
}

