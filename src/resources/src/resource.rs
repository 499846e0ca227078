//! One resource: a name, a value and what distinguishes it from others of that name
//! (upstream: src/common/resources.cpp).

use std::sync::Arc;

use proto::mesos::resource::disk_info::{self, source};
use proto::mesos::resource::{AllocationInfo, DiskInfo, ReservationInfo, RevocableInfo, SharedInfo, reservation_info};
use proto::mesos::{self, Labels, ResourceProviderId, value};

use crate::roles::is_strict_subrole_of;
use crate::{Name, Ranges, Scalar, Set, Value};

/// A valid resource in the post-reservation-refinement form.
///
/// A plain resource (unreserved, no disk, not revocable, not shared) carries no metadata allocation.
/// Equality follows upstream: the volume of a disk and the principal of a persistence do not count.
#[derive(Clone, Debug)]
pub struct Resource {
    name: Name,
    allocation: Option<Arc<str>>,
    metadata: Option<Arc<Metadata>>,
    value: Value,
}

#[derive(Clone, Debug, Default)]
struct Metadata {
    provider_id: Option<ResourceProviderId>,
    reservations: Vec<ReservationInfo>,
    disk: Option<Box<DiskInfo>>,
    revocable: bool,
    shared: bool,
}

impl Metadata {
    fn is_plain(&self) -> bool {
        self.provider_id.is_none()
            && self.reservations.is_empty()
            && self.disk.is_none()
            && !self.revocable
            && !self.shared
    }
}

impl Resource {
    /// A plain scalar.
    pub fn scalar(name: &str, amount: Scalar) -> Self {
        Self { name: name.into(), allocation: None, metadata: None, value: Value::Scalar(amount) }
    }

    /// The compact form of a resource that [`crate::validate_resource`] accepts, in any of the wire formats;
    /// `None` if the value does not fit its type.
    pub fn from_proto(resource: &mesos::Resource) -> Option<Self> {
        Self::from_proto_with_role(resource, &mut None)
    }

    /// `known` is the allocation role that was read last. Resources of one role share its text, and so compare faster.
    pub(crate) fn from_proto_with_role(resource: &mesos::Resource, known: &mut Option<Arc<str>>) -> Option<Self> {
        let value = match value::Type::try_from(resource.r#type).ok()? {
            value::Type::Scalar => Value::Scalar(Scalar::from_f64(resource.scalar.as_ref()?.value)),
            value::Type::Ranges => Value::Ranges(Ranges::from_proto(resource.ranges.as_ref()?)),
            value::Type::Set => Value::Set(Set::from_proto(resource.set.as_ref()?)),
            value::Type::Text => return None,
        };
        let metadata = Metadata {
            provider_id: resource.provider_id.clone(),
            reservations: crate::format::reservations_of(resource),
            disk: resource.disk.clone(),
            revocable: resource.revocable.is_some(),
            shared: resource.shared.is_some(),
        };
        let allocation = resource.allocation_info.as_ref().map(|info| {
            known.take_if(|known| **known != *info.role());
            known.get_or_insert_with(|| info.role().into()).clone()
        });
        let metadata = (!metadata.is_plain()).then(|| Arc::new(metadata));
        Some(Self { name: resource.name.as_str().into(), allocation, metadata, value })
    }

    /// The message in the post-reservation-refinement form.
    pub fn to_proto(&self) -> mesos::Resource {
        let mut resource = mesos::Resource { name: self.name.as_str().to_owned(), ..Default::default() };
        resource.set_type(self.value.kind());
        match &self.value {
            Value::Scalar(scalar) => resource.scalar = Some(value::Scalar { value: scalar.value() }),
            Value::Ranges(ranges) => resource.ranges = Some(ranges.to_proto()),
            Value::Set(set) => resource.set = Some(set.to_proto()),
        }
        resource.allocation_info = self.allocation.as_deref().map(|role| AllocationInfo {
            role: (!role.is_empty()).then(|| role.to_owned()),
        });
        if let Some(metadata) = &self.metadata {
            resource.provider_id.clone_from(&metadata.provider_id);
            resource.reservations.clone_from(&metadata.reservations);
            resource.disk.clone_from(&metadata.disk);
            resource.revocable = metadata.revocable.then_some(RevocableInfo {});
            resource.shared = metadata.shared.then_some(SharedInfo {});
        }
        resource
    }

    pub fn name(&self) -> &Name {
        &self.name
    }

    pub fn value(&self) -> &Value {
        &self.value
    }

    pub(crate) fn value_mut(&mut self) -> &mut Value {
        &mut self.value
    }

    /// Whether it is unreserved, no disk of its own, not revocable, not shared and of no resource provider.
    pub fn is_plain(&self) -> bool {
        self.metadata.is_none()
    }

