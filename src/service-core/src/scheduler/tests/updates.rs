//! Updates. The model checks each kill against the true state of the other replicas.

use proto::mesos::v1::task_status::Reason;

use super::model::Fault::{self, *};
use super::*;
use crate::scheduler::Update;

/// None of these says anything about a version.
const INTERRUPTIONS: &[Fault] = &[Disconnection, Failover, Restart, Restart, Return, Return];

/// Half of the clusters have no room for an extra replica.
fn seeded(seed: u64) -> (World, usize) {
    let agents = 1 + seed as usize % 3;
    let each = 1 + seed as usize / 3 % 2;
    let mut world = World::new(Goal::Replicas(agents * each), agents, seed);
    world.capacity.fill(each + seed as usize / 6 % 2);
    world.run(30);
    (world, agents * each)
}

fn assert_only(world: &World, program: &str, wanted: usize, seed: u64) {
    let total: usize = world.placement().iter().sum();
    assert_eq!(
        (world.count(program), total),
        (wanted, wanted),
        "seed {seed}"
    );
    assert!(world.is_idle(), "seed {seed}");
}

#[test]
fn kills_restarts_failovers_and_partitions_end_with_exactly_the_new_replicas() {
    for seed in seeds(36) {
        let (mut world, wanted) = seeded(seed);
        if seed % 7 < 2 {
            world.remove_checks();
        }
        world.update_to("-- v2");
        world.inject(
            &[INTERRUPTIONS, &[Kill, Sickness, Silence, Partition]].concat(),
            12,
            40,
        );
        world.run(25 * wanted);
        assert_only(&world, "v2", wanted, seed);
    }
}

#[test]
fn a_broken_version_costs_at_most_one_replica_and_can_be_rolled_back() {
    for seed in seeds(36) {
        let (mut world, wanted) = seeded(seed);
        world.crashing = Some(("v2", seed % 11));
        world.update_to("-- v2");
        world.inject(INTERRUPTIONS, 8, 30);
        assert!(world.count("v1") + 1 >= wanted, "seed {seed}");

        world.update_to("-- v1");
        world.run(90);
        assert_only(&world, "v1", wanted, seed);
    }
}

#[test]
fn an_update_adds_one_replica_at_a_time_and_keeps_the_spread() {
    for capacity in [[4, 4, 4], [4, 1, 1], [1, 2, 1]] {
        let mut world = started(THREE, 3);
        world.capacity = capacity.into();
        world.update_to("-- v2");
        for _ in 0..90 {
            world.run(1);
            assert!((3..=4).contains(&world.placement().iter().sum::<usize>()));
        }
        assert_eq!((world.count("v2"), world.launches), (3, 6));
        assert_eq!(world.placement(), [1, 1, 1]);
    }
}

#[test]
fn a_replica_whose_id_has_no_version_counts_as_current() {
    for options in ["-- v1", "-- v2"] {
        let mut world = started(THREE, 3);
        world.remove_versions();
        world.update_to(options);
        world.run(90);
        assert_eq!((world.launches, world.kills), (3, 0));
    }
}

#[test]
fn a_version_that_crashes_late_kills_no_more_after_restarts() {
    let mut world = started(THREE, 3);
    world.crashing = Some(("v2", 25));
    world.update_to("-- v2");
    for _ in 0..5 {
        world.run(60);
        world.crashing = None;
        world.restart_scheduler();
    }
    assert_eq!((world.count("v1"), world.count("v2")), (2, 1));
}

#[test]
fn adding_a_health_check_does_not_make_the_old_replicas_expendable() {
    let mut world = started(Goal::Replicas(2), 2);
    world.capacity.fill(1);
    world.remove_checks();
    world.set_link(1, Link::Disconnected);
    world.update_to("-- v2");
    world.run(60);
    assert_eq!((world.kills, world.scheduler.healthy_count()), (0, 2));
}

#[test]
fn the_crash_of_an_earlier_replica_does_not_end_a_rollback() {
    let mut world = started(THREE, 3);
    world.update_to("-- v2");
    world.run(25);
    world.crash_one("v1");
    world.update_to("-- v1");
    world.run(90);
    assert_eq!((world.count("v1"), world.count("v2")), (3, 0));
}

