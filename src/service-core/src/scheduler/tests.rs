//! Runs the scheduler against a model of a cluster, in scripted scenarios and under seeded faults.

mod control;
mod kills;
mod model;
mod updates;
mod volumes;

use std::time::Duration;

use proto::mesos::v1::{TaskState, TaskStatus};

use self::model::{Link, World};
use super::{Goal, Input};

const THREE: Goal = Goal::Replicas(3);

fn seeds(default: u64) -> std::ops::Range<u64> {
    0..std::env::var("RUN_SEEDS").map_or(default, |count| count.parse().unwrap())
}

fn started(goal: Goal, agents: usize) -> World {
    let mut world = World::new(goal, agents, 1);
    world.run(20);
    world
}

#[test]
fn a_single_task_never_runs_twice_and_an_interrupt_always_ends_the_wait() {
    for seed in seeds(150) {
        let mut world = World::new(Goal::Once, 2, seed);
        world.inject_faults(5);
        world.feed(Input::Interrupt);
        world.inject_faults(2);
        assert!(
            world.launches <= 1 && world.scheduler.is_finished(),
            "seed {seed}"
        );
    }
}

#[test]
fn replicas_are_spread_although_offers_arrive_one_by_one() {
    assert_eq!(started(THREE, 3).placement(), [1, 1, 1]);
    assert_eq!(started(THREE, 1).placement(), [3]);
    assert_eq!(started(Goal::Replicas(6), 2).placement(), [3, 3]);
}

#[test]
fn restarts_and_failovers_neither_launch_nor_kill() {
    let mut world = started(THREE, 4);
    world.restart_scheduler();
    world.run(20);
    world.fail_over();
    world.run(60);
    world.heal();
    assert_eq!((world.launches, world.kills), (3, 0));
}

#[test]
fn a_replica_whose_agent_never_returns_to_a_new_leader_is_replaced() {
    let mut world = started(THREE, 3);
    world.fail_over();
    world.set_link(0, Link::Connected);
    world.set_link(1, Link::Connected);
    world.run(110);
    assert_eq!(world.launches, 4);
}

#[test]
fn an_agent_that_waits_for_its_timeout_after_a_restart_of_the_master_keeps_its_replica() {
    for seconds in 60..=85 {
        let mut world = started(Goal::Replicas(1), 1);
        world.fail_over();
        world.run(seconds);
        world.heal();
        assert_eq!(world.launches, 1, "{seconds} s");
    }
}

#[test]
fn a_replica_waits_for_an_agent_that_another_scheduler_holds_but_not_for_ever() {
    for (seconds, expected) in [(20, [1, 1]), (30, [2, 0])] {
        let mut world = World::new(Goal::Replicas(2), 2, 1);
        world.hoarded_agent = Some(1);
        world.run(seconds);
        world.hoarded_agent = None;
        world.run(5);
        assert_eq!(world.placement(), expected);
    }
}

#[test]
fn a_returning_replica_restores_the_spread_but_not_while_another_agent_is_disconnected() {
    let mut world = started(THREE, 3);
    world.set_link(0, Link::Unreachable);
    world.run(20);
    let crowded = world
        .placement()
        .iter()
        .position(|count| *count == 2)
        .unwrap();
    world.set_link(crowded, Link::Disconnected);
    world.set_link(0, Link::Connected);
    world.run(60);
    assert_eq!(world.kills, 0);
    world.heal();
    assert_eq!(world.placement(), [1, 1, 1]);
}

#[test]
fn a_crash_loop_slows_down_but_never_stops() {
    let mut world = World::new(Goal::Replicas(1), 1, 1);
    world.broken_agent = Some(0);
    world.run(600);
    assert!((15..=25).contains(&world.launches), "{}", world.launches);
}

#[test]
fn an_unhealthy_replica_delays_its_replacement_once_from_the_start_of_its_kill() {
    let mut world = started(Goal::Replicas(1), 1);
    let id = world.scheduler.live().next().unwrap().id.clone();
    let status = |state: TaskState, healthy| {
        let mut status = TaskStatus::default();
        status.task_id.value = id.clone();
        status.set_state(state);
        status.healthy = healthy;
        status
    };

    let scheduler = &mut world.scheduler;
    scheduler.apply_status(&status(TaskState::TaskRunning, Some(false)));
    scheduler.apply_status(&status(TaskState::TaskKilling, None));
    scheduler.request_offers();
    assert!(!scheduler.wants_offers);

    // A long grace period does not hold up the replacement.
    scheduler.now += Duration::from_secs(1);
    scheduler.request_offers();
    assert!(scheduler.wants_offers);

    scheduler.apply_status(&status(TaskState::TaskKilling, None));
    scheduler.apply_status(&status(TaskState::TaskKilled, Some(false)));
    scheduler.request_offers();
    assert!(scheduler.wants_offers);
}

#[test]
fn an_agent_on_which_every_launch_fails_is_avoided() {
    let mut world = World::new(THREE, 3, 1);
    world.broken_agent = Some(0);
    world.run(60);
    assert_eq!(world.scheduler.healthy_count(), 3);
}

#[test]
fn an_outage_that_fails_launches_everywhere_does_not_stack_the_replicas() {
    // After exactly three failures, an outage looks like a broken agent.
    for (agents, failures) in [(2, 2), (2, 4), (2, 6), (3, 4), (3, 5)] {
        let mut world = started(Goal::Replicas(agents), agents);
        world.fails_launches = true;
        world.end_any_task(TaskState::TaskKilled);
        while world.launches < agents + failures {
            world.run(1);
        }

        world.run(1);
        world.fails_launches = false;
        world.run(60);
        assert_eq!(world.placement(), vec![1; agents], "{failures} failures");
    }
}

#[test]
fn an_agent_that_breaks_is_not_preferred_to_an_idle_one_that_failed_earlier() {
    let mut world = World::new(Goal::Replicas(2), 2, 1);
    world.broken_agent = Some(1);
    world.run(80);
    assert_eq!(world.placement(), [2, 0]);

    world.broken_agent = Some(0);
    world.run(120);
    assert_eq!(world.placement(), [0, 2]);
}

#[test]
fn killed_replicas_are_replaced_in_place_without_backoff() {
    let mut world = started(THREE, 3);
    for _ in 0..10 {
        world.end_any_task(TaskState::TaskKilled);
        world.run(6);
        assert_eq!(world.placement(), [1, 1, 1]);
    }
}

#[test]
fn a_service_that_fails_everywhere_stays_spread() {
    let mut world = started(THREE, 2);
    for _ in 0..6 {
        world.fail_all_tasks();
        world.run(45);
        assert!(matches!(world.placement()[..], [1, 2] | [2, 1]));
    }
}

#[test]
fn time_without_a_master_does_not_count_against_an_unreachable_single_task() {
    let mut world = started(Goal::Once, 1);
    world.set_link(0, Link::Unreachable);
    world.run(5);
    world.lose_master_for(100);
    world.heal();
    assert_eq!(world.scheduler.healthy_count(), 1);
}
