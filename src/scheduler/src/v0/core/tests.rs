//! The driver on a clock of the test's own, against a master that the test plays.

use super::*;
use std::time::Duration as Std;

const MASTER: &str = "master@10.0.0.1:5050";

struct Harness {
    core: Core,
    now: Instant,
    effects: Vec<Effect>,
}

fn framework(more: &str) -> FrameworkInfo {
    proto::json::from_str(format!(r#"{{"user":"u","name":"n"{more}}}"#).as_bytes()).unwrap()
}

fn master(pid: &str) -> MasterInfo {
    proto::json::from_str(format!(r#"{{"id":"M","ip":1,"port":5050,"pid":"{pid}"}}"#).as_bytes()).unwrap()
}

fn json<M: prost::Message + prost::Name + Default>(text: &str) -> M {
    proto::json::from_str(text.as_bytes()).unwrap()
}

impl Harness {
    fn new(framework: FrameworkInfo, options: Options) -> Harness {
        let mut harness = Harness { core: Core::new(framework, options), now: Instant::now(), effects: Vec::new() };
        harness.input(Input::Detected(Some(master(MASTER))));
        harness
    }

    fn registered() -> Harness {
        let mut harness = Harness::new(framework(""), Options::default());
        harness.receive(MASTER, registered("F"));
        harness.effects.clear();
        harness
    }

    fn input(&mut self, input: Input) {
        let effects = self.core.handle(Now { instant: self.now, random: 0.5 }, input);
        self.effects.extend(effects);
    }

    fn receive(&mut self, from: &str, message: Received) {
        self.input(Input::Received(from.parse().unwrap(), message));
    }

    fn trace(&mut self) -> Vec<String> {
        self.effects.drain(..).map(|effect| describe(&effect)).collect()
    }

    fn last_call(&self) -> Call {
        match self.effects.last() {
            Some(Effect::Send(_, message) | Effect::SendIfRunning(_, message)) => {
                proto::decode(message.body.clone()).unwrap()
            }
            other => panic!("{other:?}"),
        }
    }
}

fn registered(id: &str) -> Received {
    Received::Registered(json(&format!(
        r#"{{"framework_id":{{"value":"{id}"}},"master_info":{{"id":"M","ip":1,"port":5050}}}}"#
    )))
}

fn offers() -> Received {
    Received::Offers(json(
        r#"{"offers":[{"id":{"value":"o"},"framework_id":{"value":"F"},"slave_id":{"value":"S"},"hostname":"h"}],
            "pids":["slave(1)@10.0.0.2:5051"]}"#,
    ))
}

fn update(pid: &str) -> Received {
    Received::Update(Box::new(json(&format!(
        r#"{{"update":{{"framework_id":{{"value":"F"}},"slave_id":{{"value":"S"}},"timestamp":1,
            "uuid":"AAAAAAAAAAAAAAAAAAAAAA==","status":{{"task_id":{{"value":"t"}},"state":"TASK_RUNNING"}}}},
            "pid":"{pid}"}}"#
    ))))
}

fn launch() -> Command {
    let operation = json(
        r#"{"type":"LAUNCH","launch":{"task_infos":[{"name":"n","task_id":{"value":"t"},"slave_id":{"value":"S"}}]}}"#,
    );
    Command::AcceptOffers(vec![OfferId { value: "o".to_owned() }], vec![operation], Filters::default())
}

use proto::mesos::Filters;

fn describe(effect: &Effect) -> String {
    match effect {
        Effect::Link(to) => format!("link {to}"),
        Effect::Authenticate(to, attempt, timeout) => format!("authenticate with {} #{attempt} for {timeout}", to.id),
        Effect::Send(to, message) | Effect::SendIfRunning(to, message) => {
            let name = match proto::decode::<Call>(message.body.clone()) {
                Ok(call) if message.name == "mesos.scheduler.Call" => call.r#type().as_str_name().to_owned(),
                _ => message.name.clone(),
            };
            format!("{name} to {}", to.id)
        }
        Effect::Callback(Callback::StatusUpdate(status)) => {
            let acknowledgeable = if status.uuid.is_some() { " with uuid" } else { "" };
            format!("{}{acknowledgeable}", status.state().as_str_name())
        }
        Effect::Callback(callback) => format!("{callback:?}").split(['(', ' ']).next().unwrap().to_owned(),
        Effect::Abort => "abort".to_owned(),
    }
}

#[test]
fn a_framework_registers_with_the_master_that_leads() {
    let mut h = Harness::new(framework(""), Options::default());
    assert_eq!(h.last_call().subscribe.unwrap().force, None);
    assert_eq!(h.trace(), ["link master@10.0.0.1:5050", "SUBSCRIBE to master"]);
    h.receive("master@10.0.0.9:5050", registered("X"));
    assert_eq!(h.trace(), [""; 0]);
    h.receive(MASTER, registered("F"));
    assert_eq!(h.trace(), ["Registered"]);
    h.receive(MASTER, registered("F"));
    assert_eq!(h.trace(), [""; 0]);
}

