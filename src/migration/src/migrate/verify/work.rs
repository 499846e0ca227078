//! Whether the cluster still gets work done: what each check of the shared assessment means for the gate.

use std::collections::HashSet;

use outcomes::{Cause, Check, Condition, Observation, Question, Subject};

use super::daemons::Changed;
use super::evidence::Evidence;
use super::finding::Verdict::{self, Failing, NotTested, Preexisting, Undecided, Waiting};
use super::finding::{Finding, Object};

/// `reconnected` are the IDs of the agents that have registered again without a restart.
pub fn check(
    evidence: &Evidence<'_>,
    now: &Observation<'_>,
    reconnected: &HashSet<String>,
    changed: &Changed,
) -> Vec<Finding> {
    let compare = |baseline| outcomes::compare(baseline, now).checks;
    let partial = evidence.before.partial_baseline();
    let (checks, caveat) = match &evidence.before.work {
        Some(work) => {
            let unseen = evidence
                .before
                .unseen()
                .map(|why| format!("The snapshot is incomplete: {why}"));
            (
                compare(&work.baseline),
                unseen.map(|text| Undecided.because(text)),
            )
        }
        None => {
            let mut checks = compare(&partial);
            checks.retain(|check| check.question != Question::Launches);
            (
                checks,
                Some(
                    NotTested.because("Services and launches: the snapshot is from release 0.4.0"),
                ),
            )
        }
    };
    // Batch after batch, restarts could end all replicas of a service that has no health check.
    let endangered: HashSet<_> = now
        .tasks
        .iter()
        .filter(|task| changed.agents.contains(&*task.agent_id))
        .filter(|task| matches!(task.condition(), Condition::Crashed | Condition::Displaced))
        .filter(|task| {
            evidence
                .before
                .work
                .as_ref()
                .is_some_and(|work| work.baseline.was_one_of_several_replicas(task))
        })
        .map(|task| (&*task.framework_id, task.service()))
        .collect();
    let possible_jobs = now.tasks.iter().filter(|task| {
        matches!(
            (task.condition(), task.has_run),
            (Condition::Crashed, true) | (Condition::Displaced, _)
        ) && !task.has_health_check
            && !endangered.contains(&(&*task.framework_id, task.service()))
    });
    let judge = Judge {
        evidence,
        reconnected,
        possible_jobs: possible_jobs
            .map(|task| (&*task.framework_id, &*task.id))
            .collect(),
    };
    let findings = checks
        .iter()
        .filter_map(|check| Some(finding(check, judge.verdict(check)?)));
    findings
        .chain(caveat.map(|caveat| caveat.about(Object::Cluster, "snapshot")))
        .collect()
}

struct Judge<'a> {
    evidence: &'a Evidence<'a>,
    reconnected: &'a HashSet<String>,
    /// The ended tasks without a health check, by framework and ID. Nobody need relaunch them.
    possible_jobs: HashSet<(&'a str, &'a str)>,
}

impl Judge<'_> {
    fn verdict(&self, check: &Check) -> Option<Verdict> {
        Some(match (check.verdict, &check.subject) {
            (outcomes::Verdict::Passed, _) => return None,
            // All agents reregister with a new leader.
            (outcomes::Verdict::NotTested, Subject::Agent { id, .. })
                if self.reconnected.contains(id) =>
            {
                return None;
            }
            (outcomes::Verdict::NotTested, _) => NotTested,
            (outcomes::Verdict::Unknown, Subject::Agent { id, .. })
                if self.reconnected.contains(id) =>
            {
                NotTested
            }
            _ if check.preexisting => Preexisting,
            _ if check.cause == Some(Cause::AgentFails) => Failing,
            (_, Subject::Service { framework_id, .. }) if check.question == Question::Replicas => {
                self.of_replicas(check, framework_id)
            }
            (_, Subject::Framework { id, .. }) => self.of_framework(id),
            _ => Waiting,
        })
    }

    /// A replica whose state the leader does not know is judged as a task, with its agent's evidence.
    fn of_replicas(&self, check: &Check, framework_id: &str) -> Verdict {
        let is_job = |task| self.possible_jobs.contains(&(framework_id, task));
        let may_be_job = !check.is_declared && check.task.as_deref().is_some_and(is_job);
        if check.verdict == outcomes::Verdict::Unknown || may_be_job {
            NotTested
        } else {
            Waiting
        }
    }

    fn of_framework(&self, id: &str) -> Verdict {
        let Evidence { before, now, .. } = self.evidence;
        let had_tasks = || before.tasks.iter().any(|task| task.key.framework_id == id);
        let is_lasting = before
            .work
            .as_ref()
            .is_some_and(|work| work.lasting.contains(id));
        // A new leader learns of a framework from any task that runs or has an unacknowledged status.
        let has_ended = !now.frameworks.contains_key(id)
            && (self.evidence.has_same_leader() || !is_lasting || had_tasks());
        if has_ended || !before.frameworks.contains_key(id) {
            NotTested
        } else {
            Waiting
        }
    }
}

fn finding(check: &Check, verdict: Verdict) -> Finding {
    let mut sentence = check.detail.clone();
    if let Some(first) = sentence.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    let judgement = verdict.because(sentence);
    match &check.subject {
        Subject::Cluster if check.question == Question::Quorum => {
            judgement.about(Object::Cluster, "quorum")
        }
        Subject::Cluster => judgement.about(Object::Cluster, "visibility"),
        Subject::Agent { id, hostname } => judgement.about(Object::Agent, id).on(id, hostname),
        Subject::Framework { id, name } => verdict
            .because(format!("'{name}': {}", check.detail))
            .about(Object::Framework, id),
        Subject::Service {
            framework_id, name, ..
        } => Finding {
            framework_id: framework_id.clone(),
            ..judgement.about(Object::Service, name)
        },
    }
}
