use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::*;
use crate::migrate::build::Build;
use crate::workload::Workload;

const NOTHING: [&str; 0] = [];

fn disk(id: &str, path: &str) -> Value {
    json!({ "disk": { "persistence": { "id": id }, "volume": { "container_path": path } } })
}

fn shared(id: &str, path: &str) -> Value {
    let mut volume = disk(id, path);
    volume["shared"] = json!({});
    volume
}

fn mapped(source: &str, path: &str) -> Value {
    json!({ "container_path": path, "host_path": source, "mode": "RW" })
}

fn from(source: Value, path: &str) -> Value {
    json!({ "container_path": path, "source": source, "mode": "RW" })
}

fn parent(source: &str, path: &str) -> Value {
    let source = json!({ "type": "PARENT", "path": source });
    from(
        json!({ "type": "SANDBOX_PATH", "sandbox_path": source }),
        path,
    )
}

fn driver(path: &str) -> Value {
    let name = json!({ "name": "pg" });
    from(
        json!({ "type": "DOCKER_VOLUME", "docker_volume": name }),
        path,
    )
}

fn csi(path: &str) -> Value {
    from(json!({ "type": "CSI_VOLUME" }), path)
}

fn host_source(source: &str, path: &str) -> Value {
    from(
        json!({ "type": "HOST_PATH", "host_path": { "path": source } }),
        path,
    )
}

fn mesos(volumes: &[Value]) -> Value {
    json!({ "type": "MESOS", "volumes": volumes })
}

fn image(volumes: &[Value]) -> Value {
    json!({ "type": "MESOS", "mesos": { "image": {} }, "volumes": volumes })
}

fn docker(volumes: &[Value]) -> Value {
    json!({ "type": "DOCKER", "volumes": volumes })
}

fn task(executor: &str, disks: &[Value], container: Value) -> Value {
    json!({
        "task_id": { "value": "t" },
        "executor_id": { "value": executor },
        "state": "TASK_RUNNING",
        "resources": disks,
        "container": container,
    })
}

fn executor(kind: &str, disks: &[Value], container: Value) -> Value {
    json!({
        "executor_id": { "value": "e" },
        "type": kind,
        "command": { "user": "root" },
        "resources": disks,
        "container": container,
    })
}

fn command(disks: &[Value], container: Value) -> Workload {
    Workload::example(json!([task("", disks, container)]), &[])
}

/// With the volumes of its executor, and the container of its task.
fn pod(disks: &[Value], container: Value) -> Workload {
    let tasks = json!([task("e", &[], container)]);
    Workload::example(tasks, &[executor("DEFAULT", disks, Value::Null)])
}

fn agent(origin: Origin, isolation: &str) -> Agent {
    let isolators = Isolators::parse(isolation);
    Agent {
        origin,
        running: isolators,
        next: isolators,
        ..Agent::default()
    }
}

fn posix() -> Agent {
    agent(Origin::Earlier, "posix/cpu")
}

fn linux() -> Agent {
    agent(Origin::Earlier, "filesystem/linux")
}

fn each<T>(agent: &Agent, workload: &Workload, of: impl Fn(Launch<'_>) -> Vec<T>) -> Vec<T> {
    let all = Vec::from_iter(groups(workload).into_iter().chain(ended(workload)));
    let launches = all.iter().flat_map(|group| group.launches(agent));
    launches.flat_map(of).collect()
}

/// The path and the obstacle of each volume that fails a launch.
fn refused(agent: &Agent, workload: &Workload) -> Vec<String> {
    let found = each(agent, workload, |launch| launch.refused(agent.next));
    let describe = |(volume, why): (Wanted, VolumeObstacle)| format!("{} {why:?}", volume.path);
    found.into_iter().map(describe).collect()
}

/// The path of each volume that a task lacks, and where its data is.
fn lacks(agent: &Agent, workload: &Workload) -> Vec<String> {
    let found = each(agent, workload, |launch| launch.lacks());
    let describe = |lack: Lack| format!("{}: {}", lack.volume.path, lack.place);
    found.into_iter().map(describe).collect()
}

fn causes(agent: &Agent, workload: &Workload) -> Vec<&'static str> {
    let found = each(agent, workload, |launch| launch.concerns());
    found.iter().map(|concern| concern.cause).collect()
}

