//! Findings about timers that end in killed tasks. Those of agents are part of the findings in `contact`.
//!
//! A framework counts as disconnected only if it has tasks, a recent launch or a revoked
//! credential.

use master_core::ids::MachineId;
use master_core::state::{Framework, is_terminal};

use super::evidence::Object;
use super::remedy::Remedy;
use super::report::Severity::{Critical, Warning};
use super::report::{Report, span};
use super::scene::{Scene, counted, named};
use super::work::Work;

/// A scheduler may take this long to restart, or half of its failover timeout if that is shorter.
const RESTART_SECONDS: f64 = 30.0;
/// The time for schedulers to find a new leader. They have no deadline.
const RESUBSCRIPTION_SECONDS: f64 = 60.0;
/// A framework without tasks is missed for this long after its last launch.
const ACTIVITY_SECONDS: u64 = 3600;
/// A deadline is near from this many seconds before it.
const NEAR_SECONDS: f64 = 900.0;

const START_SCHEDULER: &str = "Start the scheduler with its stored framework ID, or restore its \
    connection to the leader. With a new ID it cannot take over the tasks.";
const REPAIR_GROUP: &str = "For a service of a file, read 'journalctl -u mesos-services' on each \
    machine that runs the service files. Look for a mistake in a file, a leader with old files, or \
    an outage of ZooKeeper. Bring the files up to date before you reload, because a reload applies \
    the leader's files.";

/// The end of a sentence about a framework that has not found a leader that was elected `away` seconds ago.
fn unsubscribed(away: f64) -> Option<String> {
    (away >= RESUBSCRIPTION_SECONDS).then(|| {
        format!(
            "has not subscribed in the {} since this leader's election, so nothing manages",
            span(away)
        )
    })
}

/// For a framework that has been away for too long: the seconds until it is removed, and the end of a sentence about it.
fn absence(scene: &Scene<'_>, framework: &Framework) -> Option<(f64, String)> {
    if framework.connected() {
        let cause = if framework.revoked {
            "its credential was revoked"
        } else {
            "its driver was aborted"
        };
        return Some((
            f64::INFINITY,
            format!("is inactive because {cause}, so nothing manages"),
        ));
    }
    let Some(deadline) = framework.failover_deadline else {
        let away = scene.time() - scene.state.elected_time?.as_secs_f64();
        return Some((f64::INFINITY, unsubscribed(away)?));
    };
    let (timeout, left) = (
        framework.info.failover_timeout(),
        (deadline - scene.now.instant).as_secs_f64(),
    );
    let away = timeout - left;
    let text = format!(
        "has been disconnected for {}; in {} its failover timeout kills",
        span(away),
        span(left)
    );
    (away >= RESTART_SECONDS.min(timeout / 2.0)).then_some((left, text))
}

pub(super) fn frameworks(report: &mut Report, scene: &Scene<'_>, work: &Work<'_>) {
    let mut found: Vec<_> = work
        .unsubscribed()
        .filter_map(|framework| {
            let (left, text) = absence(scene, framework)?;
            let tasks = framework
                .tasks
                .values()
                .filter(|task| !is_terminal(task.state))
                .count();
            let text = format!("{} {text} its {}", named(framework), counted(tasks, "task"));
            let was_working = framework
                .last_launch
                .is_some_and(|at| scene.since(at).as_secs() < ACTIVITY_SECONDS);
            let left = if tasks > 0 { left } else { f64::INFINITY };
            // The metric pages somebody, so it counts only frameworks that have tasks to lose.
            (tasks > 0 || scene.survey.is_some() && (was_working || framework.revoked))
                .then(|| (left, Object::framework(framework).with(text)))
        })
        .collect();
    found.sort_by(|a, b| a.0.total_cmp(&b.0));
    let near = found.first().is_some_and(|(left, _)| *left < NEAR_SECONDS);
    report.add(
        "frameworks_disconnected",
        if near { Critical } else { Warning },
        "Schedulers with running or recent tasks are disconnected or inactive.",
        found.into_iter().map(|(_, evidence)| evidence),
        Remedy::ForFilesInstead(START_SCHEDULER, REPAIR_GROUP),
    );
}

pub(super) fn maintenance(report: &mut Report, scene: &Scene<'_>) {
    let state = scene.state;
    let agents = state
        .agents
        .values()
        .take_while(|_| !state.machines.is_empty());
    let evidence = agents.filter_map(|agent| {
        let host = agent.info.hostname();
        let window = state
            .machines
            .get(&MachineId::of_agent(host, &agent.pid))?
            .unavailability?;
        let left = window.start.nanoseconds as f64 / 1e9 - scene.time();
        let over = window
            .duration
            .is_some_and(|length| left + length.nanoseconds as f64 / 1e9 < 0.0);
        let tasks = scene
            .tasks_on(agent)
            .filter(|(_, task)| !is_terminal(task.state))
            .count();
        let when = if left > 0.0 {
            format!("starts in {}", span(left))
        } else {
            format!("started {} ago", span(-left))
        };
        (tasks > 0 && left < NEAR_SECONDS && !over).then(|| {
            let tasks = counted(tasks, "task");
            Object::agent(agent).with(format!(
                "{host} ({}) still has {tasks}; its maintenance window {when}",
                agent.id
            ))
        })
    });
    report.add(
        "maintenance_due",
        Warning,
        "Machines that are due for maintenance still run tasks, which are killed when the machine is taken down.",
        evidence,
        "Cancel the window and drain the agent before you take the machine down. To do the work \
         later, postpone the window with 'mesos maintenance schedule'.",
    );
}

#[cfg(test)]
mod tests {
    use super::unsubscribed;

    #[test]
    fn a_scheduler_has_a_minute_to_find_a_new_leader() {
        assert_eq!(unsubscribed(59.0), None);
        assert!(unsubscribed(600.0).is_some_and(|text| text.contains("in the 10 minutes since")));
    }
}
