//! Rules of time. The cases that need a cluster are in `tests/group/scenarios`.

use proto::mesos::v1::{AgentId, TaskId, TaskState};

use super::*;

/// The seconds at which a task that reports `state` after its first KILL gets a KILL.
fn times_of_kills(goal: Goal, state: TaskState) -> Vec<u64> {
    let template = Template::new(&Definition::of("--name web --grace-period 1m -- work"));
    let start = Start {
        tasks: vec![Task::new("task", "agent")],
        ..Start::default()
    };
    let mut scheduler = Scheduler::new(goal, template.into(), start, 1);
    let update = |state: TaskState| {
        Input::Update(Box::new(TaskStatus {
            task_id: TaskId {
                value: "task".to_owned(),
            },
            agent_id: Some(AgentId {
                value: "agent".to_owned(),
            }),
            state: state.into(),
            ..TaskStatus::default()
        }))
    };

    let mut times = Vec::new();
    for second in 0..90 {
        let reported = times.first().map_or(TaskState::TaskRunning, |_| state);
        let subscribed = (second == 0).then_some(Input::Subscribed);
        let others = [update(reported), Input::Agents(Agents::default())];
        for input in subscribed.into_iter().chain(others) {
            let effects = scheduler.handle(Duration::from_secs(second), input);
            let kills = effects.iter().filter(|one| matches!(one, Effect::Kill(_)));
            times.extend(kills.map(|_| second));
        }
    }
    times
}

#[test]
fn a_kill_is_repeated_soon_if_it_was_lost_and_otherwise_after_the_grace_period() {
    for goal in [Goal::Stop, Goal::Replicas(0)] {
        let lost = times_of_kills(goal, TaskState::TaskRunning);
        assert!(lost[1] - lost[0] <= 15, "{lost:?}");

        let heard = times_of_kills(goal, TaskState::TaskKilling);
        assert!(heard[1] - heard[0] >= 60, "{heard:?}");
    }
}

#[test]
fn a_start_timeout_ends_a_wait_for_an_offer_and_spares_a_launched_task() {
    for tasks in [vec![], vec![Task::new("task", "agent")]] {
        let is_waiting = tasks.is_empty();
        let template = Template::new(&Definition::of("--name job --start-timeout 1m -- work"));
        let start = Start {
            tasks,
            ..Start::default()
        };
        let mut scheduler = Scheduler::new(Goal::Once, template.into(), start, 1);
        scheduler.handle(Duration::from_secs(59), Input::Subscribed);
        assert!(!scheduler.is_finished());

        let effects = scheduler.handle(Duration::from_secs(60), Input::Tick);
        assert_eq!(scheduler.is_finished(), is_waiting);
        assert!(!effects.iter().any(|one| matches!(one, Effect::Kill(_))));
    }
}

#[test]
fn a_slow_pull_that_fails_leaves_the_start_timeout_to_the_stored_image() {
    let template = Template::new(&Definition::of("--image shop --start-timeout 1m"));
    let start = Start {
        tasks: vec![Task {
            image_source: crate::pulls::ImageSource::Registry,
            ..Task::new("task", "agent")
        }],
        ..Start::default()
    };
    let mut scheduler = Scheduler::new(Goal::Once, template.into(), start, 1);
    let failure = TaskStatus {
        task_id: TaskId {
            value: "task".to_owned(),
        },
        state: TaskState::TaskFailed.into(),
        reason: Some(proto::mesos::v1::task_status::Reason::ContainerLaunchFailed.into()),
        ..TaskStatus::default()
    };
    scheduler.handle(Duration::from_secs(90), Input::Update(Box::new(failure)));
    assert!(!scheduler.is_finished());

    scheduler.handle(Duration::from_secs(150), Input::Tick);
    assert!(scheduler.is_finished());
}
