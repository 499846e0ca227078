//! The series about the recurring jobs of `mesos run`.

use libprocess::metrics::exposition::{Exposition, Kind, Labels};
use master_core::state::Framework;
use outcomes::job::{Job, Outcome};

/// A new leader knows an idle job only once its scheduler subscribes. An alert therefore watches
/// for a series that has vanished, and a job that was torn down keeps its series to say so.
pub(super) fn add(all: &mut Exposition, framework: &Framework) {
    let Some(job) = Job::of(&framework.info) else {
        return;
    };
    let labels = Labels::new([
        ("service", framework.info.name.as_str()),
        ("framework_id", framework.id.as_str()),
    ]);
    let is_current = framework.unregistered_time.is_none();

    let help = "The job's next run, in seconds since 1970. 0 if it is paused or torn down.";
    let next = job.next.filter(|_| is_current).unwrap_or(0);
    all.family("mesos_job_next_run_time_seconds", Kind::Gauge, help)
        .set(labels.clone(), next as f64);

    if let Some(last) = job.last.filter(|_| is_current) {
        let help = "1 if the job's last run has succeeded, else 0.";
        all.family("mesos_job_last_run_successful", Kind::Gauge, help)
            .set(labels, f64::from(last.result == Outcome::Succeeded));
    }
}
