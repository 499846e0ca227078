//! The orphans that new executors wait for, and so does the registration of an agent without an ID.
//!
//! Once an orphan's tasks are reported as ended, their framework may launch them again at once. If the orphan is still being
//! stopped, two copies would then use the same ports and data.
//!
//! A launch's wait does not count toward `--executor_registration_timeout`. Running tasks, kills,
//! nested and standalone containers, and the reregistration of an agent with an ID do not wait.
//!
//! A process keeps running if the agent cannot tell which container it belongs to. A Docker
//! container without an agent's labels counts as this agent's, unless its sandbox is visible in
//! another work directory.

use std::collections::BTreeSet;

use crate::protocol::Effect;
use crate::step::Runtime;

#[derive(Debug, Default)]
pub(crate) struct Orphans {
    /// The IDs of those that may still run.
    running: BTreeSet<String>,
    /// Docker has not listed its containers yet.
    is_searching: bool,
    /// The timers that have not expired. Only the last one ends the wait.
    timers: usize,
}

impl Orphans {
    /// A Docker daemon that does not answer delays only its own containers.
    pub fn delay(&self, runtime: Runtime) -> bool {
        !self.running.is_empty() || self.is_searching && runtime == Runtime::Docker
    }

    pub fn may_run(&self) -> bool {
        !self.running.is_empty() || self.is_searching
    }

    pub fn add(&mut self, ids: Vec<String>, effects: &mut Vec<Effect>) {
        if !ids.is_empty() {
            self.running.extend(ids);
            self.start_timer(effects);
        }
    }

    /// Returns whether this was the last running orphan.
    pub fn remove(&mut self, id: &str) -> bool {
        self.running.remove(id) && self.running.is_empty()
    }

    pub fn start_search(&mut self, effects: &mut Vec<Effect>) {
        self.is_searching = true;
        self.start_timer(effects);
    }

    pub fn finish_search(&mut self) {
        self.is_searching = false;
    }

    pub fn timer_expired(&mut self) {
        self.timers = self.timers.saturating_sub(1);
        if self.timers == 0 {
            *self = Self::default();
        }
    }

    fn start_timer(&mut self, effects: &mut Vec<Effect>) {
        self.timers += 1;
        effects.push(Effect::StartOrphanTimer);
    }
}
