//! Follows the file of `--whitelist`: the hosts whose agents are offered, one per line
//! (upstream: src/watcher/whitelist_watcher.cpp).

use std::collections::BTreeSet;
use std::time::Duration;

use master_core::Event;

use crate::shell::{Input, Inputs};

/// How long a change of the file may go unnoticed.
const INTERVAL: Duration = Duration::from_secs(5);

/// Tells the master what the file says now, then follows its changes in the background. A file that cannot be read
/// changes nothing.
pub async fn follow(path: String, inputs: Inputs) {
    if path == "*" {
        tracing::warn!("--whitelist='*' is deprecated: without the flag all agents are accepted");
        return;
    }
    let mut known = None;
    tell(&path, &mut known, &inputs).await;
    tokio::spawn(async move {
        while !inputs.is_closed() {
            tokio::time::sleep(INTERVAL).await;
            tell(&path, &mut known, &inputs).await;
        }
    });
}

async fn tell(path: &str, known: &mut Option<BTreeSet<String>>, inputs: &Inputs) {
    match tokio::fs::read(path).await {
        Ok(bytes) => {
            // As in Apache Mesos, a malformed line matches no host, and the other lines still count.
            let text = stout::text::decode_lossy(&bytes);
            let hosts = Some(text.split(['\n', '\r']).map(str::trim).filter(|host| !host.is_empty()).map(str::to_owned).collect());
            if hosts != *known {
                if let Err(error) = stout::text::decode(&bytes) {
                    tracing::warn!("In whitelist file '{path}': {error}");
                }
                known.clone_from(&hosts);
                let _ = inputs.send(Input::Event(Event::Whitelist(hosts))).await;
            }
        }
        Err(error) => tracing::error!("Error reading whitelist file '{path}': {}. Retrying", stout::strerror(&error)),
    }
}
