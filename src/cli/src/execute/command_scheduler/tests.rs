//! The program on a clock of the test's own.

use super::*;

fn plan(target: Target) -> Plan {
    let framework = proto::json::from_str(br#"{"user":"u","name":"n","role":"*"}"#).unwrap();
    Plan { framework, target, networks: Vec::new() }
}

fn task() -> TaskInfo {
    proto::json::from_str(
        br#"{"name":"t","task_id":{"value":"t"},"agent_id":{"value":""},"command":{"value":"true"},
            "resources":[{"name":"cpus","type":"SCALAR","scalar":{"value":1}}]}"#,
    )
    .unwrap()
}

fn event(json: &str) -> Notice {
    Notice::Event(Box::new(proto::json::from_str(json.as_bytes()).unwrap()))
}

fn offer(cpus: f64) -> Notice {
    event(&format!(
        r#"{{"type":"OFFERS","offers":{{"offers":[{{"id":{{"value":"o"}},"framework_id":{{"value":"F"}},
            "agent_id":{{"value":"S"}},"hostname":"h","resources":[{{"name":"cpus","type":"SCALAR",
            "scalar":{{"value":{cpus}}},"allocation_info":{{"role":"*"}}}}]}}]}}}}"#
    ))
}

fn update(state: &str, task: &str) -> Notice {
    event(&format!(
        r#"{{"type":"UPDATE","update":{{"status":{{"task_id":{{"value":"{task}"}},"state":"{state}","message":"m",
            "source":"SOURCE_EXECUTOR","agent_id":{{"value":"S"}},"uuid":"AAAAAAAAAAAAAAAAAAAAAA=="}}}}}}"#
    ))
}

fn subscribed(target: Target) -> (CommandScheduler, Instant) {
    let now = Instant::now();
    let mut scheduler = CommandScheduler::new(plan(target), Some(Duration::from_secs(2)));
    scheduler.hear(now, Notice::Connected);
    let output = scheduler.hear(now, event(r#"{"type":"SUBSCRIBED","subscribed":{"framework_id":{"value":"F"}}}"#));
    assert_eq!(output, [Output::Print("Subscribed with ID F".to_owned())]);
    (scheduler, now)
}

fn trace(output: Vec<Output>) -> Vec<String> {
    let word = |output| match output {
        Output::Print(line) => line,
        Output::Send(call) => call.r#type().as_str_name().to_owned(),
        Output::Finish => "finish".to_owned(),
        Output::Fail(why) => format!("fail: {why}"),
    };
    output.into_iter().map(word).collect()
}

#[test]
fn a_task_goes_to_the_first_offer_that_is_large_enough() {
    let (mut scheduler, now) = subscribed(Target::Task(Box::new(task())));
    assert_eq!(trace(scheduler.hear(now, offer(0.5))), ["DECLINE"]);
    let output = scheduler.hear(now, offer(4.0));
    let Some(Output::Send(call)) = output.first() else { panic!("{output:?}") };
    let launch = call.accept.as_ref().unwrap().operations[0].launch.clone().unwrap();
    assert_eq!(launch.task_infos[0].agent_id.value, "S");
    assert_eq!(launch.task_infos[0].resources[0].scalar.as_ref().unwrap().value, 1.0);
    assert_eq!(trace(output), ["ACCEPT", "Submitted task 't' to agent 'S'"]);
    assert_eq!(trace(scheduler.hear(now, offer(4.0))), ["DECLINE", "SUPPRESS"]);
}

#[test]
fn statuses_are_printed_and_acknowledged_and_the_last_one_is_the_end() {
    let (mut scheduler, now) = subscribed(Target::Task(Box::new(task())));
    let running = ["Received status update TASK_RUNNING for task 't'", "  message: 'm'", "  source: SOURCE_EXECUTOR"];
    let mut expected = running.to_vec();
    expected.push("ACKNOWLEDGE");
    assert_eq!(trace(scheduler.hear(now, update("TASK_RUNNING", "t"))), expected);
    let output = trace(scheduler.hear(now, update("TASK_FINISHED", "t")));
    assert_eq!(output.last().map(String::as_str), Some("finish"));
}

#[test]
fn a_running_task_is_killed_after_the_time_that_was_given() {
    let (mut scheduler, now) = subscribed(Target::Task(Box::new(task())));
    scheduler.hear(now, update("TASK_RUNNING", "t"));
    let due = now + std::time::Duration::from_secs(2);
    assert_eq!(scheduler.next_timeout(), Some(due));
    assert_eq!(trace(scheduler.timed_out(due)), ["Asked to kill task 't' on agent 'S'", "KILL"]);
    assert_eq!(scheduler.next_timeout(), None);
}

#[test]
fn a_group_ends_with_its_last_task() {
    let mut other = task();
    other.task_id.value = "u".to_owned();
    let (mut scheduler, now) = subscribed(Target::Group(TaskGroupInfo { tasks: vec![task(), other] }));
    let output = trace(scheduler.hear(now, offer(2.0)));
    assert_eq!(output, ["ACCEPT", "Submitted task group with tasks [ t, u ] to agent 'S'"]);
    let first = trace(scheduler.hear(now, update("TASK_FINISHED", "t")));
    assert_ne!(first.last().map(String::as_str), Some("finish"));
    let second = trace(scheduler.hear(now, update("TASK_FAILED", "u")));
    assert_eq!(second.last().map(String::as_str), Some("finish"));
}

#[test]
fn subscribing_is_repeated_with_the_id_once_there_is_one() {
    let (mut scheduler, now) = subscribed(Target::Task(Box::new(task())));
    scheduler.hear(now, Notice::Disconnected);
    let output = scheduler.hear(now, Notice::Connected);
    let Some(Output::Send(call)) = output.first() else { panic!("{output:?}") };
    assert_eq!(call.framework_id.as_ref().unwrap().value, "F");
    let due = scheduler.next_timeout().unwrap();
    assert_eq!(trace(scheduler.timed_out(due)), ["SUBSCRIBE"]);
}

#[test]
fn an_error_is_the_end() {
    let (mut scheduler, now) = subscribed(Target::Task(Box::new(task())));
    let output = trace(scheduler.hear(now, event(r#"{"type":"ERROR","error":{"message":"no"}}"#)));
    assert_eq!(output, ["fail: Received an ERROR event: no"]);
}
