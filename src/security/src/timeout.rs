//! A timeout that does not count this program's own stalls against the peer.

use std::time::Duration;

const SLICES: u32 = 16;

/// Completes after `timeout`. A stall of the thread or the process counts as at most a sixteenth of it, however long it lasts.
/// A sixteenth at whose end the peer `is_kept_waiting` does not count.
pub(crate) async fn excluding_stalls(timeout: Duration, is_kept_waiting: impl Fn() -> bool) {
    let mut counted = 0;
    while counted < SLICES {
        tokio::time::sleep(timeout / SLICES).await;
        counted += u32::from(!is_kept_waiting());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_stall_longer_than_the_timeout_does_not_end_it() {
        let timeout = Duration::from_millis(32);
        let waiting = tokio::spawn(excluding_stalls(timeout, || false));
        tokio::task::yield_now().await;
        std::thread::sleep(timeout * 2);
        // Lets the runtime fire the timers that are overdue.
        tokio::time::sleep(Duration::from_millis(1)).await;
        assert!(!waiting.is_finished());
        waiting.await.unwrap();
    }

    #[tokio::test]
    async fn time_in_which_the_peer_is_kept_waiting_is_added() {
        let slices = std::cell::Cell::new(0);
        excluding_stalls(Duration::from_millis(16), || {
            slices.replace(slices.get() + 1) < 20
        })
        .await;
        assert_eq!(slices.get(), 20 + SLICES);
    }
}
