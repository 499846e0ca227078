//! The same bytes said to a genuine 1.11.0 master and to a node of ours get the same answers.
//!
//! The master is the one that `compat-tests` uses: `MESOS_ORACLE` names its directory, by default
//! `.cache/oracle` of the repository. Without it these tests say so and pass.

mod wire;

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use libprocess::http::Router;
use libprocess::metrics::Metrics;
use libprocess::processes::{Files, Logging, SnapshotRateLimit, Standard, Version, install};
use libprocess::{Config, LinkMode, Node};
use tokio::net::TcpStream;
use wire::*;

struct Oracle {
    child: Child,
    address: SocketAddr,
    _directory: tempfile::TempDir,
}

impl Drop for Oracle {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Starts the genuine master, if there is one.
async fn oracle() -> Option<Oracle> {
    let repository = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../..");
    let directory =
        std::env::var_os("MESOS_ORACLE").map_or_else(|| repository.join(".cache/oracle"), PathBuf::from);
    let script = repository.join("compat-tests/oracle/master.py");
    if !directory.join(".complete").exists() {
        eprintln!("SKIPPED: genuine master ({}) absent", directory.display());
        return None;
    }
    // Chosen by the system, and free again by the time that the master asks for it.
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let scratch = tempfile::tempdir().unwrap();
    let mut child = Command::new(directory.join("bin/python"))
        .arg(script)
        .env("LD_LIBRARY_PATH", directory.join("openssl-stub"))
        .env("LIBPROCESS_IP", "127.0.0.1")
        .env("LIBPROCESS_PORT", port.to_string())
        .env("MESOS_WORK_DIR", scratch.path())
        .env("MESOS_QUORUM", "1")
        .env_remove("LIBPROCESS_ADVERTISE_IP")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let output = BufReader::new(child.stdout.take().unwrap());
    let oracle = Oracle { child, address: SocketAddr::from(([127, 0, 0, 1], port)), _directory: scratch };
    let ready =
        tokio::task::spawn_blocking(|| output.lines().map_while(Result::ok).any(|line| line.starts_with("ready")));
    assert!(soon(ready).await.unwrap(), "the genuine master ended");
    Some(oracle)
}

/// A node that looks like a master as far as this crate goes.
async fn ours() -> Node {
    let node = Node::bind(Config { delegate: Some("master".into()), ..Config::loopback() }).await.unwrap();
    let version = Version {
        version: "1.11.0".into(),
        build_date: "2020-11-24 15:38:37".into(),
        build_time: 1_606_232_317.0,
        build_user: "ubuntu".into(),
        git_branch: None,
        git_sha: Some("04bc7ee1984d86fbb0bd782ccc69ce44c13ae4b9".into()),
        git_tag: Some("1.11.0".into()),
    };
    let standard = Standard {
        readonly_realm: None,
        readwrite_realm: None,
        metrics: Metrics::new(),
        snapshot_rate_limit: SnapshotRateLimit::default(),
        version,
        logging: Logging::default(),
    };
    install(&node, standard);
    Files::new().install(&node, None);
    node.route("master", Arc::new(Router::new()));
    node
}

/// Everything that is answered to these bytes before so many answers are whole, with sorted headers
/// and without dates and greetings.
async fn said(address: SocketAddr, bytes: &str, answers: usize) -> Vec<String> {
    let mut peer = Raw { stream: TcpStream::connect(address).await.unwrap(), seen: Vec::new() };
    peer.say(bytes).await;
    let text = if answers == 0 {
        peer.closed().await
    } else {
        peer.statuses(answers).await;
        String::from_utf8_lossy(&peer.seen).into_owned()
    };
    // Ours says so when the connection ends.
    text.replace("Connection: close\r\n", "").split("HTTP/1.1 ").skip(1).map(normal).collect()
}

fn normal(answer: &str) -> String {
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or((answer, ""));
    let mut lines: Vec<&str> = head.lines().filter(|line| !line.starts_with("Date: ") && !line.starts_with("Libprocess-Link: ")).collect();
    lines.get_mut(1..).unwrap_or_default().sort_unstable();
    format!("{}\n\n{body}", lines.join("\n"))
}

fn get(path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nHost: x\r\nUser-Agent: curl\r\n\r\n")
}

#[tokio::test]
async fn a_genuine_master_and_ours_answer_the_same_bytes_alike() {
    let Some(oracle) = oracle().await else { return };
    let ours = ours().await;
    let mut cases: Vec<(String, usize)> = [
        "/version", "/version/", "/ver%73ion", "/version?jsonp=cb", "/version/foo", "/none", "/master/none", "/",
        "/master/../x", "/metrics", "/metrics/snapshot?timeout=xyz", "/%zz", "/help/files", "/help/version",
        "/help/none", "/help/files/none", "/logging/toggle", "/logging/toggle?level=1",
        "/logging/toggle?duration=1", "/logging/toggle?level=x&duration=1", "/logging/toggle?level=-1&duration=1",
        "/logging/toggle?level=1&duration=1", "/profiler/start", "/files/browse", "/files/browse?path=none",
        "/files/read?path=none", "/files/read?path=none&offset=-2", "/files/read?path=none&offset=x",
        "/files/read?path=none&length=-2", "/files/download?path=none", "/files/download", "/files/debug",
    ]
    .iter()
    .map(|path| (get(path), 1))
    .collect();
    let message = |to: &str| format!("POST {to} HTTP/1.1\r\nLibprocess-From: a@1.2.3.4:5\r\n\r\n");
    let pipelined = ["/none/a", "/slave(1)/b", "/nobody/c", "/master/d"].map(message).concat();
    cases.push((pipelined, 4));
    cases.push((format!("{}{}{}{}", get("/version"), message("/none/x"), message("/version/x"), get("/none")), 4));
    cases.push((message("/slave%2"), 1));
    cases.push((message("/master/x").replace("1.1", "1.0"), 0));
    cases.push((message("/master/x").replace("\r\n\r\n", "\r\nConnection: close\r\n\r\n"), 0));
    cases.push((get("/version").replace("1.1", "1.0"), 0));
    cases.push(("GARBAGE\r\n\r\n".to_owned(), 0));
    cases.push(("OPTIONS * HTTP/1.1\r\n\r\n".to_owned(), 1));
    cases.push(("GET http://foo:80/version HTTP/1.1\r\nHost: y\r\n\r\n".to_owned(), 1));
    for (bytes, answers) in cases {
        let genuine = said(oracle.address, &bytes, answers).await;
        assert_eq!(said(ours.listening(), &bytes, answers).await, genuine, "{bytes}");
    }
}

#[tokio::test]
async fn a_genuine_master_answers_our_messages_and_sends_us_its_own() {
    let Some(oracle) = oracle().await else { return };
    let node = node().await;
    let mut inbox = node.spawn_process("slave(1)").unwrap();
    let master: libprocess::Upid = format!("master@{}", oracle.address).parse().unwrap();
    node.link("slave(1)", &master, LinkMode::Reuse);
    // AuthenticateMessage{pid}: a master without credentials answers with AuthenticationErrorMessage.
    let pid = node.upid("slave(1)").to_string();
    let mut body = vec![0x0a, u8::try_from(pid.len()).unwrap()];
    body.extend_from_slice(pid.as_bytes());
    node.send("slave(1)", &master, "mesos.internal.AuthenticateMessage", body);
    let answer = message(&mut inbox).await;
    assert!(answer.name.starts_with("mesos.internal.Authentication"), "{answer:?}");
    assert_eq!(answer.from.address, master.address);
    // Its death is the end of the link.
    drop(oracle);
    assert_eq!(exited(&mut inbox).await, master);
}
