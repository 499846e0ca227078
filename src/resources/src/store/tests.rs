//! Long lists give the results of a plain vector, at a cost that does not depend on their length.

use std::cell::Cell;
use std::collections::BTreeSet;

use proto::mesos::resource::disk_info::{Persistence, Source, source};
use proto::mesos::resource::{AllocationInfo, DiskInfo, ReservationInfo, SharedInfo};
use proto::mesos::{self, Label, Labels};

use super::{LONGEST_SCANNED, Store};
use crate::entries::Entry;
use crate::{Resource, Resources, Scalar};

struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (self.0 >> 33) as usize % bound
    }

    /// Labels come in any order and may be repeated. Equal volumes and disks occur several times.
    fn resource(&mut self) -> Resource {
        let text = [
            "cpus:1",
            "cpus:2",
            "ports:[1-4]",
            "ports:[3-9]",
            "disk:1",
            "disk:2",
        ][self.below(6)];
        let labels: Vec<usize> = (0..self.below(3)).map(|_| self.below(8)).collect();
        let mut message = reserved(text, &labels);
        if message.name == "disk" {
            match self.below(4) {
                0 => message.disk = mount(),
                1 => message.disk = volume(self.below(3)),
                2 => (message.disk, message.shared) = (volume(self.below(3)), Some(SharedInfo {})),
                _ => {}
            }
        }
        let role = [None, Some("a"), Some("a"), Some("a/b")][self.below(4)];
        message.allocation_info = role.map(|role| AllocationInfo {
            role: Some(role.into()),
        });
        Resource::from_proto(&message).unwrap()
    }
}

fn reserved(text: &str, labels: &[usize]) -> mesos::Resource {
    let label = |value: &usize| Label {
        key: "id".into(),
        value: Some(value.to_string()),
    };
    let mut message = Resources::parsed(text).to_proto().remove(0);
    message.reservations = vec![ReservationInfo {
        role: Some("a".into()),
        labels: Some(Labels {
            labels: labels.iter().map(label).collect(),
        }),
        ..Default::default()
    }];
    message
}

fn volume(id: usize) -> Option<Box<DiskInfo>> {
    let persistence = Some(Persistence {
        id: id.to_string(),
        principal: None,
    });
    Some(Box::new(DiskInfo {
        persistence,
        ..Default::default()
    }))
}

fn mount() -> Option<Box<DiskInfo>> {
    let source = Source {
        r#type: source::Type::Mount as i32,
        ..Default::default()
    };
    let mut disk = DiskInfo::default();
    disk.source.replace(source);
    Some(Box::new(disk))
}

/// Resources with their copies. Every step scans the vector.
#[derive(Clone, Default)]
struct Model(Vec<(Resource, u32)>);

impl Model {
    fn add(&mut self, resource: &Resource, copies: u32) {
        match self.0.iter_mut().find(|(own, _)| own.is_addable(resource)) {
            Some((_, own)) if resource.is_shared() => *own += copies,
            Some((own, _)) => own.value_mut().add(resource.value()),
            None => self.0.push((resource.clone(), copies)),
        }
    }

    fn subtract(&mut self, resource: &Resource) {
        let Some(at) = self
            .0
            .iter()
            .position(|(own, _)| own.is_subtractable(resource))
        else {
            return;
        };
        let (own, copies) = &mut self.0[at];
        if resource.is_shared() {
            *copies -= 1;
        } else {
            own.value_mut().subtract(resource.value());
        }
        if *copies == 0 || own.is_empty() || own.as_scalar().is_some_and(|left| left < Scalar::ZERO)
        {
            self.0.swap_remove(at);
        }
    }

    fn allocate(&mut self, role: &str) {
        for (mut resource, copies) in std::mem::take(&mut self.0) {
            resource.set_allocation_role(Some(role.into()));
            self.add(&resource, copies);
        }
    }

    fn assert_same_list(&self, resources: &Resources) {
        let expected: Vec<_> = self
            .0
            .iter()
            .map(|(own, copies)| (own.to_proto(), *copies))
            .collect();
        let found: Vec<_> = resources
            .iter_copies()
            .map(|(own, copies)| (own.to_proto(), copies))
            .collect();
        assert_eq!(found, expected);
    }

