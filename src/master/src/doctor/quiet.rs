//! Frameworks that have stopped launching. The master cannot tell an idle scheduler from one whose tasks fit no offer,
//! so they are named as not checked, which leaves the exit status alone.

use std::cmp::Reverse;
use std::time::Duration;

use master_core::state::Framework;

use super::report::Report;
use super::scene::{Scene, named};

/// In ping timeouts.
const SHORTEST: u32 = 4;
const LONGEST: Duration = Duration::from_secs(86_400);
const MOST_NAMED: usize = 10;

/// It runs nothing, has not suppressed offers, and has declined some since its last launch.
fn is_quiet(framework: &Framework) -> bool {
    framework.active
        && framework.tasks.is_empty()
        && !framework.roles.is_subset(&framework.suppressed_roles)
        && framework.last_decline > framework.last_launch
}

pub(super) fn check(report: &mut Report, scene: &Scene<'_>) {
    let period = scene.ping_timeout * SHORTEST..LONGEST;
    let frameworks = scene
        .visible
        .frameworks
        .values()
        .filter(|one| scene.reader.sees_all && is_quiet(one));
    let mut quiet: Vec<_> = frameworks
        .filter_map(|one| Some((one.last_launch?, one)))
        .filter(|(launch, _)| period.contains(&scene.since(*launch)))
        .collect();
    quiet.sort_by_key(|(launch, _)| Reverse(*launch));
    report.not_checked.extend(quiet.iter().take(MOST_NAMED).map(|(launch, framework)| {
        format!(
            "whether {} is idle or stuck: it runs nothing, declines its offers, and last launched {} ago. If it has work, see 'mesos explain offers'",
            named(framework),
            scene.ago(*launch)
        )
    }));
    if let more @ 1.. = quiet.len().saturating_sub(MOST_NAMED) {
        report
            .not_checked
            .push(format!("the same for {more} more frameworks"));
    }
}
