//! The thread of one lane: runs a [`WriteQueue`] against the work directory and the clock.
//!
//! Queued operations share one write, except a DESTROY, and a CREATE on a PATH or MOUNT disk.

use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use agent_core::effect::Write;
use agent_core::ids::Ticket;
use agent_core::write_queue::{Disk, Outcome, WriteError, WriteQueue};
use agent_core::{Event, Time};
use state_store::Reserve;
use tokio::sync::mpsc::UnboundedSender;

use super::Writer;
use super::health::Access;

/// What the thread is asked to do.
pub(super) enum Order {
    Store(Ticket, Vec<Write>),
    Then(Box<dyn FnOnce() + Send>),
}

/// The work directory. All lanes share its reserve.
pub(super) struct WorkDirectory {
    pub(super) writer: Writer,
    pub(super) reserve: Arc<Reserve>,
}

impl Disk for WorkDirectory {
    fn write(&mut self, write: &Write) -> Result<(), WriteError> {
        self.writer.observer.begin(Access::WorkDirectory);
        let result = self.writer.write(write);

        // A launch can fail for its own reasons, such as a name that is too long, and its status says so.
        if let Err(error) = &result
            && !write.belongs_to_launch()
        {
            self.writer.observer.write_failed(error);
        }
        result
    }

    fn draw_reserve(&mut self) -> bool {
        self.writer.observer.begin(Access::WorkDirectory);
        self.reserve.draw()
    }

    fn refill_reserve(&mut self) -> bool {
        self.writer.observer.begin(Access::WorkDirectory);
        self.reserve.refill()
    }
}

/// Runs until all senders of `inbox` are gone.
pub(super) fn serve(
    inbox: &mpsc::Receiver<Order>,
    mut disk: WorkDirectory,
    done: &UnboundedSender<Event>,
) {
    let mut queue = WriteQueue::new(&disk.writer.work_dir);
    let started = Instant::now();
    let now = || Time(u64::try_from(started.elapsed().as_nanos()).unwrap_or(u64::MAX));
    // Postpones the next retry, so that slow retries cannot starve new orders.
    let mut retry_took = 0;
    // Work that waits for the queued stores. No later order is read before it is done.
    let mut afterwards: Option<Box<dyn FnOnce() + Send>> = None;
    loop {
        disk.writer.observer.idle();
        if queue.next_retry().is_none() {
            disk.writer.observer.all_written();
        }

        let until_retry = queue
            .next_retry()
            .map(|at| Duration::from_nanos((at.0 + retry_took).saturating_sub(now().0)));
        if until_retry == Some(Duration::ZERO) {
            let start = now();
            pass_on(queue.retry(start, &mut disk), done);
            retry_took = now().0 - start.0;
        } else if queue.has_queued() {
            // All that has arrived is queued first, so that it can be merged.
            while afterwards.is_none()
                && let Ok(order) = inbox.try_recv()
            {
                afterwards = accept(order, &mut queue);
            }
            pass_on(queue.store_next(now(), &mut disk), done);
        } else if let Some(work) = afterwards.take() {
            disk.writer.observer.begin(Access::WorkDirectory);
            work();
        } else {
            let order = match until_retry {
                None => inbox.recv().map_err(Into::into),
                Some(timeout) => inbox.recv_timeout(timeout),
            };
            match order {
                Ok(order) => afterwards = accept(order, &mut queue),
                Err(mpsc::RecvTimeoutError::Timeout) => {}
                Err(mpsc::RecvTimeoutError::Disconnected) => return,
            }
        }
    }
}

/// Queues a store. Returns any other work.
fn accept(order: Order, queue: &mut WriteQueue) -> Option<Box<dyn FnOnce() + Send>> {
    match order {
        Order::Store(ticket, writes) => {
            queue.push(ticket, writes);
            None
        }
        Order::Then(work) => Some(work),
    }
}

fn pass_on(outcomes: Vec<Outcome>, done: &UnboundedSender<Event>) {
    for outcome in outcomes {
        match outcome {
            Outcome::Stored { ticket, result } => {
                let result = result.map_err(|error| error.message);
                // The agent's loop may have ended.
                let _ = done.send(Event::Stored { ticket, result });
            }
            Outcome::Held { ticket, error } => {
                let error = error.message;
                let _ = done.send(Event::StoreHeld { ticket, error });
            }
            Outcome::Log(record) => record::Sink::put(&mut logging::Log, record),
        }
    }
}
