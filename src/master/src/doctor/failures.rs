//! Findings from the tasks that have failed: agents on which launches fail, and crash loops.

use std::collections::{BTreeMap, BTreeSet};

use master_core::ids::{AgentId, FrameworkId};
use master_core::state::{Agent, Framework, Task};
use proto::mesos::task_status::{Reason, Source};
use proto::mesos::{TaskState, TaskStatus};

use super::evidence::{Evidence, Object, task_name};
use super::outcomes::{WINDOW_SECONDS, all_tasks, family, has_run, last_update_time, recent_end};
use super::report::Severity::Warning;
use super::report::{Report, span};
use super::scene::Scene;

/// The shortest streak of failed launches that is reported.
const STREAK: usize = 5;
/// If this many different tasks fail, the tasks are not the cause.
const FAMILIES: usize = 3;
/// A task that started elsewhere this long before a streak shows that such tasks can start.
const COMPARABLE_SECONDS: f64 = 60.0;
/// The accepted probability that some agent has such a streak by chance.
const CHANCE: f64 = 0.001;
const LONGEST_MESSAGE: usize = 300;

const CRASHES: usize = 3;
/// A crash loop is over when a later task has run for this long, and twice as long as the last one that failed.
const RECOVERED_SECONDS: f64 = 30.0;

struct Failure<'a> {
    framework: &'a Framework,
    task: &'a Task,
    status: TaskStatus,
}

fn failed_launch<'a>(framework: &'a Framework, task: &'a Task, now: f64) -> Option<Failure<'a>> {
    let status = recent_end(task, now).filter(|status| status.reason.is_some())?;
    let by_agent = matches!(
        status.reason(),
        Reason::ExecutorTerminated
            | Reason::ExecutorRegistrationTimeout
            | Reason::ContainerUpdateFailed
            | Reason::GcError
            | Reason::ResourcesUnknown
            | Reason::TaskUnauthorized
            | Reason::TaskGroupUnauthorized
    );
    let failed = status.reason() == Reason::ContainerLaunchFailed
        || by_agent && status.source() == Source::Slave;
    (failed && task.state != TaskState::TaskKilled && !has_run(task)).then_some(Failure {
        framework,
        task,
        status,
    })
}

/// The launches of one framework within the window, on the agents without a streak.
#[derive(Default)]
struct Baseline {
    started: usize,
    failed: usize,
    /// The latest start by family.
    families: BTreeMap<String, f64>,
}

type Streaks<'a> = BTreeMap<&'a AgentId, Vec<Failure<'a>>>;

/// The failures of each active agent since its last successful launch or registration, if they are enough.
fn streaks<'a>(scene: &Scene<'a>) -> (Streaks<'a>, BTreeMap<&'a FrameworkId, Baseline>) {
    let (mut streaks, mut baselines) = (Streaks::new(), BTreeMap::<_, Baseline>::new());
    for failure in all_tasks(scene.state)
        .filter_map(|(framework, task)| failed_launch(framework, task, scene.time()))
    {
        streaks
            .entry(&failure.task.agent_id)
            .or_default()
            .push(failure);
    }
    if streaks.values().all(|failures| failures.len() < STREAK) {
        return Default::default();
    }
    let mut last_starts = BTreeMap::<_, f64>::new();
    let recent = all_tasks(scene.state)
        .filter(|(_, task)| scene.time() - task.first_status_time <= WINDOW_SECONDS);
    for (_, task) in recent.filter(|(_, task)| has_run(task)) {
        let baseline = baselines.entry(&task.framework_id).or_default();
        baseline.started += 1;
        for latest in [
            last_starts.entry(&task.agent_id).or_default(),
            baseline
                .families
                .entry(family(task_name(task)))
                .or_default(),
        ] {
            *latest = latest.max(task.first_status_time);
        }
    }
    streaks.retain(|id, failures| {
        let Some(agent) = scene.state.agents.get(*id).filter(|agent| agent.active) else {
            return false;
        };
        let registered = agent.reregistered_time.unwrap_or_default().as_secs_f64();
        let since = last_starts
            .get(id)
            .map_or(registered, |start| start.max(registered));
        let is_recent = |failure: &Failure<'_>| failure.status.timestamp() > since;
        if failures.iter().filter(|failure| is_recent(failure)).count() < STREAK {
            for failure in &*failures {
                baselines
                    .entry(&failure.task.framework_id)
                    .or_default()
                    .failed += 1;
            }
            return false;
        }
        failures.retain(is_recent);
        true
    });
    (streaks, baselines)
}

