//! A service `log` that has a replica on each machine.

use outcomes::{Agent, services};

use super::Site;

impl Site {
    fn per_host(tasks: &str) -> Self {
        let mut site = Self::declared(tasks);
        site.reading.now.frameworks[0].is_per_host = true;
        site.select("a");
        site
    }

    fn disconnect(&mut self, agent: &'static str) {
        self.reading.now.agents.push(Agent {
            id: agent.into(),
            ..Agent::default()
        });
    }

    fn problems(&self) -> String {
        services(&self.reading.now)[0].problems.join("; ")
    }
}

#[test]
fn its_replica_stops_after_all_moves_and_is_not_awaited() {
    let mut site = Site::per_host("log@a log@b log@z x/web@a x/web@z");
    site.moves(3);
    site.replace("x/web@z");
    site.drain("a");
    assert!(site.is_restored_after(0.0));
    assert_eq!(site.stranded(), []);

    // The next machine need not wait for the first one.
    site.want("log", 2);
    site.select("b");
    site.drain("b");
}

#[test]
fn an_absent_machine_is_no_missing_replica_and_hides_no_full_one() {
    let mut site = Site::per_host("log@a log@b log@z");
    site.disconnect("b");
    site.refuses("a", "2 of 3 replicas");
    assert!(site.problems().contains("1 has not been launched"));

    site.want("log", 2);
    assert_eq!(site.problems(), "");
    site.drain("a");
}

#[test]
fn a_sick_replica_holds_up_only_the_drain_of_another_machine() {
    let mut site = Site::per_host("log@a log@b log@z");
    site.task(1).healthy = Some(false);
    site.refuses("a", "fails its health check");
    site.select("b");
    site.drain("b");
}

#[test]
fn the_last_of_several_replicas_is_protected_and_an_only_one_is_not() {
    let mut site = Site::per_host("log@a log@b");
    site.select("ab");
    site.refuses("a", "its last replica");

    site.want("log", 1);
    site.select("a");
    site.disconnect("b");
    site.refuses("a", "its last replica");

    Site::per_host("log@a").drain("a");
}

#[test]
fn an_undrain_waits_for_the_replica_before_the_count_has_risen() {
    for (tasks, others) in [("log@a log@z", 1), ("log@a", 0)] {
        let mut site = Site::per_host(tasks);
        site.drain("a");
        site.want("log", others);
        site.undrain();
        assert!(site.lacks_after(60.0).contains("task t0 on a has ended"));

        site.launch("log@a");
        assert_eq!(site.lacks_after(10.0), "");
    }
}

#[test]
fn a_failed_update_holds_up_a_drain_and_a_stalled_one_does_not() {
    let mut site = Site::per_host("log@a log@z");
    site.start_update();
    site.refuses("a", "is in progress");

    site.is_restored_after(60.0);
    site.fail_update();
    site.refuses("a", "has failed");

    let versions = site.reading.now.frameworks[0].versions.as_mut();
    versions.unwrap().has_failed = false;
    site.drain("a");
}

#[test]
fn an_undrain_of_several_machines_waits_for_each_whenever_it_was_drained() {
    let mut site = Site::per_host("log@a log@c");
    site.drain_without_guard("a");
    site.launch("log@b");
    site.drain_without_guard("b");
    site.select("abc");
    let state = site.hardware.state(&site.reading.now);
    site.guard.expect_returns(&site.reading, &state);
    site.reading.draining.clear();

    site.launch("log@a");
    assert!(site.lacks_after(10.0).contains("1 of 2 replicas"));
    site.launch("log@b");
    assert!(!site.lacks_after(10.0).contains("service log"));
}