    /// The amount, if this is a scalar.
    pub fn as_scalar(&self) -> Option<Scalar> {
        match self.value {
            Value::Scalar(scalar) => Some(scalar),
            Value::Ranges(_) | Value::Set(_) => None,
        }
    }

    /// The same resource with another amount.
    pub fn with_scalar(&self, amount: Scalar) -> Self {
        Self { value: Value::Scalar(amount), ..self.clone() }
    }

    pub fn is_empty(&self) -> bool {
        self.value.is_empty()
    }

    /// The role to which the resource is allocated; the empty text for allocation info without a role.
    pub fn allocation_role(&self) -> Option<&Arc<str>> {
        self.allocation.as_ref()
    }

    pub fn set_allocation_role(&mut self, role: Option<Arc<str>>) {
        self.allocation = role;
    }

    pub fn provider_id(&self) -> Option<&ResourceProviderId> {
        self.metadata.as_ref()?.provider_id.as_ref()
    }

    /// The stack of reservations, the most refined last.
    pub fn reservations(&self) -> &[ReservationInfo] {
        self.metadata.as_ref().map_or(&[], |metadata| &metadata.reservations)
    }

    pub fn disk(&self) -> Option<&DiskInfo> {
        self.metadata.as_ref()?.disk.as_deref()
    }

    pub fn is_revocable(&self) -> bool {
        self.metadata.as_ref().is_some_and(|metadata| metadata.revocable)
    }

    pub fn is_shared(&self) -> bool {
        self.metadata.as_ref().is_some_and(|metadata| metadata.shared)
    }

    pub fn is_unreserved(&self) -> bool {
        self.reservations().is_empty()
    }

    pub fn is_reserved(&self) -> bool {
        !self.is_unreserved()
    }

    pub fn is_reserved_to(&self, role: &str) -> bool {
        self.reservation_role() == Some(role)
    }

    /// The role of the most refined reservation.
    pub fn reservation_role(&self) -> Option<&str> {
        self.reservations().last().map(ReservationInfo::role)
    }

