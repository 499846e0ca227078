//! Finds the tasks whose labels concern Prometheus, without reading every task for each request.
//!
//! As in [`super::lists`], a task is identified by its address, which a weak reference keeps from
//! being used again. A request compares addresses, and reads only the tasks that have changed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use master_core::ids::{FrameworkId, TaskId};
use master_core::state::{Framework, Task};

use super::targets::Request;
use crate::doctor::read_definition;

#[derive(Default)]
pub struct LabeledTasks(Mutex<BTreeMap<FrameworkId, List>>);

#[derive(Default)]
struct List {
    /// In the order of the framework's tasks.
    entries: Vec<Entry>,
    is_used: bool,
}

struct Entry {
    id: TaskId,
    task: Weak<Task>,
    declares_count: bool,
    request: Option<Arc<Request>>,
}

/// What the labels of a framework's current tasks say.
#[derive(Default)]
pub struct Labeled<'a> {
    /// Whether a task declares how many replicas its service wants.
    pub declares_count: bool,
    /// The tasks that ask to be scraped.
    pub requests: Vec<(&'a Task, Arc<Request>)>,
}

impl Entry {
    fn read(task: &Arc<Task>) -> Self {
        Self {
            id: task.id.clone(),
            task: Arc::downgrade(task),
            declares_count: read_definition(task).0.declared_replicas.is_some(),
            request: Request::of(task).map(Arc::new),
        }
    }

    fn is(&self, task: &Arc<Task>) -> bool {
        std::ptr::eq(self.task.as_ptr(), Arc::as_ptr(task))
    }
}

impl LabeledTasks {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<FrameworkId, List>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Also of the tasks that a reader may not see, so that all readers share one list.
    pub fn of<'a>(&self, framework: &'a Framework) -> Labeled<'a> {
        let mut lists = self.lock();
        let list = lists.entry(framework.id.clone()).or_default();
        list.is_used = true;

        let room = Vec::with_capacity(framework.tasks.len());
        let old = std::mem::replace(&mut list.entries, room);
        let mut old = old.into_iter().peekable();
        let mut labeled = Labeled::default();
        for (id, task) in &framework.tasks {
            // These tasks have changed, or are gone.
            while (old.next_if(|entry| !entry.is(task) && entry.id <= *id)).is_some() {}

            let entry = old.next_if(|entry| entry.is(task));
            let entry = entry.unwrap_or_else(|| Entry::read(task));
            labeled.declares_count |= entry.declares_count;
            if let Some(request) = &entry.request {
                labeled.requests.push((task, request.clone()));
            }
            list.entries.push(entry);
        }
        labeled
    }

    /// Frees the lists that nobody has read since the last call.
    pub(super) fn expire(&self) {
        self.lock()
            .retain(|_, list| std::mem::take(&mut list.is_used));
    }
}
