//! Findings about launches, kills and drains that should have ended.

use daemon::vitals::Launch;
use master_core::state::{Agent, Framework, Task, is_terminal};
use proto::mesos::{DrainState, DurationInfo, KillPolicy, TaskState};
use proto::numbers::mesos::task as number;

use super::evidence::{Evidence, Object};
use super::outcomes::last_update_time;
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
    scene
        .visible
        .frameworks
        .values()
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
    let (framework, host) = (&framework.info.name, agent.info.hostname());
    Object::task(task).with(format!("task {} of {framework} on {host} {text}", task.id))
}

/// The longest time that the task may take to end after a kill without a policy. `default` is its agent's.
fn grace_period(framework: &Framework, task: &Task, default: Option<f64>) -> f64 {
    let policy = task.fields().message(number::KILL_POLICY);
    let own = policy.and_then(|policy| policy.decode::<KillPolicy>().grace_period);
    let of_executor = || {
        let executor = framework
            .executors
            .get(&task.agent_id)?
            .get(task.executor_id()?)?;
        executor.shutdown_grace_period
    };
    let named = own.or_else(of_executor).map(seconds);
    named.or(default).unwrap_or(UNKNOWN_GRACE_SECONDS)
}

/// When the kill of a live task began, and when it is overdue, in seconds since 1970.
pub(crate) fn kill_times(
    framework: &Framework,
    task: &Task,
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
    let end = grace_ends.map_or_else(
        || began + grace_period(framework, task, default_grace),
        |end| end.as_secs_f64(),
    );
    Some((began, end + MARGIN_SECONDS))
}

pub(super) fn kills(report: &mut Report, scene: &Scene<'_>) {
    let dying = tasks(scene, |task| {
        task.kill.is_some() || task.state == TaskState::TaskKilling
    });
    let evidence = dying.filter_map(|(framework, task, agent)| {
        let default = scene.vitals(agent).and_then(|vitals| vitals.grace_period);
        let (began, _) =
            kill_times(framework, task, default).filter(|(_, due)| scene.time() > *due)?;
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
        "Killed tasks have outlasted their grace period.",
        evidence,
        "Read the executor's stderr with 'mesos task logs TASK'. If it hangs, 'mesos task kill --force TASK' destroys its container \
         without a clean shutdown; it first names the other tasks that would end too.",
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
        (stuck || age >= LAUNCH_SECONDS).then(|| about(framework, task, agent, &text))
    });
    report.add(
        "launches_overdue",
        Warning,
        "Tasks do not start.",
        evidence,
        "Run 'mesos task show TASK', and look for the task in its agent's log. A large download may just need more time.",
    );
}

/// What a drain is still waiting for, `age` seconds after its start, if nothing is within its grace period any more.
fn obstacles(
    scene: &Scene<'_>,
    agent: &Agent,
    age: f64,
    limit: Option<f64>,
) -> Option<Vec<String>> {
    let default = scene.vitals(agent).and_then(|vitals| vitals.grace_period);
    let is_late = |framework: &Framework, task: &Task| {
        let grace = grace_period(framework, task, default).min(limit.unwrap_or(f64::INFINITY));
        age > grace + MARGIN_SECONDS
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
            let drain = agent
                .drain_info
                .filter(|info| info.state() == DrainState::Draining)?;
            // An agent that registers again is sent the drain again, and may not have had it before.
            let starts = [
                agent.estimated_drain_start,
                agent.reregistered_time,
                Some(agent.registered_time),
            ];
            let age = scene.time() - starts.into_iter().max()??.as_secs_f64();
            let obstacles = obstacles(
                scene,
                agent,
                age,
                drain.config.max_grace_period.map(seconds),
            )?;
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
        "Drains have outlasted the grace periods of their tasks.",
        evidence,
        "Do not stop the machine yet. A framework must be connected to acknowledge. For a task that does not end, read its executor's stderr; \
         'mesos task kill --force TASK' destroys its container without a clean shutdown.",
    );
}
