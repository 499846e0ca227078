//! What a view has read from each task, so that its next request reads only the changed tasks.
//!
//! As in [`super::lists`], a task is identified by its address, which a weak reference keeps from
//! being used again. The core copies a task before it changes it, so a reading is never outdated.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use master_core::ids::{FrameworkId, TaskId};
use master_core::state::{Framework, Task};

/// A value that depends only on one task.
pub trait FromTask {
    fn read(task: &Task) -> Self;
}

pub struct Readings<T>(Mutex<BTreeMap<FrameworkId, List<T>>>);

struct List<T> {
    /// In the order of the framework's tasks.
    entries: Vec<Entry<T>>,
    is_used: bool,
}

struct Entry<T> {
    id: TaskId,
    task: Weak<Task>,
    value: T,
}

impl<T: FromTask> Entry<T> {
    fn read(task: &Arc<Task>) -> Self {
        Self {
            id: task.id.clone(),
            task: Arc::downgrade(task),
            value: T::read(task),
        }
    }

    fn is(&self, task: &Arc<Task>) -> bool {
        std::ptr::eq(self.task.as_ptr(), Arc::as_ptr(task))
    }
}

impl<T> Default for Readings<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: FromTask> Readings<T> {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<FrameworkId, List<T>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `visit` for each current task of the framework, in their order.
    pub fn visit<'a>(&self, framework: &'a Framework, mut visit: impl FnMut(&'a Arc<Task>, &T)) {
        let mut lists = self.lock();
        let old = lists.remove(&framework.id).map(|list| list.entries);
        let mut old = old.unwrap_or_default().into_iter().peekable();

        let mut entries = Vec::with_capacity(framework.tasks.len());
        for (id, task) in &framework.tasks {
            // These tasks have changed, or are gone.
            while (old.next_if(|entry| !entry.is(task) && entry.id <= *id)).is_some() {}

            let entry = old.next_if(|entry| entry.is(task));
            let entry = entry.unwrap_or_else(|| Entry::read(task));
            visit(task, &entry.value);
            entries.push(entry);
        }

        let is_used = true;
        lists.insert(framework.id.clone(), List { entries, is_used });
    }

    /// Frees the lists that nobody has read since the last call.
    pub(super) fn expire(&self) {
        self.lock()
            .retain(|_, list| std::mem::take(&mut list.is_used));
    }
}
