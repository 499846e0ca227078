//! Collections of resources (upstream: src/common/resources.cpp).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proto::mesos;
use proto::mesos::resource::ReservationInfo;

use crate::entries::{Entries, Entry};
use crate::store::Store;
use crate::{Name, Ranges, Resource, ResourceQuantities, Scalar, Set, Value};

/// Resources of which no two can be combined and none is empty.
///
/// A shared resource is kept once with the number of its copies; [`Resources::to_proto`] gives it once.
/// The order is that of first addition (removal moves the last into the gap); equality ignores it.
#[derive(Clone, Debug, Default)]
pub struct Resources {
    entries: Entries,
}

impl Resources {
    pub fn new() -> Self {
        Self::default()
    }

    /// Combines the resources. What is invalid or empty is left out: refuse it before with [`crate::validate`].
    /// All three wire formats are understood.
    pub fn from_proto(resources: &[mesos::Resource]) -> Self {
        let valid = resources.iter().filter(|resource| crate::validate_resource(resource).is_ok());
        Self::from_valid(valid, &mut None)
    }

    /// The same for messages that are known to be valid. See [`Resource::from_proto_with_role`] for `role`.
    pub(crate) fn from_valid<'a>(messages: impl Iterator<Item = &'a mesos::Resource>, role: &mut Option<Arc<str>>) -> Self {
        let mut entries = Store::with_capacity(messages.size_hint().1.unwrap_or(0));
        for resource in messages.filter_map(|message| Resource::from_proto_with_role(message, role)) {
            if !resource.is_empty() && !entries.combine(&resource, 1) {
                entries.push(Entry { resource, copies: 1 });
            }
        }
        Self { entries: entries.into() }
    }

    /// The messages in the post-reservation-refinement form.
    pub fn to_proto(&self) -> Vec<mesos::Resource> {
        self.iter().map(Resource::to_proto).collect()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Resource> + '_ {
        self.entries.iter().map(|entry| &entry.resource)
    }

    /// How many copies of exactly this resource there are; at most 1 unless it is shared.
    pub fn count(&self, resource: &Resource) -> u32 {
        self.entries.find(resource, |entry| entry.resource == *resource).map_or(0, |entry| entry.copies)
    }

    pub(crate) fn add_copies(&mut self, resource: &Resource, copies: u32) {
        if resource.is_empty() || copies == 0 {
            return;
        }
        let entries = self.entries.make_mut();
        if !entries.combine(resource, copies) {
            entries.push(Entry { resource: resource.clone(), copies });
        }
    }

    pub(crate) fn subtract_copies(&mut self, resource: &Resource, copies: u32) {
        self.subtract_each(std::iter::once((resource, copies)));
    }

    /// Adds all of `other`, with one look at whether the list is shared.
    pub(crate) fn add_all(&mut self, other: &Self) {
        if other.is_empty() {
            return;
        }
        let entries = self.entries.make_mut();
        for entry in other.entries.iter() {
            if !entries.combine(&entry.resource, entry.copies) {
                entries.push(entry.clone());
            }
        }
    }

    pub(crate) fn subtract_each<'a>(&mut self, resources: impl Iterator<Item = (&'a Resource, u32)>) {
        let mut resources = resources.peekable();
        // A shared list is copied only if it changes.
        while resources.next_if(|(resource, _)| self.entries.subtractable(resource).is_none()).is_some() {}
        if resources.peek().is_none() {
            return;
        }
        let entries = self.entries.make_mut();
        for (resource, copies) in resources {
            entries.subtract(resource, copies);
        }
        if entries.is_empty() {
            self.entries = Entries::default();
        }
    }

    /// Whether one is an unchanged clone of the other, as when an offer comes back whole.
    pub(crate) fn is(&self, other: &Self) -> bool {
        self.entries.is(&other.entries)
    }

    /// Each resource with the number of its copies.
    pub(crate) fn iter_copies(&self) -> impl Iterator<Item = (&Resource, u32)> + '_ {
        self.entries.iter().map(|entry| (&entry.resource, entry.copies))
    }

    fn contains_entry(&self, other: &Entry) -> bool {
        self.entries.find(&other.resource, |entry| entry.copies >= other.copies && entry.resource.contains(&other.resource)).is_some()
    }

    /// Whether all of `other` is part of these.
    pub fn contains(&self, other: &Self) -> bool {
        if self.is(other) {
            return true;
        }
        let mut remaining: Option<Self> = None;
        for entry in other.entries.iter() {
            if !remaining.as_ref().unwrap_or(self).contains_entry(entry) {
                return false;
            }
            if entry.resource.is_persistent_volume() {
                remaining.get_or_insert_with(|| self.clone()).subtract_copies(&entry.resource, entry.copies);
            }
        }
        true
    }

    pub fn contains_resource(&self, resource: &Resource) -> bool {
        self.entries.find(resource, |entry| entry.resource.contains(resource)).is_some()
    }

    /// Whether any resource is allocated to exactly this role. Does not scan a long list.
    pub fn has_allocation(&self, role: &str) -> bool {
        self.entries.has_allocation(role)
    }

    /// The persistent volumes that have the reservation role and persistence ID of a volume in `others`.
    /// Does not scan a long list.
    pub fn volumes_with_ids_of(&self, others: &Self) -> Self {
        Self { entries: Store::from(self.entries.volumes_with_ids_of(&others.entries)).into() }
    }

    /// Whether the amounts, of whatever kind, reach `quantities`.
    pub fn contains_quantities(&self, quantities: &ResourceQuantities) -> bool {
        quantities.iter().all(|(name, amount)| {
            let mut sum = Scalar::ZERO;
            self.iter().filter(|resource| resource.name() == name).any(|resource| {
                sum += resource.value().quantity();
                sum >= amount
            })
        })
    }

    /// The difference, or `None` if `other` is not contained.
    pub fn checked_sub(&self, other: &Self) -> Option<Self> {
        self.contains(other).then(|| self - other)
    }

    /// Those of which `keep` says so.
    pub fn filter(&self, keep: impl Fn(&Resource) -> bool) -> Self {
        if self.iter().all(&keep) {
            return self.clone();
        }
        Self { entries: self.entries.iter().filter(|entry| keep(&entry.resource)).cloned().collect() }
    }

    /// The same with those of which `last` says so behind the others.
    pub fn with_last(mut self, last: impl Fn(&Resource) -> bool) -> Self {
        if !self.iter().is_sorted_by_key(&last) {
            self.entries.make_mut().rewrite(|entries| entries.sort_by_key(|entry| last(&entry.resource)));
        }
        self
    }

    /// These after `change` was made to each, combined anew.
    pub fn map(&self, change: impl Fn(&Resource) -> Resource) -> Self {
        let mut result = Self { entries: Entries::with_capacity(self.entries.len()) };
        for entry in self.entries.iter() {
            result.add_copies(&change(&entry.resource), entry.copies);
        }
        result
    }

    fn group_by<'a>(&'a self, key: impl Fn(&'a Resource) -> Option<&'a str>) -> BTreeMap<Arc<str>, Self> {
        if let Some(role) = self.iter().next().and_then(&key)
            && self.iter().all(|resource| key(resource) == Some(role))
        {
            return BTreeMap::from([(role.into(), self.clone())]);
        }
        let mut groups: BTreeMap<Arc<str>, Self> = BTreeMap::new();
        for entry in self.entries.iter() {
            let Some(role) = key(&entry.resource) else { continue };
            match groups.get_mut(role) {
                Some(group) => group.entries.make_mut().push(entry.clone()),
                None => {
                    groups.insert(role.into(), Self { entries: std::iter::once(entry.clone()).collect() });
                }
            }
        }
        groups
    }

    /// Allocates every resource to `role`.
    pub fn allocate(&mut self, role: &str) {
        self.set_allocation_role(Some(role.into()));
    }

    /// The same without a copy of the role's name.
    pub fn allocate_to(&mut self, role: &Arc<str>) {
        self.set_allocation_role(Some(role.clone()));
    }

    /// Takes the allocation to a role off every resource.
    pub fn unallocate(&mut self) {
        self.set_allocation_role(None);
    }

    fn set_allocation_role(&mut self, role: Option<Arc<str>>) {
        let all_have = |role| self.iter().all(|resource| resource.allocation_role() == role);
        if all_have(role.as_ref()) {
            return;
        }
        // What was of one role stays as distinct as it was.
        let combine = !all_have(self.iter().next().and_then(Resource::allocation_role));
        self.entries.make_mut().rewrite(|entries| entries.iter_mut().for_each(|entry| entry.resource.set_allocation_role(role.clone())));
        if combine {
            *self = self.map(Resource::clone);
        }
    }

    /// [`Resources::unallocate`] on a copy.
    pub fn unallocated(&self) -> Self {
        let mut result = self.clone();
        result.unallocate();
        result
    }

    /// [`Resources::allocate`] on a copy.
    pub fn allocated(&self, role: &str) -> Self {
        let mut result = self.clone();
        result.allocate(role);
        result
    }

    /// By the role to which they are allocated; what is not allocated is left out.
    pub fn allocations(&self) -> BTreeMap<Arc<str>, Self> {
        self.group_by(|resource| resource.allocation_role().map(|role| &**role))
    }

    /// The entries of [`Resources::allocations`]. Makes no map if there is only one.
    pub fn each_allocation(&self) -> impl Iterator<Item = (Arc<str>, Self)> + use<> {
        let first = self.iter().next().and_then(Resource::allocation_role);
        let only = first.filter(|_| self.iter().all(|resource| resource.allocation_role() == first));
        let several = if only.is_some() { BTreeMap::new() } else { self.allocations() };
        only.map(|role| (role.clone(), self.clone())).into_iter().chain(several)
    }

    /// By the role of the most refined reservation; what is unreserved is left out.
    pub fn reservations(&self) -> BTreeMap<Arc<str>, Self> {
        self.group_by(Resource::reservation_role)
    }

    pub fn unreserved(&self) -> Self {
        self.filter(Resource::is_unreserved)
    }

    /// Reserved to exactly this role.
    pub fn reserved(&self, role: &str) -> Self {
        self.filter(|resource| resource.is_reserved_to(role))
    }

    /// Reserved to any role.
    pub fn reserved_to_any(&self) -> Self {
        self.filter(Resource::is_reserved)
    }

    /// Unreserved, or reserved to the role or to one of its ancestors.
    pub fn allocatable_to(&self, role: &str) -> Self {
        self.filter(|resource| resource.is_allocatable_to(role))
    }

    pub fn allocated_to_role_subtree(&self, role: &str) -> Self {
        self.filter(|resource| resource.is_allocated_to_role_subtree(role))
    }

    pub fn reserved_to_role_subtree(&self, role: &str) -> Self {
        self.filter(|resource| resource.is_reserved_to_role_subtree(role))
    }

    pub fn persistent_volumes(&self) -> Self {
        self.filter(Resource::is_persistent_volume)
    }

    pub fn revocable(&self) -> Self {
        self.filter(Resource::is_revocable)
    }

    pub fn non_revocable(&self) -> Self {
        self.filter(|resource| !resource.is_revocable())
    }

    pub fn shared(&self) -> Self {
        self.filter(Resource::is_shared)
    }

    pub fn non_shared(&self) -> Self {
        self.filter(|resource| !resource.is_shared())
    }

    pub fn scalars(&self) -> Self {
        self.filter(|resource| resource.as_scalar().is_some())
    }

    /// Those of this name.
    pub fn named(&self, name: &str) -> Self {
        self.filter(|resource| *resource.name() == name)
    }

    pub fn names(&self) -> BTreeSet<Name> {
        self.iter().map(|resource| resource.name().clone()).collect()
    }

    /// Adds a reservation on top of every resource's stack.
    pub fn push_reservation(&self, reservation: &ReservationInfo) -> Self {
        self.map(|resource| resource.push_reservation(reservation.clone()))
    }

    /// Takes the most refined reservation off every resource.
    pub fn pop_reservation(&self) -> Self {
        self.map(Resource::pop_reservation)
    }

    pub fn to_unreserved(&self) -> Self {
        self.map(|resource| if resource.is_reserved() { resource.to_unreserved() } else { resource.clone() })
    }

    /// Only the scalars, with nothing but name and amount. A shared resource counts once.
    pub fn create_stripped_scalar_quantity(&self) -> Self {
        let mut stripped = Self::new();
        for resource in self.iter() {
            if let Some(amount) = resource.as_scalar() {
                stripped.add_copies(&Resource::scalar(resource.name().as_str(), amount), 1);
            }
        }
        stripped
    }

    /// The amounts by name: scalars as they are, ranges and sets counted. A shared resource counts once.
    pub fn quantities(&self) -> ResourceQuantities {
        self.iter().collect()
    }

    /// The amounts of the scalars by name.
    pub fn scalar_quantities(&self) -> ResourceQuantities {
        self.iter().filter(|resource| resource.as_scalar().is_some()).collect()
    }

    /// The sum of the scalars of this name.
    pub fn scalar(&self, name: &str) -> Option<Scalar> {
        self.iter()
            .filter(|resource| *resource.name() == name)
            .filter_map(Resource::as_scalar)
            .fold(None, |sum, amount| Some(sum.unwrap_or(Scalar::ZERO) + amount))
    }

    pub fn ranges(&self, name: &str) -> Option<Ranges> {
        let mut total: Option<Ranges> = None;
        for resource in self.iter().filter(|resource| *resource.name() == name) {
            if let Value::Ranges(ranges) = resource.value() {
                total.get_or_insert_default().add(ranges);
            }
        }
        total
    }

    pub fn set(&self, name: &str) -> Option<Set> {
        let mut total: Option<Set> = None;
        for resource in self.iter().filter(|resource| *resource.name() == name) {
            if let Value::Set(set) = resource.value() {
                total.get_or_insert_default().add(set);
            }
        }
        total
    }

    pub fn cpus(&self) -> Option<Scalar> {
        self.scalar("cpus")
    }

    pub fn gpus(&self) -> Option<Scalar> {
        self.scalar("gpus")
    }

    /// Megabytes.
    pub fn mem(&self) -> Option<Scalar> {
        self.scalar("mem")
    }

    /// Megabytes.
    pub fn disk(&self) -> Option<Scalar> {
        self.scalar("disk")
    }

    pub fn ports(&self) -> Option<Ranges> {
        self.ranges("ports")
    }

    pub fn ephemeral_ports(&self) -> Option<Ranges> {
        self.ranges("ephemeral_ports")
    }

    /// Finds as much as `targets` asks for, whatever its reservation: first that of the target's role, then
    /// unreserved, then any. `None` if there is not enough.
    pub fn find(&self, targets: &Self) -> Option<Self> {
        let mut total = Self::new();
        for target in targets.iter() {
            total += self.find_resource(target)?;
        }
        Some(total)
    }

    fn find_resource(&self, target: &Resource) -> Option<Self> {
        let mut found = Self::new();
        let mut total = self.clone();
        let mut remaining: Self = std::iter::once(target.to_unreserved()).collect();
        let role = target.reservation_role();
        let of_role = |resource: &Resource| role.is_some_and(|role| resource.is_reserved_to(role));
        let predicates: [&dyn Fn(&Resource) -> bool; 3] = [&of_role, &Resource::is_unreserved, &|_| true];
        for predicate in predicates {
            for entry in total.filter(predicate).entries.iter() {
                let unreserved: Self = std::iter::once(entry.resource.to_unreserved()).collect();
                if unreserved.contains(&remaining) {
                    let reservations = entry.resource.reservations();
                    found += remaining.map(|resource| resource.with_reservations(reservations.to_vec()));
                    return Some(found);
                }
                if remaining.contains(&unreserved) {
                    found.add_copies(&entry.resource, entry.copies);
                    total.subtract_copies(&entry.resource, entry.copies);
                    remaining -= &unreserved;
                    break;
                }
            }
        }
        None
    }
}

impl PartialEq for Resources {
    fn eq(&self, other: &Self) -> bool {
        self.contains(other) && other.contains(self)
    }
}

impl FromIterator<Resource> for Resources {
    fn from_iter<I: IntoIterator<Item = Resource>>(resources: I) -> Self {
        let mut result = Self::new();
        for resource in resources {
            result.add_copies(&resource, 1);
        }
        result
    }
}

impl From<Resource> for Resources {
    fn from(resource: Resource) -> Self {
        std::iter::once(resource).collect()
    }
}
