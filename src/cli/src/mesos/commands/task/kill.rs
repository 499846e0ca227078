//! `mesos task kill`.

mod force;

use std::collections::HashSet;
use std::time::Duration;

use libprocess::http::StatusCode;

use crate::mesos::client::{KillTask, Scope};
use crate::mesos::cluster::names::Named as _;
use crate::mesos::cluster::{Cluster, Snapshot};
use crate::mesos::model::{AgentState, Task, TaskState, name_or};
use crate::mesos::output::plan::{Preview, Touched};
use crate::mesos::output::time;
use crate::mesos::output::{Format, counted, note, say};
use crate::mesos::{Failure, Kind};

const NO_ROUTE: &str = "cannot kill single tasks (Apache Mesos has no such endpoint). \
    Ask the task's framework to kill it, or use 'mesos framework teardown' or 'mesos agent drain'";
const SLOW_FORCE: &str = "An agent of Apache Mesos first waits for the executor's shutdown grace period. 'mesos doctor' shows whether the container is stuck";
/// The wait between two checks of a killed task doubles from the first to the second.
const INTERVALS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));
/// How many of an executor's other tasks are named.
const LISTED: usize = 8;

#[derive(clap::Args)]
pub struct Kill {
    /// IDs or names
    #[arg(required = true)]
    tasks: Vec<String>,
    /// Look only among this framework's tasks
    #[arg(long)]
    framework: Option<String>,
    /// Look only among this agent's tasks
    #[arg(long)]
    agent: Option<String>,
    /// Time between SIGTERM and SIGKILL [default: the task's own]
    #[arg(long, value_name = "DURATION", value_parser = time::duration)]
    grace_period: Option<Duration>,
    /// Destroy the container of an unresponsive executor, with all its tasks
    #[arg(long, conflicts_with = "grace_period")]
    force: bool,
    /// Wait until the tasks have ended, at most for this long
    #[arg(long, value_name = "DURATION", require_equals = true, value_parser = time::duration)]
    wait: Option<Option<Duration>>,
    #[command(flatten)]
    preview: Preview,
}

fn is_same(one: &Task, other: &Task) -> bool {
    (&one.id, &one.framework_id, &one.slave_id) == (&other.id, &other.framework_id, &other.slave_id)
}

/// A framework that is not partition-aware is told TASK_LOST of a task that may still run.
fn may_run(task: &Task, snapshot: &Snapshot) -> bool {
    let mut agents = snapshot.agents.iter();
    task.is_current()
        || task.state == TaskState::Lost
            && agents
                .any(|agent| agent.id == task.slave_id && agent.state == AgentState::Unreachable)
}

/// Lines are printed as they come, or as one JSON message at the end.
struct Report {
    format: Format,
    lines: Vec<String>,
}

impl Report {
    fn add(&mut self, line: String) -> Result<(), Failure> {
        if self.format != Format::Json {
            return say(&line);
        }
        self.lines.push(line);
        Ok(())
    }

    fn finish(self) -> Result<(), Failure> {
        if self.lines.is_empty() {
            return Ok(());
        }
        self.format.done(&self.lines.join(" "))
    }
}

impl Kill {
    pub async fn run(&self, mut cluster: Cluster) -> Result<(), Failure> {
        check_route(&cluster).await?;
        let (snapshot, agent) = self.read(&cluster).await?;
        let chosen = self
            .choose(&snapshot)
            .map_err(|failure| self.advise(failure))?;
        let (running, ended): (Vec<_>, Vec<_>) =
            chosen.iter().partition(|task| may_run(task, &snapshot));
        let others = if self.force {
            force::others(&running, &snapshot)
        } else {
            Vec::new()
        };
        if !running.is_empty() && !self.confirm(&running, &others, &snapshot, cluster.format)? {
            return Ok(());
        }
        if self.force && !self.preview.yes && !running.is_empty() {
            let scope = agent.as_deref().map_or_default(Scope::agent);
            force::check_unchanged(&running, &others, &cluster.snapshot_of(scope).await?)?;
        }
        let mut report = Report {
            format: cluster.format,
            lines: Vec::new(),
        };
        for task in ended {
            report.add(format!(
                "Task '{}' has already ended as {}.",
                task.id, task.state
            ))?;
        }
        if self.preview.yes && !others.is_empty() {
            report.add(force::also_ends(&others))?;
        }
        for task in &running {
            report.add(self.send(&cluster, task, &snapshot).await?)?;
        }
        if let Some(limit) = self.wait {
            let (ending, limit) = ([running, others].concat(), limit.unwrap_or(time::LONGEST));
            let waited = wait_for_all(&mut cluster, &ending, limit, &mut report).await;
            waited.map_err(|failure| match failure.kind {
                Kind::WaitExpired if self.force => failure.and(SLOW_FORCE),
                Kind::WaitExpired => failure.and("If its executor hangs, use --force"),
                _ => failure,
            })?;
        }
        report.finish()
    }

