//! Findings about launches, kills and drains that should have ended.

use daemon::vitals::Launch;
use master_core::state::{Agent, Framework, Task, is_terminal};
use proto::mesos::{DrainState, DurationInfo, KillPolicy, TaskState};
use proto::numbers::mesos::task as number;

use super::evidence::{Evidence, Object};
use super::observation::last_update_time;
use super::report::Severity::Warning;
use super::report::{Report, span};
use super::scene::{Scene, counted, named};

/// The time after a grace period in which a task must be gone.
const MARGIN_SECONDS: f64 = 30.0;
/// The grace period that is assumed if neither the task nor its agent names one.
const UNKNOWN_GRACE_SECONDS: f64 = 60.0;

/// The limit for a step of a launch that transfers no data, and for the whole launch.
const STEP_SECONDS: f64 = 90.0;
const LAUNCH_SECONDS: f64 = 600.0;

fn seconds(duration: DurationInfo) -> f64 {
    duration.nanoseconds as f64 / 1e9
}

/// The live tasks that the reader may see and that satisfy the condition, on agents that the master is connected to.
fn tasks<'a>(
    scene: &Scene<'a>,
    wanted: fn(&Task) -> bool,
) -> impl Iterator<Item = (&'a Framework, &'a Task, &'a Agent)> {
    let agents = &scene.state.agents;
    let skips_tasks = scene.skips_tasks;
    scene
        .visible
        .frameworks
        .values()
        .take_while(move |_| !skips_tasks)
        .flat_map(move |framework| {
            framework
                .tasks
                .values()
                .filter(move |task| wanted(task))
                .filter_map(move |task| {
                    let agent = agents.get(&task.agent_id).filter(|agent| agent.connected)?;
                    Some((&**framework, &**task, &**agent))
                })
        })
}

fn about(framework: &Framework, task: &Task, agent: &Agent, text: &str) -> Evidence {
    let (name, host) = (&framework.info.name, agent.info.hostname());
    Object::task(framework, task).with(format!("task {} of {name} on {host} {text}", task.id))
}

/// How long a task may take to end, in seconds.
#[derive(Clone, Copy)]
struct Grace {
    /// From its kill policy.
    own: Option<f64>,
    /// From its executor or its agent.
    fallback: f64,
    /// The `max_grace_period` of its agent's drain.
    drain: Option<f64>,
}

impl Grace {
    /// `default` is the agent's period.
    fn of(framework: &Framework, task: &Task, agent: Option<&Agent>, default: Option<f64>) -> Self {
        let policy = task.fields().message(number::KILL_POLICY);
        let own = policy.and_then(|policy| policy.decode::<KillPolicy>().grace_period);
        let of_executor = || {
            let executor = framework
                .executors
                .get(&task.agent_id)?
                .get(task.executor_id()?)?;
            executor.shutdown_grace_period.map(seconds)
        };
        let drain = agent.and_then(|agent| agent.drain_info?.config.max_grace_period);
        Self {
            own: own.map(seconds),
            fallback: of_executor().or(default).unwrap_or(UNKNOWN_GRACE_SECONDS),
            drain: drain.map(seconds),
        }
    }

    /// A drain gives all of its maximum to a task that has no period of its own.
    fn in_drain(self) -> f64 {
        let named = self.own.into_iter().chain(self.drain).reduce(f64::min);
        named.unwrap_or(self.fallback)
    }

    /// After a kill that named no period, and that may have been the drain's.
    fn after_kill(self) -> f64 {
        self.own.unwrap_or(self.fallback).max(self.in_drain())
    }

    /// When a kill is overdue. An agent that returns is sent it again, without a period, and may not have had it before.
    fn due(self, began: f64, named_end: Option<f64>, agent_returned: Option<f64>) -> f64 {
        let first = named_end.unwrap_or(began + self.after_kill());
        let again = agent_returned.filter(|returned| *returned > began);
        let again = again.map(|returned| returned + self.after_kill());
        again.map_or(first, |again| again.max(first)) + MARGIN_SECONDS
    }
}

