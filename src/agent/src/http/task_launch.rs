//! `/task-launch`: where the launch of a task spent its time, and what each launch is waiting for. Apache Mesos has no such endpoint.

use std::sync::Arc;
use std::time::SystemTime;

use agent_core::ids::{FrameworkId, TaskId};
use agent_core::state::{Executor, Framework};
use agent_core::{Snapshot, Time};
use containerizer::{Containerizer, Phase};
use libprocess::http::{Endpoint, Request, Response, Router};
use libprocess::processes::HelpText;
use proto::{json, mesos};

use super::{Context, READONLY, recovered};
use crate::launch_phase::{nested_container, phases, pulls};
use crate::recovery::to_time;

const USAGE: &str =
    "Expecting 'framework_id' and 'task_id' in query, or neither for the phases of all tasks";
const PHASES: [(Phase, &str); 4] = [
    (Phase::Queue, "queue"),
    (Phase::Fetch, "fetch"),
    (Phase::Pull, "pull"),
    (Phase::Start, "start"),
];

/// When each phase began, oldest first.
type Changes = Vec<(Time, Phase)>;

pub fn routes(router: Router, context: &Arc<Context>) -> Router {
    let context = context.clone();
    let endpoint = Endpoint::new(move |request| {
        let context = context.clone();
        async move { respond(&context, &request) }
    });
    let help = HelpText::new(
        "Seconds that the launch of a task spent in queues, fetching, pulling and starting.",
    );
    router.route(
        "/task-launch",
        endpoint
            .realm(READONLY)
            .help(help.description(USAGE).authenticated()),
    )
}

/// The object is empty if the launch is not remembered, or the caller may not view the task.
fn respond(context: &Context, request: &Request) -> Response {
    let snapshot = context.handle.state();
    if let Err(response) = recovered(&snapshot) {
        return response;
    }
    let (framework, task) = match (
        request.query.get("framework_id"),
        request.query.get("task_id"),
    ) {
        (Some(framework), Some(task)) => (framework, task),
        (None, None) => return list(context, request, &snapshot),
        _ => return Response::bad_request(USAGE),
    };
    let (framework, task) = (FrameworkId::new(framework), TaskId::new(task));
    let snapshot = context.viewer(request).frameworks(&snapshot);
    let body = json::object(|object| {
        let Some(launch) = snapshot.launches.get(&framework, &task) else {
            return;
        };
        let Some(changes) = changes(&context.containerizer, &snapshot, &framework, &task) else {
            return;
        };
        let end = launch.ended.unwrap_or_else(|| to_time(SystemTime::now()));
        let current = changes.last().filter(|_| launch.ended.is_none());
        object.field("began", &launch.began.as_secs_f64());
        for (phase, name) in PHASES {
            object.field(name, &seconds_in(phase, &changes, launch.began, end));
            if current.is_some_and(|(_, current)| *current == phase) {
                object.field("current", name);
            }
        }
    });
    Response::json(body, request.jsonp())
}

/// The current phase of every task that the caller may view. If that is `complete`, the agent has no other task.
fn list(context: &Context, request: &Request, snapshot: &Arc<Snapshot>) -> Response {
    let viewer = context.viewer(request);
    let (snapshot, now) = (viewer.frameworks(snapshot), to_time(SystemTime::now()));
    let tasks = snapshot.frameworks.values().flat_map(|framework| {
        let phases = phases(&context.containerizer, framework).into_iter();
        let pulls = pulls(&context.containerizer, framework);
        phases.map(move |(task, phase)| {
            let (name, text) = phase.describe();
            let description = match pulls.get(&task) {
                Some(progress) => format!("{text}: {progress}"),
                None => text.to_owned(),
            };
            (&framework.id, task, (name, description))
        })
    });
    let body = json::object(|object| {
        object.field("complete", &viewer.sees_all_tasks());
        object.array("tasks", |array| {
            for (framework, task, (phase, description)) in tasks {
                let launch = snapshot.launches.get(framework, &task);
                let age = launch.map(|launch| now.since(launch.began).as_nanos() as f64 / 1e9);
                array.object(|entry| {
                    entry.field("framework_id", framework.as_str());
                    entry.field("task_id", task.as_str());
                    entry.field("phase", phase);
                    entry.field("description", description.as_str());
                    entry.optional("age", age);
                });
            }
        });
    });
    Response::json(body, request.jsonp())
}