    pub fn is_dynamically_reserved(&self) -> bool {
        self.reservations().last().is_some_and(|r| r.r#type() == reservation_info::Type::Dynamic)
    }

    pub fn has_refined_reservations(&self) -> bool {
        self.reservations().len() > 1
    }

    /// Unreserved, or reserved to the role or to one of its ancestors.
    pub fn is_allocatable_to(&self, role: &str) -> bool {
        match self.reservation_role() {
            None => true,
            Some(reserved) => role == reserved || is_strict_subrole_of(role, reserved),
        }
    }

    pub fn is_reserved_to_role_subtree(&self, role: &str) -> bool {
        self.reservation_role().is_some_and(|reserved| reserved == role || is_strict_subrole_of(reserved, role))
    }

    pub fn is_allocated_to_role_subtree(&self, role: &str) -> bool {
        let allocated = self.allocation.as_deref().unwrap_or("");
        allocated == role || is_strict_subrole_of(allocated, role)
    }

    pub fn is_persistent_volume(&self) -> bool {
        self.persistence_id().is_some()
    }

    pub fn persistence_id(&self) -> Option<&str> {
        self.disk()?.persistence.as_ref().map(|persistence| persistence.id.as_str())
    }

    /// The reservation role and the persistence ID, which together identify a volume on its agent.
    pub(crate) fn volume_id(&self) -> (&str, Option<&str>) {
        (self.reservation_role().unwrap_or_default(), self.persistence_id())
    }

    pub fn is_disk(&self, kind: source::Type) -> bool {
        self.disk().and_then(|disk| disk.source.as_ref()).is_some_and(|source| source.r#type() == kind)
    }

    /// Without its reservations.
    pub fn to_unreserved(&self) -> Self {
        self.with_metadata(|metadata| metadata.reservations.clear())
    }

    pub fn push_reservation(&self, reservation: ReservationInfo) -> Self {
        self.with_metadata(|metadata| metadata.reservations.push(reservation))
    }

    /// Without its most refined reservation.
    pub fn pop_reservation(&self) -> Self {
        self.with_metadata(|metadata| {
            metadata.reservations.pop();
        })
    }

    pub fn with_reservations(&self, reservations: Vec<ReservationInfo>) -> Self {
        self.with_metadata(|metadata| metadata.reservations = reservations)
    }

    /// The disk space that a persistent volume was made of: no persistence, no volume, not shared.
    pub fn strip_persistent_volume(&self) -> Self {
        self.with_metadata(|metadata| {
            metadata.shared = false;
            metadata.disk = metadata.disk.take().and_then(|disk| {
                disk.source.is_some().then(|| Box::new(DiskInfo { persistence: None, volume: None, source: disk.source }))
            });
        })
    }

    fn with_metadata(&self, change: impl FnOnce(&mut Metadata)) -> Self {
        let mut metadata = self.metadata.as_deref().cloned().unwrap_or_default();
        change(&mut metadata);
        let metadata = (!metadata.is_plain()).then(|| Arc::new(metadata));
        Self { metadata, ..self.clone() }
    }

    /// Everything but the value is equal.
    #[inline]
    pub(crate) fn same_metadata(&self, other: &Self) -> bool {
        let same_role = || match (&self.allocation, &other.allocation) {
            (Some(left), Some(right)) => Arc::ptr_eq(left, right) || left == right,
            (left, right) => left.is_none() && right.is_none(),
        };
        if self.name != other.name || self.value.kind() != other.value.kind() || !same_role() {
            return false;
        }
        match (&self.metadata, &other.metadata) {
            (None, None) => true,
            (Some(left), Some(right)) => Arc::ptr_eq(left, right) || metadata_eq(left, right),
            _ => false,
        }
    }

    /// Whether the two together are one valid resource.
    pub(crate) fn is_addable(&self, other: &Self) -> bool {
        if !self.same_metadata(other) {
            return false;
        }
        if self.is_shared() {
            return self.value == other.value;
        }
        let Some(disk) = self.disk() else { return true };
        let divisible = match disk.source.as_ref().map(|source| (source.r#type(), source.id.is_some())) {
            None | Some((source::Type::Path, _)) => true,
            Some((source::Type::Raw, has_id)) => !has_id,
            Some((source::Type::Block | source::Type::Mount | source::Type::Unknown, _)) => false,
        };
        divisible && disk.persistence.is_none()
    }

    /// Whether the difference is one valid resource; `other` need not be contained.
    pub(crate) fn is_subtractable(&self, other: &Self) -> bool {
        if !self.same_metadata(other) {
            return false;
        }
        let Some(disk) = self.disk() else {
            return !self.is_shared() || self.value == other.value;
        };
        let divisible = match disk.source.as_ref().map(|source| (source.r#type(), source.id.is_some())) {
            None | Some((source::Type::Path, _)) => true,
            Some((source::Type::Raw, has_id)) => !has_id,
            Some((source::Type::Block | source::Type::Mount | source::Type::Unknown, _)) => false,
        };
        (divisible && disk.persistence.is_none() && !self.is_shared()) || self.value == other.value
    }

    /// Whether `other` is part of this resource (not counting shared copies).
    pub fn contains(&self, other: &Self) -> bool {
        self.is_subtractable(other) && self.value.contains(&other.value)
    }

    /// Reduces a scalar to `target`. Returns `false` and changes nothing where it cannot be divided.
    pub fn shrink(&mut self, target: Scalar) -> bool {
        let Value::Scalar(amount) = self.value else { return false };
        if amount <= target {
            return true;
        }
        let shrunk = self.with_scalar(target);
        if self.disk().is_some() && !self.contains(&shrunk) {
            return false;
        }
        *self = shrunk;
        true
    }
}

impl PartialEq for Resource {
    fn eq(&self, other: &Self) -> bool {
        self.same_metadata(other) && self.value == other.value
    }
}

fn metadata_eq(left: &Metadata, right: &Metadata) -> bool {
    left.revocable == right.revocable
        && left.shared == right.shared
        && left.provider_id == right.provider_id
        && left.reservations.len() == right.reservations.len()
        && left.reservations.iter().zip(&right.reservations).all(|(l, r)| reservation_eq(l, r))
        && match (&left.disk, &right.disk) {
            (None, None) => true,
            (Some(l), Some(r)) => disk_eq(l, r),
            _ => false,
        }
}

/// Whether two reservations are the same; the order of labels does not matter.
pub fn reservation_eq(left: &ReservationInfo, right: &ReservationInfo) -> bool {
    left.r#type() == right.r#type()
        && left.role() == right.role()
        && left.principal == right.principal
        && labels_eq(left.labels.as_ref(), right.labels.as_ref())
}

pub(crate) fn labels_eq(left: Option<&Labels>, right: Option<&Labels>) -> bool {
    match (left, right) {
        (None, None) => true,
        (Some(left), Some(right)) => {
            left.labels.len() == right.labels.len() && left.labels.iter().all(|label| right.labels.contains(label))
        }
        _ => false,
    }
}

fn disk_eq(left: &DiskInfo, right: &DiskInfo) -> bool {
    fn id(disk: &DiskInfo) -> Option<&str> {
        disk.persistence.as_ref().map(|persistence| persistence.id.as_str())
    }
    let sources = match (&left.source, &right.source) {
        (None, None) => true,
        (Some(left), Some(right)) => source_eq(left, right),
        _ => false,
    };
    sources && id(left) == id(right)
}

fn source_eq(left: &disk_info::Source, right: &disk_info::Source) -> bool {
    left.r#type == right.r#type
        && left.path == right.path
        && left.mount == right.mount
        && left.vendor == right.vendor
        && left.id == right.id
        && labels_eq(left.metadata.as_ref(), right.metadata.as_ref())
        && left.profile == right.profile
}