/// When the kill of a live task began, and when it is overdue, in seconds since 1970.
pub(crate) fn kill_times(
    framework: &Framework,
    task: &Task,
    agent: Option<&Agent>,
    default_grace: Option<f64>,
) -> Option<(f64, f64)> {
    let (began, grace_ends) = match task.kill.as_deref() {
        _ if is_terminal(task.state) => return None,
        Some(kill) => (kill.requested.as_secs_f64(), kill.grace_ends),
        // A health check, a drain or an earlier leader has killed it.
        None if task.status_update_state() == Some(TaskState::TaskKilling) => {
            (last_update_time(task), None)
        }
        None => return None,
    };
    let returned = agent.and_then(|agent| agent.reregistered_time);
    let due = Grace::of(framework, task, agent, default_grace).due(
        began,
        grace_ends.map(|end| end.as_secs_f64()),
        returned.map(|time| time.as_secs_f64()),
    );
    Some((began, due))
}

pub(super) fn kills(report: &mut Report, scene: &Scene<'_>) {
    let dying = tasks(scene, |task| {
        task.kill.is_some() || task.state == TaskState::TaskKilling
    });
    let evidence = dying.filter_map(|(framework, task, agent)| {
        let default = scene.vitals(agent).and_then(|vitals| vitals.grace_period);
        let (began, _) = kill_times(framework, task, Some(agent), default)
            .filter(|(_, due)| scene.time() > *due)?;
        let text = format!(
            "is still {} {} after it was killed",
            task.state.as_str_name(),
            span(scene.time() - began)
        );
        Some(about(framework, task, agent, &text))
    });
    report.add(
        "kills_overdue",
        Warning,
        "Killed tasks are still running after their grace period.",
        evidence,
        "Read the executor's log with 'mesos task logs TASK --stderr'. If the executor hangs, \
         'mesos task kill --force TASK' destroys its container. A forced kill ends all tasks of \
         the executor without a clean shutdown.",
    );
}

/// Why a launch that began at `began` is known to be stuck, and otherwise its phase.
fn launch_state(scene: &Scene<'_>, task: &Task, agent: &Agent, began: f64) -> (bool, String) {
    let surveyed = scene.survey.map_or(0.0, |survey| survey.time);
    let launches = scene
        .vitals(agent)
        .and_then(|vitals| vitals.launches.as_ref());
    let Some(launches) = launches.filter(|_| surveyed - began >= STEP_SECONDS) else {
        return (false, "its phase is unknown".to_owned());
    };
    let is_it = |launch: &&Launch| {
        launch.task_id == task.id.as_str() && launch.framework_id == task.framework_id.as_str()
    };
    match launches.iter().find(is_it) {
        Some(launch) => (launch.idle_seconds >= STEP_SECONDS, launch.phase.clone()),
        None => (
            task.state == TaskState::TaskStaging,
            "its agent is not launching it, so a message may have been lost".to_owned(),
        ),
    }
}

/// A launch that is not known to be stuck may be downloading.
fn is_launch_overdue(age: f64, stuck: bool) -> bool {
    age >= if stuck { STEP_SECONDS } else { LAUNCH_SECONDS }
}

pub(super) fn launches(report: &mut Report, scene: &Scene<'_>) {
    let starting = tasks(scene, |task| {
        matches!(task.state, TaskState::TaskStaging | TaskState::TaskStarting)
    });
    let evidence = starting.filter_map(|(framework, task, agent)| {
        // A task that an earlier leader launched is at least as old as its agent's registration.
        let began = task.launched.max(agent.registered_time).as_secs_f64();
        let age = Some(scene.time() - began).filter(|age| *age >= STEP_SECONDS)?;
        let (stuck, phase) = launch_state(scene, task, agent, began);
        let text = format!(
            "is still {} after {}: {phase}",
            task.state.as_str_name(),
            span(age)
        );
        is_launch_overdue(age, stuck).then(|| about(framework, task, agent, &text))
    });
    report.add(
        "launches_overdue",
        Warning,
        "Tasks do not start.",
        evidence,
        "Run 'mesos task show TASK' to see what the task waits for. A large download may just \
         need more time.",
    );
}

