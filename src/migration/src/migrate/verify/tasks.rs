//! Whether each task of the snapshot still runs, or ended as tasks do without a migration.
//!
//! Each task is looked up by its ID, so a wrong grouping into services hides no lost task. These
//! are inferred:
//!
//! * An ended task without a health check or a declared count was a job. If it was one of several
//!   and its agent restarted, the gate waits for a replacement or a finished task.
//! * A task failed by itself. After a restart of its agent, a signal or a health check makes the
//!   gate undecided instead.
//! * A forgotten task ended normally. That needs the same leader, an untouched agent and no counted
//!   loss.

use std::collections::HashMap;

use client::model::TaskState::{Error, Failed, Finished, Killed, Killing, Staging};

use super::evidence::{Evidence, History};
use super::finding::Verdict::{self, Expected, Lost, Undecided, Waiting};
use super::finding::{Finding, Judgement, Object};
use super::witness::AgentView;
use crate::migrate::snapshot::model::Task;
use crate::migrate::snapshot::sighting::{Sighting, Sightings};

/// Reasons of TASK_FAILED that say only that the executor is gone.
const EXECUTOR_DIED: [&str; 3] = [
    "REASON_EXECUTOR_TERMINATED",
    "REASON_COMMAND_EXECUTOR_FAILED",
    "REASON_EXECUTOR_REREGISTRATION_TIMEOUT",
];

/// `absent` has the verdicts of the agents that are not back.
pub fn check(evidence: &Evidence<'_>, absent: &HashMap<String, Verdict>) -> Vec<Finding> {
    let live: HashMap<_, _> = evidence
        .now
        .tasks
        .iter()
        .map(|task| (&task.key, task))
        .collect();
    let judge = |task: &Task| {
        let key = &task.key;
        let is_listed = live
            .get(key)
            .is_some_and(|now| may_be_same(task, now.container.as_ref()));
        let mut judgement = judge(
            evidence,
            task,
            is_listed,
            absent.get(&key.agent_id).copied(),
        )?;
        if !evidence.before.is_checkpointed(task) {
            judgement = Expected.because(format!(
                "Its framework does not enable checkpointing. {}",
                judgement.1
            ));
        } else if judgement.0 > Waiting && has_never_run(evidence, task) {
            judgement = Expected.because(format!("It had not started yet. {}", judgement.1));
        }
        let finding = Finding {
            framework_id: key.framework_id.clone(),
            ..judgement.about(Object::Task, &key.id)
        };
        Some(finding.on(&key.agent_id, evidence.before.hostname(&key.agent_id)))
    };
    let wanted = evidence
        .before
        .tasks
        .iter()
        .filter(|task| task.state != Killing);
    wanted.filter_map(judge).collect()
}

fn has_never_run(evidence: &Evidence<'_>, task: &Task) -> bool {
    let witness = evidence.witnesses.get(&task.key.agent_id);
    let view = witness.and_then(|witness| witness.state.as_ref());
    let of_agent = view.into_iter().flat_map(|view| runs(task, &view.tasks));
    let mut seen = runs(task, evidence.ended).chain(of_agent).peekable();
    task.state == Staging
        && (view.is_some() || seen.peek().is_some())
        && seen.all(|run| !run.has_run)
}

fn may_be_same(task: &Task, container: Option<&String>) -> bool {
    task.container
        .as_ref()
        .zip(container)
        .is_none_or(|(before, now)| before == now)
}

/// The sightings of this run of the task. Frameworks reuse IDs.
fn runs<'a>(task: &'a Task, sightings: &'a Sightings) -> impl Iterator<Item = &'a Sighting> {
    let namesakes = sightings.get(&task.key).into_iter().flatten();
    namesakes.filter(|run| {
        let is_earlier =
            run.state.has_ended() && task.reused_after_ms.is_some_and(|time| run.time_ms <= time);
        !is_earlier && may_be_same(task, run.container.as_ref())
    })
}

/// The first end that the master or the agent knows; if possible, with its cause.
fn end<'a>(
    evidence: &Evidence<'a>,
    task: &'a Task,
    view: Option<&'a AgentView>,
    is_listed: bool,
) -> Option<&'a Sighting> {
    let of_agent = view.into_iter().flat_map(|view| runs(task, &view.tasks));
    let ends: Vec<_> = (runs(task, evidence.ended).chain(of_agent))
        // An end without a container may be that of an earlier launch, which only the agent remembered.
        .filter(|run| {
            run.state.has_ended()
                && !(is_listed && task.container.is_some() && run.container.is_none())
        })
        .collect();
    let first = ends.iter().min_by_key(|run| run.time_ms)?;
    let same = ends
        .iter()
        .filter(|run| run.state == first.state && run.cause.is_some());
    same.min_by_key(|run| run.time_ms).or(Some(first)).copied()
}

