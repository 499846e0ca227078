//! Findings about the recurring jobs of `mesos run`, from the labels of their frameworks.

use outcomes::job::{Job, Problem};

use super::evidence::{Evidence, Object};
use super::observation::runner_of;
use super::report::Report;
use super::report::Severity::Warning;
use super::scene::Scene;

pub(super) fn check(report: &mut Report, scene: &Scene<'_>) {
    let (mut failed, mut missed): (Vec<Evidence>, Vec<Evidence>) = Default::default();
    for framework in scene.visible.frameworks.values() {
        let (Some(job), name) = (Job::of(&framework.info), &framework.info.name) else {
            continue;
        };
        for problem in job.problems(scene.time()) {
            let cause = match (problem, runner_of(framework)) {
                (Problem::Overdue(_), Some(runner)) if !runner.subscribed => {
                    "; its scheduler is not subscribed".to_owned()
                }
                (Problem::Overdue(_), Some(runner)) => {
                    (runner.waiting).map_or_default(|waiting| format!("; {}", waiting.cause))
                }
                _ => String::new(),
            };
            let line = format!("job {name}: {problem}{cause}");
            let line = Object::service(framework, name.clone()).with(line);
            match problem {
                Problem::Failed(_) => failed.push(line),
                _ => missed.push(line),
            }
        }
    }

    report.add(
        "jobs_failed",
        Warning,
        "The last run of these jobs did not succeed. Nothing repeats it before the next time.",
        failed,
        "Run 'mesos task show TASK' for the reason and the end of stderr. To repeat the run, use \
         'mesos run --from FILES --service JOB'.",
    );
    report.add(
        "jobs_missed",
        Warning,
        "These jobs have missed a run, or are late.",
        missed,
        "Run 'mesos service show JOB', and read 'journalctl -u mesos-services' on its scheduler's \
         machine. A late run can still start. To make up for a missed one, use \
         'mesos run --from FILES --service JOB'.",
    );
}
