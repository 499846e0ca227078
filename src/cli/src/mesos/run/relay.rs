//! Wakes a waiting service when another one of its process has left resources of an offer.
//! [`service_core::relay`] decides which service may ask for them.

use std::cell::{OnceCell, RefCell};
use std::time::Instant;

use service_core::relay::{Call, Interest, Relay};
use tokio::sync::Notify;

#[derive(Default)]
pub struct SharedRelay {
    relay: RefCell<Relay>,
    wake: Notify,
    first_call: OnceCell<Instant>,
}

impl SharedRelay {
    pub fn record(&self, interest: &mut Interest, call: Call) {
        let now = self.first_call.get_or_init(Instant::now).elapsed();
        self.relay.borrow_mut().record(now, interest, call);
    }

    /// To be called after a service's last call. Before its SUPPRESS, it might get the rest itself.
    pub fn pass_on(&self) {
        if self.relay.borrow().has_rest() {
            self.wake.notify_one();
        }
    }

    /// Completes when the service with this `interest` must send REVIVE. Safe to cancel.
    pub async fn turn(&self, interest: Interest) {
        if !interest.may_ask_for_rest() {
            return std::future::pending().await;
        }
        loop {
            self.wake.notified().await;
            if self.relay.borrow_mut().take_rest(interest) {
                return;
            }
        }
    }
}
