//! How much one connection to a daemon may bring before it is no longer read. See [`crate::budget`].

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::budget::{Budget, Charge};
use crate::decode::{Incoming, Sender};
use crate::message::Message;
use crate::node::NodeInner;
use crate::upid::Address;

/// The bytes that one connection may have waiting for a process with a budget of its own.
const ALLOWANCE: usize = 1 << 20;

/// The bytes that one message takes besides its body.
const OVERHEAD: usize = 512;

/// While others wait for the budget, an incomplete message that uses it must grow by this many bytes in that time.
const PROGRESS: (usize, Duration) = (256 << 10, Duration::from_secs(30));

/// The incomplete message of a connection.
struct Partial {
    budget: Arc<Budget>,
    /// Its length when `deadline` was set.
    length: usize,
    deadline: Instant,
}

/// One connection's share of the limits.
pub(crate) struct Account {
    allowance: Arc<Semaphore>,
    charge: Charge,
    partial: Option<Partial>,
}

fn sender(incoming: &Incoming) -> Address {
    match &incoming.from {
        Sender::Known(upid) => upid.address,
        Sender::Named(_) => Address::default(),
    }
}

impl Account {
    pub(crate) fn new() -> Self {
        Self {
            allowance: Arc::new(Semaphore::new(ALLOWANCE)),
            charge: Charge::default(),
            partial: None,
        }
    }

    /// Waits until the incomplete message may have this length.
    pub(crate) async fn cover(&mut self, node: &NodeInner, incoming: &Incoming, length: usize) {
        let Some(budget) = node.budget(incoming.to.as_deref().unwrap_or_default()) else {
            return;
        };
        let waited = budget
            .cover(&mut self.charge, length, sender(incoming))
            .await;
        let grown = self
            .partial
            .as_ref()
            .is_none_or(|partial| length >= partial.length + PROGRESS.0);
        if self.charge.uses_budget() && (waited || grown) {
            self.partial = Some(Partial {
                budget: budget.clone(),
                length,
                deadline: Instant::now() + PROGRESS.1,
            });
        }
    }

    /// Waits until a compressed message may be expanded.
    pub(crate) async fn cover_any_length(&mut self, node: &NodeInner, incoming: &Incoming) {
        if let Some(budget) = node.budget(incoming.to.as_deref().unwrap_or_default()) {
            budget.exempt(&mut self.charge, sender(incoming)).await;
        }
    }

    /// Completes if the incomplete message makes no progress while other connections wait.
    pub(crate) async fn stalled(&mut self) -> io::Error {
        let Some(partial) = &mut self.partial else {
            return std::future::pending().await;
        };
        loop {
            tokio::time::sleep_until(partial.deadline).await;
            if partial.budget.is_contended() {
                return io::Error::new(
                    io::ErrorKind::TimedOut,
                    "a large message has stalled, and others need its memory",
                );
            }
            partial.deadline = Instant::now() + PROGRESS.1;
        }
    }

    /// The charge of the message that has just become complete.
    pub(crate) fn complete(&mut self) -> Charge {
        self.partial = None;
        std::mem::take(&mut self.charge)
    }

    /// Charges a message to the allowance, if there is room now.
    pub(crate) fn try_allow(&self, message: &Message, charge: &mut Charge) -> bool {
        charge.allowance = self
            .allowance
            .clone()
            .try_acquire_many_owned(cost(message))
            .ok();
        charge.allowance.is_some()
    }

    /// Charges a message to the allowance, as soon as the process has handled enough of the earlier ones.
    pub(crate) async fn allow(&self, message: &Message, charge: &mut Charge) {
        charge.allowance = self
            .allowance
            .clone()
            .acquire_many_owned(cost(message))
            .await
            .ok();
    }
}

fn cost(message: &Message) -> u32 {
    let bytes = message.body.len() + message.name.len() + OVERHEAD;
    u32::try_from(bytes.min(ALLOWANCE)).unwrap_or(u32::MAX)
}
