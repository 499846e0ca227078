//! Golden tests on bytes recorded from Apache Mesos 1.11.0: what it sent decodes, encodes to the same bytes,
//! and prints as the JSON that it printed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use proto::descriptor::MessageDescriptor;
use proto::json;
use proto::mesos::v1;

fn captures() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../compat-tests/captures")
}

/// Rewrites every double by our own printer (upstream's Grisu2 does not always choose the nearest of several
/// texts of the same double) and leaves out empty arrays (some of upstream's hand-written writers print them).
fn normalised(text: &str) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '"' => string_length(rest),
            '-' | '0'..='9' => rest.find(|c: char| !c.is_ascii_digit() && !"+-.eE".contains(c)).unwrap_or(rest.len()),
            c => c.len_utf8(),
        };
        let (token, after) = rest.split_at(length);
        match (first, token.parse::<f64>()) {
            ('-' | '0'..='9', Ok(value)) if token.contains(['.', 'e']) => json::write_double(&mut out, value),
            _ => out.push_str(token),
        }
        rest = after;
    }
    for empty in ["unreachable_tasks", "completed_tasks", "tasks", "executors", "completed_executors", "frameworks", "completed_frameworks", "orphan_executors", "orphan_tasks", "pending_tasks", "agents", "recovered_agents", "queued_tasks", "launched_tasks", "terminated_tasks"] {
        out = out.replace(&format!(",\"{empty}\":[]"), "").replace(&format!("\"{empty}\":[],"), "").replace(&format!("\"{empty}\":[]"), "");
    }
    // The one writer that prints a v0 message under v1 names: v1.AgentInfo has no `checkpoint`.
    out.replace("},\"checkpoint\":true},\"active\"", "}},\"active\"")
}

/// The length of the string literal at the start of `text`.
fn string_length(text: &str) -> usize {
    let mut escaped = false;
    for (at, c) in text.char_indices().skip(1) {
        match c {
            '"' if !escaped => return at + 1,
            '\\' => escaped = !escaped,
            _ => escaped = false,
        }
    }
    text.len()
}

fn same_json(name: &str, ours: &str, theirs: &str) {
    let (ours, theirs) = (normalised(ours), normalised(theirs));
    let at = ours.bytes().zip(theirs.bytes()).take_while(|(a, b)| a == b).count();
    let near = |text: &str| String::from_utf8_lossy(&text.as_bytes()[at.saturating_sub(60)..(at + 60).min(text.len())]).into_owned();
    assert!(ours == theirs, "{name} differs at byte {at}:\nours   {}\ntheirs {}", near(&ours), near(&theirs));
}

/// Parses upstream's JSON into the message, encodes, and prints it again: the text must be the same.
fn json_round_trip<M: prost::Message + prost::Name + Default>(path: &Path) {
    let text = std::fs::read_to_string(path).unwrap();
    let message: M = json::from_str(text.as_bytes()).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    same_json(&path.display().to_string(), &json::to_string(&message), &text);
}

fn protobuf_round_trip<M: prost::Message + prost::Name + Default>(path: &Path) -> M {
    let bytes = std::fs::read(path).unwrap();
    let message: M = proto::decode(bytes.clone()).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    let text = json::to_string(&message);
    let again: M = json::from_str(text.as_bytes()).unwrap();
    // Not the messages: printing makes explicit defaults set.
    assert_eq!(json::to_string(&again), text, "{}", path.display());
    message
}

fn http_bodies(suffix: &str) -> Vec<(String, PathBuf)> {
    let captures = captures();
    let mut found: Vec<_> = std::fs::read_dir(captures.join("cluster/http"))
        .unwrap()
        .map(|e| e.unwrap().path())
        .map(|p| (p.file_name().unwrap().to_string_lossy().into_owned(), p))
        .filter(|(name, _)| name.starts_with("v1") && name.ends_with(suffix))
        .collect();
    assert!(!found.is_empty(), "no captures end in {suffix}");
    found.sort();
    found
}