    /// One whole ID needs only the tasks of its agent, whose ID is then returned too.
    async fn read(&self, cluster: &Cluster) -> Result<(Snapshot, Option<String>), Failure> {
        if let ([typed], None, None) = (&self.tasks[..], &self.framework, &self.agent)
            && let [task] = &cluster.master.tasks(Some(typed)).await?[..]
        {
            let snapshot = cluster.snapshot_of(Scope::agent(&task.slave_id)).await?;
            if snapshot.tasks.iter().any(|listed| is_same(listed, task)) {
                return Ok((snapshot, Some(task.slave_id.clone())));
            }
        }
        Ok((cluster.snapshot().await?, None))
    }

    /// In `--wait 5m`, the duration is read as one more task.
    fn advise(&self, failure: Failure) -> Failure {
        match self.tasks.iter().find(|word| time::duration(word).is_ok()) {
            Some(word) if self.wait == Some(None) && failure.kind == Kind::NotFound => {
                failure.and(&format!("For a time limit, write --wait={word}"))
            }
            _ => failure,
        }
    }

    /// `others` end with the chosen tasks.
    fn confirm(
        &self,
        chosen: &[&Task],
        others: &[&Task],
        snapshot: &Snapshot,
        format: Format,
    ) -> Result<bool, Failure> {
        let mut touched =
            Touched::tasks(snapshot, |task| chosen.iter().any(|one| is_same(one, task)));
        touched.tasks = [chosen, others].concat();
        let change = if self.force {
            force::change(chosen, others)
        } else {
            change(chosen, snapshot)
        };
        self.preview.confirms(&change, &touched, format)
    }

    /// Resolves every name before anything is killed.
    fn choose(&self, snapshot: &Snapshot) -> Result<Vec<Task>, Failure> {
        let mut tasks = snapshot.tasks.clone();
        if let Some(typed) = &self.framework {
            let framework = self.preview.find(&snapshot.frameworks, typed)?;
            tasks.retain(|task| task.framework_id == framework.id);
        }
        if let Some(typed) = &self.agent {
            let agent = self.preview.find(&snapshot.agents, typed)?;
            tasks.retain(|task| task.slave_id == agent.id);
        }
        let mut chosen = Vec::<Task>::new();
        // Of ended tasks with one ID, only the latest is a candidate.
        let mut seen = HashSet::new();
        tasks.reverse();
        tasks.retain(|task| task.is_current() || seen.insert(task.id.clone()));
        for typed in &self.tasks {
            // Replicas that have all ended are not ambiguous: repeating a kill by name succeeds.
            let named = || {
                tasks
                    .iter()
                    .filter(|task| task.id == *typed || task.name == *typed)
            };
            let over = named()
                .next()
                .filter(|_| !named().any(|task| may_run(task, snapshot)));
            let task = over.map_or_else(|| self.preview.find(&tasks, typed), Ok)?;
            if !chosen.iter().any(|one| is_same(one, task)) {
                chosen.push(task.clone());
            }
        }
        Ok(chosen)
    }

    /// Returns what the master says it has done.
    async fn send(
        &self,
        cluster: &Cluster,
        task: &Task,
        snapshot: &Snapshot,
    ) -> Result<String, Failure> {
        let kill = KillTask {
            task,
            grace_period: self.grace_period,
            // Also with --yes: ACLs may hide some of the executor's tasks from this user.
            force: self
                .force
                .then(|| force::ending_with(task, snapshot).count()),
        };
        cluster.master.kill_task(kill).await
    }
}