#[test]
fn registration_is_repeated_with_growing_waits_that_the_failover_timeout_bounds() {
    let mut h = Harness::new(framework(""), Options::default());
    for wait in [1, 2, 4, 8, 16, 30, 30] {
        assert_eq!(h.core.next_timeout(), Some(h.now + Std::from_secs(wait)));
        h.now += Std::from_secs(wait);
        h.trace();
        h.input(Input::Timeout);
        assert_eq!(h.trace(), ["SUBSCRIBE to master"]);
    }
    let h = Harness::new(framework(r#","failover_timeout":10"#), Options::default());
    assert_eq!(h.core.next_timeout(), Some(h.now + Std::from_millis(500)));
}

// upstream: SchedulerDriverEventTest.SubscribedSchedulerFailover
#[test]
fn a_scheduler_that_takes_over_forces_its_way_once() {
    let mut h = Harness::new(framework(r#","id":{"value":"F"}"#), Options::default());
    assert_eq!(h.last_call().subscribe.unwrap().force, Some(true));
    h.receive(MASTER, registered("F"));
    h.input(Input::Detected(None));
    h.trace();
    h.input(Input::Detected(Some(master("master@10.0.0.3:5050"))));
    let subscribe = h.last_call();
    assert_eq!(subscribe.subscribe.unwrap().force, Some(false));
    assert_eq!(subscribe.framework_id.unwrap().value, "F");
}

// upstream: SchedulerDriverEventTest.SubscribedMasterFailover
#[test]
fn a_new_master_means_disconnection_and_reregistration() {
    let mut h = Harness::registered();
    h.input(Input::Detected(Some(master("master@10.0.0.3:5050"))));
    assert_eq!(h.trace(), ["Disconnected", "link master@10.0.0.3:5050", "SUBSCRIBE to master"]);
    let message = r#"{"framework_id":{"value":"F"},"master_info":{"id":"M","ip":1,"port":5050}}"#;
    h.receive("master@10.0.0.3:5050", Received::Reregistered(json(message)));
    assert_eq!(h.trace(), ["Reregistered"]);
}

#[test]
fn updates_are_acknowledged_to_the_master_after_their_callback() {
    let mut h = Harness::registered();
    h.receive(MASTER, update("slave(1)@10.0.0.2:5051"));
    let acknowledge = h.last_call().acknowledge.unwrap();
    assert_eq!((acknowledge.slave_id.value.as_str(), acknowledge.uuid.len()), ("S", 16));
    assert_eq!(h.trace(), ["TASK_RUNNING with uuid", "ACKNOWLEDGE to master"]);
}

#[test]
fn updates_that_the_master_made_are_not_acknowledged() {
    let mut h = Harness::registered();
    h.receive(MASTER, update(""));
    assert_eq!(h.trace(), ["TASK_RUNNING"]);
}

#[test]
fn explicit_acknowledgements_are_left_to_the_scheduler() {
    let options = Options { implicit_acknowledgements: false, ..Options::default() };
    let mut h = Harness::new(framework(""), options);
    h.receive(MASTER, registered("F"));
    h.trace();
    h.receive(MASTER, update("slave(1)@10.0.0.2:5051"));
    let Some(Effect::Callback(Callback::StatusUpdate(status))) = h.effects.pop() else { panic!() };
    let status = TaskStatus { slave_id: Some(SlaveId { value: "S".to_owned() }), ..*status };
    h.input(Input::Command(Command::AcknowledgeStatusUpdate(Box::new(status))));
    assert_eq!(h.trace(), ["ACKNOWLEDGE to master"]);
}

#[test]
fn messages_go_straight_to_the_agent_of_a_launched_task_and_else_through_the_master() {
    let mut h = Harness::registered();
    let message = || {
        let (executor, agent) = (ExecutorId { value: "E".to_owned() }, SlaveId { value: "S".to_owned() });
        Input::Command(Command::SendFrameworkMessage(executor, agent, bytes::Bytes::new()))
    };
    h.receive(MASTER, offers());
    h.input(message());
    assert_eq!(h.trace(), ["ResourceOffers", "MESSAGE to master"]);
    h.input(Input::Command(launch()));
    h.input(message());
    assert_eq!(h.trace(), ["ACCEPT to master", "mesos.internal.FrameworkToExecutorMessage to slave(1)"]);
}

#[test]
fn tasks_launched_without_a_master_are_lost_or_dropped() {
    for (capabilities, state) in [("", "TASK_LOST"), (r#","capabilities":[{"type":"PARTITION_AWARE"}]"#, "TASK_DROPPED")] {
        let mut h = Harness::new(framework(capabilities), Options::default());
        h.trace();
        h.input(Input::Command(launch()));
        assert_eq!(h.trace(), [state]);
    }
}

#[test]
fn suppression_without_a_master_is_told_to_the_next_one() {
    let mut h = Harness::new(framework(r#","roles":["r"]"#), Options::default());
    h.input(Input::Command(Command::SuppressOffers(Vec::new())));
    h.trace();
    h.receive(MASTER, registered("F"));
    assert_eq!(h.trace(), ["UPDATE_FRAMEWORK to master", "Registered"]);
}

#[test]
fn an_error_aborts_the_driver_and_then_tells_the_scheduler() {
    let mut h = Harness::registered();
    h.receive(MASTER, Received::Error(json(r#"{"message":"no"}"#)));
    assert_eq!(h.trace(), ["mesos.internal.DeactivateFrameworkMessage to master", "abort", "Error"]);
    h.receive(MASTER, offers());
    assert_eq!(h.trace(), [""; 0]);
}

#[test]
fn stopping_tears_the_framework_down_unless_another_scheduler_takes_over() {
    for (failover, expected) in [(false, vec!["TEARDOWN to master"]), (true, vec![])] {
        let mut h = Harness::registered();
        h.input(Input::Command(Command::Stop { failover }));
        assert_eq!(h.trace(), expected);
    }
}

#[test]
fn an_aborted_driver_can_still_end_its_framework() {
    let mut h = Harness::registered();
    h.input(Input::Command(Command::Abort));
    assert_eq!(h.trace(), ["mesos.internal.DeactivateFrameworkMessage to master", "abort"]);
    h.input(Input::Command(Command::KillTask(Default::default())));
    assert_eq!(h.trace(), [""; 0]);
    h.input(Input::Command(Command::Stop { failover: false }));
    assert_eq!(h.trace(), ["TEARDOWN to master"]);
}

#[test]
fn acknowledging_by_hand_what_is_acknowledged_anyway_is_an_error() {
    let mut h = Harness::registered();
    h.input(Input::Command(Command::AcknowledgeStatusUpdate(Box::default())));
    assert_eq!(h.trace().last().map(String::as_str), Some("Error"));
}

#[test]
fn updating_a_framework_under_another_id_is_an_error() {
    let mut h = Harness::registered();
    let info = Box::new(framework(r#","id":{"value":"X"}"#));
    h.input(Input::Command(Command::UpdateFramework(info, Vec::new(), Box::default())));
    assert_eq!(h.trace().last().map(String::as_str), Some("Error"));
}

fn with_credential() -> Harness {
    let credential = Some(Credential { principal: "p".to_owned(), secret: Some("s".to_owned()) });
    let mut harness = Harness::new(framework(""), Options { credential, ..Options::default() });
    assert_eq!(harness.trace(), ["link master@10.0.0.1:5050", "authenticate with master #1 for 6secs"]);
    harness
}

// upstream: AuthenticationTest.AuthenticatedFramework
#[test]
fn a_framework_with_a_credential_authenticates_before_it_registers() {
    let mut h = with_credential();
    h.input(Input::Authenticated(1, Ok(true)));
    assert_eq!(h.trace(), ["SUBSCRIBE to master"]);
}

// upstream: AuthenticationTest.RetryFrameworkAuthentication
#[test]
fn an_authentication_without_result_is_tried_again_with_more_time() {
    let mut h = with_credential();
    for expected in ["#2 for 7secs", "#3 for 9secs", "#4 for 13secs", "#5 for 21secs", "#6 for 32500ms", "#7 for 32500ms"] {
        let attempt = h.core.authentication.attempt;
        h.now += Std::from_secs(60);
        h.input(Input::Authenticated(attempt, Err("timed out".to_owned())));
        h.input(Input::Timeout);
        assert_eq!(h.trace(), [format!("link {MASTER}"), format!("authenticate with master {expected}")]);
    }
    h.input(Input::Authenticated(1, Ok(true)));
    assert_eq!(h.trace(), [""; 0]);
}

#[test]
fn an_authentication_that_fails_early_is_repeated_only_when_its_timeout_is_over() {
    let mut h = with_credential();
    h.input(Input::Authenticated(1, Err("error".to_owned())));
    h.input(Input::Timeout);
    assert_eq!(h.trace(), [""; 0]);
    assert_eq!(h.core.next_timeout(), Some(h.now + Std::from_secs(6)));
    h.input(Input::Detected(Some(master("master@10.0.0.2:5050"))));
    assert_eq!(h.trace(), ["link master@10.0.0.2:5050", "authenticate with master #2 for 6secs"]);
    assert_eq!(h.core.next_timeout(), None);
}

#[test]
fn a_refused_authentication_aborts_the_driver() {
    let mut h = with_credential();
    h.input(Input::Authenticated(1, Ok(false)));
    assert_eq!(h.trace(), ["abort", "Error"]);
}
