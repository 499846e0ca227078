//! Runs blocking work on a bounded number of threads.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Applies `work` to all items, `width` at a time, and returns the results in order. The threads are in the caller's
/// runtime. If none can be started, the caller's thread does all the work.
pub(crate) fn map<T: Sync, R: Send + Sync>(
    items: &[T],
    width: usize,
    work: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let results: Vec<OnceLock<R>> = items.iter().map(|_| OnceLock::new()).collect();
    let (next, runtime) = (
        AtomicUsize::new(0),
        tokio::runtime::Handle::try_current().ok(),
    );
    let worker = || {
        let _entered = runtime.as_ref().map(tokio::runtime::Handle::enter);
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some((item, result)) = items.get(index).zip(results.get(index)) else {
                return;
            };
            result.get_or_init(|| work(item));
        }
    };
    std::thread::scope(|scope| {
        for _ in 1..width.min(items.len()) {
            let _ = std::thread::Builder::new().spawn_scoped(scope, worker);
        }
        worker();
    });
    results
        .into_iter()
        .filter_map(OnceLock::into_inner)
        .collect()
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Barrier;

    #[test]
    fn work_overlaps_up_to_the_bound_and_results_keep_their_order() {
        let (items, all_running) = (Vec::from_iter(0..9), Barrier::new(3));
        let results = super::map(&items, 3, |item| {
            all_running.wait();
            (*item, std::thread::current().id())
        });
        let (order, threads): (Vec<_>, HashSet<_>) = results.into_iter().unzip();
        assert_eq!((order, threads.len()), (items, 3));
    }
}
