//! HTTP requests: routing, answers, streams, authentication, and connections that also carry messages.

mod wire;

use std::sync::{Arc, Mutex};

use libprocess::http::authentication::{BasicAuthenticator, Principal, RequestHead};
use libprocess::http::client::Connection;
use libprocess::http::{BodySender, Endpoint, HeaderMap, Method, Request, Response, Router, StatusCode};
use libprocess::{Config, Node};
use tokio::sync::mpsc;
use wire::*;

async fn echo(request: Request) -> Response {
    let query: Vec<_> = request.query.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let body = String::from_utf8_lossy(&request.body).into_owned();
    let shown = format!("{} {} {} [{}] {body}", request.method, request.full_path, request.path, query.join("&"));
    Response::with_type("text/plain", shown)
}

/// A node whose delegate `master` echoes `/echo` and answers `/big`.
async fn daemon() -> Node {
    let node = Node::bind(Config { delegate: Some("master".into()), ..Config::loopback() }).await.unwrap();
    let router = Router::new()
        .route("/echo", Endpoint::new(echo))
        .route("/realm", Endpoint::new(|request: Request| async move {
            Response::with_type("text/plain", request.principal.map_or("nobody".to_owned(), |p| p.to_string()))
        }).realm("readonly"))
        .route("/big", Endpoint::new(|_| async { Response::with_type("text/plain", "b".repeat(2000)) }));
    node.route("master", Arc::new(router));
    node.route("slave(1)", Arc::new(Router::new().route("/echo", Endpoint::new(echo))));
    node
}

struct Got {
    status: u16,
    headers: HeaderMap,
    body: String,
}

