//! How offer operations convert resources (upstream: `getResourceConversions`, `applyCheckpointedResources` in
//! src/common/resources_utils.cpp).

use proto::mesos::{OperationState, ResourceProviderId};
use proto::mesos::offer::Operation;
use proto::mesos::offer::operation::Type;
use proto::mesos::resource::reservation_info::Type as ReservationType;

use crate::{Resource, Resources, Scalar};

/// Takes `consumed` out and puts `converted` in.
#[derive(Clone, Debug)]
pub struct ResourceConversion {
    pub consumed: Resources,
    pub converted: Resources,
    /// A persistent volume of which no other copy may remain.
    pub last_copy: Option<Resource>,
}

impl ResourceConversion {
    pub fn new(consumed: Resources, converted: Resources) -> Self {
        Self { consumed, converted, last_copy: None }
    }

    /// The resources after the conversion; the errors are upstream's texts.
    pub fn apply(&self, resources: &Resources) -> Result<Resources, String> {
        self.apply_in_place(resources.clone())
    }

    fn apply_in_place(&self, resources: Resources) -> Result<Resources, String> {
        if !resources.contains(&self.consumed) {
            return Err(format!("{} does not contain {}", crate::Abridged(&resources), self.consumed));
        }
        let mut result = resources - &self.consumed;
        result += &self.converted;
        if let Some(volume) = &self.last_copy
            && result.contains_resource(volume)
        {
            return Err(format!("Persistent volume {volume} cannot be removed due to additional shared copies"));
        }
        Ok(result)
    }
}

impl Resources {
    /// The resources after an operation whose resources were validated; the errors are upstream's texts.
    pub fn apply_operation(&self, operation: &Operation) -> Result<Self, String> {
        let conversions = resource_conversions(operation).map_err(|error| format!("Cannot get conversions: {error}"))?;
        self.apply_conversions(&conversions)
    }

    /// The resources after all conversions, in order.
    pub fn apply_conversions(&self, conversions: &[ResourceConversion]) -> Result<Self, String> {
        conversions.iter().try_fold(self.clone(), |resources, conversion| conversion.apply_in_place(resources))
    }
}

/// What the operation takes and gives. LAUNCH, LAUNCH_GROUP, CREATE_DISK and DESTROY_DISK convert nothing that is
/// known here and are refused.
pub fn resource_conversions(operation: &Operation) -> Result<Vec<ResourceConversion>, String> {
    match operation.r#type() {
        Type::Unknown => Err("Unknown operation".to_owned()),
        Type::Launch | Type::LaunchGroup | Type::CreateDisk | Type::DestroyDisk => {
            Err("Operation not supported".to_owned())
        }
        Type::Reserve => {
            let reserve = operation.reserve.clone().unwrap_or_default();
            let reserved = Resources::from_proto(&reserve.resources);
            let consumed = if reserve.source.is_empty() {
                reserved.pop_reservation()
            } else {
                Resources::from_proto(&reserve.source)
            };
            Ok(vec![ResourceConversion::new(consumed, reserved)])
        }
        Type::Unreserve => {
            let resources = operation.unreserve.as_ref().map_or(&[][..], |unreserve| &unreserve.resources);
            Ok(each(resources, |reserved| ResourceConversion::new(one(&reserved), one(&reserved.pop_reservation()))))
        }
        Type::Create => {
            let volumes = operation.create.as_ref().map_or(&[][..], |create| &create.volumes);
            Ok(each(volumes, |volume| ResourceConversion::new(one(&volume.strip_persistent_volume()), one(&volume))))
        }
        Type::Destroy => {
            let volumes = operation.destroy.as_ref().map_or(&[][..], |destroy| &destroy.volumes);
            Ok(each(volumes, |volume| ResourceConversion {
                consumed: one(&volume),
                converted: one(&volume.strip_persistent_volume()),
                last_copy: Some(volume),
            }))
        }
        Type::GrowVolume => grow_volume(operation).map(|conversion| vec![conversion]),
        Type::ShrinkVolume => shrink_volume(operation).map(|conversion| vec![conversion]),
    }
}

fn one(resource: &Resource) -> Resources {
    std::iter::once(resource.clone()).collect()
}

fn each(
    resources: &[proto::mesos::Resource],
    conversion: impl Fn(Resource) -> ResourceConversion,
) -> Vec<ResourceConversion> {
    resources.iter().filter_map(Resource::from_proto).map(conversion).collect()
}

const INVALID: &str = "Operation contains no valid scalar resource";
const OF_PROVIDER: &str = "Operation not supported for resource provider";

