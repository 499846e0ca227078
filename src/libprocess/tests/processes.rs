//! The processes that every daemon has, over HTTP.

mod wire;

use libprocess::http::client::Connection;
use libprocess::http::{HeaderMap, Method};
use libprocess::metrics::Metrics;
use libprocess::processes::{Files, Logging, SnapshotRateLimit, Standard, Version, install};
use libprocess::{Config, Node};
use serde_json::{Value, json};
use wire::*;

struct Daemon {
    node: Node,
    metrics: Metrics,
    files: Files,
}

async fn daemon(config: Config) -> Daemon {
    let node = Node::bind(config).await.unwrap();
    let (metrics, files) = (Metrics::new(), Files::new());
    let standard = Standard {
        readonly_realm: Some("readonly".into()),
        readwrite_realm: Some("readwrite".into()),
        metrics: metrics.clone(),
        snapshot_rate_limit: SnapshotRateLimit::Unlimited,
        version: Version { version: "1.11.0".into(), ..Version::default() },
        logging: Logging::default(),
    };
    install(&node, standard);
    files.install(&node, Some("readonly"));
    Daemon { node, metrics, files }
}

impl Daemon {
    async fn get(&self, path: &str, agent: &str) -> (u16, HeaderMap, Vec<u8>) {
        let connection = Connection::connect(&self.node.listening().to_string()).await.unwrap();
        let mut headers = HeaderMap::new();
        headers.insert("user-agent", agent.parse().unwrap());
        let mut answer = soon(connection.request(Method::GET, path, headers, "")).await.unwrap();
        let body = answer.read_all(1 << 20).await.unwrap().to_vec();
        (answer.status.as_u16(), answer.headers, body)
    }

    async fn text(&self, path: &str) -> (u16, String) {
        let (status, _, body) = self.get(path, "curl").await;
        (status, String::from_utf8(body).unwrap())
    }

    async fn json(&self, path: &str) -> Value {
        let (status, headers, body) = self.get(path, "curl").await;
        assert_eq!((status, headers["Content-Type"].to_str().unwrap()), (200, "application/json"), "{path}");
        serde_json::from_slice(&body).unwrap()
    }
}

// upstream: MetricsTest.SnapshotAlphabetical
#[tokio::test]
async fn the_snapshot_is_flat_and_sorted_and_every_number_has_a_fraction() {
    let daemon = daemon(Config::loopback()).await;
    daemon.metrics.counter("a/counter").unwrap().add(3);
    let (status, text) = daemon.text("/metrics/snapshot?timeout=5secs").await;
    assert_eq!(status, 200);
    assert!(text.starts_with("{\"a/counter\":3.0,\"system/cpus_total\":"), "{text}");
    let (status, text) = daemon.text("/metrics/snapshot?jsonp=f").await;
    assert!(status == 200 && text.starts_with("f({") && text.ends_with("})"), "{text}");
    let snapshot = daemon.json("/metrics/snapshot").await;
    let names: Vec<&String> = snapshot.as_object().unwrap().keys().collect();
    assert_eq!(names.len(), 7, "{names:?}");
}

#[tokio::test]
async fn who_disables_the_metrics_disables_both_of_their_forms() {
    let daemon = daemon(Config::loopback()).await;
    assert_eq!(daemon.text("/metrics/prometheus").await.0, 200);
    daemon.node.disable_endpoints(["/metrics/snapshot".to_owned()]);
    assert_eq!(daemon.text("/metrics/prometheus").await.0, 403);
}

#[tokio::test]
async fn help_knows_every_endpoint_and_suits_its_reader() {
    let daemon = daemon(Config { delegate: Some("metrics".into()), ..Config::loopback() }).await;
    let (_, index) = daemon.text("/help").await;
    assert!(index.starts_with("## HELP\n> [/files][files]\n> [/logging][logging]\n"), "{index}");
    assert!(index.ends_with("\n[system]: help/system\n[version]: help/version\n"), "{index}");
    let (_, page) = daemon.text("/help/metrics/snapshot").await;
    assert!(page.starts_with("### USAGE ###\n>        /snapshot\n>        /metrics/snapshot\n\n### TL;DR; ###\n"), "{page}");
    assert_eq!(daemon.text("/help/none").await.0, 404);
    let all = daemon.json("/help?format=json").await;
    let ids: Vec<&str> = all["processes"].as_array().unwrap().iter().map(|p| p["id"].as_str().unwrap()).collect();
    assert_eq!(ids, ["files", "logging", "metrics", "profiler", "system", "version"]);
    assert_eq!(all["processes"][2]["endpoints"][1]["name"], "/snapshot");
    let (_, headers, body) = daemon.get("/help", "Mozilla").await;
    assert_eq!(headers["Content-Type"], "text/html");
    assert!(String::from_utf8(body).unwrap().contains("<a href=\"/help/files\">/files</a>"));
}

