//! Recorded flows of genuine programs: every message decodes, and encodes to the same bytes.

mod wire;

use std::fs;
use std::path::PathBuf;

use bytes::BytesMut;
use libprocess::decode::{Decoded, Decoder, Incoming, Limits, Sender};
use libprocess::encode;

fn flows(directory: &str) -> Vec<PathBuf> {
    let captures = wire::captures();
    let mut flows: Vec<PathBuf> =
        fs::read_dir(captures.join(directory).join("flows")).unwrap().map(|entry| entry.unwrap().path()).collect();
    flows.sort();
    flows
}

/// The messages of a flow in pieces of `piece` bytes, and the bytes that are left over.
fn messages(bytes: &[u8], piece: usize) -> (Vec<Incoming>, BytesMut) {
    let mut decoder = Decoder::new(Limits { max_header: 80 * 1024, max_body: 256 * 1024 * 1024 });
    let mut buffer = BytesMut::new();
    let mut found = Vec::new();
    for piece in bytes.chunks(piece) {
        buffer.extend_from_slice(piece);
        loop {
            match decoder.decode(&mut buffer).unwrap() {
                Decoded::Message(message) | Decoded::Compressed(message) => found.push(message),
                Decoded::Partial => break,
                Decoded::Http => return (found, buffer),
            }
        }
    }
    (found, buffer)
}

fn encoded(message: &Incoming) -> BytesMut {
    let Sender::Known(from) = &message.from else { panic!("{message:?}") };
    let mut out = BytesMut::new();
    encode(from, message.to.as_ref().unwrap(), &message.name, &message.body, &mut out);
    out
}

fn check(directory: &str, expected: usize) {
    let flows = flows(directory);
    let mut count = 0;
    for flow in flows {
        let bytes = fs::read(&flow).unwrap();
        if !bytes.starts_with(b"POST /") {
            continue;
        }
        let (found, _) = messages(&bytes, bytes.len());
        let mut again = BytesMut::new();
        for message in &found {
            again.extend_from_slice(&encoded(message));
        }
        assert!(bytes.starts_with(&again), "{} does not encode to the same bytes", flow.display());
        for piece in [1, 7, 1000] {
            assert_eq!(messages(&bytes, piece).0, found, "{} in pieces of {piece}", flow.display());
        }
        count += found.len();
    }
    assert!(count >= expected, "{count} messages in {directory}");
}

#[test]
fn every_recorded_message_of_a_cluster_decodes_and_encodes_to_the_same_bytes() {
    check("cluster", 522);
}

#[test]
fn every_recorded_message_of_an_authenticated_cluster_decodes_and_encodes_to_the_same_bytes() {
    check("authentication", 75);
}

/// A generator of numbers that always gives the same ones.
struct Numbers(u64);

impl Numbers {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).unwrap() % limit.max(1)
    }
}

/// What a decoder makes of bytes that come in pieces: the messages, and how it ends.
fn outcome(bytes: &[u8], mut piece: impl FnMut() -> usize) -> (Vec<Incoming>, Result<bool, String>) {
    let mut decoder = Decoder::new(Limits { max_header: 4096, max_body: 100_000 });
    let (mut buffer, mut found, mut rest) = (BytesMut::new(), Vec::new(), bytes);
    while !rest.is_empty() {
        let (now, later) = rest.split_at(piece().clamp(1, rest.len()));
        buffer.extend_from_slice(now);
        rest = later;
        loop {
            match decoder.decode(&mut buffer) {
                Ok(Decoded::Message(message) | Decoded::Compressed(message)) => found.push(message),
                Ok(Decoded::Partial) => break,
                Ok(Decoded::Http) => return (found, Ok(true)),
                Err(error) => return (found, Err(error.to_string())),
            }
        }
        assert!(buffer.len() <= 4096 + now.len(), "{} bytes are kept undecoded", buffer.len());
    }
    (found, Ok(false))
}

#[test]
fn damaged_messages_never_panic_and_mean_the_same_in_whatever_pieces() {
    let mut seed = b"POST /slave(1)/mesos.internal.PingSlaveMessage HTTP/1.1\r\n\
        User-Agent: libprocess/master@127.0.0.1:5050\r\nLibprocess-From: master@127.0.0.1:5050\r\n\
        Connection: Keep-Alive\r\nHost: \r\nTransfer-Encoding: chunked\r\n\r\n2\r\n\x08\x01\r\n0\r\n\r\n\
        POST /master/m HTTP/1.1\r\nLibprocess-From: a@h:1\r\nContent-Length: 3\r\n\r\nabc"
        .repeat(2);
    seed.extend_from_slice(fs::read(&flows("cluster")[0]).unwrap().get(..4000).unwrap_or_default());
    let mut numbers = Numbers(1);
    for round in 0..4000 {
        let mut bytes = seed.clone();
        for _ in 0..=numbers.below(4) {
            let at = numbers.below(bytes.len());
            match numbers.below(4) {
                0 => bytes[at] = u8::try_from(numbers.below(256)).unwrap(),
                1 => drop(bytes.remove(at)),
                2 => bytes.insert(at, b"\r\n\0 :/;\xff0f"[numbers.below(10)]),
                _ => bytes.truncate(at + 1),
            }
        }
        let whole = outcome(&bytes, || usize::MAX);
        let cut = outcome(&bytes, || numbers.below(40));
        assert_eq!(whole.0, cut.0, "round {round}");
        assert_eq!(whole.1.is_ok(), cut.1.is_ok(), "round {round}: {:?} and {:?}", whole.1, cut.1);
    }
}
