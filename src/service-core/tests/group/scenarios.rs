//! One scheduler, in scripted scenarios and under seeded faults. The checks judge each launch and
//! kill.

mod control;
mod each;
mod script;
mod updates;
mod volumes;

use proto::mesos::v1::{TaskState, TaskStatus};
use service_core::scheduler::{Goal, Input};

use self::script::scenario;
use crate::cluster::Standing;
use crate::host::Team;
use crate::seeds;

const THREE: Goal = Goal::Replicas(3);

/// An update of the first live task, which the cluster knows nothing of.
fn forged(web: &Team, state: TaskState, healthy: Option<bool>) -> Box<TaskStatus> {
    let mut status = TaskStatus {
        healthy,
        ..TaskStatus::default()
    };
    status.task_id.value = web.world().replicas[0].id.clone();
    status.set_state(state);
    status.into()
}

fn started(goal: Goal, agents: usize) -> Team {
    let mut web = scenario(goal, agents, 1);
    web.run(20);
    web
}

#[test]
fn a_single_task_never_runs_twice_and_an_interrupt_always_ends_the_wait() {
    for seed in seeds(150) {
        let mut web = scenario(Goal::Once, 2, seed);
        web.inject_faults(5);
        web.feed(Input::Interrupt);
        web.inject_faults(2);
        assert!(
            web.launches() <= 1 && web.scheduler().is_finished(),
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
    let mut web = started(THREE, 4);
    web.restart_scheduler();
    web.run(20);
    web.fail_over();
    web.run(60);
    web.heal();
    assert_eq!((web.launches(), web.kills()), (3, 0));
}

#[test]
fn a_replica_whose_agent_never_returns_to_a_new_leader_is_replaced() {
    let mut web = started(THREE, 3);
    web.fail_over();
    web.set_link(0, Standing::Connected);
    web.set_link(1, Standing::Connected);
    web.run(110);
    assert_eq!(web.launches(), 4);
}

#[test]
fn an_agent_that_waits_for_its_timeout_after_a_restart_of_the_master_keeps_its_replica() {
    for seconds in 60..=85 {
        let mut web = started(Goal::Replicas(1), 1);
        web.fail_over();
        web.run(seconds);
        web.heal();
        assert_eq!(web.launches(), 1, "{seconds} s");
    }
}

#[test]
fn a_replica_waits_for_an_agent_that_another_scheduler_holds_but_not_for_ever() {
    for (seconds, expected) in [(20, [1, 1]), (30, [2, 0])] {
        let mut web = scenario(Goal::Replicas(2), 2, 1);
        web.world().hoarded_agent = Some(1);
        web.run(seconds);
        web.world().hoarded_agent = None;
        web.run(5);
        assert_eq!(web.placement(), expected);
    }
}

#[test]
fn a_returning_replica_restores_the_spread_but_not_while_another_agent_is_disconnected() {
    let mut web = started(THREE, 3);
    web.set_link(0, Standing::Unreachable);
    web.run(20);
    let crowded = web
        .placement()
        .iter()
        .position(|count| *count == 2)
        .unwrap();
    web.set_link(crowded, Standing::Disconnected);
    web.set_link(0, Standing::Connected);
    web.run(60);
    assert_eq!(web.kills(), 0);
    web.heal();
    assert_eq!(web.placement(), [1, 1, 1]);
}

#[test]
fn a_crash_loop_slows_down_but_never_stops() {
    let mut web = scenario(Goal::Replicas(1), 1, 1);
    web.world().broken_agent = Some(0);
    web.run(600);
    assert!((15..=25).contains(&web.launches()), "{}", web.launches());
}

#[test]
fn an_unhealthy_replica_delays_its_replacement_once_from_the_start_of_its_kill() {
    let mut web = started(Goal::Replicas(1), 1);
    let wants_offers = |web: &Team| web.scheduler().wait().is_some();
    web.feed(Input::Update(forged(
        &web,
        TaskState::TaskRunning,
        Some(false),
    )));
    web.feed(Input::Update(forged(&web, TaskState::TaskKilling, None)));
    assert!(!wants_offers(&web));

    // A long grace period does not hold up the replacement.
    web.world().hoarded_agent = Some(0);
    web.run(1);
    assert!(wants_offers(&web));

    web.feed(Input::Update(forged(&web, TaskState::TaskKilling, None)));
    web.feed(Input::Update(forged(
        &web,
        TaskState::TaskKilled,
        Some(false),
    )));
    assert!(wants_offers(&web));
}

#[test]
fn an_agent_on_which_every_launch_fails_is_avoided() {
    let mut web = scenario(THREE, 3, 1);
    web.world().broken_agent = Some(0);
    web.run(60);
    assert_eq!(web.scheduler().healthy_count(), 3);
}

#[test]
fn an_outage_that_fails_launches_everywhere_does_not_stack_the_replicas() {
    // After exactly three failures, an outage looks like a broken agent.
    for (agents, failures) in [(2, 2), (2, 4), (2, 6), (3, 4), (3, 5)] {
        let mut web = started(Goal::Replicas(agents), agents);
        web.world().fails_launches = true;
        web.end_any_task(TaskState::TaskKilled);
        while web.launches() < agents + failures {
            web.run(1);
        }

        web.run(1);
        web.world().fails_launches = false;
        web.run(60);
        assert_eq!(web.placement(), vec![1; agents], "{failures} failures");
    }
}

#[test]
fn an_agent_that_breaks_is_not_preferred_to_an_idle_one_that_failed_earlier() {
    let mut web = scenario(Goal::Replicas(2), 2, 1);
    web.world().broken_agent = Some(1);
    web.run(80);
    assert_eq!(web.placement(), [2, 0]);

    web.world().broken_agent = Some(0);
    web.run(120);
    assert_eq!(web.placement(), [0, 2]);
}

#[test]
fn killed_replicas_are_replaced_in_place_without_backoff() {
    let mut web = started(THREE, 3);
    for _ in 0..10 {
        web.end_any_task(TaskState::TaskKilled);
        web.run(6);
        assert_eq!(web.placement(), [1, 1, 1]);
    }
}

#[test]
fn a_service_that_fails_everywhere_stays_spread() {
    let mut web = started(THREE, 2);
    for _ in 0..6 {
        web.fail_all_tasks();
        web.run(45);
        assert!(matches!(web.placement()[..], [1, 2] | [2, 1]));
    }
}

#[test]
fn time_without_a_master_does_not_count_against_an_unreachable_single_task() {
    let mut web = started(Goal::Once, 1);
    web.set_link(0, Standing::Unreachable);
    web.run(5);
    web.lose_master_for(100);
    web.heal();
    assert_eq!(web.scheduler().healthy_count(), 1);
}
