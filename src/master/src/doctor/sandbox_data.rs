//! Data that is only in a sandbox, or cannot reach its volume.

use std::collections::BTreeSet;

use daemon::vitals::UnmountedVolume;
use libprocess::Address;
use master_core::State;
use master_core::state::{Agent, Framework};
use resources::Resource;
use resources::unmounted::Unmounted;

use super::agent_address;
use super::evidence::{Evidence, Object};
use super::report::Report;
use super::report::Severity::Warning;
use super::scene::{Scene, counted, named};
use super::silence::Silence;

pub(super) fn check(report: &mut Report, scene: &Scene<'_>) {
    unmounted_volumes(report, scene);
    unwritable_volumes(report, scene);
    unused_volumes(report, scene);
    untracked_sandboxes(report, scene);
}

/// Whether Apache Mesos would not mount a volume.
fn is_doubtful(resource: &Resource) -> bool {
    resource.disk().and_then(Unmounted::of).is_some()
}

/// The agents whose tasks use such a volume.
pub(super) fn doubtful_agents(state: &State) -> BTreeSet<Address> {
    let doubtful = state.agents.values().filter(|agent| {
        let mut used = agent.used_resources.iter();
        used.any(|(_, resources)| resources.iter().any(is_doubtful))
    });
    doubtful.filter_map(|agent| agent_address(agent)).collect()
}

/// What is known about the volumes that an agent has not mounted.
#[derive(Clone, Copy)]
enum Knowledge<'a> {
    Reported(&'a [UnmountedVolume]),
    /// It is Apache's.
    MountsOnlyPlainNames,
    /// It may just be down or busy. Advice to relaunch its tasks would then do harm.
    Nothing,
}

fn knowledge<'a>(scene: &Scene<'a>, agent: &Agent) -> Knowledge<'a> {
    if let Some(vitals) = scene.vitals(agent) {
        let reported = vitals.unmounted_volumes.as_deref();
        return reported.map_or(Knowledge::Nothing, Knowledge::Reported);
    }

    let survey = scene.survey.zip(agent_address(agent));
    match survey.and_then(|(survey, address)| survey.silences.get(&address)) {
        Some(Silence::Unsupported) => Knowledge::MountsOnlyPlainNames,
        _ => Knowledge::Nothing,
    }
}

fn unmounted_volumes(report: &mut Report, scene: &Scene<'_>) {
    let mut evidence = Vec::new();
    let mut unknown = Vec::new();
    for agent in scene.state.agents.values() {
        let host = agent.info.hostname();
        let doubtful = visible_resources(scene, agent).filter(|(_, one)| is_doubtful(one));

        let mut unchecked = 0;
        match knowledge(scene, agent) {
            Knowledge::Reported(volumes) => evidence.extend(reported(scene, agent, volumes)),
            Knowledge::Nothing => unchecked = doubtful.count(),
            Knowledge::MountsOnlyPlainNames => {
                evidence.extend(doubtful.filter_map(|(framework, resource)| {
                    let line = format!(
                        "{} on {host}: {}: its agent did not report it, and Apache Mesos mounts \
                         only a plain name",
                        named(framework),
                        resource.disk().and_then(Unmounted::of)?
                    );
                    Some(Object::framework(framework).with(line))
                }));
            }
        }

        evidence.extend(cut_off(scene, agent));

        if unchecked > 0 {
            unknown.push(format!(
                "Whether agent {host} has mounted {} with a '/' in the path: it did not reply.",
                counted(unchecked, "volume")
            ));
        }
    }

    report.add_not_checked(unknown, "agent");
    report.add(
        "volumes_unmounted",
        Warning,
        "Tasks run without their volumes, so their data is not kept.",
        evidence,
        "Save the data from the sandbox or the container before the task ends. Then remove the \
         cause, relaunch the task, and restore the data. If the task has a user, run 'chown USER \
         VOLUME' after a restore as root.",
    );
}

/// These outlast their tasks and frameworks, so no ACL of those can decide who sees the paths.
fn cut_off(scene: &Scene<'_>, agent: &Agent) -> Vec<Evidence> {
    let vitals = scene.vitals(agent).into_iter();
    let warnings = vitals.flat_map(|vitals| &vitals.storage.cut_off_volumes);
    let line = |warning: &String| {
        let text = match scene.reader.sees_all {
            true => warning,
            false => {
                "A task has replaced its link to a persistent volume; the agent's log names it"
            }
        };
        Object::agent(agent).with(format!("agent {}: {text}", agent.info.hostname()))
    };
    let shown = if scene.reader.sees_all { usize::MAX } else { 1 };
    warnings.take(shown).map(line).collect()
}

fn unused_volumes(report: &mut Report, scene: &Scene<'_>) {
    let mut evidence = Vec::new();
    for agent in scene.state.agents.values() {
        if let Some(vitals) = scene.vitals(agent) {
            evidence.extend(reported(scene, agent, &vitals.storage.unused_volumes));
        }
    }

    report.add(
        "volumes_unused",
        Warning,
        "Docker tasks may keep their data outside their persistent volumes.",
        evidence,
        "If the VOLUME has the task's data, save that before the task ends, and mount the \
         persistent volume at that path. Scratch files need no action.",
    );
}

fn unwritable_volumes(report: &mut Report, scene: &Scene<'_>) {
    let mut evidence = Vec::new();
    for agent in scene.state.agents.values() {
        if let Some(vitals) = scene.vitals(agent) {
            evidence.extend(reported(scene, agent, &vitals.unwritable_volumes));
        }
    }

    report.add(
        "volumes_unwritable",
        Warning,
        "Tasks in groups cannot write to their persistent volumes.",
        evidence,
        "If the task only reads, give its volume the mode RO. If root has restored the volume's \
         files, run 'chown USER VOLUME' on its directory. Otherwise run the task as its \
         executor's user.",
    );
}

/// The resources in use on an agent that the reader may see.
fn visible_resources<'a>(
    scene: &'a Scene<'_>,
    agent: &'a Agent,
) -> impl Iterator<Item = (&'a Framework, &'a Resource)> {
    let used = agent.used_resources.iter();
    let used = used.filter_map(|(id, used)| Some((&**scene.visible.frameworks.get(id)?, used)));
    let each = used.flat_map(|(framework, used)| used.iter().map(move |one| (framework, one)));
    each.filter(|(_, resource)| scene.reader.viewer.sees_resource(resource))
}

/// One line for each volume whose resource or task the reader may see.
fn reported(scene: &Scene<'_>, agent: &Agent, volumes: &[UnmountedVolume]) -> Vec<Evidence> {
    let line = |volume: &UnmountedVolume| {
        let is_own = |framework: &Framework| framework.id.as_str() == volume.framework_id;
        let tasks = Vec::from_iter(scene.tasks_on(agent).filter(|(framework, task)| {
            is_own(framework) && volume.task_ids.iter().any(|id| id == task.id.as_str())
        }));

        let framework = if volume.id.is_empty() {
            tasks.first()?.0
        } else {
            let mut resources = visible_resources(scene, agent);
            let is_volume = |one: &Resource| one.persistence_id() == Some(volume.id.as_str());
            resources
                .find(|(framework, one)| is_own(framework) && is_volume(one))?
                .0
        };

        let ids = tasks.iter().map(|(_, task)| format!(", task {}", task.id));
        let (name, host, ids) = (
            named(framework),
            agent.info.hostname(),
            String::from_iter(ids),
        );
        let line = format!("{name} on {host}{ids}: {}", volume.warning);
        Some(Object::framework(framework).with(line))
    };
    volumes.iter().filter_map(line).collect()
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
