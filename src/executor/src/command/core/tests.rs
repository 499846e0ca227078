//! The executor on a clock of the test's own: inputs, and what it sent.

use super::*;
use launch::wait_status;
use std::time::Duration as Std;

struct Harness {
    executor: CommandExecutor,
    start: Instant,
    elapsed: Std,
    /// Effects since the last look, without log lines.
    effects: Vec<Effect>,
}

impl Harness {
    fn new(capabilities: &str) -> Harness {
        let config = Config {
            shutdown_grace_period: Duration::from_secs(5),
            http: true,
        };
        let executor = CommandExecutor::new(config, Session::new("F", "E", crate::UuidSource::new([7; 16])));
        let mut harness = Harness { executor, start: Instant::now(), elapsed: Std::ZERO, effects: Vec::new() };
        harness.input(Input::Connected);
        harness.event(&format!(
            r#"{{"type":"SUBSCRIBED","subscribed":{{
                "executor_info":{{"executor_id":{{"value":"E"}}}},
                "framework_info":{{"user":"u","name":"n","capabilities":[{capabilities}]}},
                "slave_info":{{"hostname":"h"}}}}}}"#
        ));
        harness.effects.clear();
        harness
    }

    /// With a task that runs as process 42.
    fn running(task: &str) -> Harness {
        let mut harness = Harness::new("");
        harness.launch(task);
        harness.input(Input::Launched(Ok(42)));
        harness.effects.clear();
        harness
    }

    fn launch(&mut self, task: &str) {
        self.event(&format!(
            r#"{{"type":"LAUNCH","launch":{{"task":{{"name":"n","task_id":{{"value":"t"}},"slave_id":{{"value":"s"}}{task}}}}}}}"#
        ));
    }

    fn input(&mut self, input: Input) {
        let now = Now { instant: self.start + self.elapsed, unix: 1000.0 + self.elapsed.as_secs_f64() };
        let effects = self.executor.handle(now, input);
        self.effects.extend(effects.into_iter().filter(|effect| !matches!(effect, Effect::Log(..))));
    }

    fn event(&mut self, json: &str) {
        let event: Event = proto::json::from_str(json.as_bytes()).unwrap();
        self.input(Input::Event(Box::new(event)));
    }

    fn kill(&mut self, policy: &str) {
        self.event(&format!(r#"{{"type":"KILL","kill":{{"task_id":{{"value":"t"}}{policy}}}}}"#));
    }

    fn acknowledge(&mut self, update: &TaskStatus) {
        let uuid = update.uuid.clone().unwrap();
        let acknowledged = event::Acknowledged { task_id: update.task_id.clone(), uuid };
        let event = Event {
            r#type: Some(event::Type::Acknowledged as i32),
            acknowledged: Some(acknowledged),
            ..Event::default()
        };
        self.input(Input::Event(Box::new(event)));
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

    /// What happened since the last look, one word or so each.
    fn trace(&mut self) -> Vec<String> {
        self.effects.drain(..).map(|effect| describe(&effect)).collect()
    }

    fn last_update(&self) -> TaskStatus {
        let mut updates = self.effects.iter().filter_map(|effect| match effect {
            Effect::Send(call) => call.update.as_ref(),
            _ => None,
        });
        updates.next_back().unwrap().status.clone()
    }
}

fn describe(effect: &Effect) -> String {
    match effect {
        Effect::Send(call) => match &call.update {
            Some(update) => update.status.state().as_str_name().to_owned(),
            None => call.r#type().as_str_name().to_owned(),
        },
        Effect::Log(_, text) => text.clone(),
        Effect::Launch(task) => format!("launch {}", task.task_id.value),
        Effect::StartChecks(_) => "start checks".to_owned(),
        Effect::StopChecks => "stop checks".to_owned(),
        Effect::Terminate(pid) => format!("SIGTERM {pid}"),
        Effect::Kill(pid) => format!("SIGKILL {pid}"),
        Effect::Exit(status) => format!("exit {status}"),
    }
}

const EXITED: i32 = 0;
const TERMINATED: i32 = libc::SIGTERM;

// upstream: HTTPCommandExecutorTest.TerminateWithACK
#[test]
fn a_task_starts_runs_finishes_and_the_executor_ends_when_that_is_acknowledged() {
    let mut h = Harness::new("");
    h.launch("");
    assert_eq!(h.trace(), ["TASK_STARTING", "launch t"]);
    h.input(Input::Launched(Ok(42)));
    assert_eq!(h.trace(), ["start checks", "TASK_RUNNING"]);
    h.input(Input::Reaped(EXITED));
    let finished = h.last_update();
    assert_eq!(finished.message(), "Command exited with status 0");
    assert_eq!(h.trace(), ["stop checks", "TASK_FINISHED"]);
    h.acknowledge(&finished);
    assert_eq!(h.trace(), ["exit 0"]);
}

#[test]
fn acknowledgements_of_earlier_statuses_do_not_end_the_executor() {
    let mut h = Harness::new("");
    h.launch("");
    let starting = h.last_update();
    h.input(Input::Launched(Ok(42)));
    let running = h.last_update();
    h.input(Input::Reaped(EXITED));
    h.trace();
    h.acknowledge(&starting);
    h.acknowledge(&running);
    h.acknowledge(&running);
    assert_eq!(h.trace(), [""; 0]);
}

#[test]
fn a_command_that_exits_otherwise_has_failed() {
    let mut h = Harness::running("");
    h.input(Input::Reaped(wait_status::from_exit_code(3)));
    assert_eq!(h.last_update().message(), "Command exited with status 3");
    assert_eq!(h.trace(), ["stop checks", "TASK_FAILED"]);
}

#[test]
fn a_command_that_cannot_be_started_has_failed() {
    let mut h = Harness::new("");
    h.launch("");
    h.input(Input::Launched(Err("no".to_owned())));
    assert_eq!(h.last_update().message(), "Failed to launch task subprocess: no");
    assert_eq!(h.trace(), ["TASK_STARTING", "launch t", "stop checks", "TASK_FAILED"]);
}

#[test]
fn a_second_task_is_refused_and_the_first_goes_on() {
    let mut h = Harness::running("");
    h.event(
        r#"{"type":"LAUNCH","launch":{"task":{"name":"n","task_id":{"value":"u"},"slave_id":{"value":"s"}}}}"#,
    );
    let refused = h.last_update();
    assert_eq!(refused.task_id.value, "u");
    assert_eq!(refused.message(), "Attempted to run multiple tasks using a \"command\" executor");
    assert_eq!(h.trace(), ["TASK_FAILED"]);
    h.acknowledge(&refused);
    assert_eq!(h.trace(), [""; 0]);
}

// upstream: CommandExecutorTest.NoTaskKillingCapability, CommandExecutorTest.TaskKillingCapability
#[test]
fn task_killing_is_sent_to_frameworks_that_know_it() {
    for (capability, expected) in [
        ("", vec!["stop checks", "SIGTERM 42"]),
        (r#"{"type":"TASK_KILLING_STATE"}"#, vec!["TASK_KILLING", "stop checks", "SIGTERM 42"]),
    ] {
        let mut h = Harness::new(capability);
        h.launch("");
        h.input(Input::Launched(Ok(42)));
        h.trace();
        h.kill("");
        assert_eq!(h.trace(), expected);
        h.input(Input::Reaped(TERMINATED));
        assert_eq!(h.trace(), ["stop checks", "TASK_KILLED"]);
    }
}

#[test]
fn a_process_that_survives_the_grace_period_is_killed_hard_once() {
    let mut h = Harness::running("");
    h.kill("");
    h.trace();
    h.advance(2);
    assert_eq!(h.trace(), [""; 0]);
    h.advance(1);
    assert_eq!(h.trace(), ["SIGKILL 42"]);
    h.advance(10);
    assert_eq!(h.trace(), [""; 0]);
}

#[test]
fn the_time_that_it_takes_to_send_the_signal_is_not_the_tasks() {
    let mut h = Harness::running("");
    h.kill("");
    h.trace();
    h.elapsed += Std::from_millis(2600);
    h.input(Input::Terminating);
    h.advance(2);
    assert_eq!(h.trace(), [""; 0]);
    h.advance(1);
    assert_eq!(h.trace(), ["SIGKILL 42"]);
}

#[test]
fn the_policy_of_the_kill_wins_over_that_of_the_task() {
    let task = r#","kill_policy":{"grace_period":{"nanoseconds":30000000000}}"#;
    let mut h = Harness::running(task);
    h.kill(r#","kill_policy":{"grace_period":{"nanoseconds":1000000000}}"#);
    h.trace();
    h.advance(1);
    assert_eq!(h.trace(), ["SIGKILL 42"]);

    let mut h = Harness::running(task);
    h.kill("");
    h.trace();
    h.advance(29);
    assert_eq!(h.trace(), [""; 0]);
    h.kill(r#","kill_policy":{"grace_period":{"nanoseconds":1000000000}}"#);
    h.advance(0);
    assert_eq!(h.trace(), ["SIGKILL 42"]);
}

#[test]
fn a_shutdown_leaves_two_seconds_of_the_grace_period_to_tell_about_the_end() {
    let mut h = Harness::running("");
    h.event(r#"{"type":"SHUTDOWN"}"#);
    assert_eq!(h.trace(), ["stop checks", "SIGTERM 42"]);
    h.advance(3);
    assert_eq!(h.trace(), ["SIGKILL 42"]);
    h.input(Input::Reaped(libc::SIGKILL));
    h.trace();
    h.advance(1);
    assert_eq!(h.trace(), ["exit 0"]);
}

#[test]
fn a_shutdown_grace_period_below_two_seconds_is_all_the_tasks() {
    let mut h = Harness::running("");
    h.executor.config.shutdown_grace_period = Duration::from_secs(1);
    h.event(r#"{"type":"SHUTDOWN"}"#);
    h.advance(0);
    assert_eq!(h.trace(), ["stop checks", "SIGTERM 42"]);
    h.advance(1);
    assert_eq!(h.trace(), ["SIGKILL 42"]);
}

#[test]
fn a_shutdown_before_any_task_ends_the_executor() {
    let mut h = Harness::new("");
    h.event(r#"{"type":"SHUTDOWN"}"#);
    assert_eq!(h.trace(), ["exit 0"]);
}

#[test]
fn a_last_status_that_nobody_acknowledges_is_given_up_after_a_minute() {
    let mut h = Harness::running("");
    h.input(Input::Reaped(EXITED));
    h.trace();
    h.advance(59);
    assert_eq!(h.trace(), [""; 0]);
    h.advance(1);
    assert_eq!(h.trace(), ["exit 1"]);
}

#[test]
fn the_last_status_waits_for_a_hung_agent_until_the_recovery_timeout() {
    let mut h = Harness::running("");
    h.executor.session = h.executor.session.with_recovery_timeout(Std::from_secs(900));
    h.input(Input::Reaped(EXITED));
    h.trace();
    h.advance(899);
    assert_eq!(h.trace(), [""; 0]);
    h.advance(1);
    assert_eq!(h.trace(), ["exit 1"]);
}

#[test]
fn an_agent_that_answers_a_subscription_does_not_count_as_hung() {
    let mut h = Harness::running("");
    h.executor.session = h.executor.session.with_recovery_timeout(Std::from_secs(900));
    h.input(Input::Reaped(EXITED));
    h.executor.session.subscribed();
    h.trace();
    h.advance(60);
    assert_eq!(h.trace(), ["exit 1"]);
}

#[test]
fn the_last_status_waits_for_an_agent_that_is_down() {
    let mut h = Harness::running("");
    h.input(Input::Disconnected);
    h.input(Input::Reaped(EXITED));
    h.trace();
    h.advance(600);
    assert_eq!(h.trace(), [""; 0]);
    h.event(r#"{"type":"SHUTDOWN"}"#);
    h.advance(1);
    assert_eq!(h.trace(), ["exit 0"]);
}

// upstream: CommandExecutorTest.MaxCompletionTime
#[test]
fn a_task_that_takes_too_long_fails_for_that_reason() {
    let mut h = Harness::new(r#"{"type":"TASK_KILLING_STATE"}"#);
    h.launch(r#","max_completion_time":{"nanoseconds":2000000000}"#);
    h.input(Input::Launched(Ok(42)));
    h.trace();
    h.advance(2);
    assert_eq!(h.trace(), ["stop checks", "SIGTERM 42", "SIGKILL 42"]);
    h.input(Input::Reaped(libc::SIGKILL));
    let failed = h.last_update();
    assert_eq!((failed.state(), failed.reason()), (TaskState::TaskFailed, Reason::MaxCompletionTimeReached));
    assert_eq!(failed.message(), "Command terminated with signal Killed");
}

#[test]
fn an_unhealthy_task_is_killed_and_said_to_be_unhealthy() {
    let mut h = Harness::running("");
    h.input(Input::Health { healthy: false, kill: false });
    let status = h.last_update();
    assert_eq!((status.healthy(), status.reason()), (false, Reason::TaskHealthCheckStatusUpdated));
    assert_eq!(h.trace(), ["TASK_RUNNING"]);
    h.input(Input::Health { healthy: false, kill: true });
    assert_eq!(h.trace(), ["TASK_RUNNING", "stop checks", "SIGTERM 42"]);
    h.input(Input::Health { healthy: true, kill: false });
    assert_eq!(h.trace(), [""; 0]);
    h.input(Input::Reaped(TERMINATED));
    let killed = h.last_update();
    assert_eq!((killed.state(), killed.healthy), (TaskState::TaskKilled, Some(false)));
}

// upstream: CommandExecutorCheckTest.CommandCheckStatusChange
#[test]
fn a_checks_result_is_added_to_the_last_status() {
    let mut h = Harness::new("");
    h.launch(r#","check":{"type":"COMMAND","command":{"command":{"value":"x"}}}"#);
    let status = h.last_update().check_status.unwrap();
    assert_eq!(status.command.unwrap().exit_code, None);
    h.input(Input::Launched(Ok(42)));
    h.input(Input::Health { healthy: true, kill: false });
    let check: CheckStatusInfo =
        proto::json::from_str(br#"{"type":"COMMAND","command":{"exit_code":1}}"#).unwrap();
    h.input(Input::Check(Box::new(check)));
    let status = h.last_update();
    assert_eq!(status.reason(), Reason::TaskCheckStatusUpdated);
    assert_eq!((status.healthy, status.check_status), (Some(true), Some(check)));
}

#[test]
fn subscribing_is_repeated_every_second_until_the_agent_answers() {
    let mut h = Harness::new("");
    h.input(Input::Disconnected);
    h.input(Input::Connected);
    h.advance(2);
    assert_eq!(h.trace(), ["SUBSCRIBE"; 3]);
}

// upstream: ExecutorHttpApiTest.Subscribe: unacknowledged tasks and updates
#[test]
fn a_new_subscription_brings_what_was_not_acknowledged() {
    let mut h = Harness::new("");
    h.launch("");
    let starting = h.last_update();
    h.input(Input::Launched(Ok(42)));
    h.trace();
    let subscribe = |h: &mut Harness| {
        h.input(Input::Disconnected);
        h.input(Input::Connected);
        let Some(Effect::Send(call)) = h.effects.pop() else { panic!("nothing was sent") };
        let subscribe = call.subscribe.unwrap();
        (subscribe.unacknowledged_tasks.len(), subscribe.unacknowledged_updates.len())
    };
    assert_eq!(subscribe(&mut h), (1, 2));
    h.acknowledge(&starting);
    assert_eq!(subscribe(&mut h), (0, 1));
}

#[test]
fn a_kill_before_the_launch_ends_the_executor() {
    let mut h = Harness::new("");
    h.kill("");
    assert_eq!(h.trace(), ["exit 1"]);
}
