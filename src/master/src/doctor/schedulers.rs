//! Findings about schedulers that the master refuses or has given up on.
//!
//! A restart of `mesos run` starts the count of subscriptions again, unless the new process
//! displaces a connected one.

use std::collections::HashMap;
use std::time::Duration;

use master_core::state::{Attempts, Framework, Rejection};
use outcomes::{WINDOW_SECONDS, brief};

use super::evidence::Object;
use super::observation::last_update_time;
use super::remedy::Remedy;
use super::report::Severity::Warning;
use super::report::{Report, span};
use super::scene::{Scene, counted, named};

/// Calls are also refused briefly in a failover, and when offers are rescinded.
const SETTLING: Duration = Duration::from_secs(10);
const ATTEMPTS: u32 = 3;
const SUBSCRIPTIONS: u32 = 5;
/// The time within which a running scheduler subscribes again.
const RECONNECTION: Duration = Duration::from_secs(60);
/// The protocol's refusal of a completed framework.
const REMOVED: &str = "Framework has been removed";

const START_ANEW: &str =
    "Start the scheduler without its old framework ID, and give it a longer failover timeout.";
const RELOAD_FILES: &str =
    "For a service of a file, start the unit mesos-services, and then reload it.";
const FIND_RESTARTS: &str = "Look for restarts in the scheduler's log, a second instance with the \
    same framework ID, or a proxy that closes its connection.";
const READ_UNITS: &str = "For a service of a file, read 'journalctl -u mesos-services' on each \
    machine that runs the service files.";

/// Whether the attempts have lasted, and the next one is not long overdue.
pub(super) fn persist(scene: &Scene<'_>, attempts: &Attempts) -> bool {
    let lasted = attempts.last - attempts.first;
    attempts.count >= ATTEMPTS
        && lasted >= SETTLING
        && scene.since(attempts.last) < SETTLING + lasted / (attempts.count - 1) * 4
}

/// The message may quote tasks, roles and ACLs.
fn describe(scene: &Scene<'_>, rejection: &Rejection) -> String {
    let Rejection {
        what,
        message,
        attempts,
        ..
    } = rejection;
    let text = format!(
        "refused {}, last {} ago",
        counted(attempts.count as usize, "time"),
        scene.ago(attempts.last)
    );
    match (
        scene.reader.sees_all,
        scene.reader.shows_messages && !message.is_empty(),
    ) {
        (true, true) => format!("{text}: {what}: {}", brief(message)),
        (true, false) => format!("{text}: {what}"),
        (false, _) => text,
    }
}

/// The latest lasting rejection of the framework's tasks or operations. A scheduler that has given up is reported for a while too.
pub(super) fn rejections(scene: &Scene<'_>, framework: &Framework) -> Option<String> {
    let gave_up = |attempts: &Attempts| {
        framework.tasks.is_empty()
            && attempts.count >= ATTEMPTS
            && attempts.continue_at(scene.now.instant)
            && scene.since(attempts.first) >= 3 * SETTLING
            && framework.last_launch <= Some(attempts.last)
    };
    let all = framework.rejections.iter().map(|(_, rejection)| rejection);
    let lasting = all.filter(|one| {
        framework.connected() && (persist(scene, &one.attempts) || gave_up(&one.attempts))
    });
    lasting.last().map(|rejection| describe(scene, rejection))
}

pub(super) fn check(report: &mut Report, scene: &Scene<'_>) {
    let connected = scene
        .state
        .frameworks
        .values()
        .filter(|one| one.connected());
    let by_name = connected
        .map(|one| (one.info.name.as_str(), &**one))
        .collect();
    refused(report, scene, &by_name);
    removed(report, scene, &by_name);
    flapping(report, scene);
}

