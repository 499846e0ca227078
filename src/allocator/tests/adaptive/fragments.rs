//! Small tasks do not keep larger ones from starting, whatever their framework calls.

use crate::model::{BATCH, DECLINER, Model, POLITE, Team};

const SMALL_TASKS: Team = Team {
    seconds: 10,
    ..BATCH
};
const POLLER: Team = Team {
    seconds: 5,
    ..DECLINER
};
const MERGER: Team = Team {
    keeps: true,
    merges: true,
    ..POLLER
};
const KEEPER: Team = Team {
    keeps: true,
    ..POLLER
};
const DEPLOYER: Team = Team {
    seconds: 5,
    refuses: 120,
    ..POLITE
};

/// Longer than a subscription counts as demand.
const QUIET_SECONDS: f64 = 64.0;

/// No task uses disk, so whoever holds the remnants has the largest share.
fn cluster(agents: usize, commands: &[&str]) -> Model {
    Model::with_agents("adaptive", agents, "cpus:8;mem:8192;disk:1000", commands)
}

fn full_cluster(agents: usize, commands: &[&str]) -> Model {
    let mut model = cluster(agents, commands);
    model.add("batch", SMALL_TASKS).pass(2.0);
    model
}

/// The seconds until the team has launched all that it wants, or the maximum if it starves.
fn wait(model: &mut Model, role: &str) -> u32 {
    let seconds = (1..=120).find(|_| model.pass(1.0).team(role).wants == 0);
    seconds.unwrap_or(u32::MAX)
}

/// Gives the team two jobs after a quiet time. It makes no call.
fn quiet_wait(model: &mut Model, role: &str) -> u32 {
    model.pass(QUIET_SECONDS).team(role).wants = 2;
    wait(model, role)
}

#[test]
fn a_framework_that_never_revives_starts_larger_tasks() {
    for (agents, cpus) in [(1, 2), (1, 4), (3, 4), (10, 2), (10, 4), (10, 8)] {
        let mut model = full_cluster(agents, &[]);
        let seconds = quiet_wait(model.add("jobs", Team { cpus, ..POLLER }), "jobs");
        assert!(seconds <= 60, "{cpus} CPUs on {agents} agents: {seconds} s");
    }
}

#[test]
fn holders_and_slow_frameworks_start_larger_tasks() {
    let slow = Team {
        thinks: 1.5,
        ..POLLER
    };
    for (number, team) in [MERGER, KEEPER, slow].into_iter().enumerate() {
        for commands in [&[][..], &["quota jobs guarantees=cpus:8"]] {
            let mut model = full_cluster(10, commands);
            let seconds = quiet_wait(model.add("jobs", Team { cpus: 4, ..team }), "jobs");
            assert!(seconds <= 90, "team {number}, {commands:?}: {seconds} s");
        }
    }
}

#[test]
fn idle_frameworks_with_smaller_shares_do_not_use_up_the_turns() {
    let mut model = full_cluster(6, &[]);
    model.add_many(8, DECLINER).add(
        "jobs",
        Team {
            cpus: 4,
            wants: 1,
            ..DECLINER
        },
    );
    assert!(wait(&mut model, "jobs") <= 60);
    assert!(quiet_wait(&mut model, "jobs") <= 60);
}

#[test]
fn room_under_a_shared_limit_adds_up() {
    let mut model = cluster(6, &["quota eng limits=cpus:16"]);
    model
        .add("eng/batch", SMALL_TASKS)
        .add("eng/jobs", Team { cpus: 4, ..POLLER });
    assert!(quiet_wait(&mut model, "eng/jobs") <= 60);
}

#[test]
fn fragments_add_up_to_the_minimum_of_a_framework() {
    let mut model = full_cluster(6, &[]);
    model.add("jobs", Team { cpus: 4, ..POLLER });
    let minimum = resources::ResourceQuantities::parse("cpus:4").unwrap();
    let options = allocator::FrameworkOptions {
        roles: ["jobs".to_owned()].into(),
        min_allocatable_resources: [("jobs".to_owned(), vec![minimum])].into(),
        ..Default::default()
    };
    model
        .run
        .allocator
        .update_framework(&"jobs".into(), options);
    assert!(quiet_wait(&mut model, "jobs") <= 60);
}

#[test]
fn a_framework_that_revives_need_not_wait_for_a_regular_turn() {
    let mut model = full_cluster(20, &[]);
    model
        .add(
            "web",
            Team {
                cpus: 4,
                ..DEPLOYER
            },
        )
        .pass(20.0);
    for _ in 0..5 {
        let seconds = wait(model.pass(3.0).want("web", 1), "web");
        assert!(seconds <= 6, "{seconds} s");
    }
}

#[test]
fn turns_for_a_framework_without_work_cost_little() {
    let mut model = full_cluster(10, &[]);
    model.add("idle", DECLINER).pass(QUIET_SECONDS);
    let busy: usize = (0..200).map(|_| model.pass(0.3).running("batch")).sum();
    assert!(busy >= 200 * 80 * 94 / 100, "{} of 80 CPUs", busy / 200);
}

#[test]
fn a_turn_delays_others_only_briefly_on_an_agent_that_never_runs_empty() {
    let mut model = cluster(1, &[]);
    model
        .add("idle", DECLINER)
        .add("web", Team { wants: 2, ..POLITE })
        .pass(QUIET_SECONDS);
    model.team("web").seconds = 1;
    let waits: Vec<_> = (0..40).map(|_| wait(model.want("web", 1), "web")).collect();
    assert!(
        waits.iter().all(|seconds| *seconds <= 6) && waits.iter().sum::<u32>() <= 55,
        "{waits:?}"
    );
}