#[tokio::test]
async fn the_verbosity_is_shown_and_raised() {
    let daemon = daemon(Config::loopback()).await;
    assert_eq!(daemon.text("/logging/toggle").await, (200, "0\n".into()));
    assert_eq!(daemon.text("/logging/toggle?level=2&duration=10mins").await, (200, String::new()));
    assert_eq!(daemon.text("/logging/toggle").await, (200, "2\n".into()));
    assert_eq!(daemon.text("/logging/toggle?level=-1&duration=1mins").await, (400, "Invalid level '-1'.\n".into()));
}

#[tokio::test]
async fn processes_are_listed() {
    let daemon = daemon(Config::loopback()).await;
    let _inbox = daemon.node.spawn_process("master").unwrap();
    let listed = daemon.json("/__processes__").await;
    assert!(listed.as_array().unwrap().contains(&json!({"events": [], "id": "master"})), "{listed}");
    assert_eq!(daemon.node.generate_id("slave-observer"), "slave-observer(1)");
    assert_eq!(daemon.node.generate_id("slave-observer"), "slave-observer(2)");
    assert_eq!(daemon.node.generate_id("slave"), "slave(1)");
}

#[tokio::test]
async fn the_memory_profiler_exists_only_when_it_is_asked_for() {
    let daemon_without = daemon(Config::loopback()).await;
    assert_eq!(daemon_without.text("/memory-profiler/state").await.0, 404);
    let daemon = daemon(Config { memory_profiling: true, ..Config::loopback() }).await;
    assert_eq!(daemon.json("/memory-profiler/state").await["memory_profiler"]["jemalloc_detected"], false);
    assert_eq!(daemon.text("/memory-profiler/start").await.0, 400);
}

// upstream: FilesTest.ReadTest, FilesTest.BrowseTest, FilesTest.DownloadTest, FilesTest.DebugTest
#[tokio::test]
async fn files_are_browsed_read_and_downloaded() {
    let daemon = daemon(Config::loopback()).await;
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path().join("root");
    std::fs::create_dir_all(root.join("sub")).unwrap();
    let root = root.canonicalize().unwrap();
    std::fs::write(root.join("stdout"), b"line \"1\"\n\xff").unwrap();
    std::fs::write(root.join("a.html"), "<p/>").unwrap();
    daemon.files.attach(&root, "/frameworks/1/runs/latest", None).unwrap();

    let listed = daemon.json("/files/browse?path=/frameworks/1/runs/latest").await;
    let paths: Vec<&str> = listed.as_array().unwrap().iter().map(|e| e["path"].as_str().unwrap()).collect();
    let base = "/frameworks/1/runs/latest";
    assert_eq!(paths, [format!("{base}/a.html"), format!("{base}/stdout"), format!("{base}/sub")]);
    let (_, text) = daemon.text(&format!("/files/browse?path={base}")).await;
    let keys: Vec<&str> = ["gid", "mode", "mtime", "nlink", "path", "size", "uid"].into();
    let positions: Vec<usize> = keys.iter().map(|key| text.find(&format!("\"{key}\":")).unwrap()).collect();
    assert!(positions.is_sorted() && text.contains(".0,\"nlink\":1,"), "{text}");

    let read = |query: &str| {
        let path = format!("/files/read?path={base}/stdout{query}");
        let daemon = &daemon;
        async move { daemon.get(&path, "curl").await.2 }
    };
    assert_eq!(read("").await, b"{\"data\":\"\",\"offset\":10}");
    assert_eq!(read("&offset=-1&length=-1").await, b"{\"data\":\"\",\"offset\":10}");
    assert_eq!(read("&offset=0").await, b"{\"data\":\"line \\\"1\\\"\\n\xff\",\"offset\":0}");
    assert_eq!(read("&offset=1&length=3").await, b"{\"data\":\"ine\",\"offset\":1}");
    assert_eq!(read("&offset=50").await, b"{\"data\":\"\",\"offset\":50}");
    let (status, text) = daemon.text(&format!("/files/read?path={base}")).await;
    assert_eq!((status, text.as_str()), (400, "Cannot read a directory.\n"));

    let (status, headers, body) = daemon.get(&format!("/files/download?path={base}/stdout"), "curl").await;
    assert_eq!((status, body.as_slice()), (200, &b"line \"1\"\n\xff"[..]));
    assert_eq!(headers["Content-Type"], "application/octet-stream");
    assert_eq!(headers["Content-Disposition"], "attachment; filename=stdout");
    assert_eq!(headers["Content-Length"], "10");
    let (_, headers, _) = daemon.get(&format!("/files/download?path={base}/a.html"), "curl").await;
    assert_eq!(headers["Content-Type"], "text/html");
    let refused = daemon.text(&format!("/files/download?path={base}/sub")).await;
    assert_eq!(refused, (400, "Cannot download a directory.\n".into()));

    assert_eq!(daemon.json("/files/debug").await, json!({ base: root.to_str().unwrap() }));
}