async fn ask(node: &Node, method: Method, path: &str, headers: &[(&'static str, &str)], body: &str) -> Got {
    let connection = Connection::connect(&node.listening().to_string()).await.unwrap();
    let mut map = HeaderMap::new();
    for (name, value) in headers {
        map.insert(*name, value.parse().unwrap());
    }
    let mut answer = soon(connection.request(method, path, map, body.to_owned())).await.unwrap();
    let body = soon(answer.read_all(1 << 20)).await.unwrap();
    Got { status: answer.status.as_u16(), headers: answer.headers, body: String::from_utf8_lossy(&body).into_owned() }
}

async fn get(node: &Node, path: &str) -> Got {
    ask(node, Method::GET, path, &[], "").await
}

// upstream: ProcessTest.Delegate
#[tokio::test]
async fn a_request_goes_to_the_process_of_its_first_segment_or_to_the_delegate() {
    let node = daemon().await;
    for (path, expected) in [
        ("/master/echo", "GET /master/echo /echo [] "),
        ("/echo?a=1&b=%20", "GET /master/echo /echo [a=1&b= ] "),
        ("/echo/x/", "GET /master/echo/x/ /echo/x/ [] "),
        ("/slave%281%29/echo/x", "GET /slave%281%29/echo/x /echo/x [] "),
        ("/slave(1)/echo", "GET /slave(1)/echo /echo [] "),
    ] {
        let got = get(&node, path).await;
        assert_eq!((got.status, got.body.as_str()), (200, expected), "{path}");
    }
    for path in ["/", "/nobody", "/master", "/master/", "/master/none", "/slave(1)", "/echo/../echo", "/%zz"] {
        let got = get(&node, path).await;
        assert_eq!((got.status, got.body.as_str()), (404, "404 Not Found."), "{path}");
        assert_eq!(got.headers["Content-Type"], "text/plain; charset=utf-8");
    }
    let got = get(&node, "/echo?a=%zz").await;
    assert_eq!((got.status, got.body.as_str()), (400, "Malformed % escape in '%zz': '%zz'"));
}

// upstream: ProcessTest.FirewallDisablePaths
#[tokio::test]
async fn disabled_endpoints_are_forbidden_under_both_of_their_names() {
    let node = daemon().await;
    node.disable_endpoints(["/echo".to_owned(), "/slave(1)/echo/".to_owned()]);
    for (path, name) in [("/echo", "/master/echo"), ("/master/echo", "/master/echo"), ("/slave(1)/echo", "/slave(1)/echo")] {
        let got = get(&node, path).await;
        assert_eq!((got.status, got.body), (403, format!("Endpoint '{name}' is disabled")));
    }
    assert_eq!(get(&node, "/big").await.status, 200);
    node.disable_endpoints([]);
    assert_eq!(get(&node, "/echo").await.status, 200);
}

#[tokio::test]
async fn answers_have_the_headers_that_upstreams_have() {
    let node = daemon().await;
    let mut peer = Raw::connect(&node).await;
    peer.say("GET /echo HTTP/1.1\r\nHost: x\r\n\r\nGET /none HTTP/1.1\r\n\r\n").await;
    assert_eq!(peer.statuses(2).await, [200, 404]);
    let text = String::from_utf8_lossy(&peer.seen).into_owned();
    let mut lines: Vec<&str> = text.split("\r\n\r\n").next().unwrap().lines().collect();
    lines.sort_unstable();
    assert_eq!((lines[0], lines[1], lines[3]), ("Content-Length: 26", "Content-Type: text/plain", "HTTP/1.1 200 OK"));
    assert!(lines[2].starts_with("Date: ") && lines[2].ends_with(" GMT"), "{}", lines[2]);
    assert!(text.ends_with("\r\n\r\n404 Not Found."), "{text}");
}

// upstream: EncoderTest.AcceptableEncodings
#[tokio::test]
async fn large_bodies_are_compressed_for_clients_that_allow_it() {
    let node = daemon().await;
    let zipped = ask(&node, Method::GET, "/big", &[("accept-encoding", "gzip")], "").await;
    assert_eq!(zipped.headers["Content-Encoding"], "gzip");
    assert!(zipped.body.len() < 2000);
    let plain = ask(&node, Method::GET, "/big", &[("accept-encoding", "gzip;q=0")], "").await;
    assert_eq!(plain.body.len(), 2000);
    let small = ask(&node, Method::GET, "/echo", &[("accept-encoding", "gzip")], "").await;
    assert!(!small.headers.contains_key("Content-Encoding"));
}

#[tokio::test]
async fn bodies_of_requests_are_decompressed_and_limited() {
    let node = Node::bind(Config { max_body: 1000, ..Config::loopback() }).await.unwrap();
    node.route("p", Arc::new(Router::new().route("/echo", Endpoint::new(echo))));
    let got = ask(&node, Method::POST, "/p/echo", &[], "body").await;
    assert_eq!(got.body, "POST /p/echo /echo [] body");
    let got = ask(&node, Method::POST, "/p/echo", &[("content-encoding", "gzip")], "body").await;
    assert_eq!(got.status, 400);
    let got = ask(&node, Method::POST, "/p/echo", &[], &"b".repeat(1001)).await;
    assert_eq!((got.status, got.body.as_str()), (413, "body is larger than 1000 bytes"));
}

// upstream: HttpAuthenticationTest.Basic
#[tokio::test]
async fn endpoints_of_a_realm_ask_for_a_principal_when_the_realm_has_an_authenticator() {
    let node = daemon().await;
    assert_eq!(get(&node, "/realm").await.body, "nobody");
    let credentials = [("ops".to_owned(), "ops-s".to_owned())].into();
    node.set_authenticator("readonly", Some(Arc::new(BasicAuthenticator::new("readonly", credentials))));
    let got = get(&node, "/realm").await;
    assert_eq!((got.status, got.body.as_str()), (401, "401 Unauthorized."));
    assert_eq!(got.headers["WWW-Authenticate"], "Basic realm=\"readonly\"");
    let authorized = [("authorization", "Basic b3BzOm9wcy1z")];
    assert_eq!(ask(&node, Method::GET, "/realm", &authorized, "").await.body, "ops");
    assert_eq!(get(&node, "/echo").await.status, 200);
    // Authorization of the whole endpoint comes after it.
    node.set_authorization("/master/realm", Arc::new(|head: RequestHead, principal: Option<Arc<Principal>>| {
        assert_eq!((head.full_path.as_str(), principal.unwrap().to_string().as_str()), ("/master/realm", "ops"));
        Box::pin(async { false })
    }));
    let got = ask(&node, Method::GET, "/realm", &authorized, "").await;
    assert_eq!((got.status, got.body.as_str()), (403, "403 Forbidden."));
    node.set_authenticator("readonly", None);
}

/// A node whose `/p/stream` gives the writers of its answers to the test.
async fn streaming() -> (Node, mpsc::UnboundedReceiver<BodySender>) {
    let node = node().await;
    let (writers, receiver) = mpsc::unbounded_channel();
    let endpoint = Endpoint::new(move |_| {
        let (writer, response) = Response::stream("application/json", 4);
        let _ = writers.send(writer);
        async move { response }
    });
    node.route("p", Arc::new(Router::new().route("/stream", endpoint)));
    (node, receiver)
}

// upstream: HTTPTest.PipeEOF
#[tokio::test]
async fn a_stream_is_sent_as_it_is_written_and_ends_with_its_writer() {
    let (node, mut writers) = streaming().await;
    let mut peer = Raw::connect(&node).await;
    peer.say("GET /p/stream HTTP/1.1\r\n\r\n").await;
    let writer = soon(writers.recv()).await.unwrap();
    peer.until("head", |seen| seen.ends_with(b"\r\n\r\n")).await;
    let head = String::from_utf8_lossy(&peer.seen).to_lowercase();
    assert!(head.contains("transfer-encoding: chunked"), "{head}");
    for piece in ["first", "second"] {
        writer.send(piece).await.unwrap();
        let chunk = format!("\r\n{piece}\r\n");
        peer.until(piece, |seen| seen.ends_with(chunk.as_bytes())).await;
    }
    drop(writer);
    peer.until("end", |seen| seen.ends_with(b"0\r\n\r\n")).await;
}

// upstream: HTTPTest.PipeReaderCloses
#[tokio::test]
async fn the_writer_of_a_stream_learns_that_the_client_has_gone() {
    let (node, mut writers) = streaming().await;
    let mut peer = Raw::connect(&node).await;
    peer.say("GET /p/stream HTTP/1.1\r\n\r\n").await;
    let writer = soon(writers.recv()).await.unwrap();
    peer.until("head", |seen| seen.ends_with(b"\r\n\r\n")).await;
    assert!(!writer.is_closed());
    drop(peer);
    soon(writer.closed()).await;
    assert!(writer.send("x").await.is_err());
}

#[tokio::test]
async fn a_client_that_does_not_read_fills_its_stream_and_nothing_else() {
    let (node, mut writers) = streaming().await;
    let mut peer = Raw::connect(&node).await;
    peer.say("GET /p/stream HTTP/1.1\r\n\r\n").await;
    let writer = soon(writers.recv()).await.unwrap();
    let mut sent = 0;
    while tokio::time::timeout(std::time::Duration::from_millis(500), writer.send(vec![0; 1 << 20])).await.is_ok() {
        sent += 1;
        assert!(sent < 64, "{sent} MiB are buffered");
    }
    assert!(writer.try_send("x").is_err());
}

#[tokio::test]
async fn a_request_body_can_be_read_while_it_arrives() {
    let node = node().await;
    let seen = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&seen);
    let endpoint = Endpoint::new(move |mut request: Request| {
        let seen = Arc::clone(&shared);
        async move {
            let mut reader = request.reader.take().unwrap();
            while let Some(Ok(piece)) = reader.read().await {
                seen.lock().unwrap().extend_from_slice(&piece);
            }
            Response::accepted()
        }
    });
    node.route("p", Arc::new(Router::new().route("/in", endpoint.request_streaming())));
    let mut peer = Raw::connect(&node).await;
    peer.say("POST /p/in HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n").await;
    soon(async {
        while seen.lock().unwrap().as_slice() != b"abc" {
            tokio::task::yield_now().await;
        }
    })
    .await;
    peer.say("2\r\nde\r\n0\r\n\r\n").await;
    assert_eq!(peer.statuses(1).await, [202]);
    assert_eq!(seen.lock().unwrap().as_slice(), b"abcde");
}

#[tokio::test]
async fn a_body_that_is_read_while_it_arrives_is_decompressed_too() {
    let node = node().await;
    let endpoint = Endpoint::new(|mut request: Request| async move {
        match request.reader.take().unwrap().read_all(1 << 20).await {
            Ok(body) => Response::text(StatusCode::OK, body.len().to_string()),
            Err(error) => Response::bad_request(error.to_string()),
        }
    });
    node.route("p", Arc::new(Router::new().route("/in", endpoint.request_streaming())));
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    std::io::Write::write_all(&mut encoder, &b"hello ".repeat(50_000)).unwrap();
    let body = encoder.finish().unwrap();
    let mut bomb = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    std::io::Write::write_all(&mut bomb, &vec![0; 2 << 20]).unwrap();
    let bomb = bomb.finish().unwrap();
    let mut peer = Raw::connect(&node).await;
    for body in [&body[..], &body[..body.len() - 1], b"abcd", b"", &bomb] {
        let head = format!("POST /p/in HTTP/1.1\r\nContent-Encoding: gzip\r\nContent-Length: {}\r\n\r\n", body.len());
        peer.say(head).await;
        peer.say(body).await;
    }
    assert_eq!(peer.statuses(5).await, [200, 400, 400, 400, 400]);
}

#[tokio::test]
async fn a_connection_may_carry_messages_and_other_requests_in_any_order() {
    let node = daemon().await;
    let mut inbox = node.spawn_process("master").unwrap();
    let mut peer = Raw::connect(&node).await;
    let mut all = post("x@127.0.0.1:1", "master", "one", b"1");
    all.extend(post("x@127.0.0.1:1", "none", "no", b""));
    all.extend(b"GET /echo HTTP/1.1\r\nHost: y\r\n\r\n");
    all.extend(post("x@127.0.0.1:1", "master", "two", b"22"));
    all.extend(post("x@127.0.0.1:1", "none", "no", b""));
    all.extend(b"GET /none HTTP/1.1\r\n\r\n");
    all.extend(post("x@127.0.0.1:1", "master", "three", b""));
    // However the bytes are cut.
    for piece in all.chunks(11) {
        peer.say(piece).await;
        tokio::task::yield_now().await;
    }
    assert_eq!(peer.statuses(7).await, [202, 404, 200, 202, 404, 404, 202]);
    for (name, body) in [("one", "1"), ("two", "22"), ("three", "")] {
        let received = message(&mut inbox).await;
        assert_eq!((received.name.as_str(), &received.body[..]), (name, body.as_bytes()));
        assert_eq!(received.from.to_string(), "x@127.0.0.1:1");
    }
}

// upstream: HTTPConnectionTest.ClosingRequest
#[tokio::test]
async fn connection_close_and_version_1_0_are_respected() {
    let node = daemon().await;
    for request in ["GET /echo HTTP/1.0\r\n\r\n", "GET /echo HTTP/1.1\r\nConnection: close\r\n\r\n"] {
        let mut peer = Raw::connect(&node).await;
        peer.say(request).await;
        let text = peer.closed().await;
        assert!(text.ends_with("GET /master/echo /echo [] "), "{text}");
    }
}

#[tokio::test]
async fn a_stream_comes_in_chunks_whatever_the_version_of_its_request() {
    let node = daemon().await;
    let stream = Endpoint::new(|_| async {
        let (sender, response) = Response::stream("application/json", 4);
        sender.try_send("first").unwrap();
        response
    });
    node.route("events", Arc::new(Router::new().route("/all", stream)));
    for keep_alive in ["", "Connection: keep-alive\r\n"] {
        let mut peer = Raw::connect(&node).await;
        peer.say(format!("GET /events/all HTTP/1.0\r\n{keep_alive}\r\n")).await;
        let text = peer.closed().await;
        assert!(text.starts_with("HTTP/1.1 200 OK\r\n") && text.contains("\r\nTransfer-Encoding: chunked\r\n"), "{text}");
        assert!(text.ends_with("\r\n\r\n5\r\nfirst\r\n0\r\n\r\n"), "{text}");
    }
}

#[tokio::test]
async fn header_names_are_spelled_as_upstream_spells_them() {
    let node = daemon().await;
    let authenticator = BasicAuthenticator::new("readonly", [].into());
    node.set_authenticator("readonly", Some(Arc::new(authenticator)));
    let mut peer = Raw::connect(&node).await;
    peer.say("GET /realm HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").await;
    let text = peer.closed().await;
    for name in ["WWW-Authenticate: Basic realm=\"readonly\"", "Date: ", "Content-Type: ", "Content-Length: "] {
        assert!(text.contains(&format!("\r\n{name}")), "{text}");
    }
}

#[tokio::test]
async fn assets_are_files_below_a_directory() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path().join("root");
    std::fs::create_dir_all(root.join("css")).unwrap();
    std::fs::write(root.join("index.html"), "<html/>").unwrap();
    std::fs::write(root.join("css/a.css"), "a{}".repeat(100_000)).unwrap();
    let node = Node::bind(Config { delegate: Some("m".into()), ..Config::loopback() }).await.unwrap();
    let router = Router::new().provide("", root.join("index.html")).provide("assets", &root);
    node.route("m", Arc::new(router));
    let index = get(&node, "/").await;
    assert_eq!((index.status, index.body.as_str(), index.headers["Content-Type"].to_str().unwrap()), (200, "<html/>", "text/html"));
    let css = get(&node, "/assets/css/a.css").await;
    assert_eq!((css.status, css.body.len(), css.headers["Content-Length"].to_str().unwrap()), (200, 300_000, "300000"));
    for path in ["/assets/none", "/assets/css", "/assets", "/assets/css/../index.html", "/other"] {
        assert_eq!(get(&node, path).await.status, 404, "{path}");
    }
}

#[tokio::test]
async fn the_client_learns_when_its_connection_is_closed() {
    let node = daemon().await;
    let connection = Connection::connect(&node.listening().to_string()).await.unwrap();
    for _ in 0..3 {
        let mut answer = connection.request(Method::GET, "/echo", HeaderMap::new(), "").await.unwrap();
        assert_eq!(answer.read_all(100).await.unwrap(), "GET /master/echo /echo [] ");
    }
    assert!(!connection.is_closed());
    node.shutdown();
    soon(connection.closed()).await;
    assert!(connection.request(Method::GET, "/echo", HeaderMap::new(), "").await.is_err());
    assert!(Connection::connect("127.0.0.1:1").await.is_err());
}
