//! RecordIO: a stream of records, each `<decimal length>\n<bytes>`.
//!
//! Upstream: `3rdparty/stout/include/stout/recordio.hpp`.

use bytes::{Buf, Bytes, BytesMut};

/// One record with its length in front.
pub fn encode(record: &[u8]) -> Bytes {
    let length = record.len().to_string();
    let mut out = Vec::with_capacity(length.len() + 1 + record.len());
    out.extend_from_slice(length.as_bytes());
    out.push(b'\n');
    out.extend_from_slice(record);
    out.into()
}

/// Why a stream cannot be read on.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordIoError {
    /// What stands before a record is not its length.
    #[error("Failed to decode length '{0}': Failed to convert '{0}' to number")]
    Length(String),
    /// A record is larger than the reader wants to hold.
    #[error("Record of {0} bytes is too large")]
    TooLarge(u64),
    /// After another error the stream has no meaning.
    #[error("Decoder is in a FAILED state")]
    Failed,
}

/// More characters than any length has.
const LONGEST_LENGTH: usize = 32;

/// Cuts a stream into records.
#[derive(Debug)]
pub struct Decoder {
    buffer: BytesMut,
    /// The length of the record that is awaited; `None` while its length is read.
    length: Option<usize>,
    limit: usize,
    failed: bool,
}

impl Decoder {
    /// A decoder that refuses records of more than `limit` bytes.
    pub fn new(limit: usize) -> Self {
        Self {
            buffer: BytesMut::new(),
            length: None,
            limit,
            failed: false,
        }
    }

    /// Takes more of the stream and gives the records that are now complete. After an error the decoder gives
    /// only errors.
    pub fn decode(&mut self, data: &[u8]) -> Result<Vec<Bytes>, RecordIoError> {
        if self.failed {
            return Err(RecordIoError::Failed);
        }
        self.buffer.extend_from_slice(data);
        let mut records = Vec::new();
        loop {
            match self.next() {
                Ok(Some(record)) => records.push(record),
                Ok(None) => return Ok(records),
                Err(error) => {
                    self.failed = true;
                    self.buffer = BytesMut::new();
                    return Err(error);
                }
            }
        }
    }

    /// Takes more of the stream, for a reader that uses [`Decoder::next_record`].
    pub fn push(&mut self, data: &[u8]) {
        if !self.failed {
            self.buffer.extend_from_slice(data);
        }
    }

    /// The next complete record. Unlike [`Decoder::decode`], this returns the records before an error, and an idle decoder
    /// holds no memory.
    pub fn next_record(&mut self) -> Result<Option<Bytes>, RecordIoError> {
        let record = if self.failed {
            Err(RecordIoError::Failed)
        } else {
            self.next()
        };
        self.failed = record.is_err();
        if self.failed || self.buffer.is_empty() {
            self.buffer = BytesMut::new();
        }
        record
    }

    /// Whether the stream may end here, between two records.
    pub fn is_between_records(&self) -> bool {
        !self.failed && self.length.is_none() && self.buffer.is_empty()
    }

    fn next(&mut self) -> Result<Option<Bytes>, RecordIoError> {
        let length = match self.length {
            Some(length) => length,
            None => match self.read_length()? {
                Some(length) => length,
                None => return Ok(None),
            },
        };
        if self.buffer.len() < length {
            self.length = Some(length);
            return Ok(None);
        }
        self.length = None;
        Ok(Some(self.buffer.split_to(length).freeze()))
    }

    fn read_length(&mut self) -> Result<Option<usize>, RecordIoError> {
        let end = self
            .buffer
            .iter()
            .take(LONGEST_LENGTH + 1)
            .position(|byte| *byte == b'\n');
        let Some(end) = end else {
            return if self.buffer.len() > LONGEST_LENGTH {
                let head = self.buffer.split_to(LONGEST_LENGTH);
                Err(RecordIoError::Length(
                    String::from_utf8_lossy(&head).into_owned(),
                ))
            } else {
                Ok(None)
            };
        };
        let head = self.buffer.split_to(end);
        self.buffer.advance(1);
        let text = String::from_utf8_lossy(&head);
        let length: u64 = crate::number::numify(&text)
            .map_err(|_| RecordIoError::Length(text.clone().into_owned()))?;
        match usize::try_from(length) {
            Ok(length) if length <= self.limit => Ok(Some(length)),
            Ok(_) | Err(_) => Err(RecordIoError::TooLarge(length)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoder() -> Decoder {
        Decoder::new(1 << 20)
    }

    // upstream: RecordIOTest.Encode
    #[test]
    fn single_records_are_the_same_for_every_size_of_read_and_precede_an_error() {
        let stream = b"5\nhello0\n11\nhello\nworld12\n";
        for size in 1..=stream.len() {
            let (mut decoder, mut found) = (Decoder::new(11), Vec::new());
            let error = stream.chunks(size).find_map(|piece| {
                decoder.push(piece);
                std::iter::from_fn(|| decoder.next_record().transpose())
                    .try_for_each(|record| record.map(|record| found.push(record)))
                    .err()
            });
            assert_eq!(
                found,
                [b"hello".as_slice(), b"", b"hello\nworld"],
                "{size} bytes at a time"
            );
            assert_eq!(
                (error, decoder.next_record()),
                (
                    Some(RecordIoError::TooLarge(12)),
                    Err(RecordIoError::Failed)
                )
            );
        }
    }

    #[test]
    fn a_record_has_its_length_in_front() {
        assert_eq!(encode(b"hello!"), "6\nhello!");
        assert_eq!(encode(b""), "0\n");
    }

    // upstream: RecordIOTest.Decoder
    #[test]
    fn records_are_found_wherever_the_stream_is_cut() {
        let stream = [
            encode(b"hello!"),
            encode(b""),
            encode(b" "),
            encode(b"13 bytes \n.."),
        ]
        .concat();
        for step in 1..=stream.len() {
            let mut decoder = decoder();
            let mut records = Vec::new();
            for piece in stream.chunks(step) {
                records.extend(decoder.decode(piece).unwrap());
            }
            assert_eq!(records, ["hello!", "", " ", "13 bytes \n.."], "step {step}");
            assert!(decoder.is_between_records());
        }
    }

    #[test]
    fn a_bad_length_ends_the_stream_for_good() {
        let mut decoder = decoder();
        assert_eq!(
            decoder.decode(b"not a number\n"),
            Err(RecordIoError::Length("not a number".into()))
        );
        assert_eq!(decoder.decode(b"1\na"), Err(RecordIoError::Failed));
    }

    #[test]
    fn lengths_that_are_too_large_are_not_waited_for() {
        assert_eq!(
            Decoder::new(10).decode(b"11\n"),
            Err(RecordIoError::TooLarge(11))
        );
        assert!(matches!(
            decoder().decode(&[b'1'; 100]),
            Err(RecordIoError::Length(_))
        ));
    }
}
