//! Encoded messages: those that wait for a connection, and those that the peer has not answered yet. No I/O.

use std::collections::VecDeque;

use bytes::{Buf as _, Bytes, BytesMut};

use super::resend::Resend;
use crate::message::{BODY_END, COPY_LIMIT, encode, encode_head};
use crate::upid::Upid;

/// Small messages are joined up to this size.
const PIECE: usize = 256 << 10;

/// The most that is kept for sending it again.
const MAX_UNANSWERED: usize = 64 << 20;

/// Whole messages, in order. Small ones are joined, and large bodies are not copied.
#[derive(Default)]
pub(super) struct Batch {
    pieces: VecDeque<Bytes>,
    tail: BytesMut,
    /// With the encoded length of each.
    messages: VecDeque<(usize, Resend)>,
    pub(super) bytes: usize,
}

impl Batch {
    pub(super) fn push(&mut self, from: &Upid, to: &Upid, name: &str, body: Bytes) {
        let (before, resend) = (self.tail.len(), Resend::of(&from.id, name, &body));
        let length;
        if body.len() < COPY_LIMIT {
            encode(from, &to.id, name, &body, &mut self.tail);
            length = self.tail.len() - before;
        } else {
            encode_head(from, &to.id, name, body.len(), &mut self.tail);
            length = self.tail.len() - before + body.len() + BODY_END.len();
            self.pieces.push_back(self.tail.split().freeze());
            self.pieces.push_back(body);
            self.tail.extend_from_slice(BODY_END);
        }
        self.messages.push_back((length, resend));
        self.bytes += length;
        if self.tail.len() >= PIECE {
            self.seal();
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(super) fn strictest(&self) -> Resend {
        let rules = self.messages.iter().map(|(_, resend)| *resend);
        rules.max().unwrap_or(Resend::Obsolete)
    }

    fn seal(&mut self) {
        if !self.tail.is_empty() {
            let tail = std::mem::take(&mut self.tail);
            self.pieces.push_back(tail.freeze());
        }
    }
}

/// Removes the first `length` bytes, and shows them to `removed` as a piece and a length within it.
pub(super) fn advance(
    pieces: &mut VecDeque<Bytes>,
    mut length: usize,
    mut removed: impl FnMut(&Bytes, usize),
) {
    while let Some(piece) = pieces.front_mut().filter(|_| length > 0) {
        let step = length.min(piece.len());
        removed(piece, step);
        piece.advance(step);
        length -= step;
        if piece.is_empty() {
            pieces.pop_front();
        }
    }
}

/// The messages of one connection that may not have arrived. A peer answers each message when it has delivered it.
#[derive(Default)]
pub(super) struct Unanswered {
    kept: Batch,
    /// The number of messages before those, of which no copy is kept.
    forgotten: usize,
    forgotten_are_obsolete: bool,
}

impl Unanswered {
    /// Keeps a batch, and returns the bytes to write.
    pub(super) fn add(&mut self, mut batch: Batch) -> VecDeque<Bytes> {
        batch.seal();
        let pieces = batch.pieces.clone();
        if self.kept.bytes > MAX_UNANSWERED {
            self.forget();
        }
        if self.kept.is_empty() {
            self.kept = batch;
        } else {
            self.kept.pieces.append(&mut batch.pieces);
            self.kept.messages.append(&mut batch.messages);
            self.kept.bytes += batch.bytes;
        }
        pieces
    }

    pub(super) fn answer(&mut self) {
        if self.forgotten > 0 {
            self.forgotten -= 1;
        } else if let Some((length, _)) = self.kept.messages.pop_front() {
            advance(&mut self.kept.pieces, length, |_, _| {});
            self.kept.bytes -= length;
            if self.kept.is_empty() {
                // An idle connection holds no buffer.
                self.kept = Batch::default();
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.forgotten == 0 && self.kept.is_empty()
    }

    /// Frees the copies.
    pub(super) fn forget(&mut self) {
        self.forgotten += std::mem::take(&mut self.kept).messages.len();
        self.forgotten_are_obsolete = false;
    }

    /// A registration makes up for the loss of the present messages, except for operations.
    pub(super) fn make_obsolete(&mut self) {
        self.forgotten_are_obsolete = true;
        for (_, resend) in &mut self.kept.messages {
            if !matches!(resend, Resend::Always | Resend::Never) {
                *resend = Resend::Obsolete;
            }
        }
    }

    /// The rule of the message that delays a replacement most.
    pub(super) fn strictest(&self) -> Resend {
        if self.forgotten > 0 && !self.forgotten_are_obsolete {
            return Resend::Never;
        }
        self.kept.strictest()
    }

    /// What a replacement sends first.
    pub(super) fn into_resent(mut self) -> Batch {
        let mut resent = Batch::default();
        for (length, resend) in self.kept.messages {
            let again = matches!(resend, Resend::Always | Resend::IfDead);
            advance(&mut self.kept.pieces, length, |piece, step| {
                resent.pieces.extend(again.then(|| piece.slice(..step)));
            });
            if again {
                resent.messages.push_back((length, resend));
                resent.bytes += length;
            }
        }
        resent
    }
}

/// Finds the status lines in a stream of HTTP responses.
#[derive(Default)]
pub(super) struct StatusLines {
    matched: usize,
}

impl StatusLines {
    /// Calls `found` for each, with whether it reports success.
    pub(super) fn scan(&mut self, mut bytes: &[u8], mut found: impl FnMut(bool)) {
        const START: &[u8] = b"HTTP/1.1 ";
        loop {
            if self.matched == 0 {
                let start = memchr::memchr(b'H', bytes);
                bytes = start.and_then(|at| bytes.get(at..)).unwrap_or_default();
            }
            let Some((&byte, rest)) = bytes.split_first() else {
                return;
            };
            bytes = rest;
            self.matched = match START.get(self.matched) {
                Some(&expected) if expected == byte => self.matched + 1,
                Some(_) => usize::from(byte == b'H'),
                None => {
                    found(byte == b'2');
                    0
                }
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(messages: &[(&str, usize)]) -> Batch {
        let (mut batch, pid) = (Batch::default(), Upid::default());
        for (name, size) in messages {
            batch.push(
                &pid,
                &pid,
                &format!("mesos.internal.{name}"),
                vec![7; *size].into(),
            );
        }
        batch
    }

    fn bytes(batch: Batch) -> Vec<u8> {
        Unanswered::default()
            .add(batch)
            .into_iter()
            .flatten()
            .collect()
    }

    const LAUNCH: (&str, usize) = ("RunTaskMessage", 20_000);
    const PONG: (&str, usize) = ("PongSlaveMessage", 0);
    const WRITE: (&str, usize) = ("log.WriteRequest", 50_000);

    #[test]
    fn a_launch_prevents_a_replacement_until_it_is_answered_or_obsolete() {
        let mut unanswered = Unanswered::default();
        unanswered.add(batch(&[LAUNCH, PONG]));
        assert_eq!(unanswered.strictest(), Resend::DropIfRenewed);
        unanswered.answer();
        assert_eq!(unanswered.strictest(), Resend::Always);
        unanswered.add(batch(&[LAUNCH, WRITE, PONG]));
        unanswered.make_obsolete();
        assert_eq!(unanswered.strictest(), Resend::Always);
        assert_eq!(
            bytes(unanswered.into_resent()),
            bytes(batch(&[PONG, WRITE, PONG]))
        );
    }

    #[test]
    fn messages_without_a_copy_prevent_a_replacement_and_get_the_first_answers() {
        let mut unanswered = Unanswered::default();
        unanswered.add(batch(&[PONG]));
        unanswered.forget();
        unanswered.add(batch(&[WRITE]));
        assert_eq!(unanswered.strictest(), Resend::Never);
        unanswered.answer();
        assert_eq!(unanswered.strictest(), Resend::Always);
        assert_eq!(bytes(unanswered.into_resent()), bytes(batch(&[WRITE])));
    }

    #[test]
    fn status_lines_are_found_in_random_text_however_it_is_split() {
        const PARTS: [&str; 6] = ["HTTP/1.1 202", "HTTP/1.1 404", "H", "HTTP/1.", "\r\n", "é"];
        let mut seed = 1_u32;
        for size in 1..200 {
            let parts = [(); 50].map(|()| {
                seed = seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                (seed >> 16) as usize % PARTS.len()
            });
            let (mut lines, mut found) = (StatusLines::default(), Vec::new());
            for chunk in parts
                .map(|part| PARTS[part])
                .concat()
                .as_bytes()
                .chunks(size)
            {
                lines.scan(chunk, |success| found.push(usize::from(!success)));
            }
            assert!(parts.into_iter().filter(|part| *part < 2).eq(found));
        }
    }
}
