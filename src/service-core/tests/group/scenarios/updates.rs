//! Updates. The model checks each kill against the true state of the other replicas.

use proto::mesos::v1::task_status::Reason;
use service_core::scheduler::Update;

use super::script::Fault::{self, *};
use super::*;

/// None of these says anything about a version.
const INTERRUPTIONS: &[Fault] = &[Disconnection, Failover, Restart, Restart, Return, Return];

/// Half of the clusters have no room for an extra replica.
fn seeded(seed: u64) -> (Team, usize) {
    let agents = 1 + seed as usize % 3;
    let each = 1 + seed as usize / 3 % 2;
    let mut web = scenario(Goal::Replicas(agents * each), agents, seed);
    web.world().capacity.fill(each + seed as usize / 6 % 2);
    web.run(30);
    (web, agents * each)
}

fn assert_only(web: &Team, program: &str, wanted: usize, seed: u64) {
    let total: usize = web.placement().iter().sum();
    assert_eq!((web.count(program), total), (wanted, wanted), "seed {seed}");
    assert!(web.is_idle(), "seed {seed}");
}

#[test]
fn kills_restarts_failovers_and_partitions_end_with_exactly_the_new_replicas() {
    for seed in seeds(36) {
        let (mut web, wanted) = seeded(seed);
        if seed % 7 < 2 {
            web.remove_checks();
        }
        web.update_to("-- v2");
        web.inject(
            &[INTERRUPTIONS, &[Kill, Sickness, Silence, Partition]].concat(),
            12,
            40,
        );
        web.run(25 * wanted);
        assert_only(&web, "v2", wanted, seed);
    }
}

#[test]
fn a_broken_version_costs_at_most_one_replica_and_can_be_rolled_back() {
    for seed in seeds(36) {
        let (mut web, wanted) = seeded(seed);
        web.world().crashing = Some(("v2", seed % 11));
        web.update_to("-- v2");
        web.inject(INTERRUPTIONS, 8, 30);
        assert!(web.count("v1") + 1 >= wanted, "seed {seed}");

        web.update_to("-- v1");
        web.run(90);
        assert_only(&web, "v1", wanted, seed);
    }
}

#[test]
fn an_update_adds_one_replica_at_a_time_and_keeps_the_spread() {
    for capacity in [[4, 4, 4], [4, 1, 1], [1, 2, 1]] {
        let mut web = started(THREE, 3);
        web.world().capacity = capacity.into();
        web.update_to("-- v2");
        for _ in 0..90 {
            web.run(1);
            assert!((3..=4).contains(&web.placement().iter().sum::<usize>()));
        }
        assert_eq!((web.count("v2"), web.launches()), (3, 6));
        assert_eq!(web.placement(), [1, 1, 1]);
    }
}

#[test]
fn a_replica_whose_id_has_no_version_counts_as_current() {
    for options in ["-- v1", "-- v2"] {
        let mut web = started(THREE, 3);
        web.remove_versions();
        web.update_to(options);
        web.run(90);
        assert_eq!((web.launches(), web.kills()), (3, 0));
    }
}

#[test]
fn a_version_that_crashes_late_kills_no_more_after_restarts() {
    let mut web = started(THREE, 3);
    web.world().crashing = Some(("v2", 25));
    web.update_to("-- v2");
    for _ in 0..5 {
        web.run(60);
        web.world().crashing = None;
        web.restart_scheduler();
    }
    assert_eq!((web.count("v1"), web.count("v2")), (2, 1));
}

#[test]
fn adding_a_health_check_does_not_make_the_old_replicas_expendable() {
    let mut web = started(Goal::Replicas(2), 2);
    web.world().capacity.fill(1);
    web.remove_checks();
    web.set_link(1, Standing::Disconnected);
    web.update_to("-- v2");
    web.run(60);
    assert_eq!((web.kills(), web.scheduler().healthy_count()), (0, 2));
}

#[test]
fn the_crash_of_an_earlier_replica_does_not_end_a_rollback() {
    let mut web = started(THREE, 3);
    web.update_to("-- v2");
    web.run(25);
    web.crash_one("v1");
    web.update_to("-- v1");
    web.run(90);
    assert_eq!((web.count("v1"), web.count("v2")), (3, 0));
}