#[test]
fn tasks_that_lose_nothing_are_not_named() {
    let mut read_only = mapped("/etc/ssl", "ssl");
    read_only["mode"] = json!("RO");
    let harmless = [
        read_only,
        mapped("tmp", "/tmp"),
        mapped("/srv", "/srv/"),
        mapped("/run/docker.sock", "docker.sock"),
        mapped("/dev/fuse", "fuse"),
        parent("scratch", "/scratch"),
        parent("data", "db"),
    ];
    let disks = [disk("a", "data")];
    assert_eq!(causes(&posix(), &pod(&disks, mesos(&harmless))), NOTHING);

    let in_docker = docker(&[mapped("data", "/db"), mapped("/srv", "/x"), driver("/y")]);
    let apache = agent(Origin::Apache, "posix/cpu");
    assert_eq!(causes(&apache, &command(&disks, in_docker)), NOTHING);

    let of_custom = json!([task("e", &disks, mesos(&[driver("d"), csi("c")]))]);
    let custom = Workload::example(of_custom, &[executor("CUSTOM", &[], Value::Null)]);
    assert_eq!(causes(&apache, &custom), NOTHING);
}

#[test]
fn a_path_is_refused_as_the_agent_refuses_it() {
    let cases = [
        ("db/data", mesos(&[]), ""),
        ("containers", mesos(&[]), ""),
        ("/db", mesos(&[]), "NoImage"),
        ("../db", mesos(&[]), "Outside"),
        (".", mesos(&[]), "Outside"),
        ("stdout", mesos(&[]), "Reserved"),
        ("containers/x", mesos(&[]), "Reserved"),
        ("/db", image(&[]), ""),
        ("/mnt/mesos/sandbox/db", image(&[]), ""),
        ("/mnt", image(&[]), "Reserved"),
        ("/dev/shm/db", docker(&[]), "Reserved"),
        (
            "/a:b",
            docker(&[]),
            r#"Impossible("Docker cannot mount a path with a colon")"#,
        ),
        ("/srv/db", docker(&[mapped("/x", "/srv")]), "OtherVolume"),
    ];
    for (path, container, obstacle) in cases {
        let found = refused(&linux(), &command(&[disk("a", path)], container));
        let expected = (!obstacle.is_empty()).then(|| format!("{path} {obstacle}"));
        assert_eq!(found, Vec::from_iter(expected));
    }
}

#[test]
fn of_two_volumes_that_overlap_the_inner_one_is_refused_and_has_its_data_in_the_outer_one() {
    let disks = [
        disk("inner", "./db/wal"),
        disk("outer", "db"),
        disk("beside", "dbx/wal"),
    ];
    let workload = command(&disks, Value::Null);
    assert_eq!(refused(&posix(), &workload), ["./db/wal OtherVolume"]);
    assert_eq!(lacks(&posix(), &workload), ["./db/wal: the volume 'outer'"]);

    let apache = agent(Origin::Apache, "posix/cpu");
    assert_eq!(
        lacks(&apache, &workload),
        ["./db/wal: the volume 'outer'", "dbx/wal: its sandbox"]
    );
    assert_eq!(
        causes(&apache, &workload),
        ["volume_refused", "volume_skipped"]
    );
}

#[test]
fn the_data_of_an_absolute_path_is_in_the_nearest_volume_or_the_container() {
    let disks = [disk("a", "/srv/db"), disk("b", "/db")];
    let workload = command(&disks, docker(&[mapped("/x", "/srv")]));
    assert_eq!(
        lacks(&agent(Origin::Apache, ""), &workload),
        [
            "/srv/db: the volume at '/srv'",
            "/db: its container or one of its anonymous volumes"
        ]
    );
}

