//! What the tests of this folder share: raw connections, deadlines, recorded flows.

#![allow(dead_code)]

use std::future::Future;
use std::path::PathBuf;
use std::time::Duration;

use libprocess::{Config, Event, Mailbox, Message, Node, Upid};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Nothing in these tests takes that long unless it is broken.
pub const DEADLINE: Duration = Duration::from_secs(20);

pub async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(DEADLINE, future).await.expect("deadline")
}

pub async fn node() -> Node {
    Node::bind(Config::loopback()).await.unwrap()
}

pub fn captures() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../compat-tests/captures")
}

/// A connection that says and reads bytes.
pub struct Raw {
    pub stream: TcpStream,
    pub seen: Vec<u8>,
}

impl Raw {
    pub async fn connect(node: &Node) -> Raw {
        Raw { stream: TcpStream::connect(node.listening()).await.unwrap(), seen: Vec::new() }
    }

    pub async fn say(&mut self, bytes: impl AsRef<[u8]>) {
        self.stream.write_all(bytes.as_ref()).await.unwrap();
    }

    /// Reads until what was seen satisfies the condition.
    pub async fn until(&mut self, what: &str, satisfied: impl Fn(&[u8]) -> bool) -> String {
        let reading = async {
            while !satisfied(&self.seen) {
                let count = self.stream.read_buf(&mut self.seen).await.unwrap();
                assert!(count > 0, "closed before {what}: {}", String::from_utf8_lossy(&self.seen));
            }
        };
        tokio::time::timeout(DEADLINE, reading).await.unwrap_or_else(|_| panic!("no {what}"));
        String::from_utf8_lossy(&self.seen).into_owned()
    }

    /// Reads until so many answers have come; their statuses.
    pub async fn statuses(&mut self, count: usize) -> Vec<u16> {
        let text = self.until("answers", |seen| statuses(seen).len() >= count && whole(seen)).await;
        statuses(text.as_bytes())
    }

    /// Reads until the other side closes. A reset is a close.
    pub async fn closed(&mut self) -> String {
        let _ = soon(self.stream.read_to_end(&mut self.seen)).await;
        String::from_utf8_lossy(&self.seen).into_owned()
    }
}

pub fn statuses(bytes: &[u8]) -> Vec<u16> {
    let text = String::from_utf8_lossy(bytes);
    text.match_indices("HTTP/1.1 ").filter_map(|(index, _)| text.get(index + 9..index + 12)?.parse().ok()).collect()
}

/// Whether the last answer has come completely, by its `Content-Length`.
fn whole(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let Some((head, body)) = text.rfind("HTTP/1.1 ").and_then(|at| text.get(at..)?.split_once("\r\n\r\n")) else {
        return false;
    };
    let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: ")?.parse::<usize>().ok());
    length.is_none_or(|length| body.len() >= length)
}

/// The bytes of a message.
pub fn post(from: &str, to: &str, name: &str, body: &[u8]) -> Vec<u8> {
    let mut out = bytes::BytesMut::new();
    libprocess::encode(&from.parse::<Upid>().unwrap(), to, name, body, &mut out);
    out.to_vec()
}

pub async fn message(mailbox: &mut Mailbox) -> Message {
    match soon(mailbox.recv()).await {
        Some(Event::Message(message)) => message,
        other => panic!("expected a message: {other:?}"),
    }
}

pub async fn exited(mailbox: &mut Mailbox) -> Upid {
    match soon(mailbox.recv()).await {
        Some(Event::Exited(upid)) => upid,
        other => panic!("expected exited: {other:?}"),
    }
}

/// Resident memory of this program in bytes.
pub fn resident() -> usize {
    let status = std::fs::read_to_string("/proc/self/statm").unwrap();
    status.split(' ').nth(1).unwrap().parse::<usize>().unwrap() * 4096
}
