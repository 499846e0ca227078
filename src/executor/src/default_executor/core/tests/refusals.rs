//! An agent that refuses calls.

use super::*;

#[test]
fn a_refused_wait_is_repeated_and_ends_nothing() {
    let mut h = Harness::running("", &["one"]);
    h.acknowledge_all();
    for code in [401, 403, 500, 200] {
        h.answer("wait one", code, "no");
        h.answer("probe", code, "");
        h.advance(600);
        assert_eq!(h.calls(), ["probe", "wait one"]);
    }
    h.exited("one", 0);
    assert_eq!(h.calls(), ["TASK_FINISHED one"]);
}

#[test]
fn a_refused_kill_keeps_its_grace_period_and_needs_no_wait() {
    let mut h = Harness::running("", &["one"]);
    h.answer("wait one", 403, "");
    h.kill("one", "");
    h.trace();
    h.answer("SIGTERM one", 403, "");
    h.advance(1);
    assert_eq!(h.calls(), ["SIGTERM one"]);
    h.answer("SIGTERM one", 200, "");
    h.advance(3);
    h.answer("SIGKILL one", 404, "");
    assert_eq!(h.calls(), ["SIGKILL one", "TASK_KILLED one"]);
}

#[test]
fn a_refused_launch_is_final_even_if_the_wait_is_refused_too() {
    let mut h = Harness::new("");
    h.launch(&["one"]);
    h.answer("launch one", 403, "");
    h.answer("wait one", 403, "");
    assert_eq!(h.last_status("one").reason(), Reason::ContainerLaunchFailed);
    assert!(h.last_status("one").message().contains("403"));
}

#[test]
fn a_failed_launch_is_reported_with_its_cause_while_another_one_hangs() {
    let mut h = Harness::new("");
    h.launch(&["one", "two"]);
    h.answer("launch one", 400, "Failed to fetch");
    h.advance(8);
    h.exited("one", libc::SIGKILL);
    assert_eq!(
        h.last_status("one").message(),
        "Failed to launch container: Failed to fetch"
    );
}

#[test]
fn a_container_that_stays_missing_ends_only_its_own_task() {
    let mut h = Harness::running("", &["one", "two"]);
    for code in [404, 404, 200, 404, 404, 404] {
        h.answer("wait one", 403, "");
        h.answer("probe", code, "");
        h.advance(5);
        assert_eq!(h.calls(), ["probe", "wait one"]);
    }
    h.answer("wait one", 403, "");
    h.answer("probe", 404, "");
    assert_eq!(h.calls(), ["probe", "TASK_FAILED one"]);
}

#[test]
fn an_old_refusal_does_not_cost_a_killed_task_its_exit_status() {
    let mut h = Harness::running("", &["one"]);
    h.answer("wait one", 403, "");
    h.advance(60);
    h.kill("one", "");
    h.answer("SIGTERM one", 404, "");
    h.exited("one", 0);
    assert_eq!(
        h.last_status("one").message(),
        "Command exited with status 0"
    );
}

#[test]
fn an_undeliverable_sigterm_escalates_after_the_grace_period() {
    let mut h = Harness::running("", &["one"]);
    h.kill("one", "");
    h.answer("SIGTERM one", 500, "Unable to send signal to container");
    h.advance(2);
    assert_eq!(h.calls(), ["SIGTERM one"]);
    h.advance(1);
    assert_eq!(h.calls(), ["SIGKILL one"]);
}
