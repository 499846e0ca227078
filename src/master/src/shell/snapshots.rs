//! When the loop shows its state to readers.
//!
//! After each snapshot, the core must copy every entry that it changes and the path to it. That would be a third of its work if there
//! were a snapshot for each acknowledgement. So a batch of [brief](master_core::Master::is_brief) inputs, or a slice of allocation, only marks the snapshot as
//! outdated, and a reader then asks for a new one. Before any other work the loop replaces an outdated snapshot itself, so that no
//! reader waits for a long call.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use master_core::{Master, State};
use tokio::sync::watch;

/// A reader takes the outdated snapshot after this time. That happens only if the loop is stuck, or a brief input was not brief.
const LONGEST_WAIT: Duration = Duration::from_secs(2);

/// Both are cleared only while the snapshot is locked.
#[derive(Default)]
struct Flags {
    /// Effects have left whose cause the snapshot does not show.
    outdated: AtomicBool,
    /// A reader has asked for a new snapshot.
    requested: AtomicBool,
}

/// The loop's end.
pub(super) struct Publisher {
    latest: watch::Sender<Arc<State>>,
    flags: Arc<Flags>,
    /// Whether the present batch has had only brief inputs.
    brief: Cell<bool>,
}

/// The readers' end.
#[derive(Clone)]
pub(super) struct Snapshots {
    pub(super) latest: watch::Receiver<Arc<State>>,
    flags: Arc<Flags>,
}

pub(super) fn channel(master: &Master) -> (Publisher, Snapshots) {
    let (sender, latest) = watch::channel(Arc::new(master.snapshot()));
    let flags = Arc::<Flags>::default();
    let publisher = Publisher {
        latest: sender,
        flags: flags.clone(),
        brief: Cell::new(true),
    };
    (publisher, Snapshots { latest, flags })
}

impl Publisher {
    /// To be called before work that may take long, or whose result must be visible without a request.
    pub(super) fn before_other_work(&self, master: &Master) {
        self.brief.set(false);
        if self.flags.outdated.load(Ordering::SeqCst) {
            self.publish(master);
        }
    }

    /// To be called before the batch's effects leave. Returns a replaced snapshot, so that it can be freed after them.
    pub(super) fn end_batch(&mut self, master: &Master) -> Option<Arc<State>> {
        if self.brief.replace(true) {
            self.flags.outdated.store(true, Ordering::SeqCst);
            return None;
        }
        Some(self.publish(master))
    }

    /// Returns the previous snapshot, which must not be freed under the lock that readers take.
    fn publish(&self, master: &Master) -> Arc<State> {
        let mut state = Arc::new(master.snapshot());
        self.latest.send_modify(|latest| {
            std::mem::swap(latest, &mut state);
            self.flags.outdated.store(false, Ordering::SeqCst);
            self.flags.requested.store(false, Ordering::SeqCst);
        });
        state
    }
}

impl Snapshots {
    /// Completes when the snapshot shows the causes of all effects that have left. `request` must send the loop an input that is not
    /// brief; readers that wait together share one.
    pub(super) async fn catch_up(&self, request: impl FnOnce()) {
        let mut latest = self.latest.clone();
        let is_first = {
            let _locked = latest.borrow_and_update();
            if !self.flags.outdated.load(Ordering::SeqCst) {
                return;
            }
            !self.flags.requested.swap(true, Ordering::SeqCst)
        };
        if is_first {
            request();
        }
        if tokio::time::timeout(LONGEST_WAIT, latest.changed())
            .await
            .is_err()
        {
            let locked = latest.borrow();
            if !locked.has_changed() {
                // Later readers need not wait too. The request is still queued.
                self.flags.outdated.store(false, Ordering::SeqCst);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use master_core::state::Leadership;
    use master_core::{Config, Event, Now, WallTime};

    use super::*;

    /// A master with a change that its snapshot lacks.
    fn outdated() -> (Master, Publisher, Snapshots) {
        let mut master = Master::new(Config::new(Default::default()), WallTime(0));
        let (mut publisher, snapshots) = channel(&master);
        master.take(Now::default(), Event::Elected);
        assert!(publisher.end_batch(&master).is_none() && !shows_change(&snapshots));
        (master, publisher, snapshots)
    }

    fn shows_change(snapshots: &Snapshots) -> bool {
        snapshots.latest.borrow().leadership == Leadership::Recovering
    }

    fn is_ready(future: std::pin::Pin<&mut impl Future>) -> bool {
        future
            .poll(&mut Context::from_waker(Waker::noop()))
            .is_ready()
    }

    #[tokio::test]
    async fn readers_share_one_request_and_wait_for_the_new_snapshot() {
        let ((master, mut publisher, snapshots), requests) = (outdated(), Cell::new(0));
        let read = || snapshots.catch_up(|| requests.set(requests.get() + 1));
        for round in 1..=2 {
            let (mut first, mut second) = (pin!(read()), pin!(read()));
            assert!(!is_ready(first.as_mut()) && !is_ready(second.as_mut()));
            assert_eq!(requests.get(), round);
            publisher.before_other_work(&master);
            assert!(is_ready(first) && is_ready(second) && shows_change(&snapshots));
            publisher.end_batch(&master);
            publisher.end_batch(&master);
        }
    }

    #[tokio::test]
    async fn a_reader_neither_waits_for_other_work_nor_misses_what_came_before_it() {
        let (master, publisher, snapshots) = outdated();
        publisher.before_other_work(&master);
        assert!(is_ready(pin!(snapshots.catch_up(|| panic!("a request")))));
        assert!(shows_change(&snapshots));
    }

    #[tokio::test]
    async fn readers_wait_only_once_for_a_stuck_loop() {
        let (_master, _publisher, snapshots) = outdated();
        let reading = tokio::time::timeout(30 * LONGEST_WAIT, snapshots.catch_up(|| ()));
        assert!(reading.await.is_ok());
        assert!(is_ready(pin!(snapshots.catch_up(|| ()))));
    }
}