/// Whether the agent explains the streak better than its tasks, or chance, do.
fn blames_agent(
    failures: &[Failure<'_>],
    baselines: &BTreeMap<&FrameworkId, Baseline>,
    agents: usize,
) -> bool {
    let began = failures
        .iter()
        .map(|failure| failure.status.timestamp())
        .fold(f64::INFINITY, f64::min);
    let families: BTreeSet<_> = failures
        .iter()
        .map(|Failure { task, .. }| (&task.framework_id, family(task_name(task))))
        .collect();
    let starts_elsewhere = families.iter().any(|(framework, family)| {
        let latest = baselines
            .get(framework)
            .and_then(|baseline| baseline.families.get(family));
        latest.is_some_and(|start| *start > began - COMPARABLE_SECONDS)
    });
    let failure_rate = |failure: &Failure<'_>| {
        let baseline = baselines.get(&failure.task.framework_id);
        baseline.map_or(0.0, |all| {
            all.failed as f64 / (all.failed + all.started) as f64
        })
    };
    let chance = failures.iter().map(failure_rate).product::<f64>() * agents as f64;
    (starts_elsewhere || families.len() >= FAMILIES) && chance < CHANCE
}

/// `None` if the reader may see too few of the failures.
fn describe_streak(scene: &Scene<'_>, agent: &Agent, failures: &[Failure<'_>]) -> Option<Evidence> {
    let viewer = &scene.reader.viewer;
    let visible = |Failure {
                       framework, task, ..
                   }: &&Failure<'_>| {
        viewer.sees_framework(&framework.info) && viewer.sees_task(task, &framework.info)
    };
    let shown: Vec<_> = failures.iter().filter(visible).collect();
    let mut alike = BTreeMap::<_, Vec<_>>::new();
    for failure in &shown {
        alike
            .entry((failure.status.reason, family(failure.status.message())))
            .or_default()
            .push(failure);
    }
    let commonest = alike
        .values()
        .max_by_key(|group| group.len())
        .filter(|_| shown.len() >= STREAK)?;
    let Failure { task, status, .. } = commonest.last()?;
    let mut text = format!(
        "{} ({}): its last {} launches failed, {} of them like task {} with {}",
        agent.info.hostname(),
        agent.id,
        shown.len(),
        commonest.len(),
        task.id,
        status.reason().as_str_name()
    );
    if scene.reader.shows_messages {
        let message = status
            .message()
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        text += &format!(": {message:.LONGEST_MESSAGE$}");
    }
    Some(Object::agent(agent).with(text))
}

pub(super) fn launches(report: &mut Report, scene: &Scene<'_>) {
    let (mut streaks, baselines) = streaks(scene);
    streaks.retain(|_, failures| blames_agent(failures, &baselines, scene.state.agents.len()));
    let evidence = streaks.iter().filter_map(|(id, failures)| {
        describe_streak(scene, scene.state.agents.get(*id)?, failures)
    });
    report.add(
        "launches_failing",
        Warning,
        "Launches fail on these agents, which keep receiving new tasks.",
        evidence,
        "Run 'mesos task show TASK' and read the agent's log. If many agents are named, look for what they share, such as a registry. \
         If tasks start on other agents, 'mesos agent deactivate AGENT' stops new launches on this one and leaves its tasks running.",
    );
}

/// The recent outcomes of similar tasks.
struct Outcomes<'a> {
    failed: usize,
    finished: usize,
    last: Failure<'a>,
    recovered: bool,
}

/// Whether an agent gives this reason in ordinary operation. Like the master's own updates, it says nothing about the task.
fn is_routine(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::SlaveDraining
            | Reason::SlaveRestarted
            | Reason::SlaveDisconnected
            | Reason::ExecutorReregistrationTimeout
            | Reason::Reconciliation
            | Reason::InvalidOffers
            | Reason::ContainerPreempted
    )
}

