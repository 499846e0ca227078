use client::model::{Agent, ClusterState};
use serde_json::{Value, json};

use super::file::{Invalid, decode, encode};
use super::model::{Holdings, Snapshot, Work};
use super::record;

fn snapshot() -> Snapshot {
    let labels = json!({ "labels": [{ "key": "token", "value": "hunter2" }] });
    let reservations = json!([{ "type": "DYNAMIC", "role": "db", "labels": labels }]);
    let cpus = json!({ "name": "cpus", "type": "SCALAR", "scalar": { "value": 1.5 }, "reservations": reservations });
    let status = json!({ "state": "TASK_RUNNING", "timestamp": "NaN", "message": "hunter2" });
    let task = json!({
        "id": "größe", "framework_id": "f", "slave_id": "a",
        "state": "TASK_RUNNING", "labels": labels["labels"], "statuses": [status],
    });
    let listed = ClusterState {
        agents: vec![Agent {
            id: "a".into(),
            total_resources: vec![cpus],
            ..Agent::default()
        }],
        tasks: vec![serde_json::from_value(task).unwrap()],
        ..ClusterState::default()
    };
    let mut snapshot = Snapshot::default();
    record::state(&listed, &mut snapshot).unwrap();
    let observed = client::Observed {
        state: listed,
        time: 1_798_596_710.123_456,
        ..client::Observed::default()
    };
    snapshot.work = Some(Work::of(&observed, &snapshot, &[]));
    snapshot
}

fn text() -> String {
    String::from_utf8(encode(&snapshot()).unwrap()).unwrap()
}

#[test]
fn labels_and_messages_are_not_recorded() {
    assert!(text().contains("größe") && text().contains("1.5"));
    assert!(!text().contains("hunter2"));
}

#[test]
fn a_file_that_was_saved_again_is_the_same_snapshot() {
    let sorted = serde_json::from_str::<Value>(&text()).unwrap().to_string();
    let utf16 = format!("\u{feff}{}", text())
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let windows = format!("\u{feff}\r\n{}  ", text().replace('\n', "\r\n"));
    for bytes in [sorted.into_bytes(), utf16, windows.into_bytes()] {
        assert_eq!(decode(&bytes).unwrap(), snapshot());
    }
}

#[test]
fn the_stored_samples_open_whole() {
    fn contains(whole: &Value, part: &Value) -> bool {
        match part.as_object() {
            Some(fields) => fields.iter().all(|(key, part)| contains(&whole[key], part)),
            None => whole == part,
        }
    }
    for format in [4, 6, 7] {
        let formats = concat!(env!("CARGO_MANIFEST_DIR"), "/../../compat-tests/formats");
        let bytes = std::fs::read(format!("{formats}/{format}/migration-snapshot.json")).unwrap();
        let again = encode(&decode(&bytes).unwrap()).unwrap();
        let [stored, again] =
            [bytes, again].map(|bytes| serde_json::from_slice::<Value>(&bytes).unwrap());
        for part in ["snapshot", "work"] {
            assert!(contains(&again[part], &stored[part]), "{format}: {part}");
        }
    }
}

#[test]
fn each_kind_of_damage_is_named() {
    let error = |text: &str| decode(text.as_bytes()).unwrap_err();
    assert!(matches!(error(" \n"), Invalid::Empty));
    assert!(matches!(error("root:x:0"), Invalid::Foreign));
    assert!(matches!(error("{\"slaves\": []}"), Invalid::Foreign));
    assert!(matches!(error(&text()[..120]), Invalid::Truncated));
    assert!(matches!(
        error(&text().replace("\"version\": 1", "\"version\": 2")),
        Invalid::Version(2)
    ));
    assert!(matches!(
        error(&text().replace("1.5", "1.0")),
        Invalid::Checksum
    ));
    assert!(matches!(
        error(&text().replace("true", "yes")),
        Invalid::Damaged { .. }
    ));
}

#[test]
fn no_changed_or_missing_byte_gives_another_snapshot() {
    let (clean, bytes) = (snapshot(), text().into_bytes());
    for at in 0..bytes.len() {
        let (mut changed, mut shorter) = (bytes.clone(), bytes.clone());
        changed[at] ^= 1 << (at % 8);
        shorter.remove(at);
        for damaged in [&changed[..], &shorter, &bytes[..at]] {
            assert!(
                decode(damaged).map_or(true, |read| read == clean),
                "at {at}"
            );
        }
    }
}

#[test]
fn a_refined_reservation_still_counts_for_the_parent_role() {
    let holdings = |roles: &[&str], begin: u64, end: u64| {
        let reservations: Vec<_> = roles
            .iter()
            .map(|role| json!({ "type": "DYNAMIC", "role": role }))
            .collect();
        let ranges = json!({ "range": [{ "begin": begin, "end": end }] });
        Holdings::of([&json!({ "name": "ports", "type": "RANGES", "ranges": ranges, "reservations": reservations })]).unwrap()
    };
    let wanted = &holdings(&["db"], 5, 9).reservations[0];
    assert!(holdings(&["db", "db/a"], 1, 9).covers(wanted));
    assert!(!holdings(&["db"], 6, 20).covers(wanted));
    assert!(!holdings(&["web"], 5, 9).covers(wanted));
}

#[test]
fn the_quota_of_an_old_master_equals_what_a_new_one_makes_of_it() {
    let infos =
        json!([{ "role": "db", "guarantee": [{ "name": "cpus", "scalar": { "value": 2.0 } }] }]);
    let cpus = json!({ "cpus": { "value": 2 } });
    let configs = json!([{ "role": "db", "guarantees": cpus, "limits": cpus }]);
    let old = record::quotas(&json!({ "get_quota": { "status": { "infos": infos } } }));
    let new = record::quotas(
        &json!({ "get_quota": { "status": { "infos": infos, "configs": configs } } }),
    );
    assert_eq!(old["db"].len(), 2);
    assert_eq!(old, new);
}
