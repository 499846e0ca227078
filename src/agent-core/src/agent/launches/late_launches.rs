//! Recognizes a launch that a broken link has delayed, and that the master has given up.
//!
//! The framework may use such a task's ID again, and an update could then be of either task. A
//! master of Mesos in Rust therefore names in each launch the report that it has applied. It
//! refuses the ID on this agent until the agent has confirmed the answer to a later report.
//!
//! ```text
//! the launch arrives   before that report        the report lists it
//!                      before the answer         the agent reports again before it confirms
//!                      after the answer          the agent ignores it
//! ```
//!
//! A launch that arrives behind its own delayed answer looks current, and is not recognized.

use std::collections::BTreeSet;

use proto::mesos::TaskInfo;
use proto::mesos::internal::ReconcileTasksMessage;
use validation::numbered::ReportId;

use crate::agent::Agent;
use crate::ids::{FrameworkId, TaskId};

#[derive(Debug, Default)]
pub(in crate::agent) struct LateLaunches {
    /// The report that the master's last answer named.
    answered: Option<ReportId>,
    /// The tasks whose launches crossed the latest report.
    crossed: BTreeSet<(FrameworkId, TaskId)>,
}

impl LateLaunches {
    pub(in crate::agent) fn answered(&mut self, named: Option<ReportId>) {
        self.answered = named;
    }

    pub(in crate::agent) fn all_reported(&mut self) {
        self.crossed.clear();
    }
}

impl Agent {
    /// Returns whether a launch that names this report may run. If the master still lists one that
    /// may not, it asks about its tasks in the answer to the latest report.
    pub(super) fn admit_by_report(
        &mut self,
        framework: &FrameworkId,
        tasks: &[TaskInfo],
        named: Option<ReportId>,
    ) -> bool {
        let (latest, late) = (self.report_numbers.latest(), &mut self.late_launches);
        let Some(named) = named.filter(|named| *named != latest) else {
            return true;
        };

        // On one link, a launch follows the answer that names its report, and precedes the next.
        if late.answered.is_some_and(|answered| answered != named) {
            return false;
        }

        if self.report_unanswered {
            let ids = tasks.iter().map(|task| TaskId::from(&task.task_id));
            late.crossed.extend(ids.map(|id| (framework.clone(), id)));
        }
        true
    }

    /// Takes the questions of an answer. The master asks about each unreported task that it lists.
    pub(in crate::agent) fn has_given_up_launch(
        &mut self,
        questions: &[ReconcileTasksMessage],
    ) -> bool {
        let mut crossed = std::mem::take(&mut self.late_launches.crossed);
        for question in questions {
            let framework = FrameworkId::from(&question.framework_id);
            for status in &question.statuses {
                crossed.remove(&(framework.clone(), TaskId::from(&status.task_id)));
            }
        }

        let mut unlisted = crossed.iter();
        unlisted.any(|(framework, task)| self.has_task(framework, task))
    }
}