#[test]
fn a_custom_executors_task_has_no_absolute_path_and_no_volume_in_docker() {
    let of = |container, of_task: &[Value]| {
        let custom = executor("CUSTOM", &[disk("own", "own")], container);
        Workload::example(json!([task("e", of_task, Value::Null)]), &[custom])
    };
    let absolute = of(image(&[]), &[disk("a", "/db")]);
    assert_eq!(refused(&linux(), &absolute), ["/db AbsoluteForTask"]);
    let in_docker = of(docker(&[]), &[disk("a", "db")]);
    assert_eq!(refused(&linux(), &in_docker), ["db TaskInDocker"]);

    let apache = agent(Origin::Apache, "");
    assert_eq!(causes(&apache, &of(docker(&[]), &[])), ["volume_skipped"]);
    assert_eq!(causes(&apache, &of(mesos(&[]), &[])), NOTHING);
}

#[test]
fn the_tasks_of_a_pod_can_have_two_volumes_at_one_path_but_not_on_apache_mesos() {
    let tasks = ["a", "b"].map(|id| task("e", &[disk(id, "data")], Value::Null));
    let workload = Workload::example(json!(tasks), &[executor("DEFAULT", &[], Value::Null)]);
    assert_eq!(causes(&linux(), &workload), NOTHING);
    assert_eq!(
        lacks(&agent(Origin::Apache, "filesystem/linux"), &workload),
        ["data: the volume 'b'", "data: the volume 'a'"]
    );
}

#[test]
fn a_pod_on_apache_mesos_lacks_the_volumes_that_its_tasks_use_without_the_isolator() {
    let disks = [disk("used", "used"), disk("idle", "idle")];
    let workload = pod(&disks, mesos(&[parent("used/a", "in")]));
    let of = |isolation| lacks(&agent(Origin::Apache, isolation), &workload);
    assert_eq!(of("posix/cpu"), ["in: its sandbox"]);
    assert_eq!(of("volume/sandbox_path"), NOTHING);
}

#[test]
fn a_pods_task_needs_mounts_for_host_paths_and_for_absolute_paths_to_lasting_data() {
    let volumes = [
        mapped("/srv/db", "host"),
        parent("data", "/db"),
        parent("data", "linked"),
        mapped("linked/pg", "/pg"),
    ];
    let workload = pod(&[disk("a", "data")], mesos(&volumes));
    let needs_mounts = |path| format!("{path} NeedsIsolator(\"filesystem/linux\")");
    assert_eq!(
        refused(&posix(), &workload),
        ["host", "/db", "/pg"].map(needs_mounts)
    );
    assert_eq!(causes(&linux(), &workload), NOTHING);

    // The isolator that the operator adds gives the next launch other directories.
    let repaired = Agent {
        next: linux().next,
        ..posix()
    };
    assert_eq!(causes(&repaired, &workload), ["volume_skipped"; 3]);
}

#[test]
fn drivers_and_plugins_need_their_isolators_in_commands_and_pods() {
    let container = mesos(&[driver("d"), csi("c")]);
    let both = agent(Origin::Earlier, "filesystem/linux,docker/volume,volume/csi");
    for workload in [command(&[], container.clone()), pod(&[], container)] {
        assert_eq!(
            refused(&linux(), &workload),
            [
                "d NeedsIsolator(\"docker/volume\")",
                "c NeedsIsolator(\"volume/csi\")"
            ]
        );
        assert_eq!(causes(&both, &workload), NOTHING);
        assert_eq!(causes(&Agent::default(), &workload), NOTHING);
    }
}

#[test]
fn no_sandbox_path_leads_into_a_mount_that_only_one_container_sees() {
    let host = mapped("/srv", "host");
    let tasks = json!([task("e", &[], mesos(&[parent("host/db", "db")]))]);
    let of_pod = executor("DEFAULT", &[], mesos(std::slice::from_ref(&host)));
    let workload = Workload::example(tasks, &[of_pod]);
    assert_eq!(refused(&linux(), &workload), ["db Indirect"]);

    let volumes = [host, mapped("host", "/db")];
    assert_eq!(
        refused(&linux(), &command(&[], image(&volumes))),
        ["/db Indirect"]
    );
    assert_eq!(refused(&linux(), &command(&[], mesos(&volumes))), NOTHING);
}

