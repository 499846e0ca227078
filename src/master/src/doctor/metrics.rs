//! The findings and the waits for offers, as series for Prometheus.

use std::collections::BTreeMap;
use std::sync::Arc;

use libprocess::metrics::Metrics;
use libprocess::metrics::exposition::{Exposition, Kind, Labels};
use master_core::{Instant, State};

use super::Doctor;
use super::machines;
use super::report::{Reader, Report, check_history};
use super::work::Work;

const HELP: &str = "The agents, frameworks or tasks that 'mesos doctor' names in this finding.";

/// Like the counts of tasks in the snapshot, these include what ACLs hide.
pub(super) fn install(metrics: &Metrics, doctor: &Arc<Doctor>) {
    let doctor = Arc::downgrade(doctor);
    metrics.collector(None, move |_, all| {
        let Some(doctor) = doctor.upgrade() else {
            return;
        };
        let reader = Reader::unrestricted(false);
        let (mut report, state) = (Report::default(), doctor.handle.state());
        offer_waits(all, &state, doctor.handle.delays().clock().instant());
        machines::master_behind(&mut report, &doctor);
        let scene = doctor.scene(&state, &state, None, &reader);
        check_history(&mut report, &doctor, &Work::assess(&scene));
        // A scrape asks no other daemon, so the remaining findings are those of the latest round.
        let mut counts = BTreeMap::new();
        if state.is_leading() {
            counts.extend(doctor.counts.borrow().iter().copied());
        }
        counts.extend(report.counts);
        for (id, count) in counts {
            all.family("mesos_master_findings", Kind::Gauge, HELP)
                .set(Labels::new([("finding", id)]), count as f64);
        }
    });
}

fn offer_waits(all: &mut Exposition, state: &State, now: Instant) {
    let help = "The longest time that a framework of the role has been without an offer of CPUs and memory since it subscribed, revived or launched.";
    let mut earliest: BTreeMap<&str, Instant> =
        state.roles.keys().map(|role| (&**role, now)).collect();
    for (_, role, since) in state.offer_waits() {
        earliest
            .entry(role)
            .and_modify(|earliest| *earliest = since.min(*earliest));
    }
    for (role, since) in earliest {
        all.family("mesos_master_offer_wait_seconds", Kind::Gauge, help)
            .set(Labels::new([("role", role)]), (now - since).as_secs_f64());
    }
}