#[test]
fn a_version_that_fits_nowhere_kills_nothing() {
    for options in ["--mem 1GB -- v1", "--gpus 1 -- v1"] {
        let mut world = started(THREE, 3);
        world.update_to(options);
        world.run(200);
        assert_eq!((world.launches, world.kills), (3, 0));
    }
}

#[test]
fn room_that_another_scheduler_holds_is_no_reason_to_kill_first() {
    let mut world = started(Goal::Replicas(1), 1);
    world.hoarded_agent = Some(0);
    world.update_to("-- v2");
    world.run(200);
    assert_eq!(world.kills, 0);
}

#[test]
fn a_failed_pull_ends_an_update_and_only_a_missing_replica_uses_the_stored_image() {
    for (capacity, expected) in [(4, (3, 0)), (1, (2, 1))] {
        let mut world = started(THREE, 3);
        world.capacity.fill(capacity);
        world.update_to("--image shop:2 --pull -- v2");
        for _ in 0..2 {
            world.run(120);
            assert_eq!((world.count("v1"), world.count("v2")), expected);
            assert_eq!(world.scheduler.update, Update::Failed);
            world.restart_scheduler();
        }
    }
}

#[test]
fn an_update_moves_the_old_replicas_off_deactivated_agents() {
    for seed in seeds(12) {
        let mut world = World::new(Goal::Replicas(6), 3, seed);
        world.run(30);
        world.capacity.fill(7);
        world.deactivated = (0..=seed as usize % 2).collect();
        world.update_to("-- v2");
        world.inject(INTERRUPTIONS, 6, 40);
        world.run(200);
        assert_only(&world, "v2", 6, seed);
        assert_eq!(world.placement()[0], 0, "seed {seed}");
    }
}

#[test]
fn a_new_replica_on_a_deactivated_agent_does_not_hold_up_an_update() {
    let mut world = started(THREE, 3);
    world.update_to("-- v2");
    world.run(5);
    let crowded = world.placement().iter().position(|count| *count == 2);
    world.deactivated.insert(crowded.unwrap());
    world.run(120);
    assert_only(&world, "v2", 3, 1);
}

#[test]
fn no_replica_is_killed_for_room_while_another_is_on_a_deactivated_agent() {
    let mut world = started(Goal::Replicas(2), 2);
    world.capacity.fill(1);
    world.deactivated.insert(0);
    world.set_link(0, Link::Disconnected);
    world.update_to("-- v2");
    world.run(60);
    assert_eq!(world.kills, 0);

    world.deactivated.clear();
    world.heal();
    assert_only(&world, "v2", 2, 1);
}

#[test]
fn the_last_replica_on_an_active_agent_stays_while_its_replacement_may_be_down() {
    let mut world = started(Goal::Replicas(1), 2);
    world.capacity.fill(1);
    let spare = world.placement().iter().position(|count| *count == 0);
    let spare = spare.unwrap();
    world.update_to("-- v2");
    world.run(5);
    assert_eq!(world.placement(), [1, 1]);

    world.deactivated.insert(spare);
    world.set_link(spare, Link::Disconnected);
    world.run(60);
    assert_eq!(world.kills, 0);

    world.deactivated.clear();
    world.heal();
    assert_only(&world, "v2", 1, 1);
}

/// Three replicas of v1 on four agents, after an update to v2 has failed.
fn after_failed_reload() -> World {
    let mut world = started(THREE, 4);
    world.crashing = Some(("v2", 2));
    world.reload("-- v2");
    world.run(30);
    assert_eq!(
        (world.scheduler.update, world.count("v1")),
        (Update::Failed, 3)
    );
    world
}

#[test]
fn after_a_failed_update_a_lost_replica_returns_with_its_own_version() {
    let mut world = after_failed_reload();
    for _ in 0..5 {
        world.crash_one("v1");
        world.run(60);
        assert_eq!((world.count("v1"), world.count("v2")), (3, 0));
    }

    let agent = world
        .placement()
        .iter()
        .position(|count| *count == 1)
        .unwrap();
    world.set_link(agent, Link::Unreachable);
    world.run(60);
    assert_eq!(
        (world.scheduler.old_count(), world.scheduler.healthy_count()),
        (3, 3)
    );
}

