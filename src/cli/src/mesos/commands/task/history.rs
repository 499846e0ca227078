//! `mesos task show`: the life of one task.

use std::time::Duration;

use libprocess::http::percent_encode;
use proto::mesos::v1::{self, TaskStatus};
use serde::{Deserialize, Serialize};
use stout::mesos_run::{LABEL, LABEL_VALUE};

use super::health_check;
use crate::mesos::client::{Read, Scope};
use crate::mesos::cluster::launch_phase;
use crate::mesos::cluster::launch_time::{self, LaunchTime};
use crate::mesos::cluster::names::Named as _;
use crate::mesos::cluster::{Cluster, add_names};
use crate::mesos::files::Route;
use crate::mesos::files::task_output::end_of_stderr;
use crate::mesos::model::{Task, TaskState, health, name_and_id};
use crate::mesos::output::time;
use crate::mesos::output::{self, Format, escaped, note, painted, say};
use crate::mesos::{Failure, Kind};

/// The default limit. A paused agent still accepts connections.
const AGENT_TIMEOUT: Duration = Duration::from_secs(5);
const NO_COMMAND: &str = "(not available from this master)";

/// One state of a task.
#[derive(Default, Serialize)]
pub struct Step {
    pub timestamp: f64,
    pub state: String,
    source: Option<&'static str>,
    reason: Option<&'static str>,
    message: Option<String>,
    healthy: Option<bool>,
    exit_status: Option<u8>,
}

impl From<&TaskStatus> for Step {
    fn from(status: &TaskStatus) -> Self {
        Self {
            timestamp: status.timestamp(),
            state: status.state().as_str_name().to_owned(),
            source: status.source.map(|_| status.source().as_str_name()),
            reason: status.reason.map(|_| status.reason().as_str_name()),
            message: status.message.clone(),
            healthy: status.healthy,
            exit_status: crate::exit_status::of(status),
        }
    }
}

impl Step {
    pub fn new(timestamp: f64, state: &str) -> Self {
        Self {
            timestamp,
            state: state.to_owned(),
            ..Self::default()
        }
    }

    /// One line, never shortened: time, state, `subject`, health, reason and message.
    pub fn print(&self, subject: &str) -> Result<(), Failure> {
        let parts = [
            subject,
            health(self.healthy),
            self.reason.unwrap_or_default(),
            self.message.as_deref().unwrap_or_default().trim(),
        ];
        let parts: Vec<_> = parts.into_iter().filter(|part| !part.is_empty()).collect();
        let state = painted(
            &format!("{:13}", self.state),
            output::style("State", &self.state),
        );
        let line = format!(
            "{:20}  {state}  {}",
            time::shown(self.timestamp),
            escaped(&parts.join("  "))
        );
        output::print(format!("{}\n", line.trim_end()).as_bytes())
    }
}

/// A kill that has not ended the task yet.
#[derive(Deserialize, Serialize)]
struct Kill {
    timestamp: f64,
    overdue: bool,
}

/// What only this build's masters know.
#[derive(Default, Deserialize)]
struct Details {
    command: Option<String>,
    kill: Option<Kill>,
}

#[derive(Serialize)]
struct Life {
    #[serde(flatten)]
    task: Task,
    command: Option<String>,
    kill: Option<Kill>,
    health_check: Option<String>,
    history: Vec<Step>,
    exit_status: Option<u8>,
    launch: Option<LaunchTime>,
    stderr: Option<String>,
}

pub async fn show(cluster: &Cluster, mut task: Task, route: Route) -> Result<(), Failure> {
    let (agents, frameworks, history) = tokio::try_join!(
        async {
            let admitted = cluster.master.admitted_agents(Some(&task.slave_id)).await?;
            if admitted.is_empty() {
                return Ok(cluster.master.removed_agents().await.unwrap_or_default());
            }
            Ok(admitted)
        },
        cluster.master.brief_frameworks(Some(&task.framework_id)),
        history(cluster, &task)
    )?;
    add_names(std::slice::from_mut(&mut task), &agents, &frameworks);
    let exit_status = history.last().and_then(|step| step.exit_status);
    let Details { command, kill } = details(cluster, &task).await;
    let mut life = Life {
        command,
        kill,
        health_check: health_check::describe(&task.health_check.value()),
        task,
        history,
        exit_status,
        launch: None,
        stderr: None,
    };
    if cluster.format != Format::Json {
        // Before the agent is asked, which may take long to fail.
        print(&life)?;
    }
    let (launch, phase) = tokio::join!(
        launch_time::of(cluster, &life.task, route),
        launch_phase::of(cluster, &life.task, route)
    );
    if cluster.format != Format::Json {
        output::heading("Launch")?;
        phase
            .iter()
            .try_for_each(|phase| say(&launch_phase::line(phase)))?;
        say(&launch.as_ref().map_or_else(
            |failure| format!("Not available: {failure}"),
            ToString::to_string,
        ))?;
    }
    let silence = match launch {
        Ok(time) => {
            life.launch = Some(time);
            None
        }
        Err(failure) => Some(failure).filter(|failure| failure.kind == Kind::Unreachable),
    };
    life.task.launch_phase = phase;
    let has_failed = !life.task.is_current() && life.task.state != TaskState::Finished;
    // A failed check logs its output there.
    if has_failed || life.task.health() == health(Some(false)) {
        let stderr = match silence {
            Some(failure) => Err(failure.and("If the agent is only slow, raise --timeout")),
            None => end_of_stderr(cluster, &life.task, route).await,
        };
        match stderr {
            Ok(text) => life.stderr = Some(text),
            Err(failure) => note(&failure.and("The task's stderr is left out").to_string()),
        }
    }
    if cluster.format == Format::Json {
        return output::json(&life);
    }
    let Some(text) = life.stderr.filter(|text| !text.is_empty()) else {
        return Ok(());
    };
    output::heading("End of stderr")?;
    text.lines()
        .try_for_each(|line| say(&line.replace('\t', "    ")))
}