fn judge(
    evidence: &Evidence<'_>,
    task: &Task,
    is_listed: bool,
    absent: Option<Verdict>,
) -> Option<Judgement> {
    let history = evidence.history(&task.key.agent_id);
    let view = evidence
        .witnesses
        .get(&task.key.agent_id)
        .and_then(|witness| witness.state.as_ref());
    let end = end(evidence, task, view, is_listed);
    match (absent, end) {
        (Some(Expected), _) => {
            Some(Expected.because("Its agent was already disconnected at the snapshot"))
        }
        (_, Some(end)) => judge_end(task, end, history),
        (Some(Lost), None) => Some(Lost.because("Its agent is lost")),
        // The agent's finding stands for it.
        (Some(_), None) => None,
        (None, None) if is_listed => {
            let is_unknown = view.is_some_and(|view| runs(task, &view.tasks).next().is_none());
            (history == History::Restarted && is_unknown && task.state != Staging).then(|| {
                Waiting.because("The master lists it, but its restarted agent does not, or hides it from this principal")
            })
        }
        (None, None) => judge_missing(evidence, task, view, history),
    }
}

fn judge_end(task: &Task, end: &Sighting, history: History) -> Option<Judgement> {
    let reason = end.cause.as_ref().map_or("", |cause| cause.reason.as_str());
    let status = format!("{} {reason}", end.state).trim_end().to_owned();
    let was_up = matches!(history, History::Untouched | History::Reconnected);
    // A framework's own executor may crash, or give up a task, at any time.
    let unless_own_fault = || match history {
        _ if was_up && task.has_executor => None,
        History::Unknown if task.has_executor => {
            Some(Undecided.because(format!("{status}, and its agent may have restarted")))
        }
        _ => Some(Lost.because(&status)),
    };
    match (&end.state, &end.cause) {
        (Killed, Some(cause)) if cause.is_unhealthy && !was_up => Some(Undecided.because(
            "TASK_KILLED by its health check, which a restart of its agent may have broken",
        )),
        (Finished | Killed | Error, _) => None,
        _ if reason == "REASON_CONTAINER_PREEMPTED" => None,
        (Failed, None) => {
            Some(Undecided.because("TASK_FAILED, and neither master nor agent shows why"))
        }
        (Failed, Some(cause)) if cause.by_executor => (cause.by_signal
            && !was_up
            && !reason.starts_with("REASON_CONTAINER_LIMITATION"))
        .then(|| {
            Undecided.because("TASK_FAILED by a signal, which a restart of its agent may have sent")
        }),
        (Failed, Some(_)) if EXECUTOR_DIED.contains(&reason) && !was_up && !task.has_executor => {
            Some(Lost.because(format!(
                "{status}. The command may have ended while its agent was down: Apache's command \
                 executor exits a second later, and the result is lost. The task's stderr has the \
                 exit status: see 'mesos task logs {} --stderr'",
                task.key.id
            )))
        }
        (Failed, Some(_)) if EXECUTOR_DIED.contains(&reason) => unless_own_fault(),
        (Failed, Some(_)) => None,
        (_, Some(cause)) if cause.by_executor => unless_own_fault(),
        _ => Some(Lost.because(&status)),
    }
}

/// The master does not list the task, and nobody shows a terminal status.
fn judge_missing(
    evidence: &Evidence<'_>,
    task: &Task,
    view: Option<&AgentView>,
    history: History,
) -> Option<Judgement> {
    let framework = evidence.now.frameworks.get(&task.key.framework_id);
    let has_ended = framework.is_none_or(|framework| framework.completed);
    if let Some(view) = view.filter(|view| runs(task, &view.tasks).next().is_some()) {
        // When an agent shuts a framework down, its tasks keep their last state.
        return match (
            view.completed_frameworks.contains(&task.key.framework_id),
            has_ended,
        ) {
            (true, true) => None,
            (true, false) => {
                Some(Lost.because("Its agent has shut it down, but its framework has not ended"))
            }
            (false, _) => Some(Waiting.because("Its agent lists it, but the master does not")),
        };
    }
    let (before, now) = (evidence.before.loss_count, evidence.now.loss_count);
    if history == History::Untouched && before.is_some() && before == now {
        return None;
    }
    Some(Undecided.because(match view {
        Some(_) => "It has ended, and neither master nor agent has its final status",
        None => "It has ended. The master does not have its final status, and its agent could not be queried",
    }))
}
