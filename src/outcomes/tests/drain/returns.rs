//! Which replicas an undrain of `a` waits for.

use outcomes::Agent;
use outcomes::drain::Pin;
use proto::mesos::TaskState::{TaskFailed, TaskFinished, TaskKilled};

use super::{Site, text};

impl Site {
    pub(super) fn undrain(&mut self) {
        self.reading.now.time += 300.0;
        self.wait_again();

        self.reading.draining.clear();
        self.reading.now.agents = vec![Agent {
            id: "a".into(),
            hostname: "a".into(),
            connected: true,
            active: true,
            ..Agent::default()
        }];
    }

    fn wait_again(&mut self) {
        self.select("a");
        let state = self.hardware.state(&self.reading.now);
        self.guard.expect_returns(&self.reading, &state);
    }

    /// Takes a reading before and after this many seconds.
    pub(super) fn lacks_after(&mut self, seconds: f64) -> String {
        self.guard.not_returned(&self.reading);
        self.reading.now.time += seconds;
        self.reading.elapsed += seconds;
        text(&self.guard.not_returned(&self.reading))
    }
}

#[test]
fn a_replica_that_cannot_move_must_be_stable_on_its_agent_again() {
    for pin in [Pin::Volume, Pin::Labels, Pin::Room] {
        for tasks in ["db@a", "db@a db@x db@y"] {
            let mut site = Site::pinned(tasks, pin);
            site.drain_without_guard("a");
            site.undrain();
            assert!(site.lacks_after(60.0).contains("task t0 on a has ended"));

            site.launch("db@a");
            assert!(site.lacks_after(9.0).contains("must stay healthy"));
            assert_eq!(site.lacks_after(1.0), "");
        }
    }
}

#[test]
fn a_replica_that_crashes_after_the_undrain_is_missed_also_by_a_second_run() {
    let mut unlabeled = Site::checked("db@a");
    unlabeled.hardware.add_volume();

    for mut site in [Site::pinned("db@a", Pin::Volume), unlabeled] {
        site.drain_without_guard("a");
        site.undrain();
        let relaunch = site.launch("db@a");
        site.lacks_after(1.0);
        site.update(relaunch, TaskFailed);
        assert!(site.lacks_after(60.0).contains("ended with TASK_FAILED"));

        site.wait_again();
        assert!(site.lacks_after(60.0).contains("ended with TASK_FAILED"));
    }
}

#[test]
fn another_service_that_exits_after_the_undrain_hides_no_replica_from_a_second_run() {
    let mut site = Site::pinned("db@a web@x", Pin::Volume);
    site.drain_without_guard("a");
    site.undrain();
    let other = site.launch("web@a");
    site.task(other).has_health_check = true;
    site.lacks_after(1.0);
    site.update(other, TaskFinished);

    site.wait_again();
    assert!(site.lacks_after(60.0).contains("task t0 on a has ended"));
}

#[test]
fn kills_that_were_reported_as_finished_hide_no_replica_from_a_second_run() {
    let mut site = Site::pinned("db@a db@a worker@a", Pin::Volume);
    site.reading.draining.insert("a".to_owned());
    (0..3).for_each(|task| site.update(task, TaskFinished));
    site.undrain();

    // One replica of each service returns, exits with 0 and is replaced.
    for service in ["db@a", "worker@a"] {
        let relaunch = site.launch(service);
        site.lacks_after(1.0);
        site.update(relaunch, TaskFinished);
        site.lacks_after(1.0);
        site.launch(service);
    }

    site.wait_again();
    assert!(site.lacks_after(60.0).contains("1 of 2 replicas"));
    site.launch("db@a");
    assert_eq!(site.lacks_after(10.0), "");
}

#[test]
fn a_replica_without_a_count_that_has_finished_twice_is_awaited_once() {
    let mut site = Site::checked("db@a");
    site.hardware.add_volume();
    site.update(0, TaskFinished);
    site.undrain();
    let relaunch = site.launch("db@a");
    site.lacks_after(1.0);
    site.update(relaunch, TaskFinished);

    site.wait_again();
    assert!(site.lacks_after(1.0).contains("0 of 1 replicas"));
    site.launch("db@a");
    assert_eq!(site.lacks_after(10.0), "");
}

#[test]
fn a_launch_before_a_failed_canary_hides_no_replica_from_a_second_run() {
    let mut site = Site::pinned("db@a", Pin::Volume);
    site.drain_without_guard("a");
    site.undrain();
    let canary = site.launch("other/canary@a");
    site.update(canary, TaskFailed);
    site.reading.now.agents[0].active = false;

    site.wait_again();
    site.reading.now.agents[0].active = true;
    assert!(site.lacks_after(60.0).contains("task t0 on a has ended"));
}

#[test]
fn trouble_on_other_agents_is_ignored() {
    let mut site = Site::pinned("db@a db@x db@y broken@x", Pin::Volume);
    site.drain_without_guard("a");
    site.undrain();
    site.task(1).healthy = Some(false);
    site.update(2, TaskFailed);
    site.update(3, TaskFailed);

    site.launch("db@a");
    assert_eq!(site.lacks_after(10.0), "");
}

#[test]
fn a_replica_that_can_run_elsewhere_is_not_awaited() {
    let mut site = Site::declared("web@a web@y");
    site.drain_without_guard("a");
    site.undrain();
    assert_eq!(site.lacks_after(0.0), "");
}

#[test]
fn a_service_that_ended_before_the_latest_drain_is_not_awaited() {
    let mut site = Site::pinned("typo@a", Pin::Labels);
    site.drain_without_guard("a");
    let relaunch = site.launch("typo@a");
    site.reading.now.time += 100.0;
    site.update(relaunch, TaskFailed);

    site.drain_without_guard("a");
    site.undrain();
    assert_eq!(site.lacks_after(0.0), "");
}

#[test]
fn a_service_that_is_scaled_down_or_removed_is_no_longer_awaited() {
    let changes: [fn(&mut Site); 3] = [
        |site| site.want("db", 1),
        |site| site.reading.now.frameworks[0].completed = true,
        |site| {
            site.reading.now.frameworks[0].declared_replicas.clear();
            site.update(1, TaskKilled);
        },
    ];
    for change in changes {
        let mut site = Site::pinned("db@a db@x", Pin::Volume);
        site.drain_without_guard("a");
        site.undrain();
        assert_ne!(site.lacks_after(1.0), "");
        change(&mut site);
        assert_eq!(site.lacks_after(0.0), "");
    }
}

#[test]
fn a_new_leader_that_knows_nothing_yet_ends_no_wait() {
    let mut site = Site::pinned("db@a", Pin::Volume);
    site.drain_without_guard("a");
    site.undrain();

    site.reading.now.tasks.clear();
    site.reading.now.frameworks.clear();
    assert!(site.lacks_after(60.0).contains("0 of 1"));

    site.reading.now.agents.clear();
    assert!(site.lacks_after(0.0).contains("agent a"));
}
