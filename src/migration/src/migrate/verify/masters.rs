//! What the masters keep: their replicas, quotas, weights and the maintenance schedule.

use std::collections::HashSet;

use super::evidence::Evidence;
use super::finding::Verdict::{Lost, Undecided, Waiting};
use super::finding::{Finding, Object};

pub fn check(evidence: &Evidence<'_>) -> Vec<Finding> {
    [replicas, quotas, weights, maintenance]
        .iter()
        .flat_map(|check| check(evidence))
        .collect()
}

fn replicas(evidence: &Evidence<'_>) -> Vec<Finding> {
    let is_back = |address, replicas| {
        let now = evidence.now.masters.get(address);
        now.is_none_or(|now| now.ready && now.replicas >= replicas)
    };
    // A replica stays listed for a while after its master has ended.
    let ready = evidence
        .before
        .masters
        .values()
        .filter(|master| master.ready)
        .count() as u64;
    (evidence.before.masters.iter())
        .filter(|(address, master)| master.ready && !is_back(*address, master.replicas.min(ready)))
        .map(|(address, _)| {
            Waiting
                .because("It has not rejoined the other masters, or cannot vote")
                .about(Object::Master, address)
        })
        .collect()
}

fn quotas(evidence: &Evidence<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (role, amounts) in &evidence.before.quotas {
        let changed = amounts.iter().filter_map(|(name, before)| {
            let now = evidence
                .now
                .quotas
                .get(role)
                .and_then(|amounts| amounts.get(name));
            (now != Some(before)).then(|| {
                format!(
                    "{name} was {before} and is {}",
                    now.map_or("not set", String::as_str)
                )
            })
        });
        let changed: Vec<_> = changed.collect();
        if !changed.is_empty() {
            findings.push(
                Lost.because(format!("The {}", changed.join("; the ")))
                    .about(Object::Quota, role),
            );
        }
    }
    findings
}

fn weights(evidence: &Evidence<'_>) -> Vec<Finding> {
    let changed = evidence.before.weights.iter().filter_map(|(role, before)| {
        let now = evidence.now.weights.get(role).map_or("1", String::as_str);
        (now != before).then(|| {
            Lost.because(format!("It was {before} and is {now}"))
                .about(Object::Weight, role)
        })
    });
    changed.collect()
}

fn maintenance(evidence: &Evidence<'_>) -> Vec<Finding> {
    let (before, now) = (evidence.before, evidence.now);
    let scheduled: HashSet<_> = now
        .maintenance
        .iter()
        .map(|window| &window.machine)
        .collect();
    let judged = before.maintenance.iter().filter_map(|window| {
        let machine = &window.machine;
        let was_down = before.down_machines.contains(machine);
        let judgement = match (scheduled.contains(machine), was_down) {
            // Bringing a machine up removes its window.
            (false, true) if evidence.has_same_leader() => return None,
            (false, true) => Undecided.because(
                "The machine was down. Its window is gone, perhaps because it was brought up",
            ),
            (false, false) => Lost.because("The window is no longer in the schedule"),
            (true, true) if !now.down_machines.contains(machine) => {
                Lost.because("The machine is no longer down")
            }
            (true, _) if !now.maintenance.contains(window) => {
                Lost.because("The window's start or duration has changed")
            }
            (true, _) => return None,
        };
        Some(judgement.about(Object::Maintenance, machine))
    });
    judged.collect()
}
