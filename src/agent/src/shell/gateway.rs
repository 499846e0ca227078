//! Holds back a request to reconnect while a gateway or a firewall refuses new connections.
//!
//! Apache's executor driver answers that request on a new connection. If this fails while the
//! driver is disconnected, it ends its tasks at once instead of waiting for `--recovery_timeout`.
//! The core repeats its requests, so a dropped one only delays the reconnection.

use std::time::Duration;

use agent_core::message::OutgoingMessage;
use libprocess::http::client::{ClientError, Connection};
use libprocess::http::{HeaderMap, Method, StatusCode};
use libprocess::{Address, Node, Upid};

use super::PROCESS_ID;

const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
enum Unreachable {
    #[error(transparent)]
    Connection(#[from] ClientError),
    #[error("the response is {0}")]
    Status(StatusCode),
    #[error("no response within {TIMEOUT:?}")]
    Timeout,
}

/// Sends the message once the agent has reached itself through the gateway, or else drops it.
pub(super) fn send_if_open(node: &Node, to: Upid, message: &OutgoingMessage) {
    let (name, body) = (message.name(), message.encode_to_vec());
    let sender = node.clone();

    node.network_thread().spawn(async move {
        let address = sender.address();
        let checked = tokio::time::timeout(TIMEOUT, check(address)).await;
        match checked.unwrap_or(Err(Unreachable::Timeout)) {
            Ok(()) => sender.send(PROCESS_ID, &to, name, body),
            Err(error) => tracing::warn!(
                "Postponing the request to {to}: the agent cannot reach its advertised address \
                 {address}: {error}"
            ),
        }
    });
}

/// A proxy can accept connections that it cannot forward, so this waits for a response.
async fn check(address: Address) -> Result<(), Unreachable> {
    let connection = Connection::connect(&address.to_string()).await?;
    let request = connection.request(Method::GET, "/health", HeaderMap::new(), "");

    // A refusal, for example by `--firewall_rules`, also comes from the agent.
    match request.await?.status {
        status if status.is_server_error() => Err(Unreachable::Status(status)),
        _ => Ok(()),
    }
}
