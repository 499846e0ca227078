//! Data that is only in a sandbox.

use resources::unmounted::{REMEDY, Unmounted};

use super::evidence::Object;
use super::report::Report;
use super::report::Severity::Warning;
use super::scene::{Scene, named};

pub(super) fn check(report: &mut Report, scene: &Scene<'_>) {
    unmounted_volumes(report, scene);
    untracked_sandboxes(report, scene);
}

fn unmounted_volumes(report: &mut Report, scene: &Scene<'_>) {
    let mut evidence = Vec::new();
    for agent in scene.state.agents.values() {
        for (id, used) in agent.used_resources.iter() {
            for resource in used.iter() {
                if let Some(volume) = resource.disk().and_then(Unmounted::of)
                    && let Some(framework) = scene.visible.frameworks.get(id)
                    && scene.reader.viewer.sees_resource(resource)
                {
                    let host = agent.info.hostname();
                    let line = format!("{} on {host}: {volume}", named(framework));
                    evidence.push(Object::framework(framework).with(line));
                }
            }
        }
    }

    report.add(
        "volumes_unmounted",
        Warning,
        "Tasks run without their persistent volumes, so their data is not kept.",
        evidence,
        REMEDY,
    );
}

/// No finding, because most clusters have some after an upgrade, and they only take space.
fn untracked_sandboxes(report: &mut Report, scene: &Scene<'_>) {
    let mut lines = Vec::new();
    for agent in scene.state.agents.values() {
        if let Some(count @ 1..) = scene.vitals(agent).map(|vitals| vitals.untracked_sandboxes) {
            lines.push(format!(
                "Untracked sandboxes: agent {} keeps {count} from an earlier release, which may \
                 hold needed data. Its log lists them, and --gc_untracked_sandboxes collects them.",
                agent.info.hostname()
            ));
        }
    }
    report.add_not_checked(lines, "agent");
}