/// A teardown only closes an HTTP scheduler's connection. The scheduler learns why when it
/// subscribes once more. Any further attempt shows that it is stuck.
fn only_learned_of_teardown(scene: &Scene<'_>, name: &str, rejection: &Rejection) -> bool {
    let attempts = &rejection.attempts;
    let earliest = scene.time() - (scene.since(attempts.first) + RECONNECTION).as_secs_f64();

    let completed = scene.state.completed_frameworks.iter();
    let teardowns = completed.filter(|(_, framework)| {
        let removed = framework.unregistered_time.unwrap_or_default();
        framework.info.name == name && !framework.timed_out && removed.as_secs_f64() > earliest
    });
    &*rejection.message == REMOVED && attempts.count as usize <= teardowns.count()
}

fn refused(report: &mut Report, scene: &Scene<'_>, connected: &HashMap<&str, &Framework>) {
    let trouble = &scene.state.trouble;
    // A driver does not retry a refused subscription, so one is enough.
    let frameworks = trouble
        .refused_frameworks
        .iter()
        .filter_map(|(name, rejection)| {
            let (attempts, user) = (&rejection.attempts, rejection.user.as_deref()?);
            let lasts = attempts.continue_at(scene.now.instant)
                && scene.since(attempts.first) >= SETTLING
                && !connected.contains_key(&**name)
                && !only_learned_of_teardown(scene, name, rejection);
            (lasts && scene.reader.viewer.sees_users(Some(user), None)).then(|| {
                Object::new("framework", "", name)
                    .of_user(user)
                    .with(format!(
                        "framework {name} was {}",
                        describe(scene, rejection)
                    ))
            })
        });
    let clients = trouble
        .refused_clients
        .iter()
        .filter(|(_, one)| persist(scene, &one.attempts));
    let clients = clients.map(|(ip, rejection)| {
        Object::new("framework", "", &ip.to_string()).with(format!(
            "a scheduler at {ip} was {}",
            describe(scene, rejection)
        ))
    });
    report.add(
        "schedulers_refused",
        Warning,
        "The master refuses the subscriptions or calls of schedulers.",
        frameworks.chain(clients),
        "A refused scheduler can claim any name, so first check that it is yours. Then fix its \
         credential, roles or framework ID, or the master's credentials and ACLs. The leader's \
         log has the details.",
    );
}

fn removed(report: &mut Report, scene: &Scene<'_>, connected: &HashMap<&str, &Framework>) {
    let evidence = scene
        .visible
        .completed_frameworks
        .iter()
        .filter_map(|(_, framework)| {
            let removed = framework
                .unregistered_time
                .filter(|_| framework.timed_out)?
                .as_secs_f64();
            let age = Some(scene.time() - removed)
                .filter(|age| (SETTLING.as_secs_f64()..WINDOW_SECONDS).contains(age))?;
            let is_victim =
                |task: &&std::sync::Arc<_>| (last_update_time(task) - removed).abs() < 1e-3;
            let killed = framework.completed_tasks.iter().filter(is_victim).count();
            // Interrupting a tool such as mesos-execute is the usual way to end its task.
            let is_tool =
                framework.info.failover_timeout() == 0.0 && framework.completed_tasks.len() == 1;
            (killed > 0 && !is_tool && !connected.contains_key(framework.info.name.as_str())).then(
                || {
                    Object::framework(framework).with(format!(
                        "{} was removed {} ago, which killed {}",
                        named(framework),
                        span(age),
                        counted(killed, "task")
                    ))
                },
            )
        });
    report.add(
        "frameworks_removed",
        Warning,
        "Schedulers did not return within their failover timeout, so their tasks were killed.",
        evidence,
        Remedy::ForFilesInstead(START_ANEW, RELOAD_FILES),
    );
}

fn flapping(report: &mut Report, scene: &Scene<'_>) {
    let evidence = scene.visible.frameworks.values().filter_map(|framework| {
        let all = framework
            .subscriptions
            .filter(|all| all.count >= SUBSCRIPTIONS && persist(scene, all))?;
        Some(Object::framework(framework).with(format!(
            "{} subscribed {} times within {}",
            named(framework),
            all.count,
            scene.ago(all.first)
        )))
    });
    report.add(
        "frameworks_flapping",
        Warning,
        "Schedulers keep subscribing again, and lose their offers each time.",
        evidence,
        Remedy::ForFilesAlso(FIND_RESTARTS, READ_UNITS),
    );
}
