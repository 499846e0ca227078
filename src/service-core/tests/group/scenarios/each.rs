//! A service with `replicas = "each"`.

use proto::mesos::v1::TaskState;
use service_core::scheduler::{Goal, Update, Wait};

use super::script::scenario;
use super::started;
use crate::cluster::Standing;
use crate::host::Team;
use crate::seeds;
use crate::world::{FOR_EVER, seconds};

fn published(web: &Team) -> usize {
    web.published_count(&web.world()).unwrap()
}

fn run_until_count(web: &mut Team, program: &str, count: usize) {
    for _ in 0..200 {
        if web.count(program) == count {
            return;
        }
        web.run(1);
    }
    panic!("{count} replicas of {program} never run");
}

#[test]
fn each_active_machine_gets_one_replica_also_if_it_joins_later() {
    let mut web = started(Goal::Each, 3);
    assert_eq!((web.placement(), published(&web)), (vec![1; 3], 3));

    web.world().add_agent(4, "r1");
    web.run(10);
    assert_eq!((web.placement(), published(&web)), (vec![1; 4], 4));
    assert!(web.is_idle());
}

#[test]
fn a_full_machine_is_wanted_and_an_absent_one_is_not() {
    let mut web = scenario(Goal::Each, 4, 1);
    web.world().capacity[0] = 0;
    web.run(20);
    assert_eq!((web.placement(), published(&web)), (vec![0, 1, 1, 1], 4));
    assert!(matches!(web.scheduler().wait(), Some(Wait::Hosts(hosts)) if hosts == ["node0"]));

    web.world().drain(1, FOR_EVER);
    web.set_link(2, Standing::Disconnected);
    web.world().capacity[0] = 1;
    web.run(10);
    assert_eq!((published(&web), web.launches()), (2, 4));
    assert!(web.scheduler().wait().is_none());
}

#[test]
fn deactivation_kills_none_and_an_update_keeps_that_replica_until_the_reactivation() {
    let mut web = started(Goal::Each, 3);
    web.world().deactivated.insert(0);
    web.run(60);
    assert_eq!((web.kills(), published(&web)), (0, 3));

    web.update_to("-- v2");
    web.run(120);
    assert_eq!((web.count("v1"), web.count("v2")), (1, 2));

    web.world().deactivated.clear();
    web.run(60);
    assert_eq!((web.count("v2"), web.launches()), (3, 6));
}

#[test]
fn an_update_skips_an_absent_machine_and_waits_for_a_full_one() {
    for standing in [Standing::Disconnected, Standing::Unreachable] {
        let mut web = started(Goal::Each, 3);
        web.set_link(0, standing);
        web.update_to("--port 80 -- v2");
        web.run(90);
        assert_eq!((web.count("v1"), web.count("v2")), (1, 2));
        web.heal();
        assert_eq!((web.count("v2"), web.launches()), (3, 6));
    }

    let mut web = started(Goal::Each, 2);
    web.world().add_agent(0, "r1");
    web.update_to("-- v2");
    web.run(90);
    assert_eq!(web.kills(), 0);
}

#[test]
fn a_change_of_on_ends_the_other_replicas_unless_it_matches_nothing() {
    let mut web = started(Goal::Each, 4);
    web.update_to("--on rack:typo -- v1");
    web.run(120);
    assert_eq!(web.kills(), 0);

    web.update_to("--on rack:r1 -- v1");
    web.run(180);
    assert_eq!((web.placement(), published(&web)), (vec![0, 0, 1, 1], 2));
    assert!(web.is_idle());
}

#[test]
fn a_version_that_crashes_or_does_not_fit_costs_at_most_one_machine() {
    for (options, old) in [("-- hopeless", 2), ("--mem 1024 -- v2", 3)] {
        let mut web = started(Goal::Each, 3);
        web.update_to(options);
        web.run(200);
        assert_eq!(web.count("v1"), old);
    }
}

#[test]
fn after_a_failed_update_an_undrained_machine_gets_its_old_version_back() {
    let mut web = started(Goal::Each, 3);
    // Only this machine gets the new version, and its own replica is restored afterwards.
    web.crash_one("v1");
    web.reload("-- hopeless");
    web.run(90);
    let state = web.scheduler().update_state();
    assert_eq!((state, web.count("v1")), (Update::Failed, 3));

    let until = web.world().now + seconds(60);
    web.world().drain(1, until);
    web.run(90);
    assert_eq!(web.count("v1"), 3);
}

#[test]
fn a_version_that_cuts_machines_off_fails_its_update_at_the_second() {
    let mut web = started(Goal::Each, 4);
    web.update_to("-- v2");
    for lost in 1..=2 {
        run_until_count(&mut web, "v2", lost);
        let agent = web.world().replicas.last().unwrap().agent;
        web.set_link(agent, Standing::Disconnected);
        web.run(60);
        assert_eq!(web.count("v2"), lost);
        web.set_link(agent, Standing::Unreachable);
    }
    web.run(60);
    let state = web.scheduler().update_state();
    assert_eq!((state, web.count("v1")), (Update::Failed, 2));
}

#[test]
fn a_change_from_a_count_spreads_the_replicas_and_restarts_none() {
    let mut web = started(Goal::Replicas(3), 1);
    web.world().add_agent(4, "r0");
    web.goal = Goal::Each;
    web.update_to("-- v1");
    web.run(40);
    assert_eq!((web.placement(), web.launches()), (vec![1, 1], 4));
}

#[test]
fn an_agent_that_returns_late_to_a_new_leader_gets_no_second_replica() {
    for seconds in [10, 100, 200] {
        let mut web = started(Goal::Each, 3);
        // The full machine keeps the offers on.
        web.world().add_agent(0, "r1");
        web.fail_over();
        web.set_link(3, Standing::Connected);
        web.run(seconds);
        web.heal();
        assert_eq!((web.launches(), web.kills()), (3, 0));
    }
}

#[test]
fn a_broken_machine_gets_its_replica_no_faster_than_the_backoff_and_no_other_does() {
    let mut web = started(Goal::Each, 2);
    web.world().broken_agent = Some(0);
    web.run(300);
    assert!((8..=16).contains(&web.launches()), "{}", web.launches());

    web.world().broken_agent = None;
    web.run(40);
    web.end_any_task(TaskState::TaskKilled);
    web.run(5);
    assert_eq!(web.placement(), [1, 1]);
}

#[test]
fn faults_leave_one_replica_on_each_machine_without_a_kill() {
    for seed in seeds(40) {
        let mut web = scenario(Goal::Each, 4, seed);
        web.inject_faults(12);
        assert_eq!((web.placement(), web.kills()), (vec![1; 4], 0), "{seed}");
        assert_eq!(published(&web), 4, "{seed}");
    }
}
