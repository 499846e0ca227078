use proxy_core::haproxy::{Check, Checks};
use proxy_core::selection::{Problem, select};
use proxy_core::{AgentState, Cluster};
use serde_json::json;

use crate::master::{
    added, cluster, framework, launch, listed, route, scheduler, selection, send, servers,
    snapshot, task, updated, with,
};

fn two_replicas() -> Cluster {
    cluster(&[task("a", 1, &[31000]), task("b", 2, &[31000])])
}

fn problem(cluster: &Cluster, keys: &str) -> Option<Problem> {
    selection(cluster, keys).problem
}

#[test]
fn a_replica_is_a_server_only_once_it_has_passed_its_check() {
    let staging = json!({"state": "TASK_STAGING", "statuses": []});
    let mut cluster = cluster(&[with(task("a", 1, &[31000]), staging)]);
    for (state, healthy, count) in [
        ("TASK_RUNNING", None, 0),
        ("TASK_RUNNING", Some(false), 0),
        ("TASK_RUNNING", Some(true), 1),
        ("TASK_OF_A_FORK", None, 0),
    ] {
        send(&mut cluster, &updated("a", state, healthy));
        assert_eq!(servers(&cluster, "").len(), count, "{state} {healthy:?}");
    }
}

#[test]
fn a_stopping_replica_is_the_last_resort_unless_it_was_unhealthy() {
    let mut cluster = two_replicas();
    send(&mut cluster, &updated("a", "TASK_KILLING", None));
    assert_eq!(servers(&cluster, ""), ["10.0.0.2:31000"]);

    send(&mut cluster, &updated("b", "TASK_RUNNING", Some(false)));
    send(&mut cluster, &updated("b", "TASK_KILLING", None));
    assert_eq!(servers(&cluster, ""), ["10.0.0.1:31000"]);
    assert_eq!(problem(&cluster, ""), Some(Problem::LastResort));

    send(&mut cluster, &updated("a", "TASK_KILLED", None));
    assert_eq!(problem(&cluster, ""), Some(Problem::NoneHealthy));
}

#[test]
fn a_replica_on_a_disconnected_or_draining_agent_is_the_last_resort() {
    for state in [AgentState::Disconnected, AgentState::Draining] {
        let mut cluster = two_replicas();
        cluster.set_agents(&[listed(1, state), listed(2, AgentState::Connected)]);
        assert_eq!(servers(&cluster, ""), ["10.0.0.2:31000"]);

        send(&mut cluster, &updated("b", "TASK_FAILED", None));
        assert_eq!(servers(&cluster, ""), ["10.0.0.1:31000"]);
    }
}

#[test]
fn namesakes_in_another_role_without_ports_or_as_jobs_do_not_count() {
    let other = |id, ports| with(task(id, 2, ports), json!({"framework_id": {"value": "F2"}}));
    let mut of_other_role = other("b", &[31000]);
    of_other_role["resources"][0]["allocation_info"]["role"] = "shop/dev".into();
    let job = json!({"labels": {"labels": [{"key": "mesos.job", "value": "true"}]}});

    let namesakes = [of_other_role, other("c", &[]), with(other("d", &[1]), job)];
    let cluster = cluster(&[&namesakes[..], &[task("a", 1, &[31000])]].concat());
    assert_eq!(servers(&cluster, ""), ["10.0.0.1:31000"]);
}

#[test]
fn of_two_frameworks_only_the_named_one_is_served() {
    let namesake = json!({"framework_id": {"value": "F2"}});
    let mut cluster = cluster(&[task("a", 1, &[1]), with(task("a", 2, &[2]), namesake)]);
    let both = ["marathon (F1)", "web (F2)"].map(String::from).to_vec();
    assert!(servers(&cluster, "").is_empty());
    assert_eq!(
        problem(&cluster, ""),
        Some(Problem::SeveralFrameworks(both))
    );
    assert_eq!(servers(&cluster, "framework = 'web'"), ["10.0.0.2:2"]);

    let renamed = |name| json!({"framework_updated": {"framework": framework("F2", name)}});
    send(&mut cluster, &renamed("marathon"));
    assert!(servers(&cluster, "framework = 'marathon'").is_empty());
    send(&mut cluster, &renamed("F1"));
    assert_eq!(servers(&cluster, "framework = 'F1'"), ["10.0.0.1:1"]);

    let removed = json!({"framework_removed": framework("F1", "marathon")});
    send(&mut cluster, &removed);
    assert_eq!(servers(&cluster, ""), ["10.0.0.2:2"]);
}

#[test]
fn a_port_is_chosen_by_name_or_position_and_only_among_those_that_the_task_holds() {
    let declared = json!({
        "discovery": {"ports": {"ports": [
            {"number": 31003, "name": "dns", "protocol": "udp"},
            {"number": 31003, "name": "dns", "protocol": "tcp"},
            {"number": "31001", "name": "http"},
            {"number": 22, "name": "ssh"},
            {"number": 31004, "name": "statsd", "protocol": "udp"},
        ]}},
        "container": {"docker": {"port_mappings": [{"host_port": 31001, "container_port": 80}]}},
    });
    let cluster = cluster(&[with(task("a", 1, &[31001, 31002, 31003, 31004]), declared)]);

    let found = [
        ("0", 31003),
        ("1", 31001),
        ("4", 31002),
        ("'http'", 31001),
        ("'80/tcp'", 31001),
    ];
    for (choice, port) in found {
        let keys = format!("port = {choice}");
        assert_eq!(servers(&cluster, &keys), [format!("10.0.0.1:{port}")]);
    }
    for choice in ["2", "3", "5", "'ssh'", "'statsd'", "'other'"] {
        let keys = format!("port = {choice}");
        assert!(servers(&cluster, &keys).is_empty(), "{choice}");
        assert!(matches!(problem(&cluster, &keys), Some(Problem::NoPort(_))));
    }
}

