//! The memory for messages that are being received, or that wait for their process.
//!
//! A message is charged as its bytes arrive, so an announced length costs nothing. When the budget is used up, connections with
//! large messages are not read. One of them at a time may exceed the budget and complete its message, because otherwise they could
//! all wait for each other.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::pauses::{Pause, Paused, Pauses};
use crate::upid::Address;

/// This much of each message is never charged.
pub(crate) const SMALL: usize = 64 << 10;

/// The size of a budget.
const BYTES: usize = 256 << 20;

/// What a message holds of the limits on input, until this is dropped.
#[derive(Debug, Default)]
pub struct Charge {
    bytes: Option<OwnedSemaphorePermit>,
    exemption: Option<OwnedSemaphorePermit>,
    /// Its share of the mailbox.
    pub(crate) room: Option<OwnedSemaphorePermit>,
    /// Its share of what one connection may have waiting.
    pub(crate) allowance: Option<OwnedSemaphorePermit>,
}

impl Charge {
    /// How much of a body of this length the budget does not account for.
    pub(crate) fn uncovered(&self, length: usize) -> usize {
        match (&self.exemption, &self.bytes) {
            (Some(_), _) => length.min(SMALL),
            (None, Some(bytes)) => length.saturating_sub(bytes.num_permits()),
            (None, None) => length,
        }
    }

    /// Whether other connections may have to wait for this charge.
    pub(crate) fn uses_budget(&self) -> bool {
        self.bytes.is_some() || self.exemption.is_some()
    }

    fn add(&mut self, permit: OwnedSemaphorePermit) {
        match &mut self.bytes {
            Some(bytes) => bytes.merge(permit),
            None => self.bytes = Some(permit),
        }
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Budget {
    bytes: Arc<Semaphore>,
    exemption: Arc<Semaphore>,
    pauses: Pauses,
}

impl Default for Budget {
    fn default() -> Self {
        Self::of(BYTES)
    }
}

impl Budget {
    fn of(bytes: usize) -> Self {
        Self {
            bytes: Arc::new(Semaphore::new(bytes)),
            exemption: Arc::new(Semaphore::new(1)),
            pauses: Pauses::default(),
        }
    }

    /// The pauses that last, and those that have ended since the previous call.
    pub fn take_pauses(&self) -> Vec<Pause> {
        self.pauses.take()
    }

    /// Records a wait for shared memory.
    pub(crate) fn pause(&self, node: Address) -> Paused<'_> {
        self.pauses.begin(node, true)
    }

    /// Records a wait for the connection's own earlier messages.
    pub(crate) fn pause_for_own(&self, node: Address) -> Paused<'_> {
        self.pauses.begin(node, false)
    }

    /// Whether a connection waits for shared memory.
    pub(crate) fn is_contended(&self) -> bool {
        self.pauses.any_shared()
    }

    /// Waits until `charge` covers a body of this length. Returns whether it had to wait.
    pub(crate) async fn cover(&self, charge: &mut Charge, length: usize, sender: Address) -> bool {
        let missing = charge.uncovered(length).saturating_sub(SMALL);
        let missing = u32::try_from(missing).unwrap_or(u32::MAX);
        if missing == 0 {
            return false;
        }
        if let Ok(permit) = self.bytes.clone().try_acquire_many_owned(missing) {
            charge.add(permit);
            return false;
        }
        let _paused = self.pause(sender);
        tokio::select! {
            biased;
            Ok(permit) = self.bytes.clone().acquire_many_owned(missing) => charge.add(permit),
            permit = self.exemption.clone().acquire_owned() => charge.exemption = permit.ok(),
        }
        true
    }

    /// Frees the exemption of a complete body for the next message, if the budget has room now.
    pub(crate) fn end_exemption(&self, charge: &mut Charge, length: usize) {
        let Some(exemption) = charge.exemption.take() else {
            return;
        };
        let missing =
            u32::try_from(charge.uncovered(length).saturating_sub(SMALL)).unwrap_or(u32::MAX);
        match self.bytes.clone().try_acquire_many_owned(missing) {
            Ok(permit) => charge.add(permit),
            Err(_) => charge.exemption = Some(exemption),
        }
    }

    /// Waits until `charge` covers a body of any length.
    pub(crate) async fn exempt(&self, charge: &mut Charge, sender: Address) {
        if charge.exemption.is_none() {
            let _paused = self.pause(sender);
            charge.exemption = self.exemption.clone().acquire_owned().await.ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    /// Whether the charge is granted without waiting for another connection.
    fn covers(budget: &Budget, charge: &mut Charge, length: usize) -> bool {
        let cover = pin!(budget.cover(charge, length, Address::default()));
        cover
            .poll(&mut Context::from_waker(Waker::noop()))
            .is_ready()
    }

    #[test]
    fn one_message_at_a_time_exceeds_a_full_budget_and_small_ones_pass() {
        let budget = Budget::of(100);
        let [mut first, mut second, mut third] = [0; 3].map(|_| Charge::default());
        assert!(covers(&budget, &mut first, SMALL + 100));
        assert!(covers(&budget, &mut second, SMALL + 1));
        assert!(covers(&budget, &mut second, BYTES));
        assert!(covers(&budget, &mut third, SMALL));
        assert!(!covers(&budget, &mut third, SMALL + 1));
        drop(first);
        assert!(covers(&budget, &mut third, SMALL + 100));
    }

    #[test]
    fn a_pause_is_reported_while_it_lasts_and_once_after_it() {
        let budget = Budget::default();
        let paused = budget.pause(Address::default());
        assert_eq!([0; 2].map(|_| budget.take_pauses().len()), [1, 1]);
        drop(paused);
        assert_eq!([0; 2].map(|_| budget.take_pauses().len()), [1, 0]);
    }
}
