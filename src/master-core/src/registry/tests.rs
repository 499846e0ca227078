use prost::Message as _;
use proto::mesos::internal::{Registry, registry};
use proto::mesos::{SlaveId, SlaveInfo, TimeInfo, WeightInfo};

use super::*;

fn info(id: &str) -> Box<SlaveInfo> {
    Box::new(SlaveInfo {
        hostname: "host".into(),
        id: Some(SlaveId { value: id.into() }),
        ..SlaveInfo::default()
    })
}

fn admitted_ids(registry: &Contents) -> Vec<String> {
    registry.admitted.iter().map(|slave| id_of(&slave.info).to_owned()).collect()
}

// upstream: RegistrarTest.Admit
#[test]
fn an_agent_is_admitted_once() {
    let mut registry = Contents::default();
    assert_eq!(RegistryOperation::AdmitSlave(info("a")).apply(&mut registry), Ok(true));
    assert_eq!(
        RegistryOperation::AdmitSlave(info("a")).apply(&mut registry),
        Err(OperationError::AlreadyAdmitted)
    );
    assert_eq!(admitted_ids(&registry), ["a"]);
}

// upstream: RegistrarTest.UpdateSlave
#[test]
fn an_update_replaces_the_info_of_an_admitted_agent_only() {
    let mut registry = Contents::default();
    let mut changed = info("a");
    changed.hostname = "other".into();
    assert_eq!(
        RegistryOperation::UpdateSlave(changed.clone()).apply(&mut registry),
        Err(OperationError::NotAdmitted)
    );
    RegistryOperation::AdmitSlave(info("a")).apply(&mut registry).unwrap();
    assert_eq!(RegistryOperation::UpdateSlave(info("a")).apply(&mut registry), Ok(false));
    assert_eq!(RegistryOperation::UpdateSlave(changed).apply(&mut registry), Ok(true));
    assert_eq!(registry.admitted.get("a").unwrap().info.hostname, "other");
}

// upstream: RegistrarTest.MarkUnreachable
#[test]
fn an_unreachable_agent_keeps_what_operators_decided() {
    let mut registry = Contents::default();
    RegistryOperation::AdmitSlave(info("a")).apply(&mut registry).unwrap();
    let slave = registry.admitted.get("a").unwrap();
    registry.admitted.put("a", &registry::Slave { deactivated: Some(true), ..slave });
    let mark = RegistryOperation::MarkSlaveUnreachable { info: info("a"), since: TimeInfo { nanoseconds: 7 } };
    assert_eq!(mark.apply(&mut registry), Ok(true));
    assert_eq!(mark.apply(&mut registry), Err(OperationError::AlreadyUnreachable));
    assert!(admitted_ids(&registry).is_empty());
    assert_eq!(RegistryOperation::MarkSlaveReachable(info("a").as_ref().into()).apply(&mut registry), Ok(true));
    assert_eq!(registry.admitted.get("a").unwrap().deactivated, Some(true));
    assert!(registry.unreachable.is_empty());
}

// upstream: RegistrarTest.MarkGone
#[test]
fn a_gone_agent_cannot_become_reachable() {
    let mut registry = Contents::default();
    RegistryOperation::AdmitSlave(info("a")).apply(&mut registry).unwrap();
    let mark = RegistryOperation::MarkSlaveGone { id: "a".into(), since: TimeInfo { nanoseconds: 7 } };
    assert_eq!(mark.apply(&mut registry), Ok(true));
    assert_eq!(mark.apply(&mut registry), Err(OperationError::AlreadyGone));
    assert_eq!(
        RegistryOperation::MarkSlaveReachable(info("a").as_ref().into()).apply(&mut registry),
        Err(OperationError::Gone)
    );
}

#[test]
fn pruning_removes_exactly_the_named_agents() {
    let mut registry = Contents::default();
    for id in ["a", "b", "c", "d"] {
        RegistryOperation::AdmitSlave(info(id)).apply(&mut registry).unwrap();
        let since = TimeInfo { nanoseconds: 1 };
        RegistryOperation::MarkSlaveUnreachable { info: info(id), since }.apply(&mut registry).unwrap();
    }
    let prune = RegistryOperation::Prune { unreachable: vec!["b".into(), "c".into()], gone: vec![] };
    assert_eq!(prune.apply(&mut registry), Ok(true));
    assert_eq!(prune.apply(&mut registry), Ok(false));
    let left: Vec<_> = registry.unreachable.iter().map(|slave| slave.id.value).collect();
    assert_eq!(left, ["a", "d"]);
}

