//! The model's persistent volumes. The master offers one only while it knows of no task that holds it.

use proto::mesos::v1::resource::disk_info::Persistence;
use proto::mesos::v1::resource::{DiskInfo, ReservationInfo};

use super::*;

fn volume(id: &str, role: &str) -> Resource {
    Resource {
        name: "disk".to_owned(),
        reservations: vec![ReservationInfo {
            role: Some(role.to_owned()),
            ..ReservationInfo::default()
        }],
        disk: Some(DiskInfo {
            persistence: Some(Persistence {
                id: id.to_owned(),
                principal: None,
            }),
            ..DiskInfo::default()
        }),
        ..Resource::default()
    }
}

impl World {
    fn holders(&self, agent: usize, id: &str) -> impl Iterator<Item = &Process> {
        let processes = self.processes.values();
        processes.filter(move |one| one.agent == agent && one.volume.as_deref() == Some(id))
    }

    /// Each has a namesake in the parent role, which the scheduler must not take.
    pub(super) fn free_volumes(&self, agent: usize) -> Vec<Resource> {
        let mut offered = Vec::new();
        for (_, id) in self.volumes.iter().filter(|(owner, _)| *owner == agent) {
            offered.push(volume(id, "shop"));

            let mut holders = self.holders(agent, id);
            if holders.all(|holder| holder.known_to_master.state().is_terminal()) {
                offered.push(volume(id, "shop/db"));
            }
        }
        offered
    }

    pub(super) fn has_volumes(&self, agent: usize) -> bool {
        let mut wanted = self.template.definition.persistence_ids();
        wanted.all(|id| self.volumes.iter().any(|one| *one == (agent, id)))
    }

    /// The ID of a new task's volume, which must be the wanted one, on a named host, and unused.
    pub(super) fn checked_volume(&self, agent: usize, resources: &[Resource]) -> Option<String> {
        let (options, seed) = (&self.template.definition, self.seed);
        let wanted = options.persistence_ids().next()?;
        assert!(options.hosts().contains(&*agent.to_string()), "seed {seed}");

        let taken = resources.iter().find(|one| one.disk.is_some()).unwrap();
        let disk = taken.disk.as_ref().unwrap();
        assert_eq!(disk.persistence.as_ref().unwrap().id, wanted);
        assert_eq!(taken.reservations[0].role(), options.role);
        assert!(!disk.volume.as_ref().unwrap().container_path.contains('/'));

        let mut holders = self.holders(agent, wanted);
        let is_unused = holders.all(|holder| holder.actual.state().is_terminal());
        assert!(is_unused, "seed {seed}: two tasks have a volume");
        Some(wanted.to_owned())
    }
}
