//! Services that have fewer replicas than they declare.
//!
//! The wait starts again when the service grows, when its count rises, and with a new leader. If
//! ACLs hide some of the framework's tasks, the rule for undeclared services applies instead.

use proto::mesos::TaskState;

use super::Replicas;
use crate::index::Index;
use crate::{Cause, Check, Question, RECOVERY_SECONDS, Task, Verdict};

/// Most schedulers replace a task only after its grace period. Doctor has a separate finding for a
/// kill that hangs.
fn holds_a_place(task: &Task<'_>) -> bool {
    task.is_live() || task.state == TaskState::TaskKilling
}

/// `count` says how many replicas are healthy.
pub(super) fn judge<'a>(index: &Index<'a>, service: &Replicas<'a>, count: &str) -> Option<Check> {
    let wanted = service.wanted?;
    let present = service.tasks.iter().filter(|task| holds_a_place(task));
    let detail = match wanted.saturating_sub(present.count()) {
        0 => return None,
        1 => format!("{count}; 1 has not been launched"),
        missing => format!("{count}; {missing} have not been launched"),
    };

    let now = index.now.time;
    let framework = index.frameworks.get(service.framework);
    let declared = framework.map_or(0.0, |framework| {
        let raised = framework.raised_at.get(service.name).unwrap_or(&0.0);
        raised.max(framework.declared_at)
    });
    let since = last_progress(&service.tasks, wanted, now).max(declared);

    let subject = index.subject(service.framework, service.name);
    let mut check = if now - since < RECOVERY_SECONDS {
        Check::new(Question::Replicas, subject, Verdict::NotTested, detail)
    } else {
        Check::failed(subject, Cause::NotRelaunched, detail)
    };
    check.since = Some(since);

    // A replica's end may explain the shortage.
    let ended = (service.tasks.iter()).filter(|task| !holds_a_place(task) && task.updated >= since);
    if let Some(task) = ended.max_by(|a, b| a.updated.total_cmp(&b.updated)) {
        check.detail += &format!(" since {} ended with {}", index.locate(task), task.ending());
        check.task = Some(task.id.to_string());
    }
    Some(check)
}

/// When the shortage began, or when the service last had more replicas than at any time since.
/// A gradual start is progress, but relaunching a replica that keeps ending is not.
fn last_progress(tasks: &[&Task<'_>], wanted: usize, now: f64) -> f64 {
    let mut changes = Vec::new();
    for task in tasks {
        if holds_a_place(task) {
            changes.push((now - task.age(now), true));
        } else if task.started > 0.0 {
            changes.push((task.started, true));
            changes.push((task.updated.max(task.started), false));
        }
    }
    changes.sort_by(|a, b| a.0.total_cmp(&b.0));

    let mut present = 0_usize;
    let mut most = 0;
    let mut progress = 0.0;
    for (time, is_launch) in changes {
        let was_complete = present >= wanted;
        present = present.saturating_add_signed(if is_launch { 1 } else { -1 });
        if was_complete || present > most {
            most = present;
            progress = time;
        }
    }
    progress
}