// upstream: RegistrarTest.Remove
#[test]
fn only_an_admitted_agent_is_removed() {
    let mut registry = Contents::default();
    assert_eq!(
        RegistryOperation::RemoveSlave(info("a")).apply(&mut registry),
        Err(OperationError::NotAdmitted)
    );
    RegistryOperation::AdmitSlave(info("a")).apply(&mut registry).unwrap();
    assert_eq!(RegistryOperation::RemoveSlave(info("a")).apply(&mut registry), Ok(true));
    assert!(admitted_ids(&registry).is_empty());
}

#[test]
fn a_list_stays_in_the_text_when_its_last_agent_has_left() {
    let mut registry = Contents::default();
    assert_eq!(registry.to_proto(), Registry::default());
    RegistryOperation::AdmitSlave(info("a")).apply(&mut registry).unwrap();
    RegistryOperation::RemoveSlave(info("a")).apply(&mut registry).unwrap();
    let left = Registry { slaves: Some(registry::Slaves::default()), ..Registry::default() };
    assert_eq!(registry.to_proto(), left);
    assert_eq!(registry.text(), left.encode_to_vec());
    assert_eq!(Contents::from(left).text(), registry.text());
}

/// The text that pieces make of the one before.
fn pieced(before: &[u8], old: &Contents, new: &Contents) -> (Vec<u8>, usize) {
    let (mut text, mut fresh, mut kept_until) = (Vec::new(), 0, 0);
    new.pieces(old, &mut |piece| match piece {
        Piece::Kept(range) => {
            assert!(range.start >= kept_until, "pieces only go forward");
            kept_until = range.end;
            text.extend_from_slice(&before[range]);
        }
        Piece::New(bytes) => {
            fresh += bytes.len();
            text.extend_from_slice(bytes);
        }
    });
    (text, fresh)
}

fn random_operation(next: &mut impl FnMut(u64) -> u64) -> RegistryOperation {
    let id = next(200).to_string();
    let (info, since) = (info(&id), TimeInfo { nanoseconds: 1 });
    match next(20) {
        0..=7 => RegistryOperation::AdmitSlave(info),
        8..=9 => RegistryOperation::UpdateSlave(Box::new(SlaveInfo { hostname: "x".repeat(next(300) as usize), ..*info })),
        10..=12 => RegistryOperation::MarkSlaveUnreachable { info, since },
        13..=14 => RegistryOperation::MarkSlaveReachable(info.as_ref().into()),
        15 => RegistryOperation::MarkSlaveGone { id: id.as_str().into(), since },
        16 => RegistryOperation::Prune { unreachable: vec![id.as_str().into()], gone: vec![next(200).to_string().as_str().into()] },
        17..=18 => RegistryOperation::RemoveSlave(info),
        _ => RegistryOperation::UpdateWeights(vec![WeightInfo { role: Some(id), weight: 2.0 }]),
    }
}

#[test]
fn the_pieces_of_any_change_make_the_new_text() {
    let mut state = 1u64;
    let mut next = |limit: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % limit
    };
    let mut stored = Contents::default();
    let mut text = stored.text();
    for round in 0..600 {
        let mut changed = stored.clone();
        for _ in 0..=next(4) {
            let _ = random_operation(&mut next).apply(&mut changed);
        }
        let (pieced, _) = pieced(&text, &stored, &changed);
        assert_eq!(pieced, changed.text());
        assert_eq!(pieced.len(), changed.text_length());
        if round % 50 == 0 {
            let read: Registry = proto::decode(pieced.clone()).expect("a registry");
            assert_eq!(read, changed.to_proto());
            assert_eq!(Contents::from(read).to_proto(), changed.to_proto());
        }
        (stored, text) = (changed, pieced);
    }
    assert!(stored.admitted.len() > 20 && !stored.unreachable.is_empty() && !stored.gone.is_empty());
}

#[test]
fn one_more_agent_among_thousands_is_little_new_text() {
    let mut stored = Contents::default();
    for id in 0..5000 {
        RegistryOperation::AdmitSlave(info(&id.to_string())).apply(&mut stored).unwrap();
    }
    let mut changed = stored.clone();
    RegistryOperation::AdmitSlave(info("one more")).apply(&mut changed).unwrap();
    RegistryOperation::RemoveSlave(info("2500")).apply(&mut changed).unwrap();
    let (text, fresh) = pieced(&stored.text(), &stored, &changed);
    assert_eq!(text, changed.text());
    assert!(fresh < 100, "{fresh} new bytes");
}

