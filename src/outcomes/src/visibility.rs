//! What could not be seen?

use proto::mesos::TaskState;

use crate::{Check, Observation, Question, Subject, Verdict};

/// A task that changed this recently may have been running when the master counted.
const READING_SECONDS: f64 = 5.0;

pub(crate) fn assess(now: &Observation<'_>) -> Vec<Check> {
    let gaps = now.gaps.iter().map(|gap| {
        let verdict = if gap.unsupported {
            Verdict::NotTested
        } else {
            Verdict::Unknown
        };
        Check::new(gap.question, Subject::Cluster, verdict, &gap.detail)
    });
    let tasks = now.running_tasks.map(|counted| {
        let (mut running, mut changing) = (0, 0);
        for task in &now.tasks {
            if task.state == TaskState::TaskRunning {
                running += 1;
            } else if now.time - task.updated < READING_SECONDS {
                changing += 1;
            }
        }
        let (verdict, detail) = if running + changing >= counted {
            (Verdict::Passed, "all running tasks are visible".to_owned())
        } else {
            (Verdict::Unknown, format!("only {running} of {counted} running tasks are visible; check the ACLs view_frameworks and view_tasks"))
        };
        Check::new(Question::Visibility, Subject::Cluster, verdict, detail)
    });
    gaps.chain(tasks).collect()
}
