use super::finding::Verdict::{Expected, Lost, Undecided, Waiting};
use super::scene::{Scene, holdings, run, running};
use crate::migrate::snapshot::model::{AgentState, Master, Window};
use crate::migrate::snapshot::sighting::Sighting;

#[test]
fn tasks_may_finish_fail_and_be_killed_even_across_a_restart() {
    for end in [
        run("FINISHED", "executor", ""),
        run("FINISHED", "", ""),
        run("FAILED", "executor", ""),
        run("FAILED", "agent", "CONTAINER_LIMITATION_MEMORY"),
        run("KILLED", "executor", ""),
        run("KILLED", "master", "FRAMEWORK_REMOVED"),
        run("GONE", "agent", "CONTAINER_PREEMPTED"),
    ] {
        assert_eq!(
            Scene::new().restart().end(end.clone()).verdicts(),
            [],
            "{end:?}"
        );
    }
}

#[test]
fn a_loss_counts_whether_master_or_agent_shows_it() {
    for end in [
        run("LOST", "agent", "EXECUTOR_REREGISTRATION_TIMEOUT"),
        run("GONE", "", ""),
        run("DROPPED", "agent", "RECONCILIATION"),
        run("FAILED", "agent", "EXECUTOR_TERMINATED"),
    ] {
        assert_eq!(
            Scene::new().end(end.clone()).verdicts(),
            [("task", Lost)],
            "{end:?}"
        );
        assert_eq!(
            Scene::new().restart().ask(&[end]).verdicts(),
            [("task", Lost)]
        );
    }
}

#[test]
fn a_command_executor_that_exited_during_a_restart_points_to_stderr() {
    let end = run("FAILED", "agent", "EXECUTOR_TERMINATED");

    let text = &Scene::new().restart().end(end.clone()).findings()[0].evidence;
    assert!(text.contains("while its agent was down") && text.contains("--stderr"));

    let text = &Scene::new().end(end).findings()[0].evidence;
    assert_eq!(text, "TASK_FAILED REASON_EXECUTOR_TERMINATED");
}

#[test]
fn a_custom_executor_may_crash_unless_its_agent_restarts() {
    let crash = || {
        Scene::new()
            .with(|scene| scene.before.tasks[0].has_executor = true)
            .end(run("FAILED", "agent", "EXECUTOR_TERMINATED"))
    };
    assert_eq!(crash().verdicts(), []);
    assert_eq!(crash().restart().verdicts(), [("task", Lost)]);
    assert_eq!(crash().fail_over().verdicts(), [("task", Undecided)]);
    assert_eq!(crash().fail_over().ask(&[]).verdicts(), []);
}

#[test]
fn a_failure_without_a_cause_or_by_a_signal_at_a_restart_is_undecided() {
    let unexplained = || Scene::new().end(run("FAILED", "", ""));
    assert_eq!(unexplained().verdicts(), [("task", Undecided)]);
    assert_eq!(
        unexplained()
            .ask(&[run("FAILED", "executor", "")])
            .verdicts(),
        []
    );
    let mut signaled = run("FAILED", "executor", "");
    signaled.cause.as_mut().unwrap().by_signal = true;
    assert_eq!(Scene::new().end(signaled.clone()).verdicts(), []);
    assert_eq!(
        Scene::new().restart().end(signaled).verdicts(),
        [("task", Undecided)]
    );
}

#[test]
fn a_forgotten_task_passes_only_with_other_evidence() {
    let forgotten = || Scene::new().forget();
    assert_eq!(forgotten().verdicts(), []);
    assert_eq!(
        forgotten()
            .with(|scene| scene.now.loss_count = Some(1))
            .verdicts(),
        [("task", Undecided)]
    );
    assert_eq!(
        forgotten().restart().ask(&[]).verdicts(),
        [("task", Undecided)]
    );
    assert_eq!(forgotten().fail_over().verdicts(), [("task", Undecided)]);
    assert_eq!(
        forgotten()
            .fail_over()
            .ask(&[run("FINISHED", "", "")])
            .verdicts(),
        []
    );
}

