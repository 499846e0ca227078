//! Finds the tasks whose labels concern Prometheus.

use std::sync::Arc;

use master_core::state::{Framework, Task};

use super::readings::{FromTask, Readings};
use super::targets::Request;
use crate::doctor::read_definition;

/// What the labels of one task say.
pub struct TaskLabels {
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

impl FromTask for TaskLabels {
    fn read(task: &Task) -> Self {
        Self {
            declares_count: read_definition(task).0.declared_replicas.is_some(),
            request: Request::of(task).map(Arc::new),
        }
    }
}

impl Readings<TaskLabels> {
    /// Also of the tasks that a reader may not see, so that all readers share one list.
    pub fn of<'a>(&self, framework: &'a Framework) -> Labeled<'a> {
        let mut labeled = Labeled::default();
        self.visit(framework, |task, labels| {
            labeled.declares_count |= labels.declares_count;
            if let Some(request) = &labels.request {
                labeled.requests.push((task, request.clone()));
            }
        });
        labeled
    }
}
