//! The executor on a clock of the test's own, with an agent that the test plays: inputs, and what came of them.

mod refusals;
mod restarts;

use super::*;
use launch::wait_status;
use std::time::Duration as Std;

struct Harness {
    executor: DefaultExecutor,
    start: Instant,
    elapsed: Std,
    /// Effects since the last look, without log lines.
    effects: Vec<Effect>,
    /// The last question of each kind about each task: `wait one`.
    tickets: BTreeMap<String, Ticket>,
    /// Names of tasks by container.
    containers: BTreeMap<String, String>,
}

const KILLING: &str = r#"{"type":"TASK_KILLING_STATE"}"#;

impl Harness {
    fn new(capabilities: &str) -> Harness {
        let session = Session::new("F", "E", crate::UuidSource::new([7; 16]));
        let executor = DefaultExecutor::new("10.0.0.1".to_owned(), session);
        let mut harness = Harness {
            executor,
            start: Instant::now(),
            elapsed: Std::ZERO,
            effects: Vec::new(),
            tickets: BTreeMap::new(),
            containers: BTreeMap::new(),
        };
        harness.input(Input::Connected);
        harness.subscribed(capabilities);
        harness.effects.clear();
        harness
    }

    /// With a group of tasks that run.
    fn running(capabilities: &str, tasks: &[&str]) -> Harness {
        let mut harness = Harness::new(capabilities);
        harness.launch(tasks);
        for task in tasks {
            let name = task.split(',').next().unwrap_or_default();
            harness.answer(&format!("launch {name}"), 200, "");
        }
        harness.effects.clear();
        harness
    }