#[test]
fn an_agent_may_shut_a_framework_down_only_if_it_has_ended() {
    let shut_down = || {
        Scene::new()
            .forget()
            .fail_over()
            .ask(&running())
            .with(|scene| scene.view().completed_frameworks = ["f".into()].into())
    };
    assert_eq!(shut_down().verdicts(), [("task", Lost)]);
    assert_eq!(
        shut_down()
            .with(|scene| scene.now.frameworks.clear())
            .verdicts(),
        []
    );
}

#[test]
fn a_reused_id_neither_hides_a_loss_nor_inherits_one() {
    let relaunched = || {
        Scene::new()
            .restart()
            .with(|scene| scene.now.tasks[0].container = Some("d".into()))
    };
    assert_eq!(relaunched().verdicts(), [("task", Undecided)]);
    assert_eq!(
        relaunched()
            .with(|scene| scene.ended.push(run("LOST", "", "")))
            .verdicts(),
        [("task", Lost)]
    );
    let second_run = Scene::new().with(|scene| {
        scene.before.tasks[0].container = None;
        scene.before.tasks[0].reused_after_ms = Some(50);
        scene.ended.push(run("LOST", "", ""));
    });
    assert_eq!(second_run.verdicts(), []);
}

#[test]
fn a_task_without_checkpoint_is_an_expected_loss() {
    let exposed = || {
        Scene::new()
            .restart()
            .with(|scene| scene.before.frameworks.get_mut("f").unwrap().checkpoint = false)
    };
    assert_eq!(
        exposed()
            .end(run("LOST", "master", "AGENT_DISCONNECTED"))
            .verdicts(),
        [("task", Expected)]
    );
    assert_eq!(exposed().forget().verdicts(), [("task", Expected)]);
}

#[test]
fn a_restarted_agent_must_confirm_its_tasks() {
    let restarted = |tasks: &[Sighting]| Scene::new().restart().ask(tasks);
    assert_eq!(restarted(&running()).verdicts(), []);
    assert_eq!(restarted(&[]).verdicts(), [("task", Waiting)]);
    let terminating = restarted(&running())
        .with(|scene| scene.witness.as_mut().unwrap().is_terminating_executors = true);
    assert_eq!(terminating.verdicts(), [("agent", Waiting)]);
}

#[test]
fn an_agent_is_awaited_until_it_is_removed_or_replaced() {
    let away = |state| {
        Scene::new()
            .forget()
            .with(|scene| scene.agent().state = state)
    };
    assert_eq!(
        away(AgentState::Disconnected).verdicts(),
        [("agent", Waiting)]
    );
    assert_eq!(
        away(AgentState::Recovering).verdicts(),
        [("agent", Waiting)]
    );
    let removed = || Scene::new().forget().with(|scene| scene.now.agents.clear());
    assert_eq!(removed().verdicts(), [("agent", Lost), ("task", Lost)]);
    assert_eq!(removed().ask(&running()).verdicts(), [("agent", Waiting)]);
    let replaced = away(AgentState::Disconnected).with(|scene| {
        drop(
            scene
                .now
                .agents
                .insert("b".into(), scene.before.agents["a"].clone()),
        )
    });
    assert_eq!(replaced.verdicts(), [("agent", Lost), ("task", Lost)]);
    let known = removed()
        .with(|scene| scene.before.agents.get_mut("a").unwrap().state = AgentState::Disconnected);
    assert_eq!(known.verdicts(), [("agent", Expected), ("task", Expected)]);
}