/// Fails before a plan or a question if the master could not kill the task anyway.
async fn check_route(cluster: &Cluster) -> Result<(), Failure> {
    let master = &cluster.master;
    let response = master.probe(KillTask::ROUTE, master.headers()?).await?;
    if response.status == StatusCode::NOT_FOUND {
        return Err(Failure::new(format!("{master} {NO_ROUTE}")));
    }
    Ok(())
}

/// The sentence above the question.
fn change(tasks: &[&Task], snapshot: &Snapshot) -> String {
    let mut text = match tasks {
        [task] => format!(
            "Kill task '{}' of framework {}, which may launch it again.",
            task.id,
            name_or(&task.framework_name, &task.framework_id)
        ),
        _ => format!(
            "Kill {}; their frameworks may launch them again.",
            counted(tasks.len(), "task")
        ),
    };
    // The master does not know which tasks of an executor form a group.
    let shares_executor = |other: &&Task| {
        let with = |task: &&Task| {
            (&task.executor_id, &task.framework_id, &task.slave_id)
                == (&other.executor_id, &other.framework_id, &other.slave_id)
        };
        other.is_current()
            && !other.executor_id.is_empty()
            && tasks.iter().any(with)
            && !tasks.iter().any(|task| is_same(task, other))
    };
    let mut others: Vec<_> = snapshot
        .tasks
        .iter()
        .filter(shares_executor)
        .map(|task| task.id())
        .collect();
    if !others.is_empty() {
        others.sort_unstable();
        let more = if others.len() > LISTED { ", ..." } else { "" };
        others.truncate(LISTED);
        text += &format!(
            " A task group (pod) is killed as a whole, which may include the executor's other tasks: {}{more}.",
            others.join(", ")
        );
    }
    text
}

async fn wait_for_all(
    cluster: &mut Cluster,
    tasks: &[&Task],
    limit: Duration,
    report: &mut Report,
) -> Result<(), Failure> {
    let deadline = tokio::time::Instant::now() + limit;
    for task in tasks {
        let id = &task.id;
        let Ok(state) = tokio::time::timeout_at(deadline, wait(cluster, task)).await else {
            let text = format!(
                "Task '{id}' has not ended after {limit:?}; the kill request remains in effect"
            );
            return Err(Kind::WaitExpired.because(text));
        };
        report.add(format!("Task '{id}' has ended as {}.", state?))?;
    }
    Ok(())
}

/// Returns the state in which the task ended. Outlasts a change of leader.
async fn wait(cluster: &mut Cluster, task: &Task) -> Result<TaskState, Failure> {
    let mut interval = INTERVALS.0;
    let mut said = false;
    loop {
        match state_if_ended(cluster, task).await {
            Ok(Some(state)) => return Ok(state),
            Ok(None) if interval == INTERVALS.1 && !std::mem::replace(&mut said, true) => {
                note(&format!("Waiting for task '{}'", task.id))
            }
            Ok(None) => {}
            Err(failure) => cluster.recover(failure).await?,
        }
        tokio::time::sleep(interval).await;
        interval = INTERVALS.1.min(interval * 2);
    }
}

async fn state_if_ended(cluster: &Cluster, task: &Task) -> Result<Option<TaskState>, Failure> {
    let mut runs = cluster.master.tasks(Some(&task.id)).await?;
    runs.retain(|run| is_same(run, task));
    // The framework may already have launched the ID again, in another container.
    let container = |task: &Task| task.container_id().map(|id| id.value.clone());
    let is_it = |run: &&Task| container(task).is_none() || container(run) == container(task);
    let Some(run) = runs.iter().filter(is_it).max_by_key(|run| run.is_current()) else {
        // A new leader knows the task only when its agent is back, and not at all if it has ended.
        let agents = cluster.master.admitted_agents(Some(&task.slave_id)).await?;
        let is_back = agents.iter().any(|agent| !agent.pid.is_empty());
        let is_unknown = is_back
            && !cluster
                .master
                .tasks(Some(&task.id))
                .await?
                .iter()
                .filter(is_it)
                .any(|run| is_same(run, task));
        return Ok(is_unknown.then_some(TaskState::Unknown));
    };
    if run.state == TaskState::Lost {
        let agents = cluster.master.removed_agents().await?;
        if agents
            .iter()
            .any(|agent| agent.id == task.slave_id && agent.state == AgentState::Unreachable)
        {
            return Ok(None);
        }
    }
    Ok((!run.is_current()).then(|| run.state.clone()))
}
