//! Work and values that exist for as long as somebody needs them.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use tokio::sync::watch;
use tokio::task::AbortHandle;

use crate::error::Error;
use crate::host::{Host, Job};

pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A task whose result many can await. Dropping it cancels the task.
pub struct Shared<T> {
    result: watch::Receiver<Option<Result<T, Error>>>,
    task: AbortHandle,
    is_canceled: AtomicBool,
    job: Box<dyn Job>,
}

impl<T: Clone + Send + Sync + 'static> Shared<T> {
    pub fn start(
        host: &dyn Host,
        work: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Self {
        let ((sender, result), job) = (watch::channel(None), host.new_job());
        let task = tokio::spawn(job.run(Box::pin(async move {
            sender.send_replace(Some(work.await));
        })));
        Shared {
            result,
            task: task.abort_handle(),
            is_canceled: AtomicBool::new(false),
            job,
        }
    }

    pub fn is_running(&self) -> bool {
        self.result.borrow().is_none() && !self.is_canceled.load(Ordering::Relaxed)
    }

    pub fn cancel(&self) {
        self.is_canceled.store(true, Ordering::Relaxed);
        self.task.abort();
    }

    pub fn has_failed(&self) -> bool {
        matches!(*self.result.borrow(), Some(Err(_)))
    }

    pub async fn result(&self) -> Result<T, Error> {
        let mut result = self.result.clone();
        let done = tokio::select! {
            done = result.wait_for(Option::is_some) => done.ok().and_then(|done| done.clone()),
            never = self.job.follow() => match never {},
        };
        done.unwrap_or_else(|| Err("internal failure: the pull ended".into()))
    }
}

impl<T> Drop for Shared<T> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Tells whether any activity of one kind is in progress.
#[derive(Debug, Default)]
pub struct Gauge(Arc<()>);

impl Gauge {
    /// The activity lasts until the result is dropped.
    pub fn raise(&self) -> Arc<()> {
        Arc::clone(&self.0)
    }

    pub fn is_raised(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }
}

/// Finds values that are still in use. A key can have several.
pub struct WeakMap<T>(Mutex<HashMap<String, Vec<Weak<T>>>>);

impl<T> Default for WeakMap<T> {
    fn default() -> Self {
        WeakMap(Mutex::default())
    }
}

impl<T> WeakMap<T> {
    /// The oldest value of `key` that is `suitable`, or else a new one.
    pub fn find_or_insert(
        &self,
        key: &str,
        suitable: impl Fn(&T) -> bool,
        create: impl FnOnce() -> T,
    ) -> Arc<T> {
        let mut all = lock(&self.0);
        if all.len() == all.capacity() {
            all.retain(|_, values| values.iter().any(is_live));
        }
        let values = all.entry(key.to_owned()).or_default();
        values.retain(is_live);
        let found = values
            .iter()
            .filter_map(Weak::upgrade)
            .find(|value| suitable(value));
        found.unwrap_or_else(|| {
            let value = Arc::new(create());
            values.push(Arc::downgrade(&value));
            value
        })
    }

    pub fn get_or_default(&self, key: &str) -> Arc<T>
    where
        T: Default,
    {
        self.find_or_insert(key, |_| true, T::default)
    }

    pub fn contains(&self, key: &str) -> bool {
        lock(&self.0)
            .get(key)
            .is_some_and(|values| values.iter().any(is_live))
    }
}

fn is_live<T>(value: &Weak<T>) -> bool {
    value.strong_count() > 0
}