    fn assert_same_answers(&self, resources: &Resources, probe: &Resource) {
        let contains = self.0.iter().any(|(own, _)| own.contains(probe));
        assert_eq!(resources.contains_resource(probe), contains);
        assert_eq!(resources.contains(&probe.clone().into()), contains);
        let equal = self.0.iter().find(|(own, _)| own == probe);
        assert_eq!(
            resources.count(probe),
            equal.map_or(0, |(_, copies)| *copies)
        );
        for role in ["a", "a/b"] {
            let mut roles = self.0.iter().filter_map(|(own, _)| own.allocation_role());
            assert_eq!(
                resources.has_allocation(role),
                roles.any(|own| **own == *role)
            );
        }
        if probe.is_persistent_volume() {
            let mut volumes = self.clone();
            volumes
                .0
                .retain(|(own, _)| own.persistence_id() == probe.persistence_id());
            volumes.assert_same_list(&resources.volumes_with_ids_of(&probe.clone().into()));
        }
    }
}

#[test]
fn a_list_that_grows_and_shrinks_behaves_like_a_vector() {
    for seed in 0..8 {
        let mut random = Random(seed);
        let (mut resources, mut model) = (Resources::new(), Model::default());
        let mut snapshots = Vec::new();
        let mut step = 0;
        while step < 900 || !model.0.is_empty() {
            let resource = random.resource();
            match random.below(10) {
                0..8 if step < 900 => {
                    resources += &resource;
                    model.add(&resource, 1);
                }
                3.. if !model.0.is_empty() => {
                    let present = model.0[random.below(model.0.len())].0.clone();
                    resources -= &present;
                    model.subtract(&present);
                }
                _ => {
                    resources -= &resource;
                    model.subtract(&resource);
                }
            }
            if step == 400 {
                resources = resources.with_last(Resource::is_shared);
                model.0.sort_by_key(|(own, _)| own.is_shared());
            }
            if step == 600 && seed % 2 == 0 {
                resources.allocate("a");
                model.allocate("a");
            }
            model.assert_same_answers(&resources, &random.resource());
            if step % 50 == 0 {
                snapshots.push((resources.clone(), model.clone()));
            }
            step += 1;
        }
        assert!(resources.is_empty());
        assert!(
            snapshots
                .iter()
                .any(|(list, _)| list.len() > 2 * LONGEST_SCANNED)
        );
        for (resources, model) in &snapshots {
            model.assert_same_list(resources);
        }
    }
}

/// Kinds of resources that never combine, each by a number.
const KINDS: [fn(usize) -> mesos::Resource; 5] = [
    |n| reserved("cpus:1", &[n]),
    |n| mesos::Resource {
        disk: volume(n),
        ..reserved("disk:1", &[])
    },
    |n| mesos::Resource {
        disk: volume(n),
        shared: Some(SharedInfo {}),
        ..reserved("disk:1", &[])
    },
    |_| mesos::Resource {
        disk: volume(0),
        ..reserved("disk:1", &[])
    },
    |n| mesos::Resource {
        disk: mount(),
        ..reserved(&format!("disk:{}", n + 1), &[])
    },
];

fn many(kind: fn(usize) -> mesos::Resource) -> Vec<Resource> {
    (0..2000)
        .map(|n| Resource::from_proto(&kind(n)).unwrap())
        .collect()
}

#[test]
fn a_lookup_in_a_long_list_compares_one_entry() {
    for all in KINDS.map(many) {
        let entry = |resource: &Resource| Entry {
            resource: resource.clone(),
            copies: 1,
        };
        let store = Store::from(all.iter().map(entry).collect::<Vec<_>>());
        let comparisons = Cell::new(0);
        for resource in &all {
            let found = store.find(resource, |entry| {
                comparisons.set(comparisons.get() + 1);
                entry.resource.contains(resource)
            });
            assert!(found.is_some());
        }
        assert_eq!(comparisons.get(), all.len());
    }
}

#[test]
fn a_change_after_a_snapshot_copies_few_entries() {
    let all = many(KINDS[0]);
    let mut resources: Resources = all.iter().cloned().collect();
    let snapshot = resources.clone();
    resources -= &all[1000];
    let shared: BTreeSet<_> = snapshot.iter().map(std::ptr::from_ref).collect();
    let copied = resources
        .iter()
        .filter(|own| !shared.contains(&std::ptr::from_ref(*own)))
        .count();
    assert!(copied <= 128, "{copied} entries were copied");
}

#[test]
fn short_lists_take_no_more_memory_than_a_vector() {
    assert_eq!(size_of::<Resources>(), size_of::<usize>());
    assert_eq!(size_of::<Store>(), size_of::<Vec<Entry>>());
}
