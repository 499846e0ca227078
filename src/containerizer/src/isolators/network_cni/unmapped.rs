//! The attachments that failed before any plugin had mapped a port. Their DEL often fails for the
//! same reason, which must not hold the ports. A restarted agent does not know them.

use std::collections::HashSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::ContainerId;

/// By container and network.
#[derive(Debug, Default)]
pub struct Unmapped(Mutex<HashSet<(ContainerId, String)>>);

impl Unmapped {
    fn lock(&self) -> MutexGuard<'_, HashSet<(ContainerId, String)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn add(&self, id: &ContainerId, network: &str) {
        self.lock().insert((id.clone(), network.to_owned()));
    }

    pub fn contains(&self, id: &ContainerId, network: &str) -> bool {
        self.lock().contains(&(id.clone(), network.to_owned()))
    }

    pub fn forget(&self, id: &ContainerId) {
        self.lock().retain(|(other, _)| other != id);
    }
}
