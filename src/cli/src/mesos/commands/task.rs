//! `mesos task`: its commands, and lists of tasks.

mod health_check;
pub(super) mod history;
mod kill;
mod replicas;
mod session;

use std::fmt::Display;

use crate::mesos::Failure;
use crate::mesos::client::Scope;
use crate::mesos::cluster::launch_phase;
use crate::mesos::cluster::names::{self, Named as _};
use crate::mesos::cluster::{Cluster, Snapshot};
use crate::mesos::files::sandbox;
use crate::mesos::files::task_output::{Source, Streams};
use crate::mesos::files::{Extent, Route};
use crate::mesos::model::{LaunchPhase, Task, TaskState, name_or};
use crate::mesos::output::table::Table;
use crate::mesos::output::time;
use crate::mesos::output::watch::Watch;
use crate::mesos::output::{counted, escaped};
use crate::mesos::settings::options::Options;

#[derive(clap::Subcommand)]
pub enum Command {
    /// List the running tasks
    #[command(after_help = "Example: mesos task list --state failed --agent node7")]
    #[command(infer_long_args = true)]
    List(Filter),
    /// Show where a task ran, how long its launch took, its states, and why it ended
    #[command(after_help = "Example: mesos task show web-1")]
    Show {
        #[command(flatten)]
        which: Which,
        #[command(flatten)]
        route: Route,
    },
    /// Print a task's output; --follow stops when the task ends
    #[command(after_help = "Example: mesos task logs web-1 --stderr -n 50 -f")]
    Logs {
        #[command(flatten)]
        which: Which,
        /// File in the sandbox [default: stdout, and on a terminal also stderr]
        file: Option<String>,
        /// Print the file stderr
        #[arg(long, conflicts_with = "file")]
        stderr: bool,
        /// Print all replicas: tasks of the service TASK, or named TASK with a number
        #[arg(short, long)]
        all: bool,
        #[command(flatten)]
        extent: Extent,
        #[command(flatten)]
        route: Route,
    },
    /// Kill tasks; their frameworks see TASK_KILLED and may launch them again
    #[command(after_help = "Example: mesos task kill web-1 --grace-period 10s --wait")]
    Kill(kill::Kill),
    /// List a directory of a task's sandbox, or print a file
    #[command(after_help = "Example: mesos task files web-1 conf/app.ini")]
    Files {
        #[command(flatten)]
        which: Which,
        /// Path within the sandbox
        path: Option<String>,
        #[command(flatten)]
        route: Route,
    },
    /// Run a command in a task's container, and exit with its status
    #[command(after_help = "Example: mesos task exec -it web-1 sh")]
    #[command(infer_long_args = true)]
    Exec {
        /// Forward standard input
        #[arg(short, long)]
        interactive: bool,
        /// Give the command a terminal
        #[arg(short, long)]
        tty: bool,
        /// Look only among this framework's tasks
        #[arg(long)]
        framework: Option<String>,
        /// The task, then the command with its arguments
        #[arg(required = true, num_args = 2.., trailing_var_arg = true)]
        #[arg(value_names = ["TASK", "COMMAND"])]
        words: Vec<String>,
    },
    /// Attach to a task's terminal; Ctrl-p Ctrl-q detaches
    #[command(after_help = "Example: mesos task attach web-1")]
    #[command(infer_long_args = true)]
    Attach {
        #[command(flatten)]
        which: Which,
        /// Show output without sending input
        #[arg(short, long)]
        no_stdin: bool,
    },
}

#[derive(clap::Args)]
pub struct Which {
    /// ID, name, or a unique prefix of either
    task: String,
    /// Look only among this framework's tasks
    #[arg(long)]
    framework: Option<String>,
}

#[derive(clap::Args)]
pub struct Filter {
    /// Only tasks with this text in their ID or name
    text: Option<String>,
    /// Include completed and unreachable tasks
    #[arg(short, long)]
    all: bool,
    /// Tasks in these states, such as failed,lost
    #[arg(long, value_delimiter = ',', value_parser = state)]
    state: Vec<TaskState>,
    /// Only tasks of this framework
    #[arg(long)]
    framework: Option<String>,
    /// Only tasks on this agent
    #[arg(long)]
    agent: Option<String>,
    #[command(flatten)]
    watch: Watch,
}

fn state(text: &str) -> Result<TaskState, &'static str> {
    let name = format!("TASK_{}", text.to_uppercase().trim_start_matches("TASK_"));
    match name.into() {
        TaskState::Other(_) => Err("expected a task state such as running, failed or killed"),
        known => Ok(known),
    }
}

impl Command {
    /// Returns the exit status.
    pub async fn run(self, options: &Options) -> Result<u8, Failure> {
        let cluster = &Cluster::find(options).await?;
        let find = async |which: Which| cluster.task(&which.task, which.framework.as_deref()).await;
        match self {
            Self::List(filter) => {
                filter
                    .watch
                    .print(cluster, async |cluster| list(cluster, &filter).await)
                    .await?
            }
            Self::Show { which, route } => {
                history::show(cluster, find(which).await?, route).await?
            }
            Self::Kill(kill) => kill.run(cluster.clone()).await?,
            Self::Logs {
                which,
                file,
                stderr,
                all,
                extent,
                route,
            } => {
                let file = if stderr {
                    Some("stderr".to_owned())
                } else {
                    file
                };
                let source = Source {
                    streams: Streams::new(file),
                    extent,
                    route,
                };
                logs(cluster, &which, all, source).await?;
            }
            Self::Files { which, path, route } => {
                sandbox::files(
                    cluster,
                    &find(which).await?,
                    &path.unwrap_or_default(),
                    route,
                )
                .await?
            }
            Self::Exec {
                interactive,
                tty,
                framework,
                words,
            } => {
                return session::exec(cluster, &words, framework.as_deref(), interactive, tty)
                    .await;
            }
            Self::Attach { which, no_stdin } => {
                return session::attach(
                    cluster,
                    &which.task,
                    which.framework.as_deref(),
                    !no_stdin,
                )
                .await;
            }
        }
        Ok(0)
    }
}

