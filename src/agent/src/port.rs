//! Binds the agent's port. A child of an agent that was just killed holds the port until it executes its program.

use std::io::ErrorKind;
use std::time::Duration;

use libprocess::{BindError, Config, Node};

const ATTEMPTS: u32 = 40;
const PAUSE: Duration = Duration::from_millis(50);

pub(crate) async fn bind(config: Config) -> Result<Node, BindError> {
    for attempt in 0..ATTEMPTS {
        match Node::bind(config.clone()).await {
            Err(BindError::Bind(address, error)) if error.kind() == ErrorKind::AddrInUse => {
                if attempt == 0 {
                    tracing::info!("Waiting for {address} to become free");
                }
                tokio::time::sleep(PAUSE).await;
            }
            result => return result,
        }
    }
    Node::bind(config).await
}
