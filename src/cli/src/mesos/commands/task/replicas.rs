//! `mesos task logs --all`: the output of every replica of a service, each line after its task's ID.

mod lines;

use std::cell::RefCell;
use std::collections::HashSet;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::task::{JoinSet, LocalSet};

use self::lines::Lines;
use crate::mesos::cluster::Cluster;
use crate::mesos::cluster::names::{self, Named as _};
use crate::mesos::files::Extent;
use crate::mesos::files::task_output::Source;
use crate::mesos::model::Task;
use crate::mesos::output::watch;
use crate::mesos::output::{counted, note, print};
use crate::mesos::{Failure, Kind};

/// Each followed task costs its agent a few requests a second.
const MOST_FOLLOWED: usize = 256;
/// The shortest wait between two readings of the master's tasks.
const INTERVAL: Duration = Duration::from_secs(1);
const SEPARATORS: [char; 5] = ['-', '.', '_', ' ', ':'];

/// Whether `text` is `name`, alone or with a number: `web-1` and `web.2-server`, but not `web-admin` or `webapp`.
fn is_numbered(text: &str, name: &str) -> bool {
    let Some(rest) = text.strip_prefix(name) else {
        return false;
    };
    let is_digit = |letter: char| letter.is_ascii_digit();
    let number = rest
        .strip_prefix(SEPARATORS)
        .unwrap_or(if name.ends_with(is_digit) { "" } else { rest });
    let after = number.trim_start_matches(is_digit);
    rest.is_empty()
        || after.len() < number.len() && (after.is_empty() || after.starts_with(SEPARATORS))
}

struct Selection {
    name: String,
    framework: Option<String>,
    /// No task has the name itself, so it counts as a prefix.
    is_prefix: bool,
}

impl Selection {
    fn has(&self, task: &Task) -> bool {
        if self.name.is_empty() {
            return false;
        }
        let matches = |text: &String| {
            if self.is_prefix {
                text.starts_with(&self.name)
            } else {
                is_numbered(text, &self.name)
            }
        };
        self.framework
            .as_ref()
            .is_none_or(|id| *id == task.framework_id)
            && ([&task.name, &task.id].into_iter().any(matches) || task.service_name() == self.name)
    }
}

/// What the typed names mean, and the tasks that match now.
async fn select(
    cluster: &Cluster,
    name: &str,
    framework: Option<&str>,
) -> Result<(Selection, Vec<Task>), Failure> {
    let framework = match framework {
        Some(typed) => Some(names::find(&cluster.frameworks().await?, typed)?.id.clone()),
        None => None,
    };
    let mut tasks = cluster.tasks_like(name).await?;
    let mut selection = Selection {
        name: name.to_owned(),
        framework,
        is_prefix: false,
    };
    selection.is_prefix = !tasks.iter().any(|task| selection.has(task));
    if !tasks.iter().any(|task| selection.has(task)) {
        tasks = cluster.master.tasks(None).await?;
        tasks.extend(crate::mesos::cluster::forgotten::search(cluster, name).await?);
    }
    let hint = stout::names::hint(name, tasks.iter().map(Task::name));
    tasks.retain(|task| selection.has(task));
    if tasks.is_empty() {
        let limit = crate::mesos::cluster::forgotten::LIMIT;
        return Err(Kind::NotFound.because(format!("No task matches '{name}'{hint}{limit}")));
    }
    Ok((selection, tasks))
}

/// Adds a hint at `--all` if `name` failed because it matches several tasks.
pub async fn suggest_all(cluster: &Cluster, name: &str, failure: Failure) -> Failure {
    if failure.kind != Kind::NotFound {
        return failure;
    }
    let selection = Selection {
        name: name.to_owned(),
        framework: None,
        is_prefix: true,
    };
    let tasks = cluster.tasks_like(name).await.unwrap_or_default();
    if tasks.iter().filter(|task| selection.has(task)).count() < 2 {
        return failure;
    }
    failure
        .kind
        .because(format!("{failure}\nAdd --all to print all replicas."))
}

/// One run of a task. Frameworks reuse IDs.
type Run = (String, String, Option<String>);

fn run_of(task: &Task) -> Run {
    (
        task.framework_id.clone(),
        task.id.clone(),
        task.container_id().map(|id| id.value.clone()),
    )
}

/// Prints the replicas that have not ended. If there are none, it prints the latest run of each
/// that has, the oldest first.
pub async fn logs(
    cluster: Cluster,
    name: &str,
    framework: Option<&str>,
    source: Source,
) -> Result<(), Failure> {
    let (selection, mut tasks) = select(&cluster, name, framework).await?;
    let current = tasks.iter().filter(|task| task.is_current()).count();
    if source.extent.follow && current > MOST_FOLLOWED {
        let remedy = "Use a longer name or --framework, or leave out --follow";
        return Err(Failure::new(format!(
            "'{name}' matches {current} tasks; at most {MOST_FOLLOWED} can be followed. {remedy}"
        )));
    }
    if source.extent.follow && current > 0 {
        return LocalSet::new()
            .run_until(follow(cluster, &selection, tasks, source))
            .await;
    }
    let mut seen = HashSet::new();
    tasks.reverse();
    tasks.retain(|task| {
        task.is_current()
            || current == 0 && seen.insert((task.framework_id.clone(), task.id.clone()))
    });
    tasks.sort_by(|a, b| (a.id.len(), &a.id).cmp(&(b.id.len(), &b.id)));
    if current == 0 {
        tasks.sort_by(|a, b| a.started().total_cmp(&b.started()));
    }

    let mut failures = Failures::default();
    let mut is_empty = true;
    for task in &tasks {
        let mut lines = Lines::new(task, &tasks);
        let extent = Extent {
            follow: false,
            ..source.extent
        };
        let copied = copy(
            &cluster,
            task,
            &Source {
                extent,
                ..source.clone()
            },
            &mut lines,
            async || true,
        )
        .await;
        is_empty &= copied.is_ok() && !lines.has_input;
        failures.add(lines.finish(copied))?;
    }
    if let Some(task) = tasks.last().filter(|_| is_empty) {
        source.hint_at_stderr(&cluster, task).await;
    }
    failures.result()
}