fn capabilities(registry: &Contents) -> Vec<&str> {
    registry.rest.minimum_capabilities.iter().map(|needed| needed.capability.as_str()).collect()
}

// upstream: RegistrarTest.DrainAgent
// upstream: RegistrarTest.MarkAgentDrained
// upstream: RegistrarTest.DeactivateAgent
#[test]
fn a_registry_with_agents_out_of_use_needs_a_master_that_knows_them() {
    let mut registry = Contents::default();
    let id = || AgentId::from("a");
    RegistryOperation::AdmitSlave(info("a")).apply(&mut registry).unwrap();
    assert_eq!(RegistryOperation::MarkAgentDrained(id()).apply(&mut registry), Err(OperationError::NotDraining));
    let drain = RegistryOperation::DrainAgent { id: id(), config: DrainConfig::default() };
    assert_eq!(drain.apply(&mut registry), Ok(true));
    assert_eq!(capabilities(&registry), ["AGENT_DRAINING"]);
    assert_eq!(RegistryOperation::MarkAgentDrained(id()).apply(&mut registry), Ok(true));
    let slave = registry.admitted.get("a").unwrap();
    assert!(slave.deactivated() && slave.drain_info.unwrap().state() == proto::mesos::DrainState::Drained);
    assert_eq!(RegistryOperation::ReactivateAgent(id()).apply(&mut registry), Ok(true));
    assert!(capabilities(&registry).is_empty());
    assert_eq!(RegistryOperation::DeactivateAgent("b".into()).apply(&mut registry), Ok(false));
}

// upstream: RegistrarTest.UpdateMaintenanceSchedule
// upstream: MasterMaintenanceTest.BringDownMachines
// upstream: MasterMaintenanceTest.BringUpMachines
#[test]
fn a_machine_that_is_up_again_leaves_the_schedule() {
    let mut registry = Contents::default();
    let id = proto::mesos::MachineId { hostname: Some("h".into()), ip: None };
    let start = TimeInfo { nanoseconds: 1 };
    let unavailability = proto::mesos::Unavailability { start, duration: None };
    let windows = vec![maintenance::Window { machine_ids: vec![id.clone()], unavailability }];
    let update = RegistryOperation::UpdateMaintenanceSchedule { schedule: maintenance::Schedule { windows }, if_version: None };
    assert_eq!(update.apply(&mut registry), Ok(true));
    let machines = vec![MachineId::from(&id)];
    assert_eq!(RegistryOperation::StartMaintenance(machines.clone()).apply(&mut registry), Ok(true));
    let mode = |registry: &Contents| registry.rest.machines.as_ref().unwrap().machines[0].info.mode();
    assert_eq!(mode(&registry), proto::mesos::machine_info::Mode::Down);
    assert_eq!(RegistryOperation::StopMaintenance(machines).apply(&mut registry), Ok(true));
    assert!(registry.rest.machines.unwrap().machines.is_empty() && registry.rest.schedules.is_empty());
}

#[test]
fn of_two_updates_of_the_same_schedule_version_only_the_first_applies() {
    let mut registry = Contents::default();
    let read = ScheduleVersion::of(&registry.rest.schedules);
    let update = |hostname: &str, if_version| {
        let id = proto::mesos::MachineId { hostname: Some(hostname.into()), ip: None };
        let window = maintenance::Window { machine_ids: vec![id], ..Default::default() };
        let schedule = maintenance::Schedule { windows: vec![window] };
        RegistryOperation::UpdateMaintenanceSchedule { schedule, if_version }
    };

    assert_eq!(update("a", Some(read.clone())).apply(&mut registry), Ok(true));
    let stored = registry.rest.clone();
    assert_eq!(update("b", Some(read)).apply(&mut registry), Err(OperationError::ScheduleChanged));
    assert_eq!(registry.rest, stored);

    let current = ScheduleVersion::of(&stored.schedules);
    assert_eq!(update("b", Some(current)).apply(&mut registry), Ok(true));
    assert_eq!(update("c", None).apply(&mut registry), Ok(true));
}
