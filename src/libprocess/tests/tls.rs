//! Encrypted connections behave like plain ones, and handshakes delay neither them nor a peer's deadlines.

mod wire;

use std::io::Write as _;
use std::sync::mpsc;
use std::time::Duration;

use libprocess::tls::{Tls, TlsConfig};
use libprocess::{Address, Config, Event, LinkMode, Node, Outage, Upid};
use openssl::asn1::Asn1Time;
use openssl::ec::{EcGroup, EcKey};
use openssl::hash::MessageDigest;
use openssl::nid::Nid;
use openssl::pkey::PKey;
use openssl::ssl::{Ssl, SslContext, SslMethod};
use openssl::x509::X509;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use wire::*;

/// A file with a key and its self-signed certificate.
struct Identity(tempfile::TempPath);

impl Identity {
    fn new() -> Self {
        let group = EcGroup::from_curve_name(Nid::X9_62_PRIME256V1).unwrap();
        let key = PKey::from_ec_key(EcKey::generate(&group).unwrap()).unwrap();
        let mut certificate = X509::builder().unwrap();
        certificate.set_pubkey(&key).unwrap();
        certificate
            .set_not_before(&Asn1Time::days_from_now(0).unwrap())
            .unwrap();
        certificate
            .set_not_after(&Asn1Time::days_from_now(1).unwrap())
            .unwrap();
        certificate.sign(&key, MessageDigest::sha256()).unwrap();
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        let pem = [
            certificate.build().to_pem().unwrap(),
            key.private_key_to_pem_pkcs8().unwrap(),
        ];
        std::fs::write(&path, pem.concat()).unwrap();
        Self(path)
    }

    fn config(&self) -> Config {
        let file = self.0.to_str().map(str::to_owned);
        let tls = TlsConfig {
            enabled: true,
            cert_file: file.clone(),
            key_file: file,
            ..TlsConfig::default()
        };
        Config {
            tls,
            in_order_of_arrival: true,
            ..Config::loopback()
        }
    }

    async fn node(&self) -> Node {
        Node::bind(self.config()).await.unwrap()
    }

    fn tls(&self) -> Tls {
        Tls::new(&self.config().tls).unwrap().unwrap()
    }
}

fn body(length: usize) -> Vec<u8> {
    let mut body = Vec::from_iter(0..251).repeat(length.div_ceil(251));
    body.truncate(length);
    body
}

/// Unlike [`wire::soon`], this allows for many megabytes on a busy machine.
async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(10 * DEADLINE, future)
        .await
        .expect("deadline")
}

