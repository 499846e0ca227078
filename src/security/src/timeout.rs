//! A timeout that does not count this program's own stalls against the peer.

use std::time::Duration;

const SLICES: u32 = 16;

/// Completes after `timeout`. A stall of the thread or the process counts as at most a sixteenth of it, however long it lasts.
pub(crate) async fn excluding_stalls(timeout: Duration) {
    for _ in 0..SLICES {
        tokio::time::sleep(timeout / SLICES).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_stall_longer_than_the_timeout_does_not_end_it() {
        let timeout = Duration::from_millis(32);
        let waiting = tokio::spawn(excluding_stalls(timeout));
        tokio::task::yield_now().await;
        std::thread::sleep(timeout * 2);
        // Lets the runtime fire the timers that are overdue.
        tokio::time::sleep(Duration::from_millis(1)).await;
        assert!(!waiting.is_finished());
        waiting.await.unwrap();
    }
}
