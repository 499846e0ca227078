//! The message decoder of libprocess: the same bytes give the same messages, or the same error, however the
//! network cuts them.
#![no_main]

use bytes::BytesMut;
use libfuzzer_sys::fuzz_target;
use libprocess::decode::{DecodeError, Decoded, Decoder, Incoming, Limits};

const LIMITS: Limits = Limits { max_header: 4096, max_body: 64 * 1024 };

/// What came out before the first thing that is not a message, and that thing.
fn decode<'a>(pieces: impl Iterator<Item = &'a [u8]>) -> (Vec<Incoming>, Result<bool, DecodeError>) {
    let mut decoder = Decoder::new(LIMITS);
    let mut buffer = BytesMut::new();
    let mut messages = Vec::new();
    for piece in pieces {
        buffer.extend_from_slice(piece);
        loop {
            match decoder.decode(&mut buffer) {
                Ok(Decoded::Message(message) | Decoded::Compressed(message)) => messages.push(message),
                Ok(Decoded::Partial) => break,
                Ok(Decoded::Http) => return (messages, Ok(true)),
                Err(error) => return (messages, Err(error)),
            }
        }
    }
    (messages, Ok(false))
}

fuzz_target!(|data: &[u8]| {
    let Some((&size, bytes)) = data.split_first() else { return };
    let whole = decode(std::iter::once(bytes));
    let pieces = decode(bytes.chunks(usize::from(size) + 1));
    assert_eq!(whole, pieces);
    for message in &whole.0 {
        assert!(message.body.len() <= LIMITS.max_body);
    }
});