#[test]
fn a_replica_that_ends_between_two_schedulers_is_restored_unless_it_was_killed() {
    for (end, expected) in [(TaskState::TaskFailed, 3), (TaskState::TaskKilled, 2)] {
        let mut world = after_failed_reload();
        world.end_any_task(end);
        world.run_without_scheduler();
        world.restart_scheduler();
        world.run(60);
        assert_eq!(world.count("v1"), expected);
    }
}

#[test]
fn a_drained_replica_is_restored_although_a_reconciliation_reports_its_kill_first() {
    let mut world = after_failed_reload();
    let mut status = TaskStatus::default();
    status.task_id.value = world.scheduler.live().next().unwrap().id.clone();
    status.set_state(TaskState::TaskKilling);
    for (reason, expected) in [
        (Reason::Reconciliation, None),
        (Reason::AgentDraining, Some(1)),
    ] {
        status.set_reason(reason);
        world.scheduler.apply_status(&status);
        assert_eq!(world.scheduler.restorable(), expected);
    }
}

#[test]
fn after_a_failed_update_a_killed_replica_gets_the_new_version() {
    let mut world = after_failed_reload();
    world.crashing = None;
    world.end_any_task(TaskState::TaskKilled);
    world.run(60);
    assert_eq!((world.count("v1"), world.count("v2")), (2, 1));
}

#[test]
fn a_version_without_a_healthy_replica_is_not_restored() {
    let mut world = after_failed_reload();
    world.crashing = None;
    world.fail_all_tasks();
    world.run(90);
    assert_eq!((world.count("v1"), world.count("v2")), (0, 3));
}

#[test]
fn an_update_outlasts_one_reboot_but_not_two() {
    let mut world = started(Goal::Replicas(4), 1);
    world.capacity = vec![8];
    world.update_to("-- v2");
    for expected in [Update::Rolling, Update::Failed] {
        while world.count("v2") < 2 {
            world.run(1);
        }
        world.reboot();
        world.run(6);
        assert_eq!(world.scheduler.update, expected);
    }
}

#[test]
fn a_scale_down_kills_the_unhealthy_extra_replicas_unless_an_agent_is_inactive() {
    let mut world = started(Goal::Replicas(6), 2);
    world.fail_checks(5);
    world.deactivated.insert(0);
    world.scale_to(2, "-- v1");
    world.run(30);
    assert_eq!(world.kills, 0);

    world.deactivated.clear();
    world.run(30);
    assert_eq!((world.count("v1"), world.scheduler.healthy_count()), (2, 1));
}

#[test]
fn a_stalled_update_does_not_hold_up_a_scale_down() {
    let mut world = started(Goal::Replicas(6), 2);
    world.update_to("-- v2");
    world.run(5);
    world.fail_checks(7);
    world.scale_to(2, "-- v2");
    world.run(30);
    assert_eq!((world.count("v1"), world.count("v2")), (2, 1));
}

#[test]
fn a_restart_spares_a_returned_replica_whose_replacement_does_not_work() {
    let mut world = started(Goal::Replicas(1), 2);
    let agent = world.placement().iter().position(|count| *count == 1);
    world.set_link(agent.unwrap(), Link::Unreachable);
    world.run(30);
    world.fail_checks(2);
    world.run(1);
    world.heal();
    world.run(30);
    assert_eq!((world.count("v1"), world.kills), (2, 0));

    world.restart_scheduler();
    world.run(30);
    assert_eq!((world.count("v1"), world.kills), (2, 0));
}

#[test]
fn a_scale_down_outlasts_a_further_change_and_a_restart() {
    let mut world = started(Goal::Replicas(6), 2);
    world.fail_checks(6);
    world.scale_to(2, "-- v1");
    world.scale_to(3, "-- v1");
    world.restart_scheduler();
    world.run(30);
    assert_eq!(world.count("v1"), 3);
}
