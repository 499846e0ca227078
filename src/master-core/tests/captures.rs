//! What genuine 1.11.0 agents and drivers sent to a master, sent to ours (`compat-tests/captures`).

mod support;

use std::path::PathBuf;

use bytes::Bytes;
use master_core::{Event, IncomingMessage};
use support::harness::{Harness, pid};

/// One libprocess message of a flow.
struct Message {
    from: String,
    to: String,
    name: String,
    body: Bytes,
}

fn find(bytes: &[u8], pattern: &[u8]) -> Option<usize> {
    bytes.windows(pattern.len()).position(|window| window == pattern)
}

/// The messages of one direction of a connection; what is not one is skipped.
fn messages(flow: &[u8]) -> Vec<Message> {
    let mut messages = Vec::new();
    let mut at = 0;
    while let Some(start) = flow.get(at..).and_then(|rest| find(rest, b"POST /")) {
        let start = at + start;
        let Some(length) = find(&flow[start..], b"\r\n\r\n") else { break };
        let head = String::from_utf8_lossy(&flow[start..start + length]).into_owned();
        at = start + length + 4;
        let mut body = Bytes::new();
        if head.contains("Transfer-Encoding: chunked") {
            let Some(line) = find(&flow[at..], b"\r\n") else { break };
            let size = std::str::from_utf8(&flow[at..at + line]).ok();
            let Some(size) = size.and_then(|size| usize::from_str_radix(size, 16).ok()) else { continue };
            let Some(chunk) = flow.get(at + line + 2..at + line + 2 + size) else { break };
            body = Bytes::copy_from_slice(chunk);
        }
        let from = head.lines().find_map(|line| line.strip_prefix("Libprocess-From: "));
        let path: Vec<&str> = head.split(' ').nth(1).unwrap_or_default().split('/').collect();
        if let (Some(from), ["", to, name]) = (from, path.as_slice()) {
            messages.push(Message { from: from.trim().into(), to: (*to).into(), name: (*name).into(), body });
        }
    }
    messages
}

#[test]
fn a_master_takes_every_message_that_genuine_peers_sent_to_theirs() {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../compat-tests/captures/cluster/flows");
    let flows = std::fs::read_dir(folder).expect("the captures");
    let mut paths: Vec<_> = flows.filter_map(|entry| entry.ok().map(|entry| entry.path())).collect();
    paths.sort();
    let mut harness = Harness::new();
    harness.run("start");
    let mut taken = 0;
    // Twice: what depends on a registration in a later flow finds it the second time.
    for path in paths.iter().chain(&paths) {
        for message in messages(&std::fs::read(path).unwrap()) {
            if message.to != "master" {
                continue;
            }
            let decoded = IncomingMessage::decode(&message.name, &message.body);
            let incoming = decoded.unwrap_or_else(|| panic!("{} has no handler", message.name)).unwrap();
            let from = pid(&message.from);
            harness.handle(Event::Message { from, message: incoming, principal: None });
            harness.store();
            taken += 1;
        }
    }
    assert!(taken > 100, "only {taken} messages were found");
    let counters = &harness.master.state().counters;
    assert!(counters.slave_reregistrations > 0 && counters.messages_status_update > 0);
}
