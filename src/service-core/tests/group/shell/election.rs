//! Mirrors `group/election.rs`: the campaign, the lease, and the handover.

use std::cell::RefCell;
use std::time::Duration;

use service_core::group::handover::{Contact, Handover, PROBE_INTERVAL};
use service_core::group::lease::{Lease, Position};

use super::host::{Host, race};
use crate::world::{Path, TICK, World, seconds};
use crate::zookeeper::{Hashes, SESSION_TIMEOUT};

const POLL_INTERVAL: Duration = seconds(1);

impl Host {
    /// Returns when this process leads.
    pub(super) async fn campaign(&self, hashes: &RefCell<Hashes>) {
        loop {
            self.is_standby.set(false);
            let has_joined = self.ask_zookeeper(|world| world.join(self.machine)).await;
            if has_joined.is_some()
                && let Some(sent) = race(self.await_turn(), self.advertise(hashes)).await
            {
                self.world().machines[self.machine].lease = Some(Lease::new(sent, SESSION_TIMEOUT));
                return;
            }
            self.world().machines[self.machine].node = None;
            self.sleep(POLL_INTERVAL).await;
        }
    }

    async fn position(&self) -> Option<Position> {
        self.ask_zookeeper(|world| world.position_of(self.machine))
            .await
    }

    async fn await_turn(&self) -> Option<Duration> {
        loop {
            let sent = self.now();
            match self.position().await? {
                Position::First => return Some(sent),
                Position::Missing => return None,
                Position::Behind => self.is_standby.set(true),
            }
            self.sleep(POLL_INTERVAL).await;
        }
    }

    async fn advertise<T>(&self, hashes: &RefCell<Hashes>) -> T {
        loop {
            let is_ready = self.is_reachable().await;
            let content = is_ready.then(|| hashes.borrow().clone());
            self.write_node(content).await;
            self.sleep(PROBE_INTERVAL).await;
        }
    }

    async fn write_node(&self, content: Option<Hashes>) -> bool {
        let write = |world: &mut World| {
            let node = world.node_of(self.machine);
            node.map(|node| node.hashes = content.clone())
        };
        self.ask_zookeeper(write).await.flatten().is_some()
    }

    /// Returns when the lease has ended.
    pub(super) async fn keep_lease(&self) {
        let expiry = async {
            while self.world().leads(self.machine) {
                self.sleep(TICK).await;
            }
        };
        race(expiry, self.renew_lease()).await;
        self.took(Path::LeaseEnded);
    }

    async fn renew_lease(&self) {
        loop {
            self.sleep(POLL_INTERVAL).await;
            let sent = self.now();
            match self.position().await {
                Some(Position::First) => {
                    let (now, mut world) = (self.now(), self.world());
                    let lease = world.machines[self.machine].lease.as_mut().unwrap();
                    lease.renew(sent, now);
                }
                Some(_) => return,
                None => {}
            }
        }
    }

    /// Returns once a standby would serve the services better.
    pub(super) async fn make_way(&self, hashes: &RefCell<Hashes>) {
        let mut handover = Handover::default();
        loop {
            self.sleep(PROBE_INTERVAL).await;
            let look = |world: &mut World| world.has_successor(self.machine, &hashes.borrow());
            let contact = if self.is_reachable().await {
                Contact::Own
            } else if self.ask_zookeeper(look).await == Some(true) {
                Contact::OnlyStandby
            } else {
                Contact::None
            };
            if handover.is_due(self.now(), contact) {
                return self.took(Path::MadeWay);
            }
        }
    }

    /// Whether this process may send a SUBSCRIBE.
    pub(super) async fn permits_subscription(&self) -> bool {
        let has_node = self.world().machines[self.machine].node.is_some();
        self.check_leadership().is_ok()
            && (!has_node || self.write_node(None).await)
            && self.check_leadership().is_ok()
    }
}
