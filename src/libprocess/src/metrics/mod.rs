//! Named numbers that operators watch: counters, gauges and timers in one registry.
//!
//! A [`Metrics`] belongs to a program; `processes` serves it as `/metrics/snapshot`. Counters, push gauges
//! and timers are updated by their owner; pull gauges and sources are asked when somebody looks.
//!
//! Upstream: `3rdparty/libprocess/include/process/metrics/*.hpp`, `src/metrics/metrics.cpp`.

pub mod exposition;
mod history;
mod timer;

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use stout::Duration;
use tokio::task::JoinSet;

use crate::http::Request;
use exposition::Exposition;

pub use history::Statistics;
pub use timer::Timer;

/// A value that is computed later; `None` leaves the metric out of the snapshot.
pub type GaugeFuture = Pin<Box<dyn Future<Output = Option<f64>> + Send>>;

/// Several metrics that are computed together.
pub type SourceFuture = Pin<Box<dyn Future<Output = Vec<(String, f64)>> + Send>>;

/// Series for Prometheus alone.
#[derive(Clone)]
pub(crate) struct Collector {
    pub(crate) endpoint: Option<(&'static str, &'static str)>,
    pub(crate) collect: Arc<Collect>,
}

type Collect = dyn Fn(&Request, &mut Exposition) + Send + Sync;

#[derive(Clone)]
enum Metric {
    Counter(Counter),
    Push(PushGauge),
    Pull(Arc<dyn Fn() -> Option<f64> + Send + Sync>),
    Async(Arc<dyn Fn() -> GaugeFuture + Send + Sync>),
    Timer(Timer),
    Source(Arc<dyn Fn() -> SourceFuture + Send + Sync>),
}

/// A metric of that name exists, or does not. The texts are upstream's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MetricsError {
    #[error("Metric '{0}' was already added")]
    AlreadyAdded(String),
    #[error("Metric '{0}' not found")]
    NotFound(String),
}

/// The registry. Clones are the same registry.
#[derive(Clone, Default)]
pub struct Metrics {
    metrics: Arc<Mutex<BTreeMap<String, Metric>>>,
    pub(crate) collectors: Arc<Mutex<Vec<Collector>>>,
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Metrics {
    pub fn new() -> Metrics {
        Metrics::default()
    }

    fn add(&self, name: &str, metric: Metric) -> Result<(), MetricsError> {
        let mut metrics = lock(&self.metrics);
        if metrics.contains_key(name) {
            return Err(MetricsError::AlreadyAdded(name.to_owned()));
        }
        metrics.insert(name.to_owned(), metric);
        Ok(())
    }

    /// Adds a number that only grows.
    pub fn counter(&self, name: &str) -> Result<Counter, MetricsError> {
        let counter = Counter::default();
        self.add(name, Metric::Counter(counter.clone()))?;
        Ok(counter)
    }

    /// Adds a number that its owner sets.
    pub fn push_gauge(&self, name: &str) -> Result<PushGauge, MetricsError> {
        let gauge = PushGauge::default();
        self.add(name, Metric::Push(gauge.clone()))?;
        Ok(gauge)
    }

    /// Adds a number that is asked for when somebody looks. `read` must return at once.
    pub fn pull_gauge(
        &self,
        name: &str,
        read: impl Fn() -> Option<f64> + Send + Sync + 'static,
    ) -> Result<(), MetricsError> {
        self.add(name, Metric::Pull(Arc::new(read)))
    }

    /// Adds a number that may take a while to compute.
    pub fn async_gauge(
        &self,
        name: &str,
        read: impl Fn() -> GaugeFuture + Send + Sync + 'static,
    ) -> Result<(), MetricsError> {
        self.add(name, Metric::Async(Arc::new(read)))
    }

    /// Adds a number of milliseconds, named `<name>_ms`, with statistics over the last `window`.
    pub fn timer(&self, name: &str, window: Option<Duration>) -> Result<Timer, MetricsError> {
        let timer = Timer::new(window);
        self.add(&format!("{name}_ms"), Metric::Timer(timer.clone()))?;
        Ok(timer)
    }

    /// Adds many metrics that are computed together, such as those of one snapshot of the master.
    /// `name` only serves to remove them.
    pub fn source(
        &self,
        name: &str,
        read: impl Fn() -> SourceFuture + Send + Sync + 'static,
    ) -> Result<(), MetricsError> {
        self.add(name, Metric::Source(Arc::new(read)))
    }

    /// Adds series that only `/metrics/prometheus` has; `collect` may block. If they tell what an `endpoint` (process and path)
    /// tells, they are left out while that is disabled.
    pub fn collector(
        &self,
        endpoint: Option<(&'static str, &'static str)>,
        collect: impl Fn(&Request, &mut Exposition) + Send + Sync + 'static,
    ) {
        lock(&self.collectors).push(Collector { endpoint, collect: Arc::new(collect) });
    }

    /// Removes a metric (timers with their `_ms`) or a source.
    pub fn remove(&self, name: &str) -> Result<(), MetricsError> {
        let removed = lock(&self.metrics).remove(name);
        removed.map(drop).ok_or_else(|| MetricsError::NotFound(name.to_owned()))
    }

    /// All values by name. Those which are not there after `timeout` are left out.
    pub async fn snapshot(&self, timeout: Option<Duration>) -> BTreeMap<String, f64> {
        let metrics = lock(&self.metrics).clone();
        let mut values = BTreeMap::new();
        let mut pending = JoinSet::new();
        for (name, metric) in metrics {
            let value = match metric {
                Metric::Counter(counter) => Some(counter.value() as f64),
                Metric::Push(gauge) => Some(gauge.value()),
                Metric::Pull(read) => read(),
                Metric::Async(read) => {
                    pending.spawn(async move { read().await.map(|value| (name, value)).into_iter().collect() });
                    continue;
                }
                Metric::Source(read) => {
                    pending.spawn(async move { read().await });
                    continue;
                }
                Metric::Timer(timer) => {
                    if let Some(statistics) = timer.statistics() {
                        values.extend(statistics.fields().map(|(key, value)| (format!("{name}/{key}"), value)));
                    }
                    timer.last()
                }
            };
            values.extend(value.map(|value| (name, value)));
        }
        let collect = async {
            while let Some(result) = pending.join_next().await {
                let found: Vec<(String, f64)> = result.unwrap_or_default();
                values.extend(found);
            }
        };
        match timeout {
            None => collect.await,
            Some(timeout) => {
                let _ = tokio::time::timeout(timeout.to_std(), collect).await;
            }
        }
        values
    }
}

/// A number that only grows. Clones are the same counter.
#[derive(Clone, Debug, Default)]
pub struct Counter(Arc<AtomicU64>);

impl Counter {
    pub fn increment(&self) {
        self.add(1);
    }

