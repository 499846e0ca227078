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

/// The role `spark` has the largest share, so turns in it withhold nothing from the batch team.
fn cluster_with_a_large_role() -> Model {
    let mut model = cluster(10, &[]);
    let service = Team {
        wants: 6,
        cpus: 8,
        ..POLITE
    };
    model.add("spark/service", service).pass(2.0);
    model
        .add("batch", SMALL_TASKS)
        .add("jobs", Team { cpus: 6, ..POLLER })
        .pass(QUIET_SECONDS);
    model
}

#[test]
fn newcomers_do_not_use_up_the_turns() {
    let mut model = cluster_with_a_large_role();
    for number in 0..12 {
        model.add(&format!("spark/{number}"), DECLINER).pass(8.0);
        if number == 2 {
            model.team("jobs").wants = 1;
        }
    }
    assert_eq!(model.team("jobs").launched, 1);
}

#[test]
fn idle_frameworks_with_larger_shares_do_not_use_up_the_turns() {
    let mut model = cluster_with_a_large_role();
    for number in 0..12 {
        model.add(&format!("spark/{number}"), DECLINER);
    }
    for _ in 0..3 {
        model.pass(QUIET_SECONDS).team("jobs").wants = 1;
        let seconds = wait(&mut model, "jobs");
        assert!(seconds <= 60, "{seconds} s");
    }
}

#[test]
fn turns_under_a_shared_limit_cost_little() {
    let mut model = full_cluster(1, &["quota batch limits=cpus:1", "quota eng limits=cpus:6"]);
    model
        .run
        .command("agent large cpus:400;mem:409600;ports:[1-100]");
    model
        .add("eng/batch", BATCH)
        .add("eng/idle", DECLINER)
        .pass(QUIET_SECONDS);
    let busy: usize = (0..600).map(|_| model.pass(0.3).running("eng/batch")).sum();
    let percent = 100 * busy / (600 * 6);
    assert!(percent >= 88, "{percent} % of the limit");
}

#[test]
fn revives_for_a_task_that_fits_nowhere_cost_little() {
    let mut model = full_cluster(2, &[]);
    model.add("web", Team { cpus: 9, ..POLLER });
    let samples: Vec<_> = (0..100)
        .map(|_| model.want("web", 1).pass(3.1).running("batch"))
        .collect();
    let busy: usize = samples[20..].iter().sum();
    let percent = 100 * busy / (80 * 16);
    assert!(percent >= 80, "{percent} % of the CPUs");

    *model.team("web") = Team { cpus: 4, ..POLLER };
    assert!(wait(model.want("web", 1), "web") <= 60);
}

#[test]
fn holders_with_a_limit_start_larger_tasks() {
    for team in [MERGER, KEEPER] {
        let mut model = full_cluster(10, &["quota jobs limits=cpus:8"]);
        model.pass(18.0).add("jobs", Team { cpus: 4, ..team });
        let seconds = quiet_wait(&mut model, "jobs");
        assert!(seconds <= 90, "{seconds} s");
    }
}