fn print(life: &Life) -> Result<(), Failure> {
    let task = &life.task;
    let labels: Vec<_> = task.labels.iter().map(ToString::to_string).collect();
    let kill = life.kill.as_ref().map(|kill| {
        let late = if kill.overdue {
            ", overdue: see 'mesos task kill --force'"
        } else {
            ""
        };
        format!("requested at {}{late}", time::shown(kill.timestamp))
    });
    let check = task.health_check.value();
    let has_failed_check = life.history.iter().any(|step| step.healthy == Some(false));
    let is_of_mesos_run = labels.contains(&format!("{LABEL}={LABEL_VALUE}"));
    let start_period = (has_failed_check && !check.is_null())
        .then(|| health_check::start_period(&check, is_of_mesos_run));
    output::fields(&[
        ("ID", &task.id),
        ("Name", &task.name),
        ("Command", &life.command.as_deref().unwrap_or(NO_COMMAND)),
        ("State", &task.state),
        ("Kill", &kill.unwrap_or_default()),
        ("Health", &task.health()),
        (
            "Health check",
            &life.health_check.as_deref().unwrap_or_default(),
        ),
        ("Start period", &start_period.unwrap_or_default()),
        (
            "Exit status",
            &life
                .exit_status
                .map(|status| status.to_string())
                .unwrap_or_default(),
        ),
        (
            "Framework",
            &name_and_id(&task.framework_name, &task.framework_id),
        ),
        ("Agent", &name_and_id(&task.hostname, &task.slave_id)),
        ("Executor", &task.executor_id),
        ("Container", &task.container_id().map_or("", |id| &id.value)),
        ("Role", &task.role),
        ("Resources", &task.resources.nonzero()),
        ("Labels", &labels.join(", ")),
    ])?;
    output::heading("History")?;
    if life.history.is_empty() {
        say("The master has no status of this task yet.")?;
    }
    life.history.iter().try_for_each(|step| step.print(""))
}

/// Only the v1 API has reasons and messages.
async fn history(cluster: &Cluster, task: &Task) -> Result<Vec<Step>, Failure> {
    let scope = Scope {
        task: Some(&task.id),
        ..Scope::framework(&task.framework_id)
    };
    let found = match cluster.ask(Read::GetTasksIn(scope)).await {
        Err(failure) if failure.kind == Kind::Denied => Err(failure),
        response => {
            let listed = response?.get_tasks.unwrap_or_default();
            let lists = [
                listed.tasks,
                listed.unreachable_tasks,
                listed.completed_tasks,
            ];
            match steps_among(lists.iter().flatten(), task) {
                None => history_on_agent(cluster, task).await,
                found => Ok(found),
            }
        }
    };
    match found {
        Ok(Some(steps)) => return Ok(steps),
        Ok(None) => {}
        Err(failure) => note(&failure.and("Reasons and messages are left out").to_string()),
    }

    let steps = task.statuses.iter().map(|status| Step {
        healthy: status.healthy,
        ..Step::new(
            status.timestamp.as_f64().unwrap_or(0.0),
            status.state.as_str(),
        )
    });
    Ok(steps.collect())
}

/// A new leader does not know the tasks that ended before its election.
async fn history_on_agent(cluster: &Cluster, task: &Task) -> Result<Option<Vec<Step>>, Failure> {
    let mut agent = cluster.agent_of(&task.slave_id).await?;
    agent.access.timeout.get_or_insert(AGENT_TIMEOUT);
    let response: v1::agent::Response = agent.call(Read::GetTasks).await?;
    let listed = response.get_tasks.unwrap_or_default();
    let lists = [listed.terminated_tasks, listed.completed_tasks];
    Ok(steps_among(lists.iter().flatten(), task))
}

fn steps_among<'a>(listed: impl Iterator<Item = &'a v1::Task>, task: &Task) -> Option<Vec<Step>> {
    let namesakes = listed
        .filter(|one| one.task_id.value == task.id && one.framework_id.value == task.framework_id);
    // A framework may use an id again.
    let distance = |one: &v1::Task| {
        (one.statuses.first().map_or(0.0, TaskStatus::timestamp) - task.started()).abs()
    };
    let found = namesakes.min_by(|a, b| distance(a).total_cmp(&distance(b)))?;
    Some(found.statuses.iter().map(Step::from).collect())
}

async fn details(cluster: &Cluster, task: &Task) -> Details {
    let (framework, id) = (percent_encode(&task.framework_id), percent_encode(&task.id));
    let path = format!("/master/task-command?framework_id={framework}&task_id={id}");
    cluster.master.get(&path).await.unwrap_or_default()
}
