//! Tasks whose ports are among their executor's resources.

use proxy_core::Cluster;
use proxy_core::selection::Problem;
use serde_json::{Value, json};

use crate::master::{
    added, cluster, launch, list_executors, pod, scheduler, selection, send, servers, snapshot,
    task, updated, with, with_executors,
};

fn start(cluster: &mut Cluster, task: Value) {
    for event in launch(task) {
        send(cluster, &event);
    }
}

#[test]
fn a_pod_is_served_at_a_declared_port_only_if_its_own_executor_holds_it() {
    let (replica, executor) = pod("a", 1, 31000);
    let sidecar = json!({"task_id": {"value": "b"}, "name": "logs"});
    let tasks = [replica.clone(), with(replica, sidecar)];
    let with_executor = |executor: Value| {
        let (mut cluster, state) = (Cluster::default(), snapshot(&tasks, &[1], &[]));
        send(&mut cluster, &with_executors(state, &[executor]));
        cluster
    };

    assert_eq!(servers(&with_executor(executor), ""), ["10.0.0.1:31000"]);
    let problem = |executor| selection(&with_executor(executor), "").problem;
    assert!(matches!(
        problem(pod("a", 1, 22).1),
        Some(Problem::NoPort(_))
    ));
    assert_eq!(problem(pod("a", 2, 31000).1), Some(Problem::ExecutorHidden));
}

#[test]
fn a_list_of_executors_says_nothing_about_a_pod_that_started_after_the_request() {
    let mut cluster = cluster(&[]);
    let ((first, executor), (second, later)) = (pod("a", 1, 31000), pod("b", 2, 31000));
    start(&mut cluster, first);
    let asked = cluster.now();
    start(&mut cluster, second);

    list_executors(&mut cluster, asked, &[executor]);
    assert_eq!(servers(&cluster, ""), ["10.0.0.1:31000"]);
    assert!(cluster.needs_executors());

    let asked = cluster.now();
    list_executors(&mut cluster, asked, &[later]);
    assert_eq!(servers(&cluster, "").len(), 2);
    assert!(!cluster.needs_executors() && !cluster.needs_snapshot());
}

#[test]
fn a_pod_stays_a_server_when_its_agent_returns_to_a_new_leader() {
    let (mut cluster, (replica, executor)) = (Cluster::default(), pod("a", 1, 31000));
    let state = snapshot(std::slice::from_ref(&replica), &[1], &[]);
    send(&mut cluster, &with_executors(state, &[executor]));
    let sidecar = json!({"task_id": {"value": "b"}, "name": "logs"});

    let returning = [added(with(replica.clone(), sidecar)), added(replica)];
    for event in [snapshot(&[], &[], &[1])].iter().chain(&returning) {
        send(&mut cluster, event);
        assert_eq!(servers(&cluster, ""), ["10.0.0.1:31000"]);
    }
}

#[test]
fn declaring_the_port_of_another_service_cuts_it_off_at_most_until_a_snapshot() {
    for is_connected in [true, false] {
        let replica = task("a", 1, &[31000]);
        let mut cluster = cluster(std::slice::from_ref(&replica));
        send(&mut cluster, &scheduler(is_connected));
        let namesake = with(
            pod("b", 1, 31000).0,
            json!({"framework_id": {"value": "F2"}}),
        );
        start(&mut cluster, namesake.clone());
        assert_eq!(servers(&cluster, "").len(), usize::from(is_connected));

        assert!(cluster.needs_snapshot());
        send(&mut cluster, &snapshot(&[replica, namesake], &[1], &[]));
        assert_eq!(servers(&cluster, ""), ["10.0.0.1:31000"]);
    }
}

#[test]
fn any_executor_beside_a_routed_replica_that_may_end_silently_calls_for_a_snapshot() {
    let (stopping, failing) = (
        updated("a", "TASK_KILLING", None),
        updated("a", "TASK_RUNNING", Some(false)),
    );
    for (service, agent, event, is_due) in [
        ("web", 1, scheduler(false), true),
        ("web", 1, stopping, true),
        ("web", 1, failing, true),
        ("web", 1, scheduler(true), false),
        ("web", 2, scheduler(false), false),
        ("payroll", 1, scheduler(false), false),
    ] {
        let mut cluster = cluster(&[with(task("a", 1, &[31000]), json!({"name": service}))]);
        send(&mut cluster, &event);
        let before = servers(&cluster, "");
        start(
            &mut cluster,
            with(pod("b", agent, 1).0, json!({"discovery": {}})),
        );
        assert_eq!(cluster.needs_snapshot(), is_due, "{service} {event}");
        assert_eq!(servers(&cluster, ""), before);
    }
}