async fn logs(cluster: &Cluster, which: &Which, all: bool, source: Source) -> Result<(), Failure> {
    let framework = which.framework.as_deref();
    if all {
        return replicas::logs(cluster.clone(), &which.task, framework, source).await;
    }
    match cluster.task(&which.task, framework).await {
        Ok(task) => sandbox::logs(cluster, &task, &source).await,
        Err(failure) => Err(replicas::suggest_all(cluster, &which.task, failure).await),
    }
}

/// The error for a command that needs one running task, if the typed name is that of a service.
pub async fn choose_replica(
    cluster: &Cluster,
    typed: &str,
    framework: Option<&str>,
) -> Option<Failure> {
    let Snapshot {
        frameworks,
        mut tasks,
        ..
    } = cluster.snapshot_of(Scope::containing(typed)).await.ok()?;
    tasks.retain(|task| {
        task.state == TaskState::Running && (task.name == typed || task.service == typed)
    });
    if let Some(typed) = framework {
        let framework = names::find(&frameworks, typed).ok()?;
        tasks.retain(|task| task.framework_id == framework.id);
    }

    // An ID that several frameworks use needs --framework instead.
    if tasks.len() < 2 || tasks.iter().any(|task| task.id == typed) {
        return None;
    }

    let mut lines = vec![format!(
        "'{typed}' has {}. Run the command again with one of these IDs instead of '{typed}':",
        counted(tasks.len(), "running task")
    )];
    for task in tasks.iter().take(names::LISTED) {
        lines.push(escaped(&format!("  {}  on {}", task.id, task.hostname)));
    }
    if tasks.len() > names::LISTED {
        lines.push("  ...".to_owned());
    }
    Some(Failure::new(lines.join("\n")))
}

async fn list(cluster: &Cluster, filter: &Filter) -> Result<String, Failure> {
    let piped = cluster.format.is_piped_table();
    let agent = match &filter.agent {
        Some(typed) => Some(cluster.find_agent(typed).await?.id),
        None => None,
    };
    let framework = match &filter.framework {
        Some(typed) => Some(names::find(&cluster.frameworks().await?, typed)?.id.clone()),
        None => None,
    };
    let scope = Scope {
        agent: agent.as_deref(),
        framework: framework.as_deref(),
        ..Scope::default()
    };
    let Snapshot {
        agents, mut tasks, ..
    } = if piped {
        Snapshot {
            agents: Vec::new(),
            frameworks: Vec::new(),
            tasks: cluster.master.tasks_in(scope).await?,
        }
    } else {
        cluster.snapshot_of(scope).await?
    };
    let is_whole = scope == Scope::default();
    let none_at_all =
        piped && tasks.is_empty() && (is_whole || !cluster.master.has_tasks().await?);
    if let Some(id) = &agent {
        tasks.retain(|task| task.slave_id == *id);
    }
    if let Some(id) = &framework {
        tasks.retain(|task| task.framework_id == *id);
    }
    if let Some(text) = &filter.text {
        tasks.retain(|task| task.id.contains(text) || task.name.contains(text));
    }
    if !filter.state.is_empty() {
        tasks.retain(|task| filter.state.contains(&task.state));
    } else if !filter.all {
        tasks.retain(|task| {
            if piped {
                last_status(task) == TaskState::Running.as_str()
            } else {
                task.is_current()
            }
        });
    }
    if !piped {
        launch_phase::add(cluster, &agents, &mut tasks).await;
        return cluster.format.text(&tasks, &table(&tasks));
    }
    if none_at_all {
        return Ok("There are no tasks running in the cluster.\n".to_owned());
    }
    let mut table = Table::new(&["ID", "State", "Framework ID", "Executor ID"], &[]);
    for task in &tasks {
        table.row(&[
            &task.id,
            &last_status(task),
            &task.framework_id,
            &task.executor_id,
        ]);
    }
    table.text(cluster.format)
}

fn last_status(task: &Task) -> &str {
    task.statuses
        .last()
        .map_or("UNKNOWN", |status| status.state.as_str())
}

/// Has the column Phase only if a task has one.
pub fn table<'a>(tasks: impl IntoIterator<Item = &'a Task>) -> Table {
    let tasks = Vec::from_iter(tasks);
    let has_phase = tasks.iter().any(|task| task.launch_phase.is_some());
    let mut usual = vec!["ID", "State", "Health", "Age", "Framework", "Agent"];
    usual.extend(has_phase.then_some("Phase"));
    let mut table = Table::new(
        &usual,
        &["Name", "Role", "Resources", "Framework ID", "Agent ID"],
    );
    for task in tasks {
        let phase = task.launch_phase.as_ref();
        let age = phase.and_then(|phase| phase.age);
        let description = phase.map_or("", LaunchPhase::description);
        let usual: [&dyn Display; 7] = [
            &task.id,
            &task.state,
            &task.health(),
            &age.map_or_else(|| time::age(task.started()), time::span),
            &name_or(&task.framework_name, &task.framework_id),
            &name_or(&task.hostname, &task.slave_id),
            &description,
        ];
        let wide: [&dyn Display; 5] = [
            &task.name,
            &task.role,
            &task.resources.nonzero(),
            &task.framework_id,
            &task.slave_id,
        ];
        table.row(&[&usual[..usual.len() - usize::from(!has_phase)], &wide].concat());
    }
    table
}
