//! The findings that need no survey, as series for Prometheus.

use std::sync::Arc;

use authorizer::{Authorizer, Subject};
use libprocess::metrics::Metrics;
use libprocess::metrics::exposition::{Kind, Labels};

use super::Doctor;
use super::machines;
use super::report::{Reader, Report, check_history};
use crate::views::viewer::Viewer;

const HELP: &str = "The agents, frameworks or tasks that 'mesos doctor' names in this finding.";

/// Like the counts of tasks in the snapshot, these include what ACLs hide.
pub(super) fn install(metrics: &Metrics, doctor: &Arc<Doctor>) {
    let doctor = Arc::downgrade(doctor);
    metrics.collector(None, move |_, all| {
        let Some(doctor) = doctor.upgrade() else {
            return;
        };
        let reader = Reader {
            viewer: Viewer::new(&Authorizer::default(), Subject::Anyone),
            shows_messages: false,
        };
        let (mut report, state) = (Report::default(), doctor.handle.state());
        machines::master_behind(&mut report, &doctor);
        check_history(
            &mut report,
            &doctor,
            &doctor.scene(&state, &state, None, &reader),
        );
        for (id, count) in report.counts {
            all.family("mesos_master_findings", Kind::Gauge, HELP)
                .set(Labels::new([("finding", id)]), count as f64);
        }
    });
}