    fn subscribed(&mut self, capabilities: &str) {
        self.event(&format!(
            r#"{{"type":"SUBSCRIBED","subscribed":{{
                "executor_info":{{"executor_id":{{"value":"E"}}}},
                "framework_info":{{"user":"u","name":"n","capabilities":[{capabilities}]}},
                "slave_info":{{"hostname":"h"}},"container_id":{{"value":"C"}}}}}}"#
        ));
    }

    /// Tasks are names, or names with more fields: `t,"kill_policy":{}`.
    fn launch(&mut self, tasks: &[&str]) {
        let task = |text: &&str| {
            let (name, more) = text.split_at(text.find(',').unwrap_or(text.len()));
            format!(r#"{{"name":"n","task_id":{{"value":"{name}"}},"slave_id":{{"value":"s"}}{more}}}"#)
        };
        let tasks: Vec<String> = tasks.iter().map(task).collect();
        let group = format!(r#"{{"task_group":{{"tasks":[{}]}}}}"#, tasks.join(","));
        self.event(&format!(r#"{{"type":"LAUNCH_GROUP","launch_group":{group}}}"#));
    }

    fn input(&mut self, input: Input) {
        let now = Now { instant: self.start + self.elapsed, unix: 1000.0 + self.elapsed.as_secs_f64() };
        for effect in self.executor.handle(now, input) {
            if let Effect::Ask(ticket, call) = &effect {
                let about = self.about(call);
                self.tickets.insert(about, *ticket);
            }
            if !matches!(effect, Effect::Log(..)) {
                self.effects.push(effect);
            }
        }
    }

    #[allow(deprecated)]
    fn about(&mut self, call: &agent::Call) -> String {
        if let Some(launch) = &call.launch_container {
            let status = self.executor.children.iter().find(|child| child.container == launch.container_id).unwrap();
            let task = status.task.task_id.value.clone();
            assert_eq!(launch.container_id.parent.as_ref().unwrap().value, "C");
            self.containers.insert(launch.container_id.value.clone(), task.clone());
            return format!("launch {task}");
        }
        let (verb, container) = match (&call.wait_nested_container, &call.kill_nested_container) {
            (None, Some(kill)) if kill.signal() == 0 => return "probe".to_owned(),
            (Some(wait), _) => ("wait", &wait.container_id),
            (None, Some(kill)) if kill.signal() == libc::SIGTERM => ("SIGTERM", &kill.container_id),
            (None, Some(kill)) => ("SIGKILL", &kill.container_id),
            (None, None) => panic!("{call:?}"),
        };
        format!("{verb} {}", self.containers[&container.value])
    }

    fn answer(&mut self, question: &str, code: u16, body: &str) {
        let answer = Answer { code, reason: String::new(), body: bytes::Bytes::from(body.to_owned()) };
        self.input(Input::Answered(self.tickets[question], Ok(answer)));
    }

    /// The agent says how the task's container ended.
    fn ended(&mut self, task: &str, termination: &str) {
        use prost::Message as _;
        let text = format!(r#"{{"type":"WAIT_NESTED_CONTAINER","wait_nested_container":{{{termination}}}}}"#);
        let response: agent::Response = proto::json::from_str(text.as_bytes()).unwrap();
        let answer = Answer { code: 200, reason: "OK".to_owned(), body: response.encode_to_vec().into() };
        self.input(Input::Answered(self.tickets[&format!("wait {task}")], Ok(answer)));
    }

    fn exited(&mut self, task: &str, status: i32) {
        self.ended(task, &format!(r#""exit_status":{status}"#));
    }

    fn event(&mut self, json: &str) {
        let event: Event = proto::json::from_str(json.as_bytes()).unwrap();
        self.input(Input::Event(Box::new(event)));
    }

    fn kill(&mut self, task: &str, policy: &str) {
        self.event(&format!(r#"{{"type":"KILL","kill":{{"task_id":{{"value":"{task}"}}{policy}}}}}"#));
    }

    fn acknowledge_all(&mut self) {
        for status in self.executor.session.unacknowledged().to_vec() {
            let acknowledged = event::Acknowledged { task_id: status.task_id, uuid: status.uuid.unwrap() };
            let kind = Some(event::Type::Acknowledged as i32);
            let event = Event { r#type: kind, acknowledged: Some(acknowledged), ..Event::default() };
            self.input(Input::Event(Box::new(event)));
        }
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

    /// What happened since the last look.
    fn trace(&mut self) -> Vec<String> {
        let effects = std::mem::take(&mut self.effects);
        effects.iter().map(|effect| self.describe(effect)).collect()
    }

    fn describe(&mut self, effect: &Effect) -> String {
        match effect {
            Effect::Send(call) => match &call.update {
                Some(update) => format!("{} {}", update.status.state().as_str_name(), update.status.task_id.value),
                None => call.r#type().as_str_name().to_owned(),
            },
            Effect::Log(_, text) => text.clone(),
            Effect::Ask(ticket, _) => {
                self.tickets.iter().find(|(_, known)| *known == ticket).map_or("asked again".to_owned(), |(about, _)| about.clone())
            }
            Effect::Forget(_) => "forget".to_owned(),
            Effect::LinkSandbox { task, container } => {
                assert_eq!(self.containers[&container.value], task.value);
                format!("link {}", task.value)
            }
            Effect::StartChecks { task, .. } => format!("start checks {}", task.task_id.value),
            Effect::StopChecks(task) => format!("stop checks {}", task.value),
            Effect::PauseChecks => "pause checks".to_owned(),
            Effect::ResumeChecks => "resume checks".to_owned(),
            Effect::Exit => "exit".to_owned(),
        }
    }

    fn last_status(&self, task: &str) -> TaskStatus {
        let mut statuses = self.executor.session.unacknowledged().iter().rev();
        statuses.find(|status| status.task_id.value == task).unwrap().clone()
    }
}

const FAILED: i32 = wait_status::from_exit_code(3);

// upstream: DefaultExecutorTest.TaskRunning
#[test]
fn tasks_of_a_group_run_once_the_agent_has_answered_for_all_of_them() {
    let mut h = Harness::new("");
    h.launch(&["one", "two"]);
    assert_eq!(h.trace(), ["TASK_STARTING one", "launch one", "TASK_STARTING two", "launch two"]);
    h.answer("launch one", 200, "");
    assert_eq!(h.trace(), [""; 0]);
    h.answer("launch two", 200, "");
    assert_eq!(h.trace(), ["link one", "TASK_RUNNING one", "link two", "TASK_RUNNING two", "wait one", "wait two"]);
    assert_eq!(h.last_status("one").container_status.unwrap().container_id.unwrap().parent.unwrap().value, "C");
}

#[test]
fn tasks_end_one_by_one_and_the_executor_with_the_last_acknowledgement() {
    let mut h = Harness::running("", &["one", "two"]);
    h.exited("one", 0);
    assert_eq!(h.last_status("one").message(), "Command exited with status 0");
    assert_eq!(h.trace(), ["stop checks one", "TASK_FINISHED one"]);
    h.exited("two", 0);
    assert_eq!(h.trace(), ["stop checks two", "TASK_FINISHED two"]);
    h.acknowledge_all();
    assert_eq!(h.trace(), ["exit"]);
}

// upstream: DefaultExecutorTest.KillTaskGroupOnTaskFailure
#[test]
fn a_task_that_fails_ends_its_group_and_no_other() {
    let mut h = Harness::running("", &["one", "two"]);
    h.launch(&["other"]);
    h.answer("launch other", 200, "");
    h.trace();
    h.exited("one", FAILED);
    assert_eq!(h.last_status("one").message(), "Command exited with status 3");
    assert_eq!(h.trace(), ["stop checks one", "TASK_FAILED one", "stop checks two", "SIGTERM two"]);
    h.exited("two", libc::SIGTERM);
    assert_eq!(h.trace(), ["forget", "stop checks two", "TASK_KILLED two"]);
}

// upstream: DefaultExecutorTest.KillTask, DefaultExecutorTest.KillMultipleTasks
#[test]
fn a_kill_ends_the_group_and_a_second_one_changes_nothing() {
    let mut h = Harness::running(KILLING, &["one", "two"]);
    h.kill("one", "");
    assert_eq!(h.trace(), ["stop checks one", "TASK_KILLING one", "SIGTERM one"]);
    h.kill("one", "");
    assert_eq!(h.trace(), [""; 0]);
    h.kill("two", "");
    h.trace();
    h.exited("one", libc::SIGTERM);
    assert_eq!(h.trace(), ["forget", "stop checks one", "TASK_KILLED one"]);
}

#[test]
fn a_task_that_survives_its_grace_period_is_killed_hard_until_it_ends() {
    let mut h = Harness::running("", &[r#"one,"kill_policy":{"grace_period":{"nanoseconds":2000000000}}"#]);
    h.kill("one", "");
    h.trace();
    // The agent is slow: the task knows nothing yet.
    h.advance(5);
    assert_eq!(h.trace(), [""; 0]);
    h.answer("SIGTERM one", 200, "");
    h.advance(1);
    assert_eq!(h.trace(), [""; 0]);
    h.advance(1);
    assert_eq!(h.trace(), ["SIGKILL one"]);
    h.answer("SIGKILL one", 500, "no");
    h.advance(1);
    assert_eq!(h.trace(), ["SIGKILL one"]);
    h.answer("SIGKILL one", 200, "");
    h.advance(5);
    assert_eq!(h.trace(), ["SIGKILL one"]);
}

// upstream: DefaultExecutorTest.ROOT_LaunchGroupFailure
#[test]
fn a_container_that_the_agent_refuses_fails_the_group_for_that_reason() {
    let mut h = Harness::new("");
    h.launch(&["one", "two"]);
    h.answer("launch one", 400, "no such image");
    h.answer("launch two", 200, "");
    h.trace();
    h.answer("wait one", 404, "");
    assert_eq!(h.last_status("one").message(), "Failed to launch container: no such image");
    assert_eq!(h.trace(), ["link one", "stop checks one", "TASK_FAILED one", "stop checks two", "SIGTERM two"]);
}

// upstream: DefaultExecutorTest.ResourceLimitation
#[test]
fn what_the_agent_says_about_an_end_wins() {
    let mut h = Harness::running("", &["one"]);
    h.ended("one", r#""exit_status":9,"state":"TASK_FAILED","reason":"REASON_CONTAINER_LIMITATION_MEMORY","message":"too much""#);
    let status = h.last_status("one");
    assert_eq!((status.state(), status.reason()), (TaskState::TaskFailed, Reason::ContainerLimitationMemory));
    assert_eq!(status.message(), "Command terminated with signal Killed: too much");
}

// upstream: DefaultExecutorTest.MaxCompletionTime
#[test]
fn a_task_that_takes_too_long_fails_for_that_reason() {
    let mut h = Harness::running(KILLING, &[r#"one,"max_completion_time":{"nanoseconds":2000000000}"#]);
    h.advance(2);
    assert_eq!(h.trace(), ["stop checks one", "SIGTERM one"]);
    h.answer("SIGTERM one", 200, "");
    h.advance(0);
    assert_eq!(h.trace(), ["SIGKILL one"]);
    h.exited("one", libc::SIGKILL);
    let status = h.last_status("one");
    assert_eq!((status.state(), status.reason()), (TaskState::TaskFailed, Reason::MaxCompletionTimeReached));
}

#[test]
fn an_unhealthy_task_is_killed_and_said_to_be_unhealthy() {
    let mut h = Harness::running("", &["one"]);
    let task = TaskId { value: "one".to_owned() };
    h.input(Input::Health { task: task.clone(), healthy: false, kill: true });
    assert_eq!(h.trace(), ["TASK_RUNNING one", "stop checks one", "SIGTERM one"]);
    h.input(Input::Health { task, healthy: true, kill: false });
    assert_eq!(h.trace(), [""; 0]);
    h.exited("one", libc::SIGTERM);
    assert_eq!((h.last_status("one").state(), h.last_status("one").healthy), (TaskState::TaskKilled, Some(false)));
}

// upstream: DefaultExecutorTest.SlaveRecoveryWithMetadataCheckpointed
#[test]
fn an_executor_waits_again_when_the_agent_is_back_and_patiently_while_it_recovers() {
    let mut h = Harness::running("", &["one"]);
    h.input(Input::Disconnected);
    assert_eq!(h.trace(), ["forget", "pause checks"]);
    h.input(Input::Connected);
    let Some(Effect::Send(call)) = h.effects.pop() else { panic!("nothing was sent") };
    let subscribe = call.subscribe.unwrap();
    assert_eq!((subscribe.unacknowledged_tasks.len(), subscribe.unacknowledged_updates.len()), (1, 2));
    h.subscribed("");
    assert_eq!(h.trace(), ["wait one", "resume checks"]);
    h.answer("wait one", 503, "Agent has not finished recovery");
    assert_eq!(h.trace(), [""; 0]);
    h.advance(1);
    assert_eq!(h.trace(), ["wait one"]);
    h.exited("one", 0);
    assert_eq!(h.last_status("one").state(), TaskState::TaskFinished);
}

#[test]
fn a_shutdown_kills_all_tasks_and_then_ends() {
    let mut h = Harness::running("", &["one", "two"]);
    h.event(r#"{"type":"SHUTDOWN"}"#);
    assert_eq!(h.trace(), ["stop checks one", "SIGTERM one", "stop checks two", "SIGTERM two"]);
    h.exited("one", libc::SIGTERM);
    h.exited("two", libc::SIGTERM);
    h.trace();
    h.acknowledge_all();
    assert_eq!(h.trace(), ["exit"]);
}

#[test]
fn statuses_that_nobody_acknowledges_are_given_up_after_a_minute() {
    let mut h = Harness::running("", &["one"]);
    h.exited("one", 0);
    h.trace();
    h.advance(59);
    assert_eq!(h.trace(), [""; 0]);
    h.advance(1);
    assert_eq!(h.trace(), ["exit"]);
}

#[test]
fn a_group_that_never_reached_the_agent_is_lost() {
    for (capabilities, state) in [("", "TASK_LOST one"), (r#"{"type":"PARTITION_AWARE"}"#, "TASK_DROPPED one")] {
        let mut h = Harness::new(capabilities);
        h.launch(&["one"]);
        h.trace();
        h.input(Input::Answered(h.tickets["launch one"], Err(Unanswered::Unreachable("no".to_owned()))));
        assert_eq!(h.trace(), ["stop checks one", state]);
    }
}

#[test]
fn a_pause_of_checks_is_announced_once_and_adds_no_failure() {
    let mut harness = Harness::running("", &["t"]);
    let task = TaskId { value: "t".to_owned() };
    let now = Now { instant: harness.start, unix: 1000.0 };
    let sent = |effects: Vec<Effect>| {
        let status = effects.into_iter().find_map(|effect| match effect {
            Effect::Send(call) => Some(call.update?.status),
            _ => None,
        });
        status.map(|status| (status.healthy, status.message.unwrap_or_default()))
    };
    let health = |healthy| Input::Health { task: task.clone(), healthy, kill: false };
    let (executor, paused) = (&mut harness.executor, || Some("paused".to_owned()));

    executor.handle(now, health(true));
    assert_eq!(sent(executor.checks_paused(now, &task, paused())), Some((Some(true), "paused".to_owned())));
    assert_eq!(sent(executor.checks_paused(now, &task, paused())), None);
    assert!(sent(executor.checks_paused(now, &task, None)).unwrap().1.contains("run again"));
    assert_eq!(sent(executor.handle(now, health(false))), Some((Some(false), String::new())));
    assert_eq!(sent(executor.checks_paused(now, &task, paused())), None);
}
