//! Is each scheduler subscribed, and is anything offered to it?

use std::collections::HashSet;

use crate::index::Index;
use crate::{Baseline, Cause, Check, Framework, Observation, Question, Subject, Verdict};

pub(crate) fn assess(index: &Index<'_>, before: Option<&Baseline>) -> Vec<Check> {
    let stopped = before.is_some_and(|before| before.had_offers) && offers_stopped(index.now);
    let current = index.frameworks.values().filter(|one| !one.completed);
    let mut checks: Vec<_> = current.clone().map(|one| judge(one, stopped)).collect();
    // A new leader knows nothing of a framework without tasks until it subscribes, which it may do under a new ID.
    let names: HashSet<_> = current
        .filter(|one| one.subscribed)
        .map(|one| &*one.name)
        .collect();
    for (id, name) in before.iter().flat_map(|before| &before.subscribed) {
        if !index.frameworks.contains_key(id.as_str()) && !names.contains(name.as_str()) {
            let subject = Subject::Framework {
                id: id.clone(),
                name: name.clone(),
            };
            let detail = "the leader does not know it: it has ended, or has not subscribed again";
            checks.push(Check::new(
                Question::Schedulers,
                subject,
                Verdict::Unknown,
                detail,
            ));
        }
    }
    checks
}

/// Whether this leader has offered nothing to anybody, although an agent is empty.
fn offers_stopped(now: &Observation<'_>) -> bool {
    if now.frameworks.iter().any(|one| one.offers_sent > Some(0)) {
        return false;
    }
    let live = now.tasks.iter().filter(|task| task.is_live());
    let busy: HashSet<_> = live.map(|task| &task.agent_id).collect();
    now.agents
        .iter()
        .any(|agent| agent.active && !busy.contains(&agent.id))
}

fn judge(framework: &Framework<'_>, offers_stopped: bool) -> Check {
    let subject = framework.subject();
    if !framework.subscribed {
        return Check::failed(
            subject,
            Cause::Unsubscribed,
            "its scheduler is not subscribed",
        );
    }
    if let Some(cause) = &framework.offers_blocked {
        return Check::failed(subject, Cause::NoOffers, cause);
    }
    let (verdict, detail) = match (framework.suppressed, framework.offers_sent) {
        (Some(true), _) => (Verdict::Passed, "subscribed, and wants no offers"),
        (_, Some(1..)) => (Verdict::Passed, "subscribed, and has received offers"),
        (Some(false), Some(0)) if offers_stopped => {
            return Check::failed(
                subject,
                Cause::NoOffers,
                "it wants offers, and this leader has made none although an agent is empty",
            );
        }
        (_, Some(0)) => (
            Verdict::NotTested,
            "subscribed, but has received no offer yet",
        ),
        (_, None) => (
            Verdict::NotTested,
            "subscribed; the master does not report its offers",
        ),
    };
    Check::new(Question::Schedulers, subject, verdict, detail)
}
