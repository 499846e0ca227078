//! Names the tasks that a restart of the agent would end. The rule is in [`crate::restart`].
//!
//! Tasks without `checkpoint` leave nothing on disk, so the running agent is asked. Executors that it does not show, because
//! of authentication or ACLs, are found among the processes.

mod pid_namespace;

use std::collections::BTreeMap;
use std::path::Path;

use agent::flags::AgentFlags;
use cli::mesos::output::escaped;
use client::model::{AgentReport, Executor, Task, TaskState};
use daemon::forks::Daemon;
use serde::Serialize;

use super::executors::{self, Key};
use super::{Report, peers};
use crate::restart::{self, Cause, Facts};

/// A task in the JSON output.
#[derive(Debug, Serialize)]
pub struct Ending {
    /// `None` if only the executor is known.
    task_id: Option<String>,
    executor_id: String,
    framework_id: String,
    framework_name: Option<String>,
    cause: &'static str,
}

struct Candidate {
    key: Key,
    task_id: Option<String>,
    framework_name: Option<String>,
    facts: Facts,
}

fn is_set(state: &AgentReport, flag: &str) -> Option<bool> {
    state.flags.get(flag).map(|value| value == "true")
}

fn may_hide_tasks(state: &AgentReport) -> bool {
    state.flags.contains_key("acls")
        || state
            .flags
            .get("authorizer")
            .is_none_or(|name| name != "local")
}

fn candidates(state: &AgentReport, flags: &AgentFlags) -> Vec<Candidate> {
    let mut candidates = Vec::new();
    for framework in &state.frameworks {
        for executor in &framework.executors {
            candidates.extend(
                executor
                    .tasks
                    .iter()
                    .chain(&executor.queued_tasks)
                    .map(|task| Candidate {
                        key: (framework.id.clone(), executor.id.clone()),
                        task_id: Some(task.id.clone()),
                        framework_name: Some(framework.name.clone()),
                        facts: Facts {
                            lacks_checkpoint: !framework.checkpoint,
                            ..facts(state, executor, task, flags)
                        },
                    }),
            );
        }
    }
    candidates
}

fn facts(state: &AgentReport, executor: &Executor, task: &Task, flags: &AgentFlags) -> Facts {
    let is_pod = executor.r#type.as_deref() == Some("DEFAULT");
    // The containerizer and the API of a custom executor are not shown.
    let containerizer = match task.executor_id.is_empty() {
        true if task.container_type().as_deref() == Some("DOCKER") => Some("docker"),
        is_command => (is_command || is_pod).then_some("mesos"),
    };
    let is_enabled = |name: &&str| {
        flags
            .containerizer
            .containerizers
            .split(',')
            .any(|enabled| enabled == *name)
    };
    let uses_http = is_pod
        || containerizer == Some("mesos") && is_set(state, "http_command_executor") == Some(true);
    let starts_authenticating = flags.security.authenticate_http_executors
        && is_set(state, "authenticate_http_executors") == Some(false)
        && !["jwt_secret_key", "executor_secret_key"]
            .iter()
            .any(|key| state.flags.contains_key(*key));
    Facts {
        is_staging: task.state == TaskState::Staging,
        recovery_timeout: state
            .flags
            .get("recovery_timeout")
            .and_then(|text| restart::parse_timeout(text)),
        missing_containerizer: containerizer.filter(|name| !is_enabled(name)),
        lacks_token: uses_http && starts_authenticating,
        ..Facts::default()
    }
}

/// The ID of the agent that `work_dir` holds. The error is a directory that cannot be read.
fn checkpointed_id(work_dir: &str) -> std::io::Result<Option<String>> {
    match std::fs::read_link(Path::new(work_dir).join("meta/slaves/latest")) {
        Ok(path) => Ok(path
            .file_name()
            .map(|name| name.to_string_lossy().into_owned())),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// `flags` are those of the new agent. `running` is the address of the agent that it replaces, if that answers.
pub async fn check(flags: &AgentFlags, running: Option<&str>, report: &mut Report) {
    pid_namespace::check(flags, report).await;

    let state = match running {
        Some(address) => peers::ask(peers::server(Daemon::Agent, address).agent_report()).await,
        None => None,
    };
    let checkpointed = checkpointed_id(&flags.directories.work_dir);
    let running_id = state.as_ref().map(|state| state.id.clone());
    let is_outside_work_dir =
        running_id.is_some() && checkpointed.as_ref().is_ok_and(|id| *id != running_id);
    let agent_id = running_id.or(checkpointed.ok().flatten());
    let processes = agent_id.map(|id| executors::find(&id)).unwrap_or_default();
    let mut candidates = state
        .as_ref()
        .map(|state| candidates(state, flags))
        .unwrap_or_default();
    let is_complete = state.as_ref().is_some_and(|state| !may_hide_tasks(state));
    if !is_complete {
        add_unlisted(&mut candidates, &processes);
    }
    for Candidate { key, facts, .. } in &mut candidates {
        facts.is_outside_work_dir = is_outside_work_dir;
        facts.cleans_up = flags.executors.recover == "cleanup";
        if let Some(process) = processes.get(key) {
            facts.recovery_timeout = process
                .recovery_timeout
                .as_deref()
                .and_then(restart::parse_timeout);
            facts.is_in_agents_container = process.is_in_agents_container;
            facts.killing_unit.clone_from(&process.killing_unit);
        }
    }
    if running.is_some() && !is_complete && !nix::unistd::geteuid().is_root() {
        report.warn("not checked: whether a restart ends tasks of other users. The agent may hide them: run this check as root");
    }
    tell(candidates, report);
}

fn add_unlisted(candidates: &mut Vec<Candidate>, processes: &BTreeMap<Key, executors::Executor>) {
    let mut unlisted: BTreeMap<_, _> = processes.iter().collect();
    for candidate in candidates.iter() {
        unlisted.remove(&candidate.key);
    }
    candidates.extend(unlisted.into_iter().map(|(key, process)| Candidate {
        key: key.clone(),
        task_id: None,
        framework_name: None,
        facts: Facts {
            lacks_checkpoint: !process.checkpoint,
            ..Facts::default()
        },
    }));
}

/// One line for each cause and framework.
fn tell(candidates: Vec<Candidate>, report: &mut Report) {
    let mut groups: BTreeMap<(Cause, String), Vec<String>> = BTreeMap::new();
    for Candidate {
        key: (framework_id, executor_id),
        task_id,
        framework_name,
        facts,
    } in candidates
    {
        let Some(cause) = restart::cause(&facts) else {
            continue;
        };
        let framework = framework_name
            .as_ref()
            .map_or(framework_id.clone(), |name| {
                format!("'{name}' ({framework_id})")
            });
        let name = task_id.as_ref().map_or_else(
            || format!("the tasks of executor '{executor_id}'"),
            |id| format!("task '{id}'"),
        );
        report.ending_tasks.push(Ending {
            task_id,
            executor_id,
            framework_id,
            framework_name,
            cause: cause.id(),
        });
        groups.entry((cause, framework)).or_default().push(name);
    }
    for ((cause, framework), names) in groups {
        let tasks = format!("{} of framework {framework}", names.join(", "));
        let text = escaped(&cause.describe(&tasks));
        if cause.is_problem() {
            report.problem(text);
        } else {
            report.warn(text);
        }
    }
}
