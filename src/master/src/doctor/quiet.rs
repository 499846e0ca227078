//! Frameworks that want offers and launch nothing. The master cannot tell an idle scheduler from one whose tasks fit no offer,
//! so they are named as not checked, which leaves the exit status alone.
//!
//! Such a framework has no labels, and runs nothing or has revived since its last launch. It is
//! listed after a minute, for up to a day.

use std::time::Duration;

use master_core::state::Framework;

use super::report::{Report, span};
use super::scene::{Scene, named};

/// In ping timeouts.
const SHORTEST: u32 = 4;
const LONGEST: Duration = Duration::from_secs(86_400);

/// It has not suppressed offers, and has declined some since its last launch.
fn is_quiet(framework: &Framework) -> bool {
    framework.active
        && !framework.roles.is_subset(&framework.suppressed_roles)
        && framework.last_decline > framework.last_launch
}

/// For how long it may have had work, and the sign of that.
fn sign_of_work(scene: &Scene<'_>, framework: &Framework) -> Option<(Duration, &'static str)> {
    if let Some(revive) = framework.unused_revive {
        return Some((
            scene.since(revive),
            "declines its offers, and has launched nothing since it revived",
        ));
    }
    if !framework.tasks.is_empty() {
        return None;
    }
    if let Some(launch) = framework.last_launch {
        return Some((
            scene.since(launch),
            "runs nothing, declines its offers, and last launched",
        ));
    }
    let subscribed = framework.registered_time.max(framework.reregistered_time);
    let age = Duration::try_from_secs_f64(scene.time() - subscribed.as_secs_f64()).ok()?;
    Some((
        age,
        "declines its offers, and has launched nothing since it subscribed",
    ))
}

pub(super) fn check(report: &mut Report, scene: &Scene<'_>) {
    let period = scene.ping_timeout * SHORTEST..LONGEST;
    let frameworks = scene.visible.frameworks.values();
    let mut quiet: Vec<_> = frameworks
        .filter(|framework| scene.reader.sees_all && is_quiet(framework))
        .filter_map(|framework| Some((sign_of_work(scene, framework)?, framework)))
        .filter(|((age, _), _)| period.contains(age))
        .collect();
    quiet.sort_by_key(|((age, _), _)| *age);
    let lines = quiet.iter().map(|((age, sign), framework)| {
        format!(
            "whether {} is idle or stuck: it {sign} {} ago. If it has work, see 'mesos explain offers'",
            named(framework),
            span(age.as_secs_f64())
        )
    });
    report.add_not_checked(lines, "framework");
}
