//! Marathon's shapes: pods, and services that declare nothing and share an agent or have volumes.

use outcomes::drain::{Pin, Settings, Step};
use proto::mesos::TaskState::{TaskFailed, TaskKilled, TaskUnreachable};

use super::{Site, settings, text};

impl Site {
    /// Each of these agents has one pod, whose tasks are a `web` and a `log`.
    fn pods(agents: &str) -> Self {
        let pods = agents.chars().map(|on| format!("web@{on} log@{on} "));
        let mut site = Self::checked(&String::from_iter(pods));
        site.want("web", agents.len());
        site.hardware.group_in_pairs();
        site
    }

    fn database(tasks: &str) -> Self {
        let mut site = Self::checked(tasks);
        site.hardware.add_volume();
        site
    }

    fn remedy(&mut self) -> &'static str {
        match self.next_step("a") {
            Step::Wait(obstacles) => obstacles[0].remedy.unwrap(),
            step => panic!("{step:?}"),
        }
    }
}

#[test]
fn pods_move_singly_and_each_waits_for_all_its_tasks() {
    let mut site = Site::pods("aa");
    assert_eq!(site.preview().movable.len(), 2);

    for main in [0, 2] {
        site.moves(main);
        site.update(main + 1, TaskKilled);
        site.launch("web@z");
        assert!(!site.is_restored_after(60.0));
        site.replace("log@z");
    }
    site.drain("a");
    assert!(site.is_restored_after(0.0));
}

#[test]
fn a_pod_needs_room_for_all_its_tasks_and_its_executor() {
    let mut site = Site::pods("ay");
    site.hardware.set_cpus(2.5);
    site.moves(0);

    let mut site = Site::pods("ay");
    site.hardware.set_cpus(2.4);
    site.drain("a");
    assert!(site.is_restored_after(0.0));
    assert_eq!(site.stranded(), [(Pin::Room, false)]);
}

#[test]
fn a_pod_with_two_counted_tasks_or_a_job_is_not_killed_singly() {
    let mut counted = Site::pods("ay");
    counted.want("log", 2);
    assert_eq!(counted.preview().not_moving.len(), 2);
    counted.drain("a");

    let mut with_job = Site::pods("ay");
    with_job.task(1).declared_job = true;
    with_job.refuses("a", "has not finished");
    with_job.has_said("task group");
}

#[test]
fn a_replica_with_a_volume_waits_while_another_is_lost() {
    for state in [TaskFailed, TaskUnreachable] {
        let mut site = Site::database("db@a db@x db@y");
        site.update(2, state);
        site.is_restored_after(1.0);
        assert!(site.guard.needs_state(&site.reading, &super::ids("a")));
        assert!(text(&site.preview().obstacles).contains("task t2 on y ended"));

        // Neither another replica's restart nor another crash is a replacement.
        site.update(1, TaskKilled);
        site.launch("db@x");
        let retry = site.launch("db@y");
        site.is_restored_after(1.0);
        site.update(retry, TaskFailed);
        site.is_restored_after(60.0);
        site.refuses("a", "has no stable replacement");

        site.launch("db@y");
        site.refuses("a", "has no stable replacement");
        site.is_restored_after(10.0);
        site.drain("a");
    }
}

#[test]
fn a_loss_holds_up_neither_a_replica_without_a_volume_nor_a_sick_one() {
    let mut plain = Site::checked("web@a web@x web@y");
    plain.update(2, TaskFailed);
    plain.drain("a");

    let mut sick = Site::database("db@a db@x db@y");
    sick.update(2, TaskFailed);
    sick.task(0).healthy = Some(false);
    sick.drain("a");

    let mut scaled_down = Site::database("db@a db@x db@y");
    scaled_down.update(2, TaskKilled);
    scaled_down.drain("a");
}

#[test]
fn the_plan_says_that_a_replica_with_a_volume_stops_and_the_drain_still_awaits_it() {
    let mut site = Site::database("db@a db@x db@y");
    let preview = site.preview();
    assert_eq!(preview.obstacles, []);
    assert!(preview.unreplaced[0].contains("stops until the undrain"));

    site.drain("a");
    assert!(!site.is_restored_after(600.0));
}

#[test]
fn the_remedy_for_the_last_replicas_never_kills_the_last_one() {
    let mut packed = Site::checked("web@a web@a");
    assert!(packed.remedy().contains("mesos task kill"));

    packed.run_with(Settings {
        can_kill: false,
        ..settings()
    });
    assert!(packed.remedy().contains("have its scheduler"));

    packed.update(1, TaskFailed);
    packed.run_again(&[]);
    assert!(packed.remedy().contains("missing replica"));
}

#[test]
fn a_shortage_names_the_missing_replica_and_not_a_crash_that_was_replaced() {
    let mut site = Site::declared("web@a web@y");
    site.update(1, TaskFailed);
    site.launch("web@y");
    site.is_restored_after(10.0);
    site.moves(0);
    site.refuses("a", "task t0 on a has ended, and no replacement");
}

#[test]
fn a_service_can_be_ignored_with_the_name_of_its_framework() {
    let mut site = Site::checked("x/web@a x/web@a y/web@b y/web@b");
    site.reading.now.frameworks[0].name = "marathon".into();
    site.run_again(&["web@marathon"]);
    site.drain("a");
    site.refuses("b", "last healthy replica");
}