/// Follows replicas as they appear, until all have ended.
async fn follow(
    cluster: Cluster,
    selection: &Selection,
    mut tasks: Vec<Task>,
    source: Source,
) -> Result<(), Failure> {
    let mut seen: HashSet<Run> = tasks
        .iter()
        .filter(|task| !task.is_current())
        .map(run_of)
        .collect();
    let ended = Rc::new(RefCell::new(HashSet::new()));
    let (mut cluster, mut extent, mut pause) = (Rc::new(cluster), source.extent, INTERVAL);
    let (mut followers, mut failures) = (JoinSet::new(), Failures::default());
    loop {
        *ended.borrow_mut() = tasks
            .iter()
            .filter(|task| !task.is_current())
            .map(run_of)
            .collect();
        // A task may have no sandbox until a status names its container.
        for task in tasks
            .iter()
            .filter(|task| task.container_id().is_some() || !task.is_current())
        {
            if followers.len() < MOST_FOLLOWED && seen.insert(run_of(task)) {
                let source = Source {
                    extent,
                    ..source.clone()
                };
                followers.spawn_local(follow_one(
                    cluster.clone(),
                    task.clone(),
                    source,
                    Lines::new(task, &tasks),
                    ended.clone(),
                ));
            }
        }
        // Replicas that start later are printed from their first line.
        extent.tail = None;
        let next = tokio::time::Instant::now() + pause;
        while let Ok(Some(done)) = tokio::time::timeout_at(next, followers.join_next()).await {
            failures.add(done.map_err(|error| Failure::new(error.to_string()))?)?;
        }
        tokio::time::sleep_until(next).await;
        let began = Instant::now();
        tasks = list(&mut cluster, &selection.name).await?;
        tasks.retain(|task| selection.has(task));
        pause = watch::pause_after(began.elapsed());
        let is_awaited = |task: &Task| task.is_current() || !seen.contains(&run_of(task));
        if followers.is_empty() && !tasks.iter().any(is_awaited) {
            return failures.result();
        }
    }
}

/// At least the tasks that this name means. Outlasts a change of leader.
async fn list(cluster: &mut Rc<Cluster>, name: &str) -> Result<Vec<Task>, Failure> {
    loop {
        match cluster.tasks_like(name).await {
            Ok(tasks) => return Ok(tasks),
            Err(failure) => Rc::make_mut(cluster).recover(failure).await?,
        }
    }
}

/// A file that does not exist yet, or an agent that is away, is waited for while the task has not ended.
async fn follow_one(
    cluster: Rc<Cluster>,
    task: Task,
    source: Source,
    mut lines: Lines,
    ended: Rc<RefCell<HashSet<Run>>>,
) -> Result<(), Failure> {
    let run = run_of(&task);
    let has_ended = || ended.borrow().contains(&run);
    let mut said = false;
    loop {
        let is_last = has_ended();
        match copy(&cluster, &task, &source, &mut lines, async || has_ended()).await {
            Err(failure)
                if !is_last
                    && !lines.has_input
                    && matches!(failure.kind, Kind::NotFound | Kind::Unreachable) =>
            {
                if !std::mem::replace(&mut said, true) {
                    note(&format!("{}{}", lines.prefix, failure.and("Retrying")));
                }
                tokio::time::sleep(INTERVAL).await;
            }
            copied => return lines.finish(copied),
        }
    }
}

async fn copy(
    cluster: &Cluster,
    task: &Task,
    source: &Source,
    lines: &mut Lines,
    ended: impl AsyncFnMut() -> bool,
) -> Result<(), Failure> {
    source
        .copy(cluster, task, ended, &mut |bytes| print(&lines.add(bytes)))
        .await
}

/// A replica that cannot be read does not stop the others, but sets the exit status.
#[derive(Default)]
struct Failures(Vec<Kind>);

impl Failures {
    fn add(&mut self, copied: Result<(), Failure>) -> Result<(), Failure> {
        match copied {
            Err(failure) if failure.kind != Kind::OutputClosed => {
                note(&failure.to_string());
                self.0.push(failure.kind);
                Ok(())
            }
            copied => copied,
        }
    }

    fn result(&self) -> Result<(), Failure> {
        let text = format!("{} could not be read", counted(self.0.len(), "task"));
        self.0
            .first()
            .map_or(Ok(()), |kind| Err(kind.because(text)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_has_the_name_alone_or_with_a_number() {
        for text in ["web", "web1", "web-12", "web.0", "web 3", "web-0-server"] {
            assert!(is_numbered(text, "web"), "{text}");
        }
        for text in ["we", "webapp", "web-admin", "web-", "web-2fa", "my-web-1"] {
            assert!(!is_numbered(text, "web"), "{text}");
        }
        assert!(!is_numbered("web-10", "web-1"));
    }
}