    pub fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Ordering::Relaxed);
    }

    pub fn reset(&self) {
        self.0.store(0, Ordering::Relaxed);
    }

    pub fn value(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A number that its owner sets. Clones are the same gauge.
#[derive(Clone, Debug, Default)]
pub struct PushGauge(Arc<AtomicI64>);

/// Upstream keeps gauges as whole thousandths.
const PRECISION: f64 = 1000.0;

impl PushGauge {
    pub fn set(&self, value: f64) {
        self.0.store((value * PRECISION).round() as i64, Ordering::Relaxed);
    }

    pub fn add(&self, amount: f64) {
        self.0.fetch_add((amount * PRECISION).round() as i64, Ordering::Relaxed);
    }

    pub fn value(&self) -> f64 {
        self.0.load(Ordering::Relaxed) as f64 / PRECISION
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // upstream: MetricsTest.THREADSAFE_Snapshot
    #[tokio::test]
    async fn a_snapshot_has_every_metric_that_has_a_value() {
        let metrics = Metrics::new();
        metrics.counter("test/counter").unwrap().add(3);
        metrics.push_gauge("test/push").unwrap().set(1.5);
        metrics.pull_gauge("test/pull", || Some(42.0)).unwrap();
        metrics.pull_gauge("test/failed", || None).unwrap();
        metrics.async_gauge("test/async", || Box::pin(async { Some(7.0) })).unwrap();
        metrics.source("test", || Box::pin(async { vec![("test/source".to_owned(), 8.0)] })).unwrap();
        let names: Vec<_> = metrics.snapshot(None).await.into_iter().collect();
        let expected = [("async", 7.0), ("counter", 3.0), ("pull", 42.0), ("push", 1.5), ("source", 8.0)];
        assert_eq!(names, expected.map(|(name, value)| (format!("test/{name}"), value)));
    }

    // upstream: MetricsTest.THREADSAFE_SnapshotTimeout
    #[tokio::test]
    async fn a_slow_gauge_is_left_out_after_the_timeout() {
        let metrics = Metrics::new();
        metrics.counter("fast").unwrap();
        metrics.async_gauge("slow", || Box::pin(std::future::pending())).unwrap();
        let snapshot = metrics.snapshot(Some(Duration::from_millis(50))).await;
        assert_eq!(snapshot.into_iter().collect::<Vec<_>>(), [("fast".to_owned(), 0.0)]);
    }

    #[test]
    fn a_name_is_taken_until_it_is_removed() {
        let metrics = Metrics::new();
        metrics.timer("a", None).unwrap();
        assert_eq!(metrics.counter("a_ms").unwrap_err().to_string(), "Metric 'a_ms' was already added");
        metrics.remove("a_ms").unwrap();
        assert_eq!(metrics.remove("a_ms").unwrap_err().to_string(), "Metric 'a_ms' not found");
        metrics.counter("a_ms").unwrap();
    }
}
