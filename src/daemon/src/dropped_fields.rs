//! Tells the users of private forks that their protobuf fields are dropped. Apache Mesos passes unknown fields on.

use std::fmt::Display;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use libprocess::metrics::Metrics;
use libprocess::metrics::exposition::{Kind, Labels};
use proto::UnknownFields;

/// Counts such messages, and logs each field once. Clones share their state.
#[derive(Clone, Default)]
pub struct DroppedFields(Arc<Mutex<Tally>>);

#[derive(Default)]
struct Tally {
    messages: u64,
    logged: UnknownFields,
}

impl DroppedFields {
    fn lock(&self) -> MutexGuard<'_, Tally> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records what was dropped from one message, which `origin` describes.
    pub fn record(&self, unknown: &UnknownFields, origin: impl Display) {
        if unknown.as_slice().is_empty() {
            return;
        }
        let mut tally = self.lock();
        tally.messages += 1;
        for field in unknown.as_slice() {
            if tally.logged.insert(*field) {
                let is_last = tally.logged.as_slice().len() == UnknownFields::CAPACITY;
                let further = if is_last {
                    "unknown fields"
                } else {
                    "occurrences"
                };
                let origin = origin.to_string();
                tracing::warn!(
                    "Dropping the unknown protobuf {field} in {origin:.300}; Apache Mesos would pass it on (see docs/forks.md). Further {further} are only counted"
                );
            }
        }
    }

    /// Exports the count.
    pub fn install(&self, metrics: &Metrics) {
        let this = self.clone();
        metrics.collector(None, move |_, all| {
            let help =
                "Messages and scheduler calls from which unknown protobuf fields were dropped.";
            all.family(
                "mesos_messages_with_unknown_fields_total",
                Kind::Counter,
                help,
            )
            .set(Labels::default(), this.lock().messages as f64);
        });
    }
}
