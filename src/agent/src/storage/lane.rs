//! The thread of one lane: runs a [`WriteQueue`] against the work directory and the clock.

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

        // A launch can fail for its own reasons, such as an unknown user, and its status says so.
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
    loop {
        disk.writer.observer.idle();
        if queue.next_retry().is_none() {
            disk.writer.observer.all_written();
        }

        let order = match queue
            .next_retry()
            .map(|at| (at.0 + retry_took).saturating_sub(now().0))
        {
            None => inbox.recv().map_err(Into::into),
            Some(0) => Err(mpsc::RecvTimeoutError::Timeout),
            Some(nanoseconds) => inbox.recv_timeout(Duration::from_nanos(nanoseconds)),
        };
        let outcomes = match order {
            Ok(Order::Store(ticket, writes)) => queue.store(now(), ticket, writes, &mut disk),
            Ok(Order::Then(work)) => {
                disk.writer.observer.begin(Access::WorkDirectory);
                work();
                continue;
            }
            Err(mpsc::RecvTimeoutError::Timeout) => {
                let start = now();
                let outcomes = queue.retry(start, &mut disk);
                retry_took = now().0 - start.0;
                outcomes
            }
            Err(mpsc::RecvTimeoutError::Disconnected) => return,
        };
        outcomes
            .into_iter()
            .for_each(|outcome| pass_on(outcome, done));
    }
}

fn pass_on(outcome: Outcome, done: &UnboundedSender<Event>) {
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
