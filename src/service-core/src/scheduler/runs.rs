//! Lets one scheduler run the single tasks of a recurring job, one after the other. Between two
//! runs, its goal is [`Goal::Stop`], and it has no task.

use super::{Goal, Scheduler, Task};
use crate::pulls::Pulls;

impl Scheduler {
    /// Whether it has launched or adopted a task that may still be live.
    pub fn has_task(&self) -> bool {
        !self.tasks.is_empty()
    }

    pub(super) fn begin_run(&mut self) {
        (self.goal, self.has_adopted) = (Goal::Once, false);
        self.waits_since = self.now;
        // A new build of `latest` would also become that of a service's next replica on the agent.
        self.placement.pulls = Pulls::new(&self.template.definition, false);
    }

    pub(super) fn adopt_run(&mut self, task: Task) {
        (self.goal, self.has_adopted) = (Goal::Once, true);
        self.tasks.insert(task.id.clone(), task);
        self.next_reconciliation = self.now;
    }
}
