//! A rolling drain is resumed at the time 100. The agents `a` and `b` are drained.

use outcomes::{Change, Observation, Question, Task, drain};
use proto::mesos::TaskState;
use proto::mesos::task_status::Reason;

fn healthy(agent: &'static str, started: f64) -> Task<'static> {
    Task {
        id: format!("web.{started}").into(),
        name: "web".into(),
        agent_id: agent.into(),
        state: TaskState::TaskRunning,
        has_health_check: true,
        healthy: Some(true),
        has_run: true,
        started,
        updated: started,
        ..Task::default()
    }
}

fn starting(started: f64) -> Task<'static> {
    Task {
        healthy: None,
        ..healthy("z", started)
    }
}

fn ended(state: TaskState, started: f64) -> Task<'static> {
    Task {
        state,
        ..starting(started)
    }
}

fn drained(agent: &'static str, started: f64, updated: f64) -> Task<'static> {
    Task {
        agent_id: agent.into(),
        reason: Some(Reason::SlaveDraining),
        updated,
        ..ended(TaskState::TaskKilled, started)
    }
}

/// One replica was drained at the time 50, and another has been running all along.
fn waits(later: &[Task<'static>]) -> bool {
    let tasks = [&[drained("a", 1.0, 50.0), healthy("z", 2.0)], later].concat();
    let now = Observation {
        time: 100.0,
        tasks,
        ..Observation::default()
    };
    let change = Change {
        drained: ["a", "b"].map(String::from).into(),
    };
    let assessment = outcomes::compare(&drain::resumed(&now, &change), &now, &change);
    assessment
        .blocking()
        .any(|check| check.question == Question::Replicas)
}

#[test]
fn only_a_healthy_later_launch_replaces_a_replica() {
    assert!(waits(&[]));
    assert!(waits(&[starting(51.0)]));
    assert!(waits(&[ended(TaskState::TaskFailed, 51.0)]));
    assert!(!waits(&[healthy("z", 51.0)]));
}

#[test]
fn a_replica_that_moved_twice_needs_one_replacement_and_two_replicas_need_two() {
    assert!(!waits(&[drained("b", 51.0, 60.0), healthy("z", 61.0)]));
    assert!(waits(&[drained("b", 3.0, 60.0), healthy("z", 61.0)]));
}

#[test]
fn a_replacement_that_was_scaled_away_is_not_missed() {
    assert!(!waits(&[ended(TaskState::TaskKilled, 51.0)]));
    assert!(waits(&[ended(TaskState::TaskKilled, 51.0), starting(52.0)]));
}

#[test]
fn an_earlier_drain_of_the_agent_does_not_count() {
    let job = Task {
        name: "job".into(),
        state: TaskState::TaskFinished,
        ..healthy("a", 70.0)
    };
    assert!(!waits(&[job]));
}
