//! Lists the cleanups that continue in the background after their containers are gone, so that they can be reported as stuck.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Instant;

use crate::ContainerId;
use crate::concurrency::dependency::Dependency;

#[derive(Debug)]
pub struct Cleanup {
    pub container: ContainerId,
    pub dependency: Dependency,
    pub since: Instant,
    may_map_ports: AtomicBool,
}

impl Cleanup {
    pub fn may_map_ports(&self) -> bool {
        self.may_map_ports.load(Ordering::Relaxed)
    }
}

#[derive(Debug, Default)]
pub struct Unfinished(Mutex<Vec<Weak<Cleanup>>>);

impl Unfinished {
    fn lock(&self) -> MutexGuard<'_, Vec<Weak<Cleanup>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The cleanup is listed until the result is dropped.
    pub fn add(&self, container: ContainerId, dependency: Dependency) -> Arc<Cleanup> {
        let cleanup = Arc::new(Cleanup {
            container,
            dependency,
            since: Instant::now(),
            may_map_ports: AtomicBool::new(true),
        });
        let mut all = self.lock();
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&cleanup));
        cleanup
    }

    /// The container's port mappings are gone, although its listed cleanups continue.
    pub fn release_ports(&self, container: &ContainerId) {
        for cleanup in self.list() {
            if cleanup.container == *container {
                cleanup.may_map_ports.store(false, Ordering::Relaxed);
            }
        }
    }

    pub fn list(&self) -> Vec<Arc<Cleanup>> {
        self.lock().iter().filter_map(Weak::upgrade).collect()
    }
}
