//! The directory `layers`: which layers are in use, and when each was last checked.
//!
//! A check walks a layer's files, so launches rely on a recent result. Results are kept in memory only.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::Format;
use crate::host::{Access, Host};
use crate::layer::{self, Condition, Totals};
use crate::shared::{WeakMap, lock};
use crate::staging::Staging;

/// Protects a layer, a configuration or an image from pruning until all its clones are dropped.
pub type Pin = Arc<()>;

/// How long a launch relies on a check of a layer in `store_dir`. Blocks.
pub fn max_age(store_dir: &Path) -> Duration {
    let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let cleaned = ["/tmp".into(), "/var/tmp".into(), std::env::temp_dir()];
    let is_cleaned = cleaned
        .iter()
        .any(|directory| real(store_dir).starts_with(real(directory)));
    Duration::from_secs(if is_cleaned { 60 } else { 2 * 3600 })
}

#[derive(Default)]
struct Record {
    /// When the last check began, and its result. Damage is not remembered.
    checked: Option<(Instant, Condition)>,
    /// Checks that began before this do not count.
    suspected: Option<Instant>,
}

pub struct Layers {
    pub host: Arc<dyn Host>,
    pub directory: PathBuf,
    pub format: Format,
    pub pins: WeakMap<()>,
    max_age: Duration,
    /// Held while a layer is checked, stored or removed.
    locks: WeakMap<tokio::sync::Mutex<()>>,
    records: Mutex<HashMap<String, Record>>,
}

impl Layers {
    pub fn new(host: Arc<dyn Host>, store_dir: &Path, format: Format, max_age: Duration) -> Layers {
        Layers {
            host,
            directory: store_dir.join("layers"),
            format,
            max_age,
            pins: WeakMap::default(),
            locks: WeakMap::default(),
            records: Mutex::default(),
        }
    }

    /// The directory of a layer's files.
    pub fn files(&self, id: &str) -> PathBuf {
        self.directory.join(id).join(self.format.directory())
    }

    /// The result of a check that began at most `max_age` before `now`.
    fn known(&self, id: &str, now: Instant, max_age: Duration) -> Option<Condition> {
        let records = lock(&self.records);
        let record = records.get(id)?;
        let (began, condition) = record.checked?;
        // A suspicion after `now` does not count, or frequent failures would make every waiting launch walk the layer again.
        let is_void = began < now && record.suspected >= Some(began);
        (now.saturating_duration_since(began) <= max_age && !is_void).then_some(condition)
    }

    fn record(&self, id: &str, began: Instant, condition: Condition) {
        let mut records = lock(&self.records);
        match condition {
            Condition::Damaged => drop(records.remove(id)),
            _ => records.entry(id.to_owned()).or_default().checked = Some((began, condition)),
        }
    }

    /// Invalidates the layer's last check.
    pub fn suspect(&self, id: &str) {
        let mut records = lock(&self.records);
        records.entry(id.to_owned()).or_default().suspected = Some(Instant::now());
    }

    /// Checks a layer, unless that was done within `max_age`.
    pub async fn check(
        self: &Arc<Self>,
        id: &str,
        now: Instant,
        max_age: Duration,
    ) -> Result<Condition, String> {
        if let Some(condition) = self.known(id, now, max_age) {
            return Ok(condition);
        }
        let locked = self.locks.get_or_default(id).lock_owned().await;
        if let Some(condition) = self.known(id, now, max_age) {
            return Ok(condition);
        }
        let (layers, id) = (Arc::clone(self), id.to_owned());
        let check = move |directory: &Path| {
            let (_locked, began) = (locked, Instant::now());
            let condition = layer::check(&directory.join(&id), layers.format);
            layers.record(&id, began, condition);
            condition
        };
        self.host
            .access(Access::Check, &self.directory, check)
            .await
    }

    /// The first of an image's layers that a launch cannot use.
    pub async fn find_damaged(
        self: &Arc<Self>,
        ids: &[String],
        now: Instant,
    ) -> Result<Option<String>, String> {
        for id in ids {
            if self.check(id, now, self.max_age).await? == Condition::Damaged {
                return Ok(Some(id.clone()));
            }
        }
        self.refresh(ids, now);
        Ok(None)
    }

    /// Repeats checks in the background when half of their time is over, so that frequent launches never wait for one.
    pub fn refresh(self: &Arc<Self>, ids: &[String], now: Instant) {
        let max_age = self.max_age / 2;
        if ids.iter().all(|id| self.known(id, now, max_age).is_some()) {
            return;
        }
        let (layers, ids) = (Arc::clone(self), ids.to_vec());
        tokio::spawn(self.host.new_job().run(Box::pin(async move {
            for id in ids {
                let _ = layers.check(&id, now, max_age).await;
            }
        })));
    }

    /// Whether a pull can skip the layer.
    pub async fn is_whole(self: &Arc<Self>, id: &str) -> Result<bool, String> {
        let files = self.files(id);
        let exists = self
            .host
            .access(Access::Brief, &self.directory, move |_| files.exists())
            .await?;
        Ok(exists && self.check(id, Instant::now(), self.max_age).await? == Condition::Whole)
    }

    /// Moves `name`, which is synced, from `staging` into the store. It is a layer if it has `totals`, or else a configuration.
    pub async fn insert(
        self: &Arc<Self>,
        staging: Arc<Staging>,
        name: &str,
        totals: Option<Totals>,
    ) -> Result<(), String> {
        let locked = self.locks.get_or_default(name).lock_owned().await;
        let (layers, name) = (Arc::clone(self), name.to_owned());
        let insert = move |directory: &Path| {
            let (_locked, began, target) = (locked, Instant::now(), directory.join(&name));
            layer::fill_in(&staging.path, directory, &name).map_err(|error| {
                let source = staging.path.join(&name);
                format!(
                    "Failed to move layer from '{}' to '{}': {}",
                    source.display(),
                    target.display(),
                    stout::strerror(&error)
                )
            })?;
            if let Some(totals) = totals {
                layer::note_whole(&target, layers.format, &totals);
                layers.record(&name, began, Condition::Whole);
            }
            Ok(())
        };
        self.host
            .access(Access::Bulk, &self.directory, insert)
            .await?
    }

    /// Moves `name` to `target`, unless it is pinned. Blocks.
    pub fn evict(&self, name: &str, target: &Path) -> io::Result<()> {
        if self.pins.contains(name) {
            return Ok(());
        }
        let mutex = self.locks.get_or_default(name);
        let _locked = mutex.blocking_lock();
        // From here on, whoever pins the layer finds no record, and waits for the lock.
        lock(&self.records).remove(name);
        if self.pins.contains(name) {
            return Ok(());
        }
        let source = self.directory.join(name);
        // Another call may have evicted it.
        std::fs::rename(&source, target)
            .or_else(|error| if source.exists() { Err(error) } else { Ok(()) })
    }
}