#[test]
fn a_replica_on_a_recovering_agent_stays_until_a_snapshot_lacks_both() {
    let mut cluster = two_replicas();
    send(&mut cluster, &snapshot(&[], &[], &[1, 2]));
    assert_eq!(servers(&cluster, "framework = 'marathon'").len(), 2);

    // The list of agents overtakes the event of one task. The other task has ended.
    let connected = [1, 2].map(|agent| listed(agent, AgentState::Connected));
    cluster.set_agents(&connected);
    assert!(!cluster.needs_snapshot());
    send(&mut cluster, &added(task("a", 1, &[31000])));
    cluster.set_agents(&connected);
    assert_eq!(servers(&cluster, "").len(), 2);

    assert!(cluster.needs_snapshot());
    let state = snapshot(&[task("a", 1, &[31000])], &[1, 2], &[]);
    send(&mut cluster, &state);
    assert_eq!(servers(&cluster, ""), ["10.0.0.1:31000"]);
    assert!(!cluster.needs_snapshot());
}

#[test]
fn a_kept_server_goes_when_a_new_agent_on_its_machine_reuses_the_port() {
    let mut cluster = two_replicas();
    send(&mut cluster, &snapshot(&[], &[], &[1, 2]));

    let agent = json!({"agent_info": {"id": {"value": "3"}}, "pid": "slave(1)@10.0.0.1:5051"});
    send(&mut cluster, &json!({"agent_added": {"agent": agent}}));
    let stranger = with(task("c", 3, &[31000]), json!({"name": "payroll"}));
    send(&mut cluster, &added(stranger));
    assert_eq!(servers(&cluster, ""), ["10.0.0.2:31000"]);
}

#[test]
fn a_replica_that_was_healthy_is_the_last_resort_after_a_failed_check() {
    let mut cluster = two_replicas();
    send(&mut cluster, &updated("a", "TASK_RUNNING", Some(false)));
    assert_eq!(servers(&cluster, ""), ["10.0.0.2:31000"]);

    // The master keeps only the last status TASK_RUNNING.
    let failing = json!({"statuses": [{"state": "TASK_RUNNING", "healthy": false}]});
    let tasks = [with(task("a", 1, &[31000]), failing)];
    send(&mut cluster, &snapshot(&tasks, &[1, 2], &[]));
    assert_eq!(servers(&cluster, ""), ["10.0.0.1:31000"]);
    assert_eq!(problem(&cluster, ""), Some(Problem::LastResort));
}

#[test]
fn a_failed_first_check_is_old_news_only_while_the_scheduler_is_away() {
    let failing = json!({"statuses": [{"state": "TASK_RUNNING", "healthy": false}]});
    let mut cluster = cluster(&[with(task("a", 1, &[31000]), failing)]);
    send(&mut cluster, &scheduler(false));
    assert_eq!(servers(&cluster, ""), ["10.0.0.1:31000"]);
    send(&mut cluster, &scheduler(true));
    assert_eq!(problem(&cluster, ""), Some(Problem::NoneHealthy));
}

#[test]
fn a_server_that_is_down_does_not_displace_the_last_resort() {
    let mut cluster = two_replicas();
    send(&mut cluster, &updated("a", "TASK_KILLING", None));
    for (check, count) in [
        (Check::Passed, 1),
        (Check::Refused, 2),
        (Check::Unanswered, 2),
    ] {
        let checks = Checks([("10.0.0.2:31000".parse().unwrap(), check)].into());
        let selection = select(&cluster, &[route("")], &checks).remove(0);
        assert_eq!(selection.servers.len(), count, "{check:?}");
    }
}

#[test]
fn a_task_whose_port_was_taken_does_not_return_when_the_taker_goes() {
    let mut cluster = two_replicas();
    let [staging, _] = launch(with(task("c", 1, &[31000]), json!({"name": "payroll"})));
    for event in [staging, updated("c", "TASK_UNREACHABLE", None)] {
        send(&mut cluster, &event);
        assert_eq!(servers(&cluster, ""), ["10.0.0.2:31000"]);
    }
}

#[test]
fn a_server_that_has_refused_returns_only_when_a_master_lists_it() {
    let mut cluster = cluster(&[task("a", 1, &[31000, 31001])]);
    cluster.note_refusal("10.0.0.1:31000".parse().unwrap());
    assert_eq!(servers(&cluster, "port = 1"), ["10.0.0.1:31001"]);
    assert!(cluster.needs_snapshot());

    send(&mut cluster, &snapshot(&[], &[], &[1]));
    assert!(servers(&cluster, "").is_empty());
    send(&mut cluster, &added(task("a", 1, &[31000, 31001])));
    assert_eq!(servers(&cluster, ""), ["10.0.0.1:31000"]);
}