#[test]
fn reservations_and_volumes_are_lost_unless_a_framework_released_them() {
    let gone = || Scene::new().hold(&["v"], &[]);
    assert_eq!(gone().verdicts(), [("reservation", Lost), ("volume", Lost)]);
    assert_eq!(gone().count(0, 1, 0).verdicts(), [("volume", Lost)]);
    assert_eq!(gone().count(0, 1, 1).verdicts(), []);
    assert_eq!(
        gone()
            .with(|scene| scene.framework().operations = None)
            .verdicts(),
        []
    );
    assert_eq!(Scene::new().hold(&[""], &["", "v"]).verdicts(), []);
}

#[test]
fn a_release_on_a_restarted_agent_needs_proof_that_it_kept_its_checkpoint() {
    let restarted = |before, now| Scene::new().restart().hold(before, now);
    assert_eq!(restarted(&["v", ""], &["v"]).count(1, 1, 0).verdicts(), []);
    assert_eq!(restarted(&["", ""], &[""]).count(0, 1, 0).verdicts(), []);
    assert_eq!(
        restarted(&["", ""], &[""]).count(1, 1, 0).verdicts(),
        [("reservation", Undecided)]
    );
    assert_eq!(
        restarted(&[""], &[]).count(0, 1, 0).verdicts(),
        [("reservation", Undecided)]
    );
}

#[test]
fn after_a_failover_the_agent_tells_whether_a_reservation_was_released() {
    let gone = || Scene::new().fail_over().hold(&[""], &[]);
    assert_eq!(gone().verdicts(), [("reservation", Undecided)]);
    assert_eq!(gone().ask(&running()).verdicts(), []);
    assert_eq!(
        gone()
            .ask(&running())
            .with(|scene| scene.view().holdings = holdings(&[""]))
            .verdicts(),
        [("reservation", Waiting)]
    );
}

#[test]
fn masters_are_awaited() {
    let master = |ready| {
        [(
            "m:5050".to_owned(),
            Master {
                started_ms: None,
                ready,
                ..Master::default()
            },
        )]
        .into()
    };
    let joining = Scene::new()
        .with(|scene| (scene.before.masters, scene.now.masters) = (master(true), master(false)));
    assert_eq!(joining.verdicts(), [("master", Waiting)]);
}

#[test]
fn a_staging_task_is_an_expected_loss_unless_it_has_run_since() {
    let staging = || {
        Scene::new()
            .restart()
            .with(|scene| scene.before.tasks[0].state = "TASK_STAGING".into())
    };
    let lost = |has_run| Sighting {
        has_run,
        ..run("LOST", "agent", "EXECUTOR_REREGISTRATION_TIMEOUT")
    };
    assert_eq!(staging().end(lost(false)).verdicts(), [("task", Expected)]);
    assert_eq!(staging().end(lost(true)).verdicts(), [("task", Lost)]);
    assert_eq!(staging().forget().verdicts(), [("task", Undecided)]);
    assert_eq!(staging().forget().ask(&[]).verdicts(), [("task", Expected)]);
}

#[test]
fn a_window_may_end_only_by_bringing_its_machine_up() {
    let window = Window {
        machine: "h".into(),
        start_secs: 1,
        duration_secs: None,
    };
    let removed = || Scene::new().with(|scene| scene.before.maintenance = [window.clone()].into());
    let brought_up = || removed().with(|scene| scene.before.down_machines = ["h".into()].into());
    assert_eq!(removed().verdicts(), [("maintenance", Lost)]);
    assert_eq!(brought_up().verdicts(), []);
    assert_eq!(
        brought_up().fail_over().verdicts(),
        [("maintenance", Undecided)]
    );
}

#[test]
fn a_deactivated_agent_is_awaited_if_the_metrics_count_it_as_disconnected() {
    let drained = || Scene::new().with(|scene| scene.agent().state = AgentState::Deactivated);
    let counted = || drained().with(|scene| scene.now.disconnected_deactivated = 1);
    assert_eq!(drained().verdicts(), []);
    assert_eq!(counted().verdicts(), [("agent", Waiting)]);
    assert_eq!(counted().ask(&running()).verdicts(), []);
}
