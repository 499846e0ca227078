//! The sockets that a link has replaced without knowing whether it still talks to the same process.
//!
//! The kernel keeps retransmitting on them. The same process answers, and a machine that has rebooted resets them.

use std::io;
use std::task::{Context, Poll};

use tokio::io::ReadBuf;

use crate::stream::Stream;

/// Bounds the descriptors of a link whose connections keep stalling.
const MAX_SOCKETS: usize = 4;

#[derive(Default)]
pub(super) struct Replaced(Vec<Stream>);

impl Replaced {
    pub(super) fn watch(&mut self, stream: Stream) {
        if self.0.len() == MAX_SOCKETS {
            self.0.remove(0);
        }
        self.0.push(stream);
    }

    /// Fails if the peer has reset or closed one. Closes those that were answered or have timed out.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let mut was_reset = false;
        self.0.retain(|stream| {
            let Poll::Ready(peeked) = stream.socket().poll_peek(cx, &mut ReadBuf::new(&mut [0]))
            else {
                return true;
            };
            was_reset |= match peeked {
                Ok(count) => count == 0,
                Err(error) => error.kind() == io::ErrorKind::ConnectionReset,
            };
            false
        });
        if was_reset {
            return Err(io::Error::new(
                io::ErrorKind::ConnectionReset,
                "the peer reset the replaced connection",
            ));
        }
        Ok(())
    }
}
