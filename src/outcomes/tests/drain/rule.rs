//! A drain never leaves a service with a declared count two replicas short.

use outcomes::Agent;
use outcomes::drain::{Settings, Step};
use outcomes::version::Versions;
use proto::mesos::TaskState::{TaskFailed, TaskKilled, TaskStaging};

use super::{Site, settings};

impl Site {
    /// All replicas of the first framework become old.
    pub(super) fn start_update(&mut self) {
        let now = &mut self.reading.now;
        for task in &mut now.tasks {
            task.id = format!("{}.1-0", task.id).into();
        }
        now.frameworks[0].subscribed_at = now.time;
        now.frameworks[0].versions = Some(Versions {
            current: "2".to_owned(),
            ..Versions::default()
        });
    }

    pub(super) fn fail_update(&mut self) {
        let versions = &mut self.reading.now.frameworks[0].versions;
        versions.as_mut().unwrap().has_failed = true;
    }

    pub(super) fn with_fixed_port(tasks: &str) -> Self {
        let mut site = Self::declared(tasks);
        site.hardware.fix_port();
        site
    }

    fn add_agent(&mut self, id: &'static str, connected: bool, active: bool) {
        self.reading.now.agents.push(Agent {
            id: id.into(),
            connected,
            active,
            ..Agent::default()
        });
    }
}

#[test]
fn sick_replicas_leave_first_also_from_a_later_agent() {
    let mut site = Site::declared("web@a web@a web@a web@b web@y");
    site.task(2).healthy = Some(false);
    site.task(3).healthy = Some(false);
    for number in [2, 3, 0, 1] {
        site.moves(number);
        site.refuses("a", "replicas are healthy");
        site.replace("web@z");
    }
    site.drain("a");
}

#[test]
fn a_replica_that_falls_sick_during_the_drain_moves_next() {
    let mut site = Site::declared("web@a web@a web@a");
    site.moves(0);
    site.task(2).healthy = Some(false);
    site.replace("web@z");
    site.moves(2);
}

#[test]
fn a_replica_that_never_started_is_replaced_before_the_drain_ends() {
    let mut site = Site::declared("web@a web@y");
    site.update(0, TaskStaging);
    site.task(0).has_run = false;
    site.moves(0);
    site.refuses("a", "1 of 2");
    site.replace("web@z");
    site.drain("a");
}

#[test]
fn nothing_is_killed_beside_a_sick_replica_that_stays_or_on_a_silent_agent() {
    let mut site = Site::declared("web@a web@y web@z");
    site.task(1).healthy = Some(false);
    site.refuses("a", "t1 on y fails its health check");

    let mut site = Site::declared("web@a web@a web@z");
    site.add_agent("a", false, false);
    site.refuses("a", "out of contact");
}

#[test]
fn the_drain_waits_for_room_although_a_replica_runs_elsewhere() {
    for tasks in ["web@a web@b web@y", "web@a web@a web@y"] {
        let mut site = Site::declared(tasks);
        site.hardware.set_cpus(0.5);
        site.refuses("a", "no room");
        site.hardware.set_cpus(2.0);
        site.moves(0);
    }
}

#[test]
fn a_service_on_every_machine_stays_one_short_and_holds_up_the_next_drain() {
    let mut pinned = Site::declared("proxy@a proxy@b");
    pinned.hardware.constrain("on", "a");
    pinned.hardware.constrain("on", "b");

    for mut site in [Site::with_fixed_port("proxy@a proxy@b proxy@z"), pinned] {
        site.select("a");
        site.drain("a");
        assert!(site.is_restored_after(0.0));
        assert_eq!(site.stranded().len(), 1);
        site.run_again(&[]);
        site.refuses("b", "no replacement is under way");

        site.select("a");
        assert!(site.is_restored_after(0.0));
        assert_eq!(site.stranded().len(), 1);
    }
}

#[test]
fn a_stranded_replica_needs_stable_others_but_not_the_right_to_kill() {
    let mut site = Site::with_fixed_port("proxy@a proxy@y proxy@z");
    site.run_with(Settings {
        can_kill: false,
        ..settings()
    });
    site.task(1).healthy = Some(false);
    site.refuses("a", "2 of 3");

    site.task(1).healthy = Some(true);
    assert!(site.is_restored_after(10.0));
    site.drain("a");
    assert!(site.is_restored_after(0.0));
}

#[test]
fn a_stranded_replica_also_holds_up_replicas_that_cannot_move() {
    let mut site = Site::with_fixed_port("proxy@a proxy@b proxy@b proxy@z");
    site.select("a");
    site.drain("a");
    assert!(site.is_restored_after(0.0));

    site.run_with(Settings {
        can_kill: false,
        ..settings()
    });
    site.refuses("b", "3 of 4");
}

