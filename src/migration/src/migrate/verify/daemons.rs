//! Whether the restarted daemons are as fit as before: their resources, and doctor's findings about them.

use std::collections::BTreeSet;

use client::model::Agent;

use super::evidence::Evidence;
use super::finding::Verdict::{self, Listed, NotTested, Undecided, Waiting};
use super::finding::{Finding, Object};
use crate::migrate::snapshot::capacity;
use crate::migrate::snapshot::diagnosis::{Affected, Diagnosis, Report};
use crate::migrate::snapshot::model::{AgentState, Snapshot};

/// What has changed since the snapshot.
#[derive(Debug, Default)]
pub struct Changed {
    /// The IDs of the agents that have restarted or joined.
    pub agents: BTreeSet<String>,
    /// A master has restarted, or another one leads.
    pub masters: bool,
}

pub fn resources(before: &Snapshot, agents: &[Agent]) -> Vec<Finding> {
    let registered = agents.iter().filter(|agent| !agent.pid.is_empty());
    registered
        .filter_map(|agent| shrinkage(before, agent))
        .collect()
}

fn shrinkage(before: &Snapshot, agent: &Agent) -> Option<Finding> {
    let current = capacity::of(&agent.total_resources);
    let mut losses = Vec::new();
    for (name, &earlier) in before.work.as_ref()?.capacities.get(&agent.id)? {
        let now = current.get(name).copied().unwrap_or(0);
        if now < earlier {
            losses.push(format!(
                "{name} fell from {} to {}",
                earlier as f64 / 1000.0,
                now as f64 / 1000.0
            ));
        }
    }
    if losses.is_empty() {
        return None;
    }
    let text = format!(
        "It has fewer resources: {}. Restore its --resources, or take a new snapshot if that is intended",
        losses.join(", ")
    );
    Some(
        Undecided
            .because(text)
            .about(Object::Agent, &agent.id)
            .on(&agent.id, &agent.hostname),
    )
}

pub fn findings(evidence: &Evidence<'_>, changed: &Changed, report: &Report) -> Vec<Finding> {
    let mut findings = gaps(changed, report);
    for diagnosis in &report.findings {
        let known = findings.len();
        for object in &diagnosis.objects {
            let Some(verdict) = verdict(evidence.before, changed, diagnosis, object) else {
                continue;
            };
            let detail = if object.evidence.is_empty() {
                &diagnosis.summary
            } else {
                &object.evidence
            };
            let text = format!(
                "{}. 'mesos doctor' has the remedy",
                detail.trim_end_matches('.')
            );
            let finding = verdict.because(text).about(Object::Finding, &diagnosis.id);
            findings.push(match evidence.now.agents.get(&object.id) {
                Some(agent) => finding.on(&object.id, &agent.hostname),
                None => finding,
            });
        }
        if findings.len() == known {
            findings.push(
                Listed
                    .because(&diagnosis.summary)
                    .about(Object::Finding, &diagnosis.id),
            );
        }
    }
    findings
}

/// Where the lack of a finding proves nothing.
fn gaps(changed: &Changed, report: &Report) -> Vec<Finding> {
    let mut gaps = Vec::new();
    if report.complete == Some(false) {
        gaps.push(Waiting.because("Doctor's report is not from a working leader"));
    }
    if !changed.agents.is_empty() {
        // These lines name the daemons that did not report their state. The others are about waiting work.
        let silent = report
            .not_checked
            .iter()
            .filter(|line| line.starts_with("Disk"));
        gaps.extend(silent.map(|line| NotTested.because(line.trim_end_matches('.'))));
    }
    gaps.into_iter()
        .map(|gap| gap.about(Object::Cluster, "doctor"))
        .collect()
}

