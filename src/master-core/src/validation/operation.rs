//! Operations that change what resources are (upstream: src/master/validation.cpp `operation::validate`).

use std::collections::BTreeSet;

use proto::mesos::offer::Operation;
use proto::mesos::offer::operation::{Create, CreateDisk, Destroy, GrowVolume, Reserve, ShrinkVolume, Type, Unreserve};
use proto::mesos::resource::disk_info::source;
use proto::mesos::{FrameworkInfo, Resource as ResourceMessage, volume};
use resources::{Resource, Resources, Scalar, needs_checkpointing};

use super::{Validation, resource};
use crate::state::{Agent, AgentCapabilities, AgentCapability, FrameworkCapabilities, roles_of};

/// What the validation of earlier operations in one ACCEPT has established.
#[derive(Default)]
pub(crate) struct Series {
    /// No two volumes of the agent have the same role and persistence ID.
    ids_are_unique: bool,
}

/// An operation that converts resources of the agent. Without `framework` an operator asks for it.
pub(crate) fn validate(
    operation: &Operation,
    agent: &Agent,
    principal: Option<&str>,
    framework: Option<&FrameworkInfo>,
) -> Validation {
    validate_in_series(operation, agent, principal, framework, &mut Series::default())
}

/// The same for one of several operations.
pub(crate) fn validate_in_series(
    operation: &Operation,
    agent: &Agent,
    principal: Option<&str>,
    framework: Option<&FrameworkInfo>,
    series: &mut Series,
) -> Validation {
    let missing = || "there is no volume".to_owned();
    match operation.r#type() {
        Type::Reserve => {
            // A refined reservation moves a volume to another role, which may have its ID already.
            let mut disks = operation.reserve.iter().flat_map(|reserve| &reserve.resources).filter_map(|message| message.disk.as_ref());
            series.ids_are_unique &= disks.all(|disk| disk.persistence.is_none());
            reserve(&operation.reserve.clone().unwrap_or_default(), principal, &agent.capabilities, framework)
        }
        Type::Unreserve => unreserve(&operation.unreserve.clone().unwrap_or_default()),
        Type::Create => create(&operation.create.clone().unwrap_or_default(), agent, principal, framework, series),
        Type::Destroy => destroy(&operation.destroy.clone().unwrap_or_default(), agent),
        Type::GrowVolume => grow_volume(operation.grow_volume.as_ref().ok_or_else(missing)?, &agent.capabilities),
        Type::ShrinkVolume => shrink_volume(operation.shrink_volume.as_ref().ok_or_else(missing)?, &agent.capabilities),
        Type::CreateDisk => create_disk(operation.create_disk.as_ref().ok_or_else(missing)?),
        Type::DestroyDisk => destroy_disk(&operation.destroy_disk.as_ref().ok_or_else(missing)?.source),
        kind @ (Type::Unknown | Type::Launch | Type::LaunchGroup) => {
            Err(format!("{} converts nothing", kind.as_str_name()))
        }
    }
}

fn valid(messages: &[ResourceMessage]) -> Validation {
    resource::validate(messages).map_err(|text| format!("Invalid resources: {text}"))?;
    single_provider(messages).map_err(|text| format!("Invalid resources: {text}"))
}

fn single_provider(messages: &[ResourceMessage]) -> Validation {
    let providers: BTreeSet<_> = messages.iter().map(|message| message.provider_id.as_ref().map(|id| &id.value)).collect();
    if providers.len() == 1 {
        return Ok(());
    }
    if providers.contains(&None) {
        return Err("Some resources have a resource provider and some do not".into());
    }
    // Also when there is no resource at all.
    let ids: Vec<&str> = providers.into_iter().flatten().map(String::as_str).collect();
    Err(format!("The resources have multiple resource providers: {}", ids.join(", ")))
}

/// What an agent must be able to do to keep a reservation. `done` is what is attempted: "reserved", "created".
fn keepable(kind: &str, done: &str, resource: &Resource, agent: &AgentCapabilities) -> Validation {
    let role = resource.reservation_role().unwrap_or_default();
    if !agent.has(AgentCapability::HierarchicalRole) && role.contains('/') {
        return Err(format!(
            "{kind} {resource} with reservation for hierarchical role '{role}' cannot be {done} on an agent without \
             HIERARCHICAL_ROLE capability"
        ));
    }
    if !agent.has(AgentCapability::ReservationRefinement) && resource.has_refined_reservations() {
        return Err(format!(
            "{kind} {resource} with reservation refinement cannot be {done} on an agent without \
             RESERVATION_REFINEMENT capability"
        ));
    }
    Ok(())
}