#[test]
fn the_json_of_every_recorded_operator_answer_is_printed_back_to_the_letter() {
    for (name, path) in http_bodies(".json") {
        if name.starts_with("v1master") {
            json_round_trip::<v1::master::Response>(&path);
        } else {
            json_round_trip::<v1::agent::Response>(&path);
        }
    }
}

#[test]
fn every_recorded_operator_answer_in_protobuf_survives_json_and_back() {
    for (name, path) in http_bodies(".pb") {
        if name.starts_with("v1master") {
            protobuf_round_trip::<v1::master::Response>(&path);
        } else {
            protobuf_round_trip::<v1::agent::Response>(&path);
        }
    }
}

/// Answers of one endpoint in both encodings, where nothing changes between the two requests.
#[test]
fn protobuf_and_json_answers_of_the_same_endpoint_are_the_same_message() {
    // These hold a time of the moment, or list what a hash map holds in an order of its own.
    let varies = ["v1master_GET_TASKS.pb", "v1master_GET_STATE.pb", "v1agent_GET_CONTAINERS.pb"];
    let mut compared = 0;
    for (name, path) in http_bodies(".pb") {
        let text = std::fs::read_to_string(path.with_extension("json")).unwrap();
        let ours = if name.starts_with("v1master") {
            json::to_string(&proto::decode::<v1::master::Response>(std::fs::read(&path).unwrap()).unwrap())
        } else {
            json::to_string(&proto::decode::<v1::agent::Response>(std::fs::read(&path).unwrap()).unwrap())
        };
        if !varies.contains(&name.as_str()) {
            same_json(&name, &ours, &text);
            compared += 1;
        }
    }
    assert!(compared > 20, "only {compared} answers compared");
}