#[test]
fn a_docker_task_gets_its_host_path_source_from_now_on_and_no_csi_volume() {
    let mut container = docker(&[host_source("/srv", "/db"), csi("/c")]);
    let workload = command(&[], container.clone());
    assert_eq!(
        causes(&posix(), &workload),
        ["volume_refused", "volume_skipped"]
    );
    assert_eq!(
        causes(&agent(Origin::Current, ""), &workload),
        ["volume_refused"]
    );

    container["docker"] = json!({ "parameters": [{ "key": "volume", "value": "/srv:/db" }] });
    assert_eq!(
        causes(&posix(), &command(&[], container)),
        ["volume_refused"]
    );
}

#[test]
fn another_user_cannot_write_to_a_shared_volume_or_beside_a_second_user() {
    let of = |origin, volume: Value, users: &[&str]| {
        let member = |user| {
            let mut member = task("e", &[], mesos(&[parent("data", "data")]));
            member["user"] = json!(user);
            member
        };
        let tasks = Vec::from_iter(users.iter().map(member));
        let pod = Workload::example(json!(tasks), &[executor("DEFAULT", &[volume], Value::Null)]);
        causes(&agent(origin, "posix/cpu"), &pod)
    };
    assert_eq!(of(Origin::Current, disk("a", "data"), &["db"]), NOTHING);
    assert_eq!(of(Origin::Current, shared("a", "data"), &["root"]), NOTHING);
    assert_eq!(
        of(Origin::Current, shared("a", "data"), &["db"]),
        ["pod_users"]
    );
    assert_eq!(
        of(Origin::Current, disk("a", "data"), &["db", "root"]),
        ["pod_users"]
    );
    assert_eq!(
        of(Origin::Earlier, disk("a", "data"), &["db"]),
        ["volume_skipped"]
    );
}

#[test]
fn without_the_guard_the_launch_does_not_fail_and_the_data_is_not_kept() {
    let lenient = Agent {
        is_guarded: Agent::is_guarded_with(Some("check_user,lasting_volumes")),
        ..posix()
    };
    let workload = command(&[disk("a", "/db")], Value::Null);
    assert_eq!(causes(&lenient, &workload), ["volume_not_kept"]);
}

#[test]
fn a_volume_in_the_agents_container_is_refused_although_its_task_has_it() {
    let local = Local {
        keeps_data: |_| true,
        in_agents_container: BTreeSet::from([("/disk".to_owned(), "a".to_owned())]),
    };
    let agent = Agent {
        local: Some(local),
        ..posix()
    };
    let mut on_disk = disk("a", "data");
    on_disk["disk"]["source"] = json!({ "path": { "root": "/disk" } });

    let workload = command(&[on_disk, disk("a", "other")], Value::Null);
    assert_eq!(
        refused(&agent, &workload),
        ["data InAgentsContainer(\"/disk\")"]
    );
    assert_eq!(lacks(&agent, &workload), NOTHING);
}

#[test]
fn an_ended_task_has_nothing_to_save_but_its_next_launch_can_fail() {
    let mut job = task("", &[disk("a", "db/data"), disk("b", "/db")], Value::Null);
    job["state"] = json!("TASK_FINISHED");
    let workload = Workload::example(json!([job]), &[]);
    assert_eq!(
        causes(&agent(Origin::Apache, ""), &workload),
        ["volume_refused"]
    );
}

#[test]
fn the_executor_that_an_agent_has_generated_for_a_task_is_not_named_beside_it() {
    let mut generated = executor("", &[], mesos(&[driver("d")]));
    generated["executor_id"]["value"] = json!("t");
    let tasks = json!([task("", &[], mesos(&[driver("d")]))]);
    let workload = Workload::example(tasks, &[generated]);
    assert_eq!(causes(&linux(), &workload), ["volume_refused"]);
}