/// RESERVE. Without `framework` an operator asks for it.
fn reserve(
    reserve: &Reserve,
    principal: Option<&str>,
    agent: &AgentCapabilities,
    framework: Option<&FrameworkInfo>,
) -> Validation {
    resource::validate(&reserve.resources).map_err(|text| format!("Invalid resources: {text}"))?;
    resource::validate(&reserve.source).map_err(|text| format!("Invalid source: {text}"))?;
    if !reserve.source.is_empty() {
        same_reservations(&reserve.source).map_err(|text| format!("Invalid source: {text}"))?;
        same_reservations(&reserve.resources).map_err(|text| format!("Invalid resources: {text}"))?;
        let source = Resources::from_proto(&reserve.source).to_unreserved();
        let target = Resources::from_proto(&reserve.resources).to_unreserved();
        if source != target {
            return Err(format!(
                "Source and target resources should refer to identical resource quantities: {source} vs. {target}"
            ));
        }
    }
    single_provider(&reserve.resources).map_err(|text| format!("Invalid resources: {text}"))?;
    for message in &reserve.resources {
        let Some(resource) = Resource::from_proto(message) else { continue };
        if !resource.is_dynamically_reserved() {
            return Err(format!("Resource {resource} is not dynamically reserved"));
        }
        keepable("Resource", "reserved", &resource, agent)?;
        if let Some(principal) = principal {
            let reserved_by = resource.reservations().last().and_then(|reservation| reservation.principal.as_deref());
            same_reserver(principal, reserved_by)?;
        }
        match framework {
            Some(framework) => reservable_by(&resource, allocated_to(message), framework)?,
            None if resource.allocation_role().is_some() => {
                return Err("A reserve operation was attempted with an allocated resource, but the operator API only \
                            allows reservations to be made to unallocated resources"
                    .into());
            }
            None => {}
        }
    }
    if framework.is_some() {
        resource::validate_single_role(&reserve.resources).map_err(|text| format!("Invalid reservation resources: {text}"))?;
    }
    Ok(())
}

fn same_reservations(messages: &[ResourceMessage]) -> Validation {
    let Some(first) = messages.first() else { return Err("Resource cannot be empty".into()) };
    if messages.iter().any(|message| message.reservations != first.reservations) {
        return Err(format!("Mixed reservations are not supported{}", Resources::from_proto(messages)));
    }
    Ok(())
}

fn same_reserver(principal: &str, reserved_by: Option<&str>) -> Validation {
    match reserved_by {
        None => Err(format!(
            "A reserve operation was attempted by principal '{principal}', but there is a reserved resource in the \
             request with no principal set"
        )),
        Some(other) if other != principal => Err(format!(
            "A reserve operation was attempted by authenticated principal '{principal}', which does not match a \
             reserved resource in the request with principal '{other}'"
        )),
        Some(_) => Ok(()),
    }
}

/// The role in a resource's allocation info, which may lack it.
fn allocated_to(resource: &ResourceMessage) -> Option<&str> {
    resource.allocation_info.as_ref()?.role.as_deref()
}

fn reservable_by(resource: &Resource, allocated: Option<&str>, framework: &FrameworkInfo) -> Validation {
    let role = resource.reservation_role().unwrap_or_default();
    let Some(allocated) = allocated else {
        return Err(format!(
            "A reserve operation was attempted on unallocated resource {resource}, but frameworks can only perform \
             reservations on allocated resources"
        ));
    };
    if *allocated != *role {
        return Err(format!(
            "A reserve operation was attempted for a resource with role '{role}', but the resource was allocated to \
             role '{allocated}'"
        ));
    }
    let roles = roles_of(framework);
    if !roles.contains(allocated) {
        let names: Vec<&str> = roles.iter().map(|role| &**role).collect();
        return Err(format!(
            "A reserve operation was attempted for a resource allocated to role '{allocated}', but the framework only \
             has roles '{{ {} }}'",
            names.join(", ")
        ));
    }
    Ok(())
}

/// UNRESERVE.
fn unreserve(unreserve: &Unreserve) -> Validation {
    valid(&unreserve.resources)?;
    for resource in unreserve.resources.iter().filter_map(Resource::from_proto) {
        if !resource.is_dynamically_reserved() {
            return Err(format!("Resource {resource} is not dynamically reserved"));
        }
        if resource.is_persistent_volume() {
            return Err(format!(
                "A dynamically reserved persistent volume {resource} cannot be unreserved directly. Please destroy \
                 the persistent volume first then unreserve the resource"
            ));
        }
    }
    Ok(())
}