#[test]
fn recorded_event_streams_decode_record_by_record() {
    let captures = captures();
    for (file, is_json) in [("v1master_SUBSCRIBE.json.recordio", true), ("v1master_SUBSCRIBE.pb.recordio", false)] {
        let bytes = std::fs::read(captures.join("cluster/http").join(file)).unwrap();
        let mut rest = bytes.as_slice();
        let mut types = BTreeSet::new();
        while let Some(newline) = rest.iter().position(|b| *b == b'\n') {
            let length: usize = std::str::from_utf8(&rest[..newline]).unwrap().parse().unwrap();
            let record = &rest[newline + 1..newline + 1 + length];
            let event: v1::master::Event = if is_json {
                json::from_str(record).unwrap()
            } else {
                proto::decode(record.to_vec()).unwrap()
            };
            if is_json {
                same_json(file, &json::to_string(&event), std::str::from_utf8(record).unwrap());
            }
            types.insert(event.r#type);
            rest = &rest[newline + 1 + length..];
        }
        assert!(rest.is_empty() && types.len() >= 3, "{file}: {types:?}");
    }
}

/// The libprocess messages of a recorded TCP stream: name and body. A stream may end in the middle of one.
fn messages(mut stream: &[u8]) -> Vec<(String, Vec<u8>)> {
    let mut found = Vec::new();
    while let Some(end) = stream.windows(4).position(|w| w == b"\r\n\r\n") {
        let head = String::from_utf8_lossy(&stream[..end]).into_owned();
        let mut rest = &stream[end + 4..];
        let Some(target) = head.strip_prefix("POST ").and_then(|h| h.split(' ').next()) else { return found };
        let mut body = Vec::new();
        if head.contains("Transfer-Encoding: chunked") {
            let Some(line) = rest.windows(2).position(|w| w == b"\r\n") else { return found };
            let length = usize::from_str_radix(std::str::from_utf8(&rest[..line]).unwrap(), 16).unwrap();
            let after = line + 2 + length + 7;
            if rest.len() < after {
                return found;
            }
            body = rest[line + 2..line + 2 + length].to_vec();
            rest = &rest[after..];
        } else if let Some(length) = head.split("Content-Length: ").nth(1) {
            let length: usize = length.split("\r\n").next().unwrap().parse().unwrap();
            if rest.len() < length {
                return found;
            }
            rest = &rest[length..];
        }
        if head.contains("Libprocess-From:") {
            let name = target.rsplit('/').next().unwrap().to_owned();
            found.push((name, body));
        }
        stream = rest;
    }
    found
}

#[test]
fn every_recorded_libprocess_message_decodes_and_encodes_to_the_same_bytes() {
    let captures = captures();
    let mut kinds = BTreeSet::new();
    let mut count = 0;
    for folder in ["cluster/flows", "authentication/flows"] {
        for entry in std::fs::read_dir(captures.join(folder)).unwrap() {
            let path = entry.unwrap().path();
            for (name, body) in messages(&std::fs::read(&path).unwrap()) {
                reencode(&name, &body);
                kinds.insert(name);
                count += 1;
            }
        }
    }
    assert!(count >= 597, "{count} messages");
    assert!(kinds.len() >= 40, "{kinds:?}");
}

fn reencode(name: &str, body: &[u8]) {
    let descriptor = MessageDescriptor::find(name).unwrap_or_else(|| panic!("{name} is not in the schema"));
    assert_eq!(proto::initialization_error(descriptor, body).unwrap(), "", "{name}");
    // Through JSON, which exercises every field of every message without naming the Rust types.
    let mut text = String::new();
    json::print_wire(&mut text, descriptor, body, false);
    let value = json::parse_value(text.as_bytes()).unwrap();
    json::message_to_wire(descriptor, &value).unwrap_or_else(|e| panic!("{name}: {e}\n{text}"));
    typed(name, body);
}

/// Decodes into the Rust type and encodes: the bytes must be upstream's.
fn typed(name: &str, body: &[u8]) {
    fn check<M: prost::Message + prost::Name + Default + std::fmt::Debug>(body: &[u8]) -> bool {
        let message: M = proto::decode(body.to_vec()).unwrap();
        assert!(message.encode_to_vec() == body, "{} changes: {message:?}", M::full_name());
        true
    }
    use proto::mesos::{internal as i, internal::log, scheduler};
    macro_rules! types {
        ($($t:ty),* $(,)?) => { $( (name == proto::full_name::<$t>() && check::<$t>(body)) )||* };
    }
    let known = types!(
        i::RegisterSlaveMessage, i::ReregisterSlaveMessage, i::SlaveRegisteredMessage, i::SlaveReregisteredMessage,
        i::UpdateSlaveMessage, i::PingSlaveMessage, i::PongSlaveMessage, i::RunTaskMessage, i::RunTaskGroupMessage,
        i::KillTaskMessage, i::StatusUpdateMessage, i::StatusUpdateAcknowledgementMessage, i::ShutdownFrameworkMessage,
        i::ShutdownExecutorMessage, i::ExitedExecutorMessage, i::FrameworkRegisteredMessage, i::FrameworkReregisteredMessage,
        i::FrameworkErrorMessage, i::ResourceOffersMessage, i::RescindResourceOfferMessage, i::LostSlaveMessage,
        i::RegisterExecutorMessage, i::ExecutorRegisteredMessage, i::ReregisterExecutorMessage, i::ExecutorReregisteredMessage,
        i::ReconnectExecutorMessage, i::ExecutorToFrameworkMessage, i::FrameworkToExecutorMessage, i::UpdateFrameworkMessage,
        i::CheckpointResourcesMessage, i::ApplyOperationMessage, i::UpdateOperationStatusMessage,
        i::AcknowledgeOperationStatusMessage, i::DrainSlaveMessage, i::ShutdownMessage, i::UnregisterSlaveMessage,
        i::AuthenticateMessage, i::AuthenticationMechanismsMessage, i::AuthenticationStartMessage,
        i::AuthenticationStepMessage, i::AuthenticationCompletedMessage, i::AuthenticationFailedMessage,
        i::AuthenticationErrorMessage, i::ReconcileOperationsMessage,
        scheduler::Call, log::PromiseRequest, log::PromiseResponse, log::WriteRequest, log::WriteResponse,
        log::LearnedMessage, log::RecoverRequest, log::RecoverResponse,
    );
    assert!(known, "{name} is not in the list of types");
}