#[test]
fn a_fixed_port_uses_the_last_free_agent_before_it_strands_a_replica() {
    let mut site = Site::with_fixed_port("proxy@a proxy@a");
    site.moves(0);
    let replacement = site.launch("proxy@z");
    site.task(replacement).healthy = None;
    site.run_again(&[]);
    site.refuses("a", "1 of 2");

    site.task(replacement).healthy = Some(true);
    assert!(site.is_restored_after(10.0));
    site.drain("a");
    assert!(site.is_restored_after(0.0));
}

#[test]
fn a_stalled_update_holds_up_a_move_but_not_a_stranded_replica() {
    let mut movable = Site::declared("web@a web@z");
    movable.start_update();
    movable.is_restored_after(60.0);
    movable.refuses("a", "has stalled");

    for has_failed in [false, true] {
        let mut site = Site::with_fixed_port("proxy@a proxy@z");
        site.start_update();
        site.refuses("a", "is in progress");
        site.is_restored_after(60.0);
        if has_failed {
            site.fail_update();
            site.refuses("a", "Roll it back");
        } else {
            site.drain("a");
        }
    }
}

#[test]
fn an_update_may_use_the_room_that_it_has_just_made_unless_it_is_stuck() {
    let mut site = Site::with_fixed_port("proxy@a proxy@z");
    site.add_agent("a", true, true);
    site.start_update();
    site.update(0, TaskKilled);
    assert_eq!(site.guard.unfinished_updates(&site.reading).len(), 1);

    site.fail_update();
    assert_eq!(site.guard.unfinished_updates(&site.reading), []);
}

#[test]
fn an_old_kill_on_an_active_agent_is_no_earlier_move() {
    let mut site = Site::declared("web@a web@y");
    site.update(0, TaskKilled);
    site.add_agent("a", true, true);
    assert!(site.is_restored_after(0.0));

    site.reading.now.agents[0].active = false;
    site.drain("a");
}

#[test]
fn another_teams_service_of_the_same_name_is_judged_apart() {
    let mut site = Site::declared("x/web@a y/web@y y/web@y");
    site.update(1, TaskFailed);
    site.task(2).healthy = None;
    site.task(2).started = site.reading.now.time;
    site.moves(0);
    site.replace("x/web@z");
    site.drain("a");
    assert!(site.is_restored_after(0.0));
}

#[test]
fn the_advised_ignore_leaves_another_teams_service_protected() {
    let mut site = Site::declared("x/web@a x/web@a y/web@a y/web@y");
    site.task(3).healthy = Some(false);
    let Step::Wait(obstacles) = site.next_step("a") else {
        panic!("the drain does not wait");
    };
    assert_eq!(obstacles.len(), 1);
    assert_eq!(obstacles[0].ignore.as_deref(), Some("web@y"));

    site.run_again(&["web@y"]);
    site.moves(0);
}

#[test]
fn a_successor_replaces_an_ended_framework_but_another_team_does_not() {
    let mut site = Site::declared("x/web@a x/web@y y/web@y");
    site.moves(0);
    site.update(1, TaskKilled);
    site.reading.now.frameworks[0].completed = true;
    site.launch("y/web@z");
    site.launch("y/web@z");
    assert!(!site.is_restored_after(10.0));
    site.refuses("a", "its framework has ended, and 0 of 2");

    for _ in 0..2 {
        let successor = site.launch("w/web@z");
        site.task(successor).declared_replicas = Some(2);
    }
    assert!(site.is_restored_after(10.0));
}

#[test]
fn no_advice_ignores_a_name_in_all_frameworks() {
    let mut site = Site::checked("x/web@a x/web@z y/web@y");
    site.task(2).healthy = None;
    site.task(2).started = site.reading.now.time;
    let Step::Wait(obstacles) = site.next_step("a") else {
        panic!("the drain does not wait");
    };
    assert_eq!(obstacles.len(), 1);
    assert_eq!(obstacles[0].ignore.as_deref(), Some("web@FRAMEWORK_ID"));

    site.run_again(&["web@y"]);
    site.drain("a");
    assert!(!site.is_restored_after(60.0));
}

#[test]
fn a_kill_by_a_health_check_is_no_earlier_move() {
    let mut site = Site::declared("broken@a");
    site.update(0, TaskKilled);
    site.task(0).healthy = Some(false);
    site.add_agent("a", true, false);
    assert!(site.is_restored_after(0.0));
    site.drain("a");
}
