//! Whether the masters agree about `--agent_proxy`.

use super::Survey;
use super::report::Report;
use super::report::Severity::Warning;

/// A master that does not report the flag counts for neither side. Apache Mesos does not, so a
/// rolling switch causes no finding.
pub(super) fn check(report: &mut Report, survey: &Survey) {
    let settings: Vec<_> = report
        .masters
        .iter()
        .filter_map(|master| Some((master, survey.vitals.get(&master.key)?.agent_proxy?)))
        .collect();
    let has = |value: bool| settings.iter().any(|(_, is_open)| *is_open == value);
    if !(has(true) && has(false)) {
        return;
    }

    let evidence: Vec<_> = settings
        .iter()
        .map(|(master, is_open)| format!("{master} has --agent_proxy={is_open}"))
        .collect();
    report.add(
        "agent_proxy_differs",
        Warning,
        "Some masters serve the agents' sandboxes, and others do not.",
        evidence,
        "Give all masters the same MESOS_AGENT_PROXY in /etc/default/mesos-master. Restart the \
         changed masters one at a time.",
    );
}
