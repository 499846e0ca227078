//! The sockets that a link has replaced without knowing whether it still talks to the same process.
//!
//! The kernel keeps retransmitting on them. The same process answers, and a machine that has rebooted resets them.
//! But a NAT gateway or firewall that has lost its state causes a reset too, so the peer's uptime must confirm the reboot.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, ReadBuf};
use tokio::time::{sleep, timeout};

use super::dial;
use crate::link::{OtherProcess, metrics_are_locked, metrics_show_successor};
use crate::node::NodeInner;
use crate::stream::Stream;
use crate::upid::Address;

/// Bounds the descriptors of a link whose connections keep stalling.
const MAX_SOCKETS: usize = 4;

const METRICS_ATTEMPTS: usize = 5;
const METRICS_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_METRICS_BYTES: u64 = 4 << 20;

/// Ends with whether the peer is a successor.
type Watch = Pin<Box<dyn Future<Output = bool> + Send>>;

#[derive(Default)]
pub(super) struct Replaced(Vec<Watch>);

impl Replaced {
    /// `alive_at` is a time at which this socket's peer was running.
    pub(super) fn watch(
        &mut self,
        node: Arc<NodeInner>,
        address: Address,
        stream: Stream,
        alive_at: Duration,
    ) {
        if self.0.len() == MAX_SOCKETS {
            drop(self.0.remove(0));
        }
        self.0.push(Box::pin(async move {
            ends_with_reset(stream).await && is_successor(&node, address, alive_at).await
        }));
    }

    /// Fails if the peer is a successor. Closes the sockets that were answered, were reset or have timed out.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let mut found_successor = false;
        self.0.retain_mut(|watch| {
            let outcome = watch.as_mut().poll(cx);
            found_successor |= outcome == Poll::Ready(true);
            outcome.is_pending()
        });
        if found_successor {
            return Err(io::Error::other(OtherProcess));
        }
        Ok(())
    }
}

async fn ends_with_reset(stream: Stream) -> bool {
    let peek =
        std::future::poll_fn(move |cx| stream.socket().poll_peek(cx, &mut ReadBuf::new(&mut [0])));
    match peek.await {
        Ok(count) => count == 0,
        Err(error) => error.kind() == io::ErrorKind::ConnectionReset,
    }
}

async fn is_successor(node: &NodeInner, address: Address, alive_at: Duration) -> bool {
    for _ in 0..METRICS_ATTEMPTS {
        let waited = node.sessions.uptime().saturating_sub(alive_at);
        let mut response = Vec::new();
        // An incomplete response can still have the uptime.
        let _ = timeout(METRICS_TIMEOUT, read_metrics(node, address, &mut response)).await;
        if metrics_show_successor(&response, waited) {
            return true;
        }
        if metrics_are_locked(&response) {
            tracing::info!(
                "Assuming that {address} has restarted: its replaced connection was reset, \
                 and it denies access to its uptime"
            );
            return true;
        }
        if !response.is_empty() {
            break;
        }
        sleep(METRICS_TIMEOUT).await;
    }
    tracing::info!(
        "Keeping the link to {address}: its replaced connection was reset, but nothing shows a restart"
    );
    false
}

async fn read_metrics(
    node: &NodeInner,
    address: Address,
    response: &mut Vec<u8>,
) -> io::Result<usize> {
    let mut stream = dial::connect(node, address).await?;
    let request = format!(
        "GET /metrics/snapshot?timeout=5secs HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    stream.take(MAX_METRICS_BYTES).read_to_end(response).await
}
