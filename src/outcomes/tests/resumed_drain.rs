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
    let mut now = Observation {
        time: 100.0,
        tasks,
        ..Observation::default()
    };
    let change = Change {
        drained: ["a", "b"].map(String::from).into(),
    };
    drain::discount_finishes(&mut now, |agent| change.drained.contains(agent));
    drain::discount_new_tasks(&mut now);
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

#[test]
fn a_launch_that_the_scheduler_gave_up_replaces_nothing() {
    let killed = ended(TaskState::TaskKilled, 51.0);
    assert!(waits(&[Task {
        has_run: false,
        ..killed.clone()
    }]));
    assert!(waits(&[killed, ended(TaskState::TaskFailed, 52.0)]));
}

#[test]
fn a_replacement_without_a_health_check_must_run_for_a_while() {
    let unchecked = |started| Task {
        has_health_check: false,
        ..starting(started)
    };
    assert!(waits(&[unchecked(98.0)]));
    assert!(!waits(&[unchecked(80.0)]));
}

#[test]
fn only_a_recent_finish_that_no_drain_caused_makes_a_job() {
    let finished = |time| Task {
        has_health_check: false,
        ..ended(TaskState::TaskFinished, time)
    };
    assert!(!waits(&[finished(10.0)]));
    assert!(waits(&[finished(-1e6)]));
    assert!(waits(&[Task {
        agent_id: "b".into(),
        ..finished(10.0)
    }]));
    assert!(waits(&[Task {
        id: "web.instance-0._app.1".into(),
        ..finished(10.0)
    }]));
}
