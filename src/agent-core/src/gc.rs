//! Directories that nobody needs any more, and when they go.
//!
//! A directory is due `gc_delay` after it was last modified, earlier when the disk fills up. One is removed at a time,
//! and what is in a directory before the directory: a launch can take back any that is not just being removed.
//!
//! Upstream: src/slave/gc.cpp.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stout::Duration;

use crate::time::Time;

/// What [`GarbageCollector::unschedule`] found.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Unscheduled {
    /// It was not scheduled.
    No,
    /// It will stay.
    Yes { detach: Vec<String> },
    /// It is being removed; wait for that.
    Removing,
}

#[derive(Debug, Clone)]
struct Entry {
    due: Time,
    /// Names under `/files` that go with it.
    detach: Vec<String>,
}

#[derive(Debug, Default)]
pub(crate) struct GarbageCollector {
    entries: BTreeMap<Arc<str>, Entry>,
    queue: BTreeSet<(Time, Reverse<Arc<str>>)>,
    removing: Option<String>,
    /// Paths whose modification time is asked for, with their names under `/files`.
    inspecting: BTreeMap<String, Vec<String>>,
}

impl GarbageCollector {
    pub(crate) fn schedule(&mut self, path: String, due: Time, detach: Vec<String>) {
        if self.removing.as_ref() == Some(&path) {
            return;
        }
        let path = Arc::<str>::from(path);
        let entry = self.entries.entry(Arc::clone(&path)).or_insert(Entry { due, detach: Vec::new() });
        if entry.due != due {
            self.queue.remove(&(std::mem::replace(&mut entry.due, due), Reverse(Arc::clone(&path))));
        }
        entry.detach.splice(..0, detach);
        self.queue.insert((due, Reverse(path)));
    }

    pub(crate) fn unschedule(&mut self, path: &str) -> Unscheduled {
        let inspected = self.inspecting.remove(path);
        match self.entries.get(path) {
            None => inspected.map_or(Unscheduled::No, |detach| Unscheduled::Yes { detach }),
            Some(_) if self.removing.as_deref() == Some(path) => Unscheduled::Removing,
            Some(_) => {
                let detach = self.removed(path);
                Unscheduled::Yes { detach }
            }
        }
    }

    /// The next path that is due; it counts as being removed from now on.
    pub(crate) fn due(&mut self, now: Time) -> Option<String> {
        self.next().filter(|at| *at <= now)?;
        self.removing = self.queue.pop_first().map(|(_, Reverse(path))| path.to_string());
        self.removing.clone()
    }

    /// The path is gone (or stays for ever); returns the names to detach.
    pub(crate) fn removed(&mut self, path: &str) -> Vec<String> {
        let Some(entry) = self.entries.remove(path) else { return Vec::new() };
        self.queue.remove(&(entry.due, Reverse(path.into())));
        self.removing.take_if(|removing| removing == path);
        entry.detach
    }

    pub(crate) fn inspect(&mut self, path: &str, detach: Vec<String>) {
        self.inspecting.insert(path.to_owned(), detach);
    }

    /// The names of the path, if the answer about it is still wanted.
    pub(crate) fn inspected(&mut self, path: &str) -> Option<Vec<String>> {
        self.inspecting.remove(path)
    }

    /// The path that is being removed.
    pub(crate) fn removing(&self) -> Option<&str> {
        self.removing.as_deref()
    }

    pub(crate) fn next(&self) -> Option<Time> {
        self.queue.first().filter(|_| self.removing.is_none()).map(|(at, _)| *at)
    }

    pub(crate) fn pending(&self) -> u64 {
        self.entries.len() as u64
    }

    /// Brings forward what would go within `within`.
    pub(crate) fn prune(&mut self, now: Time, within: Duration) {
        let soon: Vec<_> = self.queue.iter().take_while(|(at, _)| *at <= now + within).cloned().collect();
        for (at, Reverse(path)) in soon {
            self.schedule(path.to_string(), at.min(now), Vec::new());
        }
    }
}

/// The oldest age a directory may reach at this disk usage.
pub(crate) fn max_allowed_age(gc_delay: Duration, headroom: f64, usage: f64) -> Duration {
    let share = (1.0 - headroom - usage).max(0.0);
    Duration::from_nanos((gc_delay.as_nanos() as f64 * share) as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WEEK: Duration = Duration::from_weeks(1);

    fn at(seconds: i64) -> Time {
        Time(0) + Duration::from_secs(seconds)
    }

    // upstream: GarbageCollectorTest.Schedule
    #[test]
    fn paths_go_in_the_order_in_which_they_are_due() {
        let mut gc = GarbageCollector::default();
        gc.schedule("/b".into(), at(20), vec![]);
        gc.schedule("/a".into(), at(10), vec![]);
        assert_eq!(gc.next(), Some(at(10)));
        assert!(gc.due(at(9)).is_none());
        assert_eq!(gc.due(at(10)).unwrap(), "/a");
        assert_eq!((gc.due(at(30)), gc.next(), gc.pending()), (None, None, 2), "one at a time");
        gc.removed("/a");
        assert_eq!(gc.due(at(30)).unwrap(), "/b");
        assert_eq!(gc.pending(), 1);
    }

    // upstream: GarbageCollectorTest.Unschedule
    #[test]
    fn an_unscheduled_path_stays() {
        let mut gc = GarbageCollector::default();
        gc.schedule("/a".into(), at(10), vec!["name".into()]);
        assert_eq!(gc.unschedule("/a"), Unscheduled::Yes { detach: vec!["name".into()] });
        assert_eq!(gc.unschedule("/a"), Unscheduled::No);
        assert!(gc.due(at(100)).is_none());
    }

    // upstream: GarbageCollectorTest.Prune
    #[test]
    fn pruning_takes_what_would_go_soon() {
        let mut gc = GarbageCollector::default();
        gc.schedule("/a".into(), at(10), vec![]);
        gc.schedule("/b".into(), at(100), vec![]);
        gc.prune(at(0), Duration::from_secs(10));
        assert_eq!(gc.due(at(0)).unwrap(), "/a");
        assert_eq!(gc.unschedule("/a"), Unscheduled::Removing);
        gc.removed("/a");
        assert_eq!(gc.next(), Some(at(100)));
    }

    #[test]
    fn a_path_that_is_being_removed_is_not_scheduled_again() {
        let mut gc = GarbageCollector::default();
        gc.schedule("/a".into(), at(10), vec![]);
        gc.due(at(10));
        gc.schedule("/a".into(), at(20), vec![]);
        gc.removed("/a");
        assert!(gc.due(at(30)).is_none());
    }

    #[test]
    fn a_full_disk_allows_no_age_at_all() {
        assert_eq!(max_allowed_age(WEEK, 0.1, 0.95), Duration::ZERO);
        assert_eq!(max_allowed_age(WEEK, 0.1, 0.4), Duration::from_nanos(WEEK.as_nanos() / 2));
    }
}