/// `None` if it does not count against the change.
fn verdict(
    before: &Snapshot,
    changed: &Changed,
    diagnosis: &Diagnosis,
    object: &Affected,
) -> Option<Verdict> {
    let work = before.work.as_ref();
    let is_old = work.is_some_and(|work| work.threats.contains(&diagnosis.key(object)));
    // A migration, its rollback and the next attempt each restart an agent once, after a snapshot of their own.
    let counts_earlier_restarts = object
        .flapping_since
        .is_some_and(|time| time * 1000.0 < before.taken_ms as f64);
    if is_old || counts_earlier_restarts || !diagnosis.threatens_work(object) {
        return None;
    }
    match (diagnosis.id.as_str(), object.kind.as_str()) {
        // It expires by itself, so waiting would only hide it.
        ("frameworks_removed", _) => {
            let was_lasting = work?.lasting.contains(&object.id);
            (was_lasting && before.frameworks.get(&object.id)?.connected).then_some(Undecided)
        }
        // The new masters' whitelist lacks an agent that was in use.
        ("agents_unused", _) => {
            let was_active = before.agents.get(&object.id)?.state == AgentState::Active;
            let had_tasks = || {
                before
                    .tasks
                    .iter()
                    .any(|task| task.key.agent_id == object.id)
            };
            (changed.masters && was_active && had_tasks()).then_some(Waiting)
        }
        (_, "agent") => changed.agents.contains(&object.id).then_some(Waiting),
        _ => changed.masters.then_some(Waiting),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::migrate::snapshot::model::Work;
    use crate::migrate::verify::scene::Scene;

    fn judge(before: &Snapshot, id: &str, object: &serde_json::Value) -> Option<Verdict> {
        let changed = Changed {
            agents: ["a".to_owned()].into(),
            masters: true,
        };
        let listed = json!({ "id": id, "severity": "critical", "objects": [object] });
        let diagnosis: Diagnosis = serde_json::from_value(listed).unwrap();
        verdict(before, &changed, &diagnosis, &diagnosis.objects[0])
    }

    #[test]
    fn neither_earlier_restarts_nor_a_full_volume_count() {
        let before = Snapshot {
            taken_ms: 100_000,
            ..Snapshot::default()
        };
        for (id, key, value, expected) in [
            ("agents_flapping", "flapping_since", json!(99), None),
            (
                "agents_flapping",
                "flapping_since",
                json!(101),
                Some(Waiting),
            ),
            ("disk_filling", "stops_work", json!(false), None),
            ("disk_filling", "stops_work", json!(true), Some(Waiting)),
        ] {
            let object = json!({ "kind": "agent", "id": "a", key: value });
            assert_eq!(judge(&before, id, &object), expected, "{object}");
        }
    }

    #[test]
    fn a_removed_framework_counts_if_it_was_lasting_and_connected() {
        for (lasting, connected, expected) in [
            ("f", true, Some(Undecided)),
            ("f", false, None),
            ("other", true, None),
        ] {
            let mut before = Scene::new().before;
            before.work = Some(Work {
                lasting: [lasting.to_owned()].into(),
                ..Work::default()
            });
            before.frameworks.get_mut("f").unwrap().connected = connected;
            let object = json!({ "kind": "framework", "id": "f" });
            assert_eq!(judge(&before, "frameworks_removed", &object), expected);
        }
    }

    #[test]
    fn an_unused_agent_counts_if_it_had_tasks() {
        let mut before = Scene::new().before;
        let object = json!({ "kind": "agent", "id": "a" });
        assert_eq!(judge(&before, "agents_unused", &object), Some(Waiting));
        before.tasks.clear();
        assert_eq!(judge(&before, "agents_unused", &object), None);
    }

    #[test]
    fn what_doctor_could_not_check_is_reported() {
        let changed = Changed {
            agents: ["a".to_owned()].into(),
            masters: false,
        };
        let report = Report {
            findings: Vec::new(),
            complete: Some(false),
            not_checked: vec!["Disks of agent a: no reply in time.".to_owned()],
        };
        let verdicts: Vec<_> = gaps(&changed, &report)
            .iter()
            .map(|gap| gap.verdict)
            .collect();
        assert_eq!(verdicts, [Waiting, NotTested]);
        assert!(gaps(&changed, &Report::default()).is_empty());
    }

    #[test]
    fn only_a_new_threat_on_a_changed_daemon_counts() {
        let work = Work {
            threats: ["plugins_down/S1".to_owned()].into(),
            ..Work::default()
        };
        let before = Snapshot {
            work: Some(work),
            ..Snapshot::default()
        };
        let changed = Changed {
            agents: ["S1".to_owned()].into(),
            masters: false,
        };
        for (id, severity, kind, object, expected) in [
            ("containers_stuck", "warning", "agent", "S1", Some(Waiting)),
            ("containers_stuck", "warning", "agent", "S2", None),
            ("plugins_down", "warning", "agent", "S1", None),
            ("plugins_down", "warning", "master", "m:5050", None),
            ("version_skew", "warning", "agent", "S1", None),
            ("disk_filling", "warning", "agent", "S1", None),
            ("disk_filling", "critical", "agent", "S1", Some(Waiting)),
        ] {
            let listed = json!({ "id": id, "severity": severity, "objects": [{ "kind": kind, "id": object }] });
            let diagnosis: Diagnosis = serde_json::from_value(listed).unwrap();
            let found = verdict(&before, &changed, &diagnosis, &diagnosis.objects[0]);
            assert_eq!(found, expected, "{diagnosis:?}");
        }
    }
}