fn grow_volume(operation: &Operation) -> Result<ResourceConversion, String> {
    let grow = operation.grow_volume.as_ref().ok_or(INVALID)?;
    let volume = Resource::from_proto(&grow.volume).ok_or(INVALID)?;
    let addition = Resource::from_proto(&grow.addition).ok_or(INVALID)?;
    if volume.provider_id().is_some() {
        return Err(OF_PROVIDER.to_owned());
    }
    let size = volume.as_scalar().zip(addition.as_scalar()).map(|(l, r)| l + r).ok_or(INVALID)?;
    let converted = one(&volume.with_scalar(size));
    Ok(ResourceConversion::new(one(&volume) + &addition, converted))
}

fn shrink_volume(operation: &Operation) -> Result<ResourceConversion, String> {
    let shrink = operation.shrink_volume.as_ref().ok_or(INVALID)?;
    let volume = Resource::from_proto(&shrink.volume).ok_or(INVALID)?;
    if volume.provider_id().is_some() {
        return Err(OF_PROVIDER.to_owned());
    }
    let subtract = Scalar::from_f64(shrink.subtract.value);
    let size = volume.as_scalar().ok_or(INVALID)? - subtract;
    let freed = volume.with_scalar(subtract).strip_persistent_volume();
    Ok(ResourceConversion::new(one(&volume), one(&volume.with_scalar(size)) + &freed))
}

/// Whether the agent must write this resource down before it promises it: dynamic reservations and persistent
/// volumes, unless a resource provider keeps them.
pub fn needs_checkpointing(resource: &Resource) -> bool {
    resource.provider_id().is_none() && (resource.is_dynamically_reserved() || resource.is_persistent_volume())
}

/// The agent's total after what it wrote down is applied to what its command line gives; the errors are
/// upstream's texts.
pub fn apply_checkpointed_resources(resources: &Resources, checkpointed: &Resources) -> Result<Resources, String> {
    let mut total = resources.clone();
    for resource in checkpointed.iter() {
        if !needs_checkpointing(resource) {
            return Err(format!("Unexpected checkpointed resources {resource}"));
        }
        let mut stripped = match resource.is_persistent_volume() {
            true => resource.strip_persistent_volume(),
            false => resource.clone(),
        };
        if resource.is_dynamically_reserved() {
            // The command line gives unreserved and statically reserved resources only.
            let original = stripped.reservations().first().filter(|r| r.r#type() == ReservationType::Static).cloned();
            stripped = stripped.with_reservations(original.into_iter().collect());
        }
        if !total.contains_resource(&stripped) {
            return Err(format!("Incompatible agent resources: {total} does not contain {stripped}"));
        }
        total -= &stripped;
        total += resource;
    }
    Ok(total)
}

/// What CREATE_DISK and DESTROY_DISK hold while they are under way: what becomes of it is known only when they end.
/// `None` for the other operations, whose outcome is taken for granted.
pub fn consumed_resources(operation: &Operation) -> Option<Resources> {
    let source = match operation.r#type() {
        Type::CreateDisk => &operation.create_disk.as_ref()?.source,
        Type::DestroyDisk => &operation.destroy_disk.as_ref()?.source,
        Type::Unknown
        | Type::Launch
        | Type::LaunchGroup
        | Type::Reserve
        | Type::Unreserve
        | Type::Create
        | Type::Destroy
        | Type::GrowVolume
        | Type::ShrinkVolume => return None,
    };
    Some(Resources::from_proto(std::slice::from_ref(source)))
}

/// Whose resources the operation converts; `None` if they are the agent's own. All are of one provider, or the
/// operation is not valid.
pub fn resource_provider(operation: &Operation) -> Option<&ResourceProviderId> {
    let first = match operation.r#type() {
        Type::Reserve => operation.reserve.as_ref()?.resources.first(),
        Type::Unreserve => operation.unreserve.as_ref()?.resources.first(),
        Type::Create => operation.create.as_ref()?.volumes.first(),
        Type::Destroy => operation.destroy.as_ref()?.volumes.first(),
        Type::GrowVolume => operation.grow_volume.as_ref().map(|grow| &grow.volume),
        Type::ShrinkVolume => operation.shrink_volume.as_ref().map(|shrink| &shrink.volume),
        Type::CreateDisk => operation.create_disk.as_ref().map(|create| &create.source),
        Type::DestroyDisk => operation.destroy_disk.as_ref().map(|destroy| &destroy.source),
        Type::Unknown | Type::Launch | Type::LaunchGroup => None,
    };
    first?.provider_id.as_ref()
}

/// Whether an operation in this state is over.
pub fn is_final(state: OperationState) -> bool {
    match state {
        OperationState::OperationFinished
        | OperationState::OperationFailed
        | OperationState::OperationError
        | OperationState::OperationDropped
        | OperationState::OperationGoneByOperator => true,
        OperationState::OperationUnsupported
        | OperationState::OperationPending
        | OperationState::OperationUnreachable
        | OperationState::OperationRecovering
        | OperationState::OperationUnknown => false,
    }
}