#[test]
fn a_version_that_fits_nowhere_kills_nothing() {
    for options in ["--mem 1GB -- v1", "--gpus 1 -- v1"] {
        let mut web = started(THREE, 3);
        web.update_to(options);
        web.run(200);
        assert_eq!((web.launches(), web.kills()), (3, 0));
    }
}

#[test]
fn room_that_another_scheduler_holds_is_no_reason_to_kill_first() {
    let mut web = started(Goal::Replicas(1), 1);
    web.world().hoarded_agent = Some(0);
    web.update_to("-- v2");
    web.run(200);
    assert_eq!(web.kills(), 0);
}

#[test]
fn a_failed_pull_ends_an_update_and_only_a_missing_replica_uses_the_stored_image() {
    for (capacity, expected) in [(4, (3, 0)), (1, (2, 1))] {
        let mut web = started(THREE, 3);
        web.world().capacity.fill(capacity);
        web.update_to("--image shop:2 --pull -- v2");
        for _ in 0..2 {
            web.run(120);
            assert_eq!((web.count("v1"), web.count("v2")), expected);
            assert_eq!(web.scheduler().update_state(), Update::Failed);
            web.restart_scheduler();
        }
    }
}

#[test]
fn an_update_moves_the_old_replicas_off_deactivated_agents() {
    for seed in seeds(12) {
        let mut web = scenario(Goal::Replicas(6), 3, seed);
        web.run(30);
        web.world().capacity.fill(7);
        web.world().deactivated = (0..=seed as usize % 2).collect();
        web.update_to("-- v2");
        web.inject(INTERRUPTIONS, 6, 40);
        web.run(200);
        assert_only(&web, "v2", 6, seed);
        assert_eq!(web.placement()[0], 0, "seed {seed}");
    }
}

#[test]
fn a_new_replica_on_a_deactivated_agent_does_not_hold_up_an_update() {
    let mut web = started(THREE, 3);
    web.update_to("-- v2");
    web.run(5);
    let crowded = web.placement().iter().position(|count| *count == 2);
    web.world().deactivated.insert(crowded.unwrap());
    web.run(120);
    assert_only(&web, "v2", 3, 1);
}

#[test]
fn no_replica_is_killed_for_room_while_another_is_on_a_deactivated_agent() {
    let mut web = started(Goal::Replicas(2), 2);
    web.world().capacity.fill(1);
    web.world().deactivated.insert(0);
    web.set_link(0, Standing::Disconnected);
    web.update_to("-- v2");
    web.run(60);
    assert_eq!(web.kills(), 0);

    web.world().deactivated.clear();
    web.heal();
    assert_only(&web, "v2", 2, 1);
}

#[test]
fn the_last_replica_on_an_active_agent_stays_while_its_replacement_may_be_down() {
    let mut web = started(Goal::Replicas(1), 2);
    web.world().capacity.fill(1);
    let spare = web.placement().iter().position(|count| *count == 0);
    let spare = spare.unwrap();
    web.update_to("-- v2");
    web.run(5);
    assert_eq!(web.placement(), [1, 1]);

    web.world().deactivated.insert(spare);
    web.set_link(spare, Standing::Disconnected);
    web.run(60);
    assert_eq!(web.kills(), 0);

    web.world().deactivated.clear();
    web.heal();
    assert_only(&web, "v2", 1, 1);
}

/// Three replicas of v1 on four agents, after an update to v2 has failed.
fn after_failed_reload() -> Team {
    let mut web = started(THREE, 4);
    web.world().crashing = Some(("v2", 2));
    web.reload("-- v2");
    web.run(30);
    assert_eq!(
        (web.scheduler().update_state(), web.count("v1")),
        (Update::Failed, 3)
    );
    web
}

#[test]
fn after_a_failed_update_a_lost_replica_returns_with_its_own_version() {
    let mut web = after_failed_reload();
    for _ in 0..5 {
        web.crash_one("v1");
        web.run(60);
        assert_eq!((web.count("v1"), web.count("v2")), (3, 0));
    }

    let agent = web
        .placement()
        .iter()
        .position(|count| *count == 1)
        .unwrap();
    web.set_link(agent, Standing::Unreachable);
    web.run(60);
    assert_eq!(
        (web.scheduler().old_count(), web.scheduler().healthy_count()),
        (3, 3)
    );
}