#[test]
fn a_release_of_ours_that_hides_its_number_counts_as_an_earlier_one() {
    let of = |release: Option<&str>| {
        Origin::of(&Build::Ours {
            release: release.map(str::to_owned),
            commit: None,
        })
    };
    assert_eq!(
        [Some("0.10.0"), None, Some("0.11.0"), Some("1.0.0")].map(of),
        [
            Origin::Earlier,
            Origin::Earlier,
            Origin::Current,
            Origin::Current
        ]
    );
}

#[test]
fn the_mode_ro_concerns_only_a_task_that_can_write_now() {
    let mut own = disk("a", "data");
    own["disk"]["volume"]["mode"] = json!("RO");
    let mut entrance = parent("data", "seen");
    entrance["mode"] = json!("RO");
    let count = |agent: &Agent, workload: &Workload| {
        each(agent, workload, |launch| read_only::protected(&launch)).len()
    };

    let reader = pod(&[disk("a", "data")], mesos(&[entrance]));
    for workload in [command(&[own.clone()], Value::Null), reader] {
        let current = agent(Origin::Current, "posix/cpu");
        let found = [posix(), linux(), current].map(|agent| count(&agent, &workload));
        assert_eq!(found, [1, 0, 0]);
    }
    let mut to_itself = mapped("/srv", "/srv");
    to_itself["mode"] = json!("RO");
    let found = [mesos, image].map(|kind| command(&[], kind(&[to_itself.clone()])));
    assert_eq!(found.map(|workload| count(&linux(), &workload)), [1, 0]);
    assert_eq!(count(&posix(), &command(&[own], docker(&[]))), 0);
    assert_eq!(count(&posix(), &command(&[disk("a", "x")], Value::Null)), 0);
}

#[test]
fn a_drivers_volume_must_not_cover_one_of_the_host() {
    let agent = agent(Origin::Earlier, "filesystem/linux,docker/volume");
    let of = |path| command(&[], mesos(&[driver("a"), mapped("/srv", path)]));
    assert_eq!(refused(&agent, &of("a/b")), ["a/b OtherVolume"]);
    assert_eq!(refused(&agent, &of("ab")), NOTHING);
}

#[test]
fn a_reader_is_not_told_to_save_its_writes() {
    let mut entrance = parent("data", "seen");
    entrance["mode"] = json!("RO");
    let apache = agent(Origin::Apache, "posix/cpu");
    let of = |volumes: &[Value]| causes(&apache, &pod(&[disk("a", "data")], mesos(volumes)));

    assert_eq!(of(std::slice::from_ref(&entrance)), ["read_only_volume"]);
    assert!(of(&[entrance, parent("data/out", "out")]).contains(&"volume_skipped"));
}

#[test]
fn an_added_isolator_takes_an_ephemeral_volume_from_another_user_unless_it_gets_a_group() {
    let of = |user: &str, has_volume_groups| {
        let mut member = task("e", &[], mesos(&[parent("volumes/v", "out")]));
        member["user"] = json!(user);
        let pod = Workload::example(json!([member]), &[executor("DEFAULT", &[], Value::Null)]);
        let repaired = Agent {
            next: linux().next,
            has_volume_groups,
            ..posix()
        };
        assert_eq!(causes(&posix(), &pod), NOTHING);
        causes(&repaired, &pod)
    };
    assert_eq!(of("db", false), ["pod_users"]);
    assert_eq!(of("db", true), NOTHING);
    assert_eq!(of("root", false), NOTHING);
}

#[test]
fn a_read_only_path_around_another_volume_concerns_every_release() {
    let mut outer = mapped("/srv", "/srv");
    outer["mode"] = json!("RO");
    let current = agent(Origin::Current, "filesystem/linux");
    let of = |path| {
        causes(
            &current,
            &command(&[], mesos(&[outer.clone(), mapped("/x", path)])),
        )
    };
    assert_eq!(of("/srv/logs"), ["read_only_volume"]);
    assert_eq!(of("/logs"), NOTHING);
}