fn persistent(messages: &[ResourceMessage]) -> Validation {
    for message in messages {
        let Some(disk) = &message.disk else {
            let resource = Resource::from_proto(message).map(|resource| resource.to_string()).unwrap_or_default();
            return Err(format!("Resource {resource} does not have DiskInfo"));
        };
        if disk.persistence.is_none() {
            return Err("'persistence' is not set in DiskInfo".into());
        }
        match &disk.volume {
            None => return Err("Expecting 'volume' to be set for persistent volume".into()),
            Some(volume) if volume.mode() == volume::Mode::Ro => {
                return Err("Read-only persistent volume not supported".into());
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// CREATE. Without `framework` an operator asks for it.
fn create(
    create: &Create,
    agent: &Agent,
    principal: Option<&str>,
    framework: Option<&FrameworkInfo>,
    series: &mut Series,
) -> Validation {
    valid(&create.volumes)?;
    persistent(&create.volumes).map_err(|text| format!("Not a persistent volume: {text}"))?;
    let volumes = Resources::from_proto(&create.volumes);
    if !series.ids_are_unique {
        resource::validate_unique_persistence_ids(&agent.total_resources.filter(needs_checkpointing))?;
        series.ids_are_unique = true;
    }
    let namesakes = agent.total_resources.volumes_with_ids_of(&volumes).filter(needs_checkpointing);
    resource::validate_unique_persistence_ids(&(namesakes + volumes.unallocated()))?;
    for volume in volumes.iter() {
        if let Some(framework) = framework
            && volume.is_shared()
            && !FrameworkCapabilities::new(framework).shared_resources
        {
            let id = framework.id.as_ref().map_or("", |id| &id.value);
            return Err(format!(
                "Create volume operation for '{volume}' has been attempted by framework '{id}' with no \
                 SHARED_RESOURCES capability"
            ));
        }
        keepable("Volume", "created", volume, &agent.capabilities)?;
        if let Some(principal) = principal {
            let owner = volume.disk().and_then(|disk| disk.persistence.as_ref()?.principal.as_deref());
            same_owner(principal, owner)?;
        }
    }
    if framework.is_some() {
        resource::validate_single_role(&create.volumes).map_err(|text| format!("Invalid volume resources: {text}"))?;
    }
    Ok(())
}

fn same_owner(principal: &str, owner: Option<&str>) -> Validation {
    match owner {
        None => Err(format!(
            "Create volume operation attempted by principal '{principal}', but there is a volume in the operation \
             with no principal set in 'disk.persistence'"
        )),
        Some(other) if other != principal => Err(format!(
            "Create volume operation attempted by authenticated principal '{principal}', which does not match a \
             volume in the operation with principal '{other}' set in 'disk.persistence'"
        )),
        Some(_) => Ok(()),
    }
}

/// DESTROY.
fn destroy(destroy: &Destroy, agent: &Agent) -> Validation {
    valid(&destroy.volumes)?;
    persistent(&destroy.volumes).map_err(|text| format!("Not a persistent volume: {text}"))?;
    let volumes = Resources::from_proto(&destroy.volumes).unallocated();
    let own = |volume: &&Resource| volume.provider_id().is_none();
    if volumes.iter().filter(own).any(|volume| !agent.total_resources.contains_resource(volume)) {
        return Err("Persistent volumes not found".into());
    }
    let uses_one = |used: &Resources| {
        let used = used.volumes_with_ids_of(&volumes).unallocated();
        volumes.iter().any(|volume| used.contains_resource(volume))
    };
    if agent.used_resources.values().any(uses_one) {
        return Err("Persistent volumes in use".into());
    }
    Ok(())
}

/// GROW_VOLUME.
fn grow_volume(grow: &GrowVolume, agent: &AgentCapabilities) -> Validation {
    let part = |resource: &ResourceMessage, name: &str| {
        resources::validate_resource(resource)
            .map_err(|text| format!("Invalid resource in the 'GrowVolume.{name}' field: {text}"))
    };
    part(&grow.volume, "volume")?;
    part(&grow.addition, "addition")?;
    let positive = |resource: &Resource| resource.as_scalar().is_none_or(|size| size > Scalar::from_f64(0.0));
    let addition = Resource::from_proto(&grow.addition).filter(positive);
    let (Some(volume), Some(addition)) = (Resource::from_proto(&grow.volume), addition) else {
        return Err("The size of 'GrowVolume.addition' field must be greater than zero".into());
    };
    resizable(&volume, "Growing", "GrowVolume")?;
    let mut together = Resources::new();
    together += &volume.strip_persistent_volume();
    together += &addition;
    if together.len() != 1 {
        return Err("Incompatible resources in the 'GrowVolume.volume' and 'GrowVolume.addition' fields".into());
    }
    if !agent_can_resize(agent) {
        return Err(format!("Volume {volume} cannot be grown on an agent without RESIZE_VOLUME capability"));
    }
    Ok(())
}

/// SHRINK_VOLUME.
fn shrink_volume(shrink: &ShrinkVolume, agent: &AgentCapabilities) -> Validation {
    resources::validate_resource(&shrink.volume)
        .map_err(|text| format!("Invalid resource in the 'ShrinkVolume.volume' field: {text}"))?;
    let subtract = Scalar::from_f64(shrink.subtract.value);
    if subtract <= Scalar::from_f64(0.0) {
        return Err("Value of 'ShrinkVolume.subtract' must be greater than zero".into());
    }
    let volume = Resource::from_proto(&shrink.volume).filter(|volume| volume.as_scalar().is_some_and(|size| size > subtract));
    let Some(volume) = volume else {
        return Err("Value of 'ShrinkVolume.subtract' must be smaller than the size of 'ShrinkVolume.volume'".into());
    };
    if volume.provider_id().is_none() && volume.is_disk(source::Type::Mount) {
        return Err("Shrinking a volume on a MOUNT disk is not supported".into());
    }
    resizable(&volume, "Shrinking", "ShrinkVolume")?;
    if !agent_can_resize(agent) {
        return Err(format!("Volume {volume} cannot be shrunk on an agent without RESIZE_VOLUME capability"));
    }
    Ok(())
}

/// A disk of a resource provider, as what kinds of disk it is expected.
fn provided(source: &ResourceMessage, kinds: &[source::Type], expected: &str) -> Result<Resource, String> {
    resource::validate(std::slice::from_ref(source)).map_err(|text| format!("Invalid resource: {text}"))?;
    let disk = Resource::from_proto(source).filter(|resource| resource.provider_id().is_some());
    let disk = disk.ok_or("'source' is not managed by a resource provider")?;
    if kinds.iter().any(|kind| disk.is_disk(*kind)) { Ok(disk) } else { Err(format!("'source' is {expected} disk resource")) }
}

/// CREATE_DISK.
fn create_disk(create: &CreateDisk) -> Validation {
    let disk = provided(&create.source, &[source::Type::Raw], "not a RAW")?;
    if !matches!(create.target_type(), source::Type::Mount | source::Type::Block) {
        return Err("'target_type' is neither MOUNT or BLOCK".into());
    }
    let has_profile = disk.disk().and_then(|disk| disk.source.as_ref()).is_some_and(|source| source.profile.is_some());
    match (has_profile, create.target_profile.is_some()) {
        (true, true) => Err("'target_profile' must not be set when 'source' has a profile".into()),
        (false, false) => Err("'target_profile' must be set when 'source' has no profile".into()),
        (true, false) | (false, true) => Ok(()),
    }
}

/// DESTROY_DISK.
fn destroy_disk(source: &ResourceMessage) -> Validation {
    let kinds = [source::Type::Mount, source::Type::Block, source::Type::Raw];
    let disk = provided(source, &kinds, "neither a MOUNT, BLOCK or RAW")?;
    if disk.disk().and_then(|disk| disk.source.as_ref()).is_none_or(|source| source.id.is_none()) {
        return Err("'source' is not backed by a CSI volume".into());
    }
    if disk.is_persistent_volume() {
        return Err(format!(
            "A disk resource containing a persistent volume {disk} cannot be destroyed directly. Please destroy the \
             persistent volume first then destroy the disk resource"
        ));
    }
    Ok(())
}

fn agent_can_resize(agent: &AgentCapabilities) -> bool {
    agent.has(AgentCapability::ResizeVolume)
}

fn resizable(volume: &Resource, doing: &str, field: &str) -> Validation {
    if volume.provider_id().is_some() {
        return Err(format!("{doing} a volume from a resource provider is not supported"));
    }
    persistent(&[volume.to_proto()]).map_err(|text| format!("Invalid persistent volume in the '{field}.volume' field: {text}"))?;
    if volume.is_shared() {
        return Err(format!("{doing} a shared persistent volume is not supported"));
    }
    Ok(())
}
