//! The master's hooks.

use std::time::Duration;

use master::hooks::Hooks;
use master_core::hooks::{LaunchHooks, Refusal};
use plugins::v1::master_hook::{AGENT_LOST, DECORATE_LAUNCH_LABELS, DECORATE_LAUNCH_RESOURCES};

use super::{labels_replaced, resources_replaced};
use crate::plugin::run::Loaded;
use crate::plugin::sample::{Case, ROLE, Sample};
use crate::plugin::verdict::Outcome;

/// The master logs failures and goes on, so only the journal has them.
pub(super) async fn call(
    hooks: &Hooks,
    loaded: &Loaded,
    sample: &Sample,
    case: Case,
) -> Vec<Outcome> {
    let launch = sample.launch(case);
    let before = launch.task;
    let mut calls =
        LaunchHooks::of_task(launch.framework, sample.agent.clone(), ROLE, before.clone());
    hooks.call_all(&mut calls).await;
    let (resources, labels) = (
        DECORATE_LAUNCH_RESOURCES.name(),
        DECORATE_LAUNCH_LABELS.name(),
    );
    let mut outcomes = Vec::new();
    for (after, refusal) in calls.results() {
        if let Some(Refusal::Rejected(text)) = refusal {
            // No call follows a rejection.
            let method = if loaded.journal.count(labels) > 0 {
                labels
            } else {
                resources
            };
            outcomes.push(Outcome::ok(
                method,
                format!("The framework gets TASK_ERROR: {text}"),
            ));
        }
        outcomes.push(resources_replaced(
            resources,
            &before.resources,
            &after.resources,
        ));
        outcomes.push(labels_replaced(
            labels,
            before.labels.as_ref(),
            after.labels.as_ref(),
        ));
    }
    if case == Case::Typical {
        hooks.agent_lost(&sample.agent);
        // Every call ends within its deadline.
        loaded
            .journal
            .wait_for(AGENT_LOST.name(), 1, Duration::MAX)
            .await;
    }
    outcomes
}
