//! The TLS state of one connection, without I/O: OpenSSL reads from one buffer and writes to another.
//!
//! OpenSSL therefore never has to repeat a write, and a handshake's computations can move to another thread without the socket.
//! An idle session holds no buffer.

use std::io::{self, IoSlice, Read, Write};
use std::task::Poll;

use bytes::{Buf as _, BytesMut};
use openssl::ssl::{ErrorCode, Ssl, SslRef, SslStream, SslVerifyMode};
use openssl::x509::X509VerifyResult;
use tokio::io::ReadBuf;

use super::Refusal;

/// The most plain text that one record holds.
const RECORD: usize = 16 << 10;

/// Bytes that are encrypted at once.
const WRITE: usize = 4 * RECORD;

/// More than the headers, padding and authentication tags that a write adds.
const OVERHEAD: usize = 512;

/// The limit on unsent output. Only a peer that provokes alerts and does not read them reaches it.
const MAX_OUTPUT: usize = 4 * WRITE;

/// What OpenSSL uses in place of a socket.
#[derive(Debug, Default)]
struct Buffers {
    input: BytesMut,
    output: BytesMut,
}

/// Removes the first bytes of a buffer, and frees it with the last one.
fn consume(buffer: &mut BytesMut, count: usize) {
    if count < buffer.len() {
        buffer.advance(count);
    } else {
        *buffer = BytesMut::new();
    }
}

impl Read for Buffers {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        if self.input.is_empty() {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let count = self.input.as_ref().read(bytes)?;
        consume(&mut self.input, count);
        Ok(count)
    }
}

impl Write for Buffers {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.output.len() > MAX_OUTPUT {
            return Err(io::Error::other("the peer does not read its TLS alerts"));
        }
        self.output.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Whether more can be decrypted.
#[derive(Debug)]
enum Input {
    Open,
    /// The peer has sent its `close_notify`.
    Closed,
    /// OpenSSL must not be called any more. The cause is reported once.
    Failed(Option<io::Error>),
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Session {
    ssl: SslStream<Buffers>,
    input: Input,
    has_closed: bool,
}

fn io_error(error: openssl::ssl::Error) -> io::Error {
    error.into_io_error().unwrap_or_else(io::Error::other)
}

fn failed_earlier() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the TLS session has failed")
}

impl Session {
    /// `ssl` is set to connect or to accept.
    pub(super) fn new(ssl: Ssl) -> io::Result<Self> {
        Ok(Self {
            ssl: SslStream::new(ssl, Buffers::default())?,
            input: Input::Open,
            has_closed: false,
        })
    }

    pub(super) fn ssl(&self) -> &SslRef {
        self.ssl.ssl()
    }

    /// Continues the handshake with the input so far. Returns whether it is complete.
    pub(super) fn advance_handshake(&mut self) -> io::Result<bool> {
        let result = self.ssl.do_handshake();
        let (ssl, verdict) = (self.ssl(), self.ssl().verify_result());
        if ssl.verify_mode().contains(SslVerifyMode::PEER) && verdict != X509VerifyResult::OK {
            return Err(io::Error::other(Refusal::from(verdict)));
        }
        match result {
            Ok(()) => Ok(true),
            Err(error) if error.code() == ErrorCode::WANT_READ => Ok(false),
            Err(error) => match error.ssl_error() {
                Some(stack) => Err(io::Error::other(Refusal::from(stack))),
                None => Err(io_error(error)),
            },
        }
    }

    /// Adds bytes that have arrived.
    pub(crate) fn add_input(&mut self, bytes: &[u8]) {
        self.ssl.get_mut().input.extend_from_slice(bytes);
    }

    /// Whether [`Session::decrypt`] may have a result without more input.
    pub(crate) fn has_input(&self) -> bool {
        // Without read-ahead, OpenSSL itself holds at most one record.
        !matches!(self.input, Input::Open)
            || !self.ssl.get_ref().input.is_empty()
            || self.ssl().pending() > 0
    }

    /// Fills `buffer` as far as the input allows; `Pending` if that needs more input. What arrived before an error is returned first.
    pub(crate) fn decrypt(&mut self, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let room = buffer.remaining();
        while buffer.remaining() > 0 && matches!(self.input, Input::Open) && self.has_input() {
            // SAFETY: OpenSSL only writes initialized bytes.
            match self.ssl.ssl_read_uninit(unsafe { buffer.unfilled_mut() }) {
                Ok(count) => {
                    // SAFETY: OpenSSL has written this many bytes.
                    unsafe { buffer.assume_init(count) };
                    buffer.advance(count);
                }
                Err(error) if error.code() == ErrorCode::WANT_READ => {
                    if self.ssl.get_ref().input.is_empty() {
                        break;
                    }
                }
                Err(error) if error.code() == ErrorCode::ZERO_RETURN => self.input = Input::Closed,
                Err(error) => self.input = Input::Failed(Some(io_error(error))),
            }
        }
        match &mut self.input {
            _ if room == 0 || buffer.remaining() < room => Poll::Ready(Ok(())),
            Input::Open => Poll::Pending,
            Input::Closed => Poll::Ready(Ok(())),
            Input::Failed(cause) => Poll::Ready(Err(cause.take().unwrap_or_else(failed_earlier))),
        }
    }

    /// Encrypts the first bytes of `slices` into the output, and returns their number. Small slices share a record.
    pub(crate) fn encrypt(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        if matches!(self.input, Input::Failed(_)) {
            return Err(failed_earlier());
        }
        let length = slices
            .iter()
            .map(|slice| slice.len())
            .sum::<usize>()
            .min(WRITE);
        let mut gathered = Vec::new();
        let bytes = slices
            .first()
            .and_then(|first| first.get(..length))
            .unwrap_or_else(|| {
                gathered.reserve_exact(length);
                for slice in slices {
                    gathered
                        .extend_from_slice(slice.get(..length - gathered.len()).unwrap_or(slice));
                }
                &gathered
            });
        self.ssl.get_mut().output.reserve(length + OVERHEAD);
        self.ssl.ssl_write(bytes).map_err(io_error)
    }

    /// Adds a `close_notify` to the output, once. The peer's data can still be decrypted.
    pub(crate) fn close(&mut self) {
        if !std::mem::replace(&mut self.has_closed, true) && !matches!(self.input, Input::Failed(_))
        {
            // If this fails, the peer only sees the end of the stream.
            let _ = self.ssl.shutdown();
        }
    }

    /// The bytes that must be sent to the peer.
    pub(crate) fn unsent(&self) -> &[u8] {
        &self.ssl.get_ref().output
    }

    /// Removes the first `count` bytes of the output.
    pub(crate) fn mark_sent(&mut self, count: usize) {
        consume(&mut self.ssl.get_mut().output, count);
    }
}