#[test]
fn a_replica_that_ends_between_two_schedulers_is_restored_unless_it_was_killed() {
    for (end, expected) in [(TaskState::TaskFailed, 3), (TaskState::TaskKilled, 2)] {
        let mut web = after_failed_reload();
        web.end_any_task(end);
        // The master hears of the end, but no scheduler does.
        web.world().advance();
        web.restart_scheduler();
        web.run(60);
        assert_eq!(web.count("v1"), expected);
    }
}

#[test]
fn a_drained_replica_is_restored_although_a_reconciliation_reports_its_kill_first() {
    let mut web = after_failed_reload();
    for (reason, expected) in [
        (Reason::Reconciliation, "v2"),
        (Reason::AgentDraining, "v1"),
    ] {
        let mut status = forged(&web, TaskState::TaskKilling, None);
        status.set_reason(reason);
        web.feed(Input::Update(status));
        assert_eq!(
            web.scheduler().next_template().definition.program(),
            Some(expected)
        );
    }
}

#[test]
fn after_a_failed_update_a_killed_replica_gets_the_new_version() {
    let mut web = after_failed_reload();
    web.world().crashing = None;
    web.end_any_task(TaskState::TaskKilled);
    web.run(60);
    assert_eq!((web.count("v1"), web.count("v2")), (2, 1));
}

#[test]
fn a_version_without_a_healthy_replica_is_not_restored() {
    let mut web = after_failed_reload();
    web.world().crashing = None;
    web.fail_all_tasks();
    web.run(90);
    assert_eq!((web.count("v1"), web.count("v2")), (0, 3));
}

#[test]
fn an_update_outlasts_one_reboot_but_not_two() {
    let mut web = started(Goal::Replicas(4), 1);
    web.world().capacity = vec![8];
    web.update_to("-- v2");
    for expected in [Update::Rolling, Update::Failed] {
        while web.count("v2") < 2 {
            web.run(1);
        }
        let now = web.world().now;
        web.world().reboot(0, now);
        web.run(6);
        assert_eq!(web.scheduler().update_state(), expected);
    }
}

#[test]
fn a_scale_down_kills_the_unhealthy_extra_replicas_unless_an_agent_is_inactive() {
    let mut web = started(Goal::Replicas(6), 2);
    web.fail_checks(5);
    web.world().deactivated.insert(0);
    web.scale_to(2, "-- v1");
    web.run(30);
    assert_eq!(web.kills(), 0);

    web.world().deactivated.clear();
    web.run(30);
    assert_eq!((web.count("v1"), web.scheduler().healthy_count()), (2, 1));
}

#[test]
fn a_stalled_update_does_not_hold_up_a_scale_down() {
    let mut web = started(Goal::Replicas(6), 2);
    web.update_to("-- v2");
    web.run(5);
    web.fail_checks(7);
    web.scale_to(2, "-- v2");
    web.run(30);
    assert_eq!((web.count("v1"), web.count("v2")), (2, 1));
}

#[test]
fn a_restart_spares_a_returned_replica_whose_replacement_does_not_work() {
    let mut web = started(Goal::Replicas(1), 2);
    let agent = web.placement().iter().position(|count| *count == 1);
    web.set_link(agent.unwrap(), Standing::Unreachable);
    web.run(30);
    web.fail_checks(2);
    web.run(1);
    web.heal();
    web.run(30);
    assert_eq!((web.count("v1"), web.kills()), (2, 0));

    web.restart_scheduler();
    web.run(30);
    assert_eq!((web.count("v1"), web.kills()), (2, 0));
}

#[test]
fn a_scale_down_outlasts_a_further_change_and_a_restart() {
    let mut web = started(Goal::Replicas(6), 2);
    web.fail_checks(6);
    web.scale_to(2, "-- v1");
    web.scale_to(3, "-- v1");
    web.restart_scheduler();
    web.run(30);
    assert_eq!(web.count("v1"), 3);
}