/// Whether a terminal status speaks against the task.
fn is_crash(status: &TaskStatus) -> bool {
    match status.state() {
        TaskState::TaskFailed => !is_routine(status.reason()),
        TaskState::TaskKilled => status.healthy == Some(false),
        _ => status.source() != Source::Master && !is_routine(status.reason()),
    }
}

fn crash<'a>(framework: &'a Framework, task: &'a Task, now: f64) -> Option<Failure<'a>> {
    let status = recent_end(task, now)?;
    is_crash(&status).then_some(Failure {
        framework,
        task,
        status,
    })
}

pub(super) fn crash_loops(report: &mut Report, scene: &Scene<'_>) {
    let (mut families, now) = (BTreeMap::<_, Outcomes<'_>>::new(), scene.time());
    for (framework, task) in all_tasks(scene.visible) {
        let Some(mut last) = crash(framework, task, now) else {
            continue;
        };
        let (key, mut failed) = ((&framework.info.name, family(task_name(task))), 1);
        if let Some(earlier) = families.remove(&key) {
            failed += earlier.failed;
            if earlier.last.status.timestamp() > last.status.timestamp() {
                last = earlier.last;
            }
        }
        families.insert(
            key,
            Outcomes {
                failed,
                finished: 0,
                last,
                recovered: false,
            },
        );
    }
    families.retain(|_, outcomes| outcomes.failed >= CRASHES);
    let frameworks: BTreeSet<_> = families.keys().map(|(name, _)| *name).collect();
    let others = all_tasks(scene.visible).take_while(|_| !frameworks.is_empty());
    for (framework, task) in
        others.filter(|(framework, _)| frameworks.contains(&framework.info.name))
    {
        let Some(outcomes) = families.get_mut(&(&framework.info.name, family(task_name(task))))
        else {
            continue;
        };
        let ended = outcomes.last.status.timestamp();
        let enough = RECOVERED_SECONDS.max(2.0 * (ended - outcomes.last.task.first_status_time));
        let lasts = task.first_status_time > ended && now - task.first_status_time > enough;
        outcomes.recovered |= task.state == TaskState::TaskRunning && lasts;
        outcomes.finished += usize::from(
            task.state == TaskState::TaskFinished && now - last_update_time(task) <= WINDOW_SECONDS,
        );
    }
    let looping = families
        .iter()
        .filter(|(_, outcomes)| outcomes.failed > outcomes.finished && !outcomes.recovered);
    let evidence = looping.map(|((framework, _), Outcomes { failed, last, .. })| {
        Object::task(last.task).with(format!(
            "framework {framework}: {failed} similar tasks failed within {}, most recently {}",
            span(WINDOW_SECONDS),
            last.task.id
        ))
    });
    report.add(
        "crash_loop",
        Warning,
        "Tasks keep failing.",
        evidence,
        "Run 'mesos task show TASK' for the reason and the end of stderr.",
    );
}

#[cfg(test)]
mod tests {
    use TaskState::{TaskDropped, TaskFailed, TaskKilled, TaskLost};

    use super::*;

    fn status(state: TaskState, source: Source, reason: Reason) -> TaskStatus {
        TaskStatus {
            state: state as i32,
            source: Some(source as i32),
            reason: Some(reason as i32),
            ..TaskStatus::default()
        }
    }

    #[test]
    fn tasks_that_their_agent_drops_or_loses_count_as_crashes_unless_that_is_routine() {
        for state in [TaskDropped, TaskLost, TaskFailed] {
            let by_agent = |reason| is_crash(&status(state, Source::Slave, reason));
            assert!(
                by_agent(Reason::ExecutorTerminated) && by_agent(Reason::GcError),
                "{state:?}"
            );
            assert!(
                !by_agent(Reason::SlaveDraining) && !by_agent(Reason::SlaveRestarted),
                "{state:?}"
            );
        }
        for state in [TaskDropped, TaskLost] {
            assert!(
                !is_crash(&status(state, Source::Master, Reason::SlaveRemoved)),
                "{state:?}"
            );
        }
    }

    #[test]
    fn a_killed_task_has_crashed_only_if_it_was_unhealthy() {
        let mut killed = status(TaskKilled, Source::Slave, Reason::ExecutorTerminated);
        assert!(!is_crash(&killed));
        killed.healthy = Some(false);
        assert!(is_crash(&killed));
    }
}
