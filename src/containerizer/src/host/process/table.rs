//! One reading of `/proc` for all containers that end together.

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use super::Stat;

/// The processes of the machine at one time.
pub(super) struct Table {
    begun: Instant,
    children: HashMap<i32, Vec<Stat>>,
    /// Each process under its own id, and under those of its session and group.
    led: HashMap<i32, Vec<Stat>>,
}

static LATEST: Mutex<Option<Arc<Table>>> = Mutex::new(None);

impl Table {
    /// One whose reading began after this call did. Blocks.
    pub(super) fn fresh() -> io::Result<Arc<Table>> {
        let asked = Instant::now();
        let mut latest = LATEST.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(table) = latest.as_ref().filter(|table| table.begun > asked) {
            return Ok(Arc::clone(table));
        }
        let mut table = Table {
            begun: Instant::now(),
            children: HashMap::new(),
            led: HashMap::new(),
        };
        for stat in super::all()?.into_values() {
            table.children.entry(stat.parent).or_default().push(stat);
            for leader in [stat.pid, stat.session, stat.group] {
                table.led.entry(leader).or_default().push(stat);
            }
        }
        Ok(Arc::clone(latest.insert(Arc::new(table))))
    }

    /// What lives of `root`, of the session and process group that it led, and of the descendants of these.
    pub(super) fn members(&self, root: i32) -> Vec<i32> {
        let mut queue = self.led.get(&root).cloned().unwrap_or_default();
        let (mut seen, mut alive) = (BTreeSet::new(), Vec::new());
        while let Some(stat) = queue.pop() {
            if seen.insert(stat.pid) {
                queue.extend(self.children.get(&stat.pid).into_iter().flatten());
                alive.extend((!stat.zombie).then_some(stat.pid));
            }
        }
        alive
    }
}
