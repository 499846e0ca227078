//! Returns the free memory of the master's allocator to the system.

use std::time::Duration;

use libmimalloc_sys as mi;

/// How long free memory is kept for the next message: new pages cost more than what is written to them.
const KEPT: Duration = Duration::from_millis(500);

/// Returns free memory to the system, for ever. By itself mimalloc does that only while it is busy: a master would keep what many returning
/// agents or a huge request took.
pub(crate) async fn release() {
    loop {
        tokio::time::sleep(KEPT).await;
        // SAFETY: any thread may call it at any time.
        unsafe { mi::mi_collect(true) };
    }
}