/// The phases of the task's executor, then those of its own container if it has one. `None` if the task is unknown.
fn changes(
    containerizer: &Containerizer,
    snapshot: &Snapshot,
    framework: &FrameworkId,
    task: &TaskId,
) -> Option<Changes> {
    let completed = || {
        snapshot
            .completed_frameworks
            .iter()
            .rev()
            .find(|one| one.id == *framework)
    };
    let framework = snapshot.frameworks.get(framework).or_else(completed)?;
    // Until its executor's container is launched, a task is queued.
    let mut changes = vec![(Time::default(), Phase::Queue)];
    let mut pending = framework.pending.iter().flat_map(|launch| &launch.tasks);
    if pending.any(|info| info.task_id.value == task.as_str()) {
        return Some(changes);
    }
    let executor = executor_of(framework, task)?;
    if executor.recovered || executor.ever_sent_task() {
        changes[0].1 = Phase::Start;
    }
    let mut phases = containerizer.launch_phases(executor.container.as_str());
    if !phases.is_empty() {
        changes[0].1 = Phase::Queue;
    }
    if let Some(nested) = sent(executor, task).and_then(|task| nested_container(task)) {
        phases.extend(containerizer.launch_phases(&nested));
    }
    changes.extend(
        phases
            .into_iter()
            .map(|(time, phase)| (to_time(time), phase)),
    );
    Some(changes)
}

/// The executor of the latest task with this ID.
fn executor_of<'a>(framework: &'a Framework, task: &TaskId) -> Option<&'a Arc<Executor>> {
    let current = || framework.executors.values();
    let mut all = current().chain(framework.completed_executors.iter().rev());
    current()
        .find(|executor| executor.has_task(task))
        .or_else(|| all.find(|executor| sent(executor, task).is_some()))
}

/// The task, unless it is still queued.
fn sent<'a>(executor: &'a Executor, id: &TaskId) -> Option<&'a Arc<mesos::Task>> {
    let completed = || {
        executor
            .completed_tasks
            .iter()
            .rev()
            .find(|task| task.task_id.value == id.as_str())
    };
    executor
        .launched_tasks
        .get(id)
        .or(executor.terminated_tasks.get(id))
        .or_else(completed)
}

/// Only the time from `begin` to `end` counts: an executor may be much older than its task.
fn seconds_in(phase: Phase, changes: &[(Time, Phase)], begin: Time, end: Time) -> f64 {
    let ends = changes.iter().skip(1).map(|(time, _)| *time).chain([end]);
    let spans = changes
        .iter()
        .zip(ends)
        .filter(|((_, other), _)| *other == phase);
    let nanoseconds: i64 = spans
        .map(|((from, _), to)| to.min(end).since(begin.max(*from)).as_nanos())
        .sum();
    nanoseconds as f64 / 1e9
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phases_are_cut_to_the_launch_of_the_task() {
        let at = |seconds: u64| Time(seconds * 1_000_000_000);
        let changes = [
            (0, Phase::Queue),
            (3, Phase::Pull),
            (5, Phase::Queue),
            (6, Phase::Fetch),
            (10, Phase::Start),
        ];
        let changes = changes.map(|(seconds, phase)| (at(seconds), phase));
        let spent =
            |begin, end| PHASES.map(|(phase, _)| seconds_in(phase, &changes, at(begin), at(end)));
        assert_eq!(spent(1, 15), [3.0, 4.0, 2.0, 5.0]);
        assert_eq!(spent(4, 7), [1.0, 1.0, 1.0, 0.0]);
        assert_eq!(spent(20, 22), [0.0, 0.0, 0.0, 2.0]);
        assert_eq!(spent(22, 20), [0.0; 4], "the clock was set back");
    }
}