/// What a drain is still waiting for, `age` seconds after its start, if nothing is within its grace period any more.
fn obstacles(scene: &Scene<'_>, agent: &Agent, age: f64) -> Option<Vec<String>> {
    let default = scene.vitals(agent).and_then(|vitals| vitals.grace_period);
    let is_late = |framework: &Framework, task: &Task| {
        age > Grace::of(framework, task, Some(agent), default).in_drain() + MARGIN_SECONDS
    };
    let (mut obstacles, mut waits) = (Vec::new(), false);
    for (id, tasks) in &agent.tasks {
        let framework = scene.state.frameworks.get(id)?;
        let shown = scene.visible.frameworks.get(id);
        for task in tasks.iter().filter_map(|id| framework.tasks.get(id)) {
            let ended = is_terminal(task.state);
            if !is_late(framework, task)
                || ended
                    && scene.time() - last_update_time(task) < MARGIN_SECONDS
                    && framework.connected()
            {
                waits = true;
            } else if shown.is_none_or(|shown| !shown.tasks.contains_key(&task.id)) {
                obstacles.push("a task that you may not view".to_owned());
            } else if ended {
                obstacles.push(format!(
                    "{} to acknowledge the end of task {}",
                    named(framework),
                    task.id
                ));
            } else {
                obstacles.push(format!(
                    "task {} of {} to end",
                    task.id, framework.info.name
                ));
            }
        }
    }
    if obstacles.is_empty() && !waits && age > UNKNOWN_GRACE_SECONDS + MARGIN_SECONDS {
        obstacles.push(match agent.operations.len() {
            0 => "the agent to report that its work has ended".to_owned(),
            operations => counted(operations, "operation"),
        });
    }
    Some(obstacles)
}

pub(super) fn drains(report: &mut Report, scene: &Scene<'_>) {
    let evidence = scene
        .state
        .agents
        .values()
        .filter(|agent| agent.connected)
        .filter_map(|agent| {
            agent
                .drain_info
                .filter(|info| info.state() == DrainState::Draining)?;
            // An agent that registers again is sent the drain again, and may not have had it before.
            let starts = [
                agent.estimated_drain_start,
                agent.reregistered_time,
                Some(agent.registered_time),
            ];
            let age = scene.time() - starts.into_iter().max()??.as_secs_f64();
            let obstacles = obstacles(scene, agent, age)?;
            let (first, rest) = obstacles.split_first()?;
            let more = if rest.is_empty() {
                String::new()
            } else {
                format!(", and for {} more", rest.len())
            };
            Some(Object::agent(agent).with(format!(
                "{} ({}) has been draining for {}, and waits for {first}{more}",
                agent.info.hostname(),
                agent.id,
                span(age)
            )))
        });
    report.add(
        "drains_overdue",
        Warning,
        "Drains are not complete after the grace periods of their tasks.",
        evidence,
        "Do not stop the machine yet, because a task may still be writing. A drain needs the \
         scheduler to acknowledge each task's end. If the executor hangs, 'mesos task kill \
         --force TASK' destroys its container. A forced kill ends all tasks of the executor \
         without a clean shutdown.",
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grace(own: Option<f64>, drain: Option<f64>) -> Grace {
        Grace {
            own,
            fallback: 5.0,
            drain,
        }
    }

    #[test]
    fn a_drain_gives_its_maximum_to_a_task_without_a_period_and_caps_the_others() {
        let cases = [
            (None, None),
            (None, Some(600.0)),
            (None, Some(1.0)),
            (Some(20.0), Some(600.0)),
            (Some(900.0), Some(600.0)),
        ];
        let graces = cases.map(|(own, drain)| grace(own, drain));
        assert_eq!(graces.map(Grace::in_drain), [5.0, 600.0, 1.0, 20.0, 600.0]);
        assert_eq!(
            graces.map(Grace::after_kill),
            [5.0, 600.0, 5.0, 20.0, 900.0]
        );
    }

    #[test]
    fn a_kill_that_waited_for_its_agent_counts_from_the_agents_return() {
        let due = |named_end, returned| grace(Some(20.0), None).due(100.0, named_end, returned);
        assert_eq!(
            [
                due(None, None),
                due(None, Some(50.0)),
                due(None, Some(400.0))
            ],
            [150.0, 150.0, 450.0]
        );
        assert_eq!(
            [None, Some(400.0)].map(|returned| due(Some(101.0), returned)),
            [131.0, 450.0]
        );
        assert_eq!(due(Some(900.0), Some(400.0)), 930.0);
    }

    #[test]
    fn a_launch_that_may_be_downloading_has_ten_minutes() {
        assert!(!is_launch_overdue(599.0, false) && is_launch_overdue(600.0, false));
        assert!(!is_launch_overdue(89.0, true) && is_launch_overdue(90.0, true));
    }
}
