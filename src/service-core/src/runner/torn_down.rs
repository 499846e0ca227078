//! Delays a start while a torn-down service still uses one of its persistent volumes.
//!
//! The master offers a framework's volumes again at the teardown, but the replicas then still have
//! their grace period. An agent of Apache Mesos would start a second server beside them.

use std::time::Duration;

use super::{Host, Runner, ServiceEvent};
use crate::lists::{Agent, Framework, Lists};
use crate::{Definition, volume_claims};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl<H: Host> Runner<H> {
    pub async fn await_torn_down_replicas(&self, definition: &Definition, lists: &Lists) {
        for (agent, services) in volume_claims::recently_used(definition, lists) {
            wait_on_agent(&self.host, &definition.name, agent, &services).await;
        }
    }
}

async fn wait_on_agent(host: &impl Host, name: &str, agent: &Agent, services: &[&Framework]) {
    let mut has_seen_replica = false;
    loop {
        let present = host.frameworks_on(agent).await;
        match present.map(|ids| services.iter().find(|one| ids.contains(&one.id))) {
            Ok(None) => return,
            Ok(Some(service)) if !has_seen_replica => {
                has_seen_replica = true;
                host.note(name, ServiceEvent::AwaitsTornDown(agent, service));
            }
            Ok(Some(_)) => {}
            // The replica can outlive a restart of its agent.
            Err(_) if has_seen_replica && host.is_listed(agent).await => {}
            Err(failure) => {
                return host.note(name, ServiceEvent::CannotCheckTornDown(agent, &failure));
            }
        }
        host.sleep(POLL_INTERVAL).await;
    }
}
