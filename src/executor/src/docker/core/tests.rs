//! The executor on a clock of the test's own: inputs, and what came of them.

use super::*;
use launch::wait_status;
use std::time::Duration as Std;

struct Harness {
    executor: DockerExecutor,
    start: Instant,
    elapsed: Std,
    /// Effects since the last look, without log lines.
    effects: Vec<Effect>,
}

impl Harness {
    /// With a task in the network `net`, which docker has been told to run.
    fn starting(task: &str) -> Harness {
        let executor = DockerExecutor::new(Duration::from_secs(5), Session::new("F", "E", crate::UuidSource::new([7; 16])));
        let mut harness = Harness { executor, start: Instant::now(), elapsed: Std::ZERO, effects: Vec::new() };
        harness.event(
            r#"{"type":"SUBSCRIBED","subscribed":{
                "executor_info":{"executor_id":{"value":"E"}},
                "framework_info":{"user":"u","name":"n","capabilities":[{"type":"TASK_KILLING_STATE"}]},
                "slave_info":{"hostname":"h"}}}"#,
        );
        harness.launch("t", task);
        harness
    }

    /// Docker has told about the container.
    fn running(task: &str) -> Harness {
        let mut harness = Harness::starting(task);
        harness.input(Input::Inspected(found()));
        harness.effects.clear();
        harness
    }

    fn launch(&mut self, id: &str, more: &str) {
        self.event(&format!(
            r#"{{"type":"LAUNCH","launch":{{"task":{{"name":"n","task_id":{{"value":"{id}"}},"slave_id":{{"value":"s"}},
                "command":{{"value":"c"}},"container":{{"type":"DOCKER","docker":{{"image":"i"}},
                "network_infos":[{{"name":"net"}}]}}{more}}}}}}}"#
        ));
    }

    fn input(&mut self, input: Input) {
        let now = Now { instant: self.start + self.elapsed, unix: 1000.0 };
        self.apply(|executor| executor.handle(now, input));
    }

    /// An [`OutageEffect`] is recorded as a log line with its name.
    fn apply(&mut self, step: impl FnOnce(&mut DockerExecutor) -> Vec<Effect>) {
        let effects = step(&mut self.executor);
        self.effects.extend(effects.into_iter().filter(|effect| !matches!(effect, Effect::Log(..))));
        let named = |effect| Effect::Log(Severity::Info, format!("{effect:?}"));
        self.effects.extend(self.executor.take_outage_effects().into_iter().map(named));
    }

    fn event(&mut self, json: &str) {
        let event: Event = proto::json::from_str(json.as_bytes()).unwrap();
        self.input(Input::Event(Box::new(event)));
    }

    fn kill(&mut self, policy: &str) {
        self.event(&format!(r#"{{"type":"KILL","kill":{{"task_id":{{"value":"t"}}{policy}}}}}"#));
    }

    fn detach(&mut self) {
        let now = Now { instant: self.start + self.elapsed, unix: 1000.0 };
        self.apply(|executor| executor.detach(now));
    }

    /// Lets time pass, stopping wherever a timeout is due.
    fn advance(&mut self, seconds: u64) {
        let end = self.elapsed + Std::from_secs(seconds);
        while let Some(due) = self.executor.next_timeout().filter(|due| *due <= self.start + end) {
            self.elapsed = self.elapsed.max(due - self.start);
            self.input(Input::Timeout);
        }
        self.elapsed = end;
    }

    fn trace(&mut self) -> Vec<String> {
        std::mem::take(&mut self.effects).iter().map(describe).collect()
    }

    fn last_update(&self) -> TaskStatus {
        let mut updates = self.effects.iter().filter_map(|effect| match effect {
            Effect::Send(call) => call.update.as_ref(),
            _ => None,
        });
        updates.next_back().unwrap().status.clone()
    }
}

fn found() -> Option<(Container, String)> {
    let addresses = [Some("10.0.0.2".to_owned()), None];
    Some((Container { pid: Some(42), started: true, addresses }, "[inspected]".to_owned()))
}

fn describe(effect: &Effect) -> String {
    match effect {
        Effect::Send(call) => call.update.as_ref().unwrap().status.state().as_str_name().to_owned(),
        Effect::Log(_, text) => text.clone(),
        Effect::Run(_) => "docker run".to_owned(),
        Effect::StopInspecting => "stop inspecting".to_owned(),
        Effect::StartChecks(_, pid) => format!("checks in {}", pid.unwrap()),
        Effect::StopChecks => "stop checks".to_owned(),
        Effect::Stop(patience) => format!("docker stop -t {patience}"),
        Effect::Explain => "ask why".to_owned(),
        Effect::Exit(status) => format!("exit {status}"),
    }
}

const EXITED: i32 = 0;
const KILLED: i32 = wait_status::from_exit_code(137);

// upstream: DockerContainerizerTest.ROOT_DOCKER_Launch
#[test]
fn a_task_runs_when_docker_says_so_and_what_it_says_is_passed_on() {
    let mut h = Harness::starting("");
    assert_eq!(h.trace(), ["TASK_STARTING", "docker run"]);
    h.input(Input::Inspected(found()));
    let running = h.last_update();
    assert_eq!(running.data(), b"[inspected]");
    let networks = running.container_status.unwrap().network_infos;
    assert_eq!(networks[0].name(), "net");
    assert_eq!(networks[0].ip_addresses[0].ip_address(), "10.0.0.2");
    assert_eq!(h.trace(), ["TASK_RUNNING", "checks in 42"]);
    h.input(Input::Ended(EXITED));
    let finished = h.last_update();
    assert_eq!(finished.message(), "Container exited with status 0");
    assert_eq!(h.trace(), ["stop checks", "TASK_FINISHED"]);
    let acknowledged = event::Acknowledged { task_id: finished.task_id, uuid: finished.uuid.unwrap() };
    let kind = Some(event::Type::Acknowledged as i32);
    let event = Event { r#type: kind, acknowledged: Some(acknowledged), ..Event::default() };
    h.input(Input::Event(Box::new(event)));
    assert_eq!(h.trace(), ["exit 0"]);
}

#[test]
fn a_short_task_is_told_to_have_run_before_it_is_told_to_have_ended() {
    let mut h = Harness::starting("");
    h.trace();
    h.input(Input::Ended(EXITED));
    assert_eq!(h.trace(), [""; 0]);
    h.input(Input::Inspected(found()));
    assert_eq!(h.trace(), ["TASK_RUNNING", "stop checks", "TASK_FINISHED"]);
}

#[test]
fn a_container_that_never_ran_has_failed() {
    let mut h = Harness::starting("");
    h.trace();
    h.input(Input::Ended(wait_status::from_exit_code(125)));
    h.input(Input::Inspected(None));
    assert_eq!(h.trace(), ["ask why"]);
    h.input(Input::Explained(Some(End { error: Some("port is taken".to_owned()), ..End::default() })));
    assert_eq!(h.last_update().message(), "Container exited with status 125: port is taken");
    assert_eq!(h.trace(), ["stop checks", "TASK_FAILED"]);
    let mut h = Harness::starting("");
    h.input(Input::NotRun("no".to_owned()));
    assert_eq!(h.last_update().message(), "no");
}

#[test]
fn a_container_without_memory_says_so_in_message_and_reason() {
    let mut h = Harness::running("");
    h.input(Input::Ended(KILLED));
    h.kill("");
    assert_eq!(h.trace(), ["ask why"]);
    h.input(Input::Explained(Some(End { started: true, out_of_memory: true, ..End::default() })));
    let failed = h.last_update();
    assert_eq!(failed.message(), "Container exited with status 137: it ran out of memory");
    assert_eq!((failed.state(), failed.reason()), (TaskState::TaskFailed, Reason::ContainerLimitationMemory));
}

#[test]
fn an_end_that_docker_does_not_explain_is_told_without_a_reason() {
    let mut h = Harness::running("");
    h.input(Input::Ended(KILLED));
    h.advance(5);
    assert_eq!(h.last_update().message(), "Container exited with status 137");
    assert_eq!(h.trace(), ["ask why", "stop checks", "TASK_FAILED"]);
}

#[test]
fn a_daemon_that_does_not_answer_holds_no_task_back_for_long() {
    let mut h = Harness::starting("");
    h.trace();
    h.kill("");
    h.advance(4);
    assert_eq!(h.trace(), [""; 0]);
    h.advance(1);
    assert_eq!(h.trace(), ["stop inspecting", "TASK_KILLING", "stop checks", "docker stop -t 5secs"]);
}

// upstream: DockerContainerizerTest.ROOT_DOCKER_NoTransitionFromKillingToRunning
#[test]
fn a_kill_waits_until_docker_knows_the_container() {
    let mut h = Harness::starting("");
    h.trace();
    h.kill("");
    // Its grace period begins when docker can be told.
    h.advance(2);
    h.input(Input::Inspected(found()));
    assert_eq!(h.trace(), ["TASK_RUNNING", "TASK_KILLING", "stop checks", "docker stop -t 5secs"]);
    h.input(Input::Health { healthy: true, kill: false });
    h.input(Input::Ended(KILLED));
    assert_eq!(h.trace(), ["stop checks", "TASK_KILLED"]);
}



#[test]
fn a_stop_that_fails_or_hangs_is_repeated_without_a_new_grace_period() {
    let mut h = Harness::running(r#","kill_policy":{"grace_period":{"nanoseconds":8000000000}}"#);
    h.kill("");
    assert_eq!(h.trace(), ["TASK_KILLING", "stop checks", "docker stop -t 8secs"]);
    h.input(Input::NotStopped("no daemon".to_owned()));
    h.advance(5);
    assert_eq!(h.trace(), ["docker stop -t 3secs"]);
    h.advance(8);
    assert_eq!(h.trace(), ["docker stop -t 0ns", "SendKillSignal"]);
}

// upstream: DockerContainerizerTest.ROOT_DOCKER_OverrideKillPolicy
#[test]
fn a_repeated_kill_brings_its_own_grace_period() {
    let mut h = Harness::running("");
    h.kill("");
    h.trace();
    h.kill(r#","kill_policy":{"grace_period":{"nanoseconds":1000000000}}"#);
    assert_eq!(h.trace(), [""; 0]);
    h.advance(1);
    assert_eq!(h.trace(), ["docker stop -t 0ns", "SendKillSignal"]);
}

#[test]
fn repeated_kills_send_one_stop_signal_with_or_without_the_daemon() {
    for (is_detached, signal) in [(false, "docker stop -t 5secs"), (true, "SendStopSignal")] {
        let mut h = Harness::running("");
        if is_detached {
            h.detach();
        }
        h.trace();
        for _ in 0..4 {
            h.kill("");
            h.advance(1);
        }
        assert_eq!(h.trace(), ["TASK_KILLING", "stop checks", signal]);
    }
}

#[test]
fn a_daemon_that_is_lost_during_the_grace_period_brings_no_second_stop_signal() {
    for (seconds, expected) in [(0, &["SendStopSignal"][..]), (10, &[])] {
        let mut h = Harness::running(r#","kill_policy":{"grace_period":{"nanoseconds":60000000000}}"#);
        h.kill("");
        h.advance(seconds);
        h.input(Input::NotStopped("EOF".to_owned()));
        h.detach();
        h.trace();
        h.advance(59 - seconds);
        assert_eq!(h.trace(), expected);
        h.advance(1);
        assert_eq!(h.trace(), ["SendKillSignal"]);
    }
}

// upstream: DockerContainerizerTest.ROOT_DOCKER_MaxCompletionTime
#[test]
fn a_task_that_takes_too_long_is_killed_at_once_and_has_failed() {
    let mut h = Harness::running(r#","max_completion_time":{"nanoseconds":2000000000}"#);
    h.advance(2);
    assert_eq!(h.trace(), ["stop checks", "docker stop -t 0ns"]);
    h.input(Input::Ended(KILLED));
    assert_eq!(h.last_update().reason(), Reason::MaxCompletionTimeReached);
    assert_eq!(h.trace(), ["stop checks", "TASK_FAILED"]);
}

#[test]
fn a_task_whose_time_is_up_before_its_container_starts_is_never_running() {
    let mut h = Harness::starting(r#","max_completion_time":{"nanoseconds":1}"#);
    h.advance(1);
    h.input(Input::Inspected(found()));
    h.input(Input::Ended(KILLED));
    assert_eq!(h.trace(), ["TASK_STARTING", "docker run", "stop checks", "docker stop -t 0ns", "stop checks", "TASK_FAILED"]);
}

#[test]
fn a_task_that_is_ill_is_killed_and_its_last_status_says_why() {
    let mut h = Harness::running("");
    h.input(Input::Health { healthy: false, kill: true });
    assert_eq!(h.trace(), ["TASK_RUNNING", "TASK_KILLING", "stop checks", "docker stop -t 5secs"]);
    h.input(Input::Ended(KILLED));
    assert_eq!(h.last_update().healthy, Some(false));
    assert_eq!(h.trace(), ["stop checks", "TASK_KILLED"]);
}

// https://github.com/moby/moby/issues/33820
#[test]
fn an_end_that_docker_never_notices_is_told_after_a_minute() {
    let mut h = Harness::running("");
    h.input(Input::ProcessEnded);
    h.advance(59);
    assert_eq!(h.trace(), [""; 0]);
    h.advance(1);
    assert_eq!(h.last_update().message(), "Failed to get exit status of container");
    assert_eq!(h.trace(), ["stop checks", "TASK_FAILED"]);
}

#[test]
fn a_second_task_is_refused_and_the_first_goes_on() {
    let mut h = Harness::running("");
    h.launch("u", "");
    assert_eq!(h.last_update().message(), "Attempted to run multiple tasks using a \"docker\" executor");
    assert_eq!(h.trace(), ["TASK_FAILED"]);
}

#[test]
fn a_shutdown_leaves_time_to_tell_about_the_end() {
    let mut h = Harness::running("");
    h.event(r#"{"type":"SHUTDOWN"}"#);
    assert_eq!(h.trace(), ["TASK_KILLING", "stop checks", "docker stop -t 3secs"]);
}

#[test]
fn a_task_outlives_the_connection_to_the_daemon() {
    let mut h = Harness::running("");
    h.detach();
    h.advance(3600);
    h.apply(DockerExecutor::attach);
    assert_eq!(h.trace(), ["PauseCommandChecks", "ResumeChecks"]);
    h.kill("");
    assert_eq!(h.trace(), ["TASK_KILLING", "stop checks", "docker stop -t 5secs"]);
}

#[test]
fn a_task_that_ended_without_the_daemon_is_not_checked_again() {
    let mut h = Harness::running("");
    h.detach();
    h.input(Input::ProcessEnded);
    h.apply(DockerExecutor::attach);
    h.input(Input::Ended(EXITED));
    assert_eq!(h.trace(), ["PauseCommandChecks", "stop checks", "TASK_FINISHED"]);
}

#[test]
fn a_container_that_runs_after_docker_run_has_failed_is_running() {
    let mut h = Harness::starting("");
    h.input(Input::Ended(wait_status::from_exit_code(125)));
    h.detach();
    h.trace();
    h.input(Input::Inspected(found()));
    h.advance(3600);
    assert_eq!(h.trace(), ["TASK_RUNNING", "checks in 42", "PauseCommandChecks"]);
}

#[test]
fn without_the_daemon_a_kill_uses_signals_and_keeps_the_grace_period() {
    let mut h = Harness::running("");
    h.detach();
    h.trace();
    h.kill("");
    h.advance(4);
    assert_eq!(h.trace(), ["TASK_KILLING", "stop checks", "SendStopSignal"]);
    h.advance(1);
    assert_eq!(h.trace(), ["SendKillSignal"]);
    h.input(Input::ProcessEnded);
    h.advance(0);
    assert_eq!(h.trace(), ["stop checks", "TASK_KILLED"]);
}

#[test]
fn an_oom_kill_that_the_task_survived_is_not_the_reason_for_its_exit() {
    let mut h = Harness::running("");
    h.input(Input::Ended(wait_status::from_exit_code(3)));
    h.input(Input::Explained(Some(End { started: true, out_of_memory: true, ..End::default() })));
    let failed = h.last_update();
    assert_eq!((failed.message(), failed.reason), ("Container exited with status 3", None));
}

#[test]
fn with_a_daemon_that_hangs_a_kill_uses_signals_and_keeps_the_grace_period() {
    let mut h = Harness::running("");
    h.kill("");
    h.advance(3);
    h.trace();
    let now = Now { instant: h.start + h.elapsed, unix: 1000.0 };
    h.apply(|executor| executor.daemon_hangs(now));
    h.advance(4);
    assert_eq!(h.trace(), ["SendStopSignal"]);
    h.advance(1);
    assert_eq!(h.trace(), ["docker stop -t 0ns", "SendKillSignal"]);
    h.input(Input::ProcessEnded);
    h.advance(5);
    assert_eq!(h.last_update().state(), TaskState::TaskKilled);
}

#[test]
fn repeated_kills_do_not_postpone_sigkill() {
    let mut h = Harness::running("");
    h.detach();
    for _ in 0..5 {
        h.kill("");
        h.advance(1);
    }
    assert_eq!(h.trace().last().unwrap(), "SendKillSignal");
}

#[test]
fn the_last_status_waits_for_an_agent_that_is_down() {
    let mut h = Harness::running("");
    h.executor.disconnected();
    h.input(Input::Ended(EXITED));
    h.advance(600);
    assert_eq!(h.trace(), ["stop checks", "TASK_FINISHED"]);
    h.event(r#"{"type":"SHUTDOWN"}"#);
    h.advance(60);
    assert_eq!(h.trace(), ["exit 0"]);
}