async fn until(mut condition: impl FnMut() -> bool) {
    soon(async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
}

#[tokio::test]
async fn messages_of_any_size_arrive_in_order_at_a_full_mailbox() {
    let identity = Identity::new();
    let lengths = [
        0,
        1,
        16_383,
        16_384,
        16_385,
        65_536,
        3,
        8 << 20,
        100,
        65_537,
        1,
    ];
    for (linked, enable_tls_v1_3) in [(true, false), (false, false), (true, true), (false, true)] {
        let mut config = identity.config();
        config.tls.enable_tls_v1_3 = enable_tls_v1_3;
        let (sender, receiver) = (
            Node::bind(config.clone()).await.unwrap(),
            Node::bind(config).await.unwrap(),
        );
        let (mut exits, mut mailbox) = (
            sender.spawn_process("a").unwrap(),
            receiver.spawn_process_with("b", 1024).unwrap(),
        );
        let to = receiver.upid("b");
        if linked {
            sender.link("a", &to, LinkMode::Reuse);
        }
        for length in lengths {
            sender.send("a", &to, "M", body(length));
        }
        for length in lengths {
            assert!(message(&mut mailbox).await.body == body(length), "{length}");
        }
        soon(sender.flush()).await;
        receiver.shutdown();
        if linked {
            assert_eq!(exited(&mut exits).await, to);
        }
    }
}

#[tokio::test]
async fn bytes_count_as_unwritten_until_the_kernel_has_them() {
    let identity = Identity::new();
    let (node, listener) = (
        identity.node().await,
        TcpListener::bind("127.0.0.1:0").await.unwrap(),
    );
    let to = Upid::new(
        "b",
        listener.local_addr().unwrap().to_string().parse().unwrap(),
    );
    let large = body(48 << 20);
    let expected = post(&node.upid("a").to_string(), "b", "M", &large);
    node.link("a", &to, LinkMode::Reuse);
    node.send("a", &to, "M", large);
    let (socket, peer) = listener.accept().await.unwrap();
    let mut stream = soon(identity.tls().accept(socket, peer)).await.unwrap();
    until(|| node.unwritten(to.address) < expected.len()).await;
    assert!(node.unwritten(to.address) > 0);
    // The node stops as soon as it has nothing left to write, and the slow reader still gets every byte.
    let (mut read, stop) = (Vec::new(), async {
        node.flush().await;
        node.shutdown();
    });
    soon(async { tokio::join!(stream.read_to_end(&mut read), stop) })
        .await
        .0
        .unwrap();
    assert!(read == expected);
}

#[tokio::test]
async fn a_sender_that_reads_late_gets_every_response() {
    const COUNT: usize = 50_000;
    let identity = Identity::new();
    let node = identity.node().await;
    let mut stream = identity
        .tls()
        .connect(node.listening(), None)
        .await
        .unwrap();
    let mut requests = post("a@127.0.0.1:1", "nobody", "M", b"").repeat(COUNT - 1);
    requests.extend(
        b"POST /nobody/M HTTP/1.1\r\nLibprocess-From: a@127.0.0.1:1\r\nConnection: close\r\n\r\n",
    );
    soon(stream.write_all(&requests)).await.unwrap();
    soon(stream.flush()).await.unwrap();
    let mut responses = Vec::new();
    soon(stream.read_to_end(&mut responses)).await.unwrap();
    assert_eq!(statuses(&responses).len(), COUNT);
    assert!(responses.ends_with(b"404 Not Found."));
}

#[tokio::test]
async fn a_message_is_delivered_although_a_bad_record_or_no_close_notify_follows() {
    let identity = Identity::new();
    let node = identity.node().await;
    let mut mailbox = node.spawn_process("b").unwrap();
    for ending in [
        &b""[..],
        b"\x17\x03\x03\x00\x40half a record",
        b"\x17\x03\x03\x00\x01x",
    ] {
        let address = node.listening();
        let client = tokio::task::spawn_blocking(move || {
            let context = SslContext::builder(SslMethod::tls()).unwrap().build();
            let socket = std::net::TcpStream::connect(address).unwrap();
            let mut stream = Ssl::new(&context).unwrap().connect(socket).unwrap();
            stream
                .write_all(&post("a@127.0.0.1:1", "b", "M", b"last"))
                .unwrap();
            stream.get_mut().write_all(ending).unwrap();
            let _ = stream.get_ref().shutdown(std::net::Shutdown::Write);
            // Ends when the node closes the connection.
            let _ = std::io::copy(stream.get_mut(), &mut std::io::sink());
        });
        assert_eq!(message(&mut mailbox).await.body, "last");
        soon(client).await.unwrap();
    }
}

#[tokio::test]
async fn queued_handshakes_are_reported_and_do_not_delay_established_connections() {
    let identity = Identity::new();
    let workers = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let master = workers
        .spawn(Node::bind(identity.config()))
        .await
        .unwrap()
        .unwrap();
    let (old, called, calling) = (
        identity.node().await,
        identity.node().await,
        identity.node().await,
    );
    let [mut of_master, mut of_old, mut of_called] =
        [&master, &old, &called].map(|node| node.spawn_process("p").unwrap());
    master.link("p", &old.upid("p"), LinkMode::Reuse);
    old.link("p", &master.upid("p"), LinkMode::Reuse);
    let mut ping_and_pong = async || {
        master.send("p", &old.upid("p"), "Ping", Vec::new());
        assert_eq!(message(&mut of_old).await.name, "Ping");
        old.send("p", &master.upid("p"), "Pong", Vec::new());
        assert_eq!(message(&mut of_master).await.name, "Pong");
    };
    ping_and_pong().await;

    let ((release, released), (block, blocked)) =
        (mpsc::channel::<()>(), tokio::sync::oneshot::channel());
    workers.spawn(async move { block.send(()).map(|()| released.recv()) });
    blocked.await.unwrap();
    master.send("p", &called.upid("p"), "Outgoing", Vec::new());
    calling.send("p", &master.upid("p"), "Incoming", Vec::new());
    let waiting = [Address::new(calling.address().ip, 0), called.address()];
    until(|| waiting.iter().all(|peer| master.is_handshake_paused(*peer))).await;
    let reported: Vec<_> = master
        .take_handshake_pauses()
        .iter()
        .map(|pause| pause.node)
        .collect();
    assert_eq!(reported, waiting);
    ping_and_pong().await;

    drop(release);
    assert_eq!(message(&mut of_called).await.name, "Outgoing");
    assert_eq!(message(&mut of_master).await.name, "Incoming");
    assert!(!master.is_handshake_paused(called.address()));
    workers.shutdown_background();
}

#[tokio::test]
async fn an_executor_that_refuses_the_certificate_is_unreached_with_tls_1_3_too() {
    let (own, other) = (Identity::new(), Identity::new());
    let only_tls_1_3 = |mut config: Config| {
        (config.tls.enable_tls_v1_2, config.tls.enable_tls_v1_3) = (false, true);
        config
    };
    let mut strict = only_tls_1_3(other.config());
    strict.tls.require_client_cert = true;
    strict.tls.ca_file = strict.tls.cert_file.clone();
    let refusing = Node::bind(strict).await.unwrap();
    let executor = Upid::new("executor(1)", refusing.address());
    let agent = Node::bind(only_tls_1_3(own.config())).await.unwrap();
    let mut mailbox = agent.spawn_process("agent").unwrap();
    agent.watch_executors("agent");

    // The long message is still being written when the connection is reset.
    for length in [0, 8 << 20] {
        agent.link("agent", &executor, LinkMode::Reuse);
        agent.send("agent", &executor, "registered", body(length));

        match soon(mailbox.recv()).await {
            Some(Event::Executor(upid, Outage::Unreached(reason))) => {
                assert!(
                    upid == executor && reason.contains("unknown ca"),
                    "{reason}"
                );
            }
            other => panic!("{length} bytes: {other:?}"),
        }
    }
}
