//! When the connections of an unreachable replica are closed.

use proxy_core::Cluster;
use proxy_core::haproxy::{Check, Checks};
use proxy_core::selection::{Servers, select};
use serde_json::{Value, json};

use crate::master::{
    added, cluster, launch, pod, route, send, snapshot, task, updated, with, with_executors,
};

const LOST: &str = "10.0.0.1:31000";

/// HAProxy's checks of the agent 2 have this result.
fn is_closed(cluster: &Cluster, check: Check) -> bool {
    let results = [31000, 31001].map(|port| (([10, 0, 0, 2], port).into(), check));
    let selection = select(cluster, &[route("")], &Checks(results.into())).remove(0);
    assert!(selection.replaced.iter().all(|one| one.to_string() == LOST));
    !selection.replaced.is_empty()
}

fn replace(cluster: &mut Cluster) {
    for event in launch(task("new", 2, &[31001])) {
        send(cluster, &event);
    }
}

fn volume() -> Value {
    json!({"name": "disk", "allocation_info": {"role": "shop"}, "disk": {"persistence": {}}})
}

#[test]
fn they_are_closed_once_a_later_replica_is_healthy_and_accepts_connections() {
    let mut lost = updated("a", "TASK_LOST", None);
    lost["task_updated"]["status"]["reason"] = "REASON_AGENT_REMOVED".into();
    let unlisted = snapshot(&[task("b", 2, &[31000])], &[2], &[]);

    for news in [updated("a", "TASK_UNREACHABLE", None), lost, unlisted] {
        let mut cluster = cluster(&[task("a", 1, &[31000]), task("b", 2, &[31000])]);
        send(&mut cluster, &news);
        let [staging, healthy] = launch(task("new", 2, &[31001]));
        send(&mut cluster, &staging);
        assert!(!is_closed(&cluster, Check::Passed));

        send(&mut cluster, &healthy);
        assert!(!is_closed(&cluster, Check::Refused));
        assert!(is_closed(&cluster, Check::Passed));
    }
}

#[test]
fn they_stay_if_it_has_ended_or_returned_or_only_an_old_replica_has_returned() {
    let unreachable = updated("a", "TASK_UNREACHABLE", None);
    let returned = added(task("a", 1, &[31000]));
    for events in [
        &[updated("a", "TASK_KILLED", None)][..],
        &[unreachable, returned],
    ] {
        let mut cluster = cluster(&[task("a", 1, &[31000])]);
        events.iter().for_each(|event| send(&mut cluster, event));
        replace(&mut cluster);
        assert!(!is_closed(&cluster, Check::Passed));
    }

    // A master without a registry waits for no agent.
    let mut cluster = cluster(&[task("a", 1, &[31000]), task("b", 2, &[31000])]);
    send(&mut cluster, &snapshot(&[], &[], &[]));
    send(&mut cluster, &added(task("b", 2, &[31000])));
    send(
        &mut cluster,
        &snapshot(&[task("b", 2, &[31000])], &[2], &[]),
    );
    assert!(!is_closed(&cluster, Check::Passed));
}

#[test]
fn they_stay_if_the_task_or_its_pod_may_have_a_volume() {
    let add_volume = |mut holder: Value| {
        holder["resources"].as_array_mut().unwrap().push(volume());
        holder
    };
    let (member, executor) = pod("a", 1, 31000);
    let mut with_volume = executor.clone();
    with_volume["executor_info"] = add_volume(executor["executor_info"].clone());
    let sibling = json!({"task_id": {"value": "b"}, "name": "db", "discovery": {}});
    let sibling = add_volume(with(member.clone(), sibling));
    let own_port = with(
        task("a", 1, &[31000]),
        json!({"executor_id": {"value": "a"}}),
    );

    for (tasks, executors, expected) in [
        (vec![member.clone()], vec![executor.clone()], true),
        (vec![add_volume(task("a", 1, &[31000]))], vec![], false),
        (vec![member.clone()], vec![with_volume], false),
        (vec![member, sibling], vec![executor], false),
        (vec![own_port], vec![], false),
    ] {
        let (mut cluster, state) = (Cluster::default(), snapshot(&tasks, &[1, 2], &[]));
        send(&mut cluster, &with_executors(state, &executors));
        send(&mut cluster, &updated("a", "TASK_UNREACHABLE", None));
        replace(&mut cluster);
        assert_eq!(is_closed(&cluster, Check::Passed), expected, "{tasks:?}");
    }
}

#[test]
fn it_is_remembered_until_haproxy_has_shown_that_it_has_no_client() {
    let mut cluster = cluster(&[task("a", 1, &[31000])]);
    let before = cluster.now();
    send(&mut cluster, &updated("a", "TASK_UNREACHABLE", None));
    replace(&mut cluster);

    cluster.forget_unreachable(before, &Servers::new());
    cluster.forget_unreachable(cluster.now(), &[LOST.parse().unwrap()].into());
    assert!(is_closed(&cluster, Check::Passed));
    cluster.forget_unreachable(cluster.now(), &Servers::new());
    assert!(!is_closed(&cluster, Check::Passed));
}
