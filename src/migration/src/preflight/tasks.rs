//! Names the tasks that a restart of the agent would end. The rule is in [`crate::restart`].
//!
//! The running agent lists its tasks. What authentication or ACLs hide is taken from the
//! checkpoints. Tasks without `checkpoint` leave nothing on disk, so then only their executors are
//! found, among the processes.

pub(super) mod agent_id;
mod missing_state;
mod own_container;
mod pid_namespace;
mod tokens;

use std::collections::{BTreeMap, BTreeSet};

use agent::flags::AgentFlags;
use agent_core::recovered::RecoveredSlave;
use cli::mesos::output::escaped;
use client::model::{AgentReport, TaskState};
use daemon::forks::Daemon;
use proto::mesos::container_info::Type;
use serde::Serialize;

use self::tokens::Refusal;
use super::checkpoints::{self, Run};
use super::executors::{self, Executors, Key};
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

fn may_hide_tasks(state: &AgentReport) -> bool {
    state.flags.contains_key("acls")
        || state
            .flags
            .get("authorizer")
            .is_none_or(|name| name != "local")
}

/// The agent that is to be replaced.
pub struct Predecessor<'a> {
    /// Where it has answered, if it has.
    pub answered: Option<&'a str>,
    /// Where it listens on this machine, if it runs.
    pub local: &'a str,
    /// What the new agent's `--work_dir` holds.
    pub checkpoints: Option<&'a RecoveredSlave>,
}

/// `flags` are those of the new agent. Returns the running executors.
pub async fn check(flags: &AgentFlags, agent: Predecessor<'_>, report: &mut Report) -> Executors {
    pid_namespace::check(flags, report).await;

    let state = match agent.answered {
        Some(address) => peers::ask(peers::server(Daemon::Agent, address).agent_report()).await,
        None => None,
    };
    let pid = agent_id::listener(agent.local);
    own_container::check(flags, pid, state.as_ref(), report);

    let (agent_id, is_outside_work_dir) = identify(flags, &agent, state.as_ref(), report);
    let work_dir = &flags.directories.work_dir;
    let has_registered = state.as_ref().is_none_or(|state| !state.id.is_empty());
    let lacks_state = agent_id::in_work_dir(work_dir).is_ok_and(|id| id.is_none());
    if agent.answered.is_some() && has_registered && lacks_state {
        missing_state::tell(work_dir, state.as_ref(), report);
    }

    let processes = agent_id.map(|id| executors::find(&id)).unwrap_or_default();
    let own_checkpoints = agent.checkpoints.filter(|_| !is_outside_work_dir);
    let runs = own_checkpoints.map(checkpoints::runs).unwrap_or_default();

    let mut candidates = state.as_ref().map(listed).unwrap_or_default();
    if state.as_ref().is_none_or(may_hide_tasks) {
        add_checkpointed(&mut candidates, &runs, &processes);
        add_unlisted(&mut candidates, &runs, &processes);

        if agent.answered.is_some() && !nix::unistd::geteuid().is_root() {
            report.not_checked(
                "whether a restart ends tasks of other users. The agent may hide them: run this \
                 check as root",
            );
        }
    }

    for Candidate { facts, .. } in &mut candidates {
        facts.is_outside_work_dir = is_outside_work_dir;
        facts.cleans_up = flags.executors.recover == "cleanup";
    }
    add_executor_facts(&mut candidates, flags, &runs, &processes, report);
    tell_of_unseen(&runs, &processes, report);
    tell(candidates, report);
    processes
}

/// The ID under which the executors run, and whether the new `--work_dir` lacks that agent.
fn identify(
    flags: &AgentFlags,
    agent: &Predecessor<'_>,
    state: Option<&AgentReport>,
    report: &Report,
) -> (Option<String>, bool) {
    let running = state
        .map(|state| state.id.clone())
        .or_else(|| agent_id::of_listener(agent.local));
    let checkpointed = agent_id::in_work_dir(&flags.directories.work_dir);

    if running.is_none() && agent.answered.is_some() {
        report.not_checked(
            "whether --work_dir holds the running agent's checkpoints, because neither that agent \
             nor its process shows an ID",
        );
    }

    let is_outside = running.is_some() && checkpointed.as_ref().is_ok_and(|id| *id != running);
    (running.or(checkpointed.ok().flatten()), is_outside)
}

fn listed(state: &AgentReport) -> Vec<Candidate> {
    let timeout = state.flags.get("recovery_timeout");
    let recovery_timeout = timeout.and_then(|text| restart::parse_timeout(text));

    let mut candidates = Vec::new();
    for framework in &state.frameworks {
        for executor in &framework.executors {
            let tasks = executor.tasks.iter().chain(&executor.queued_tasks);
            candidates.extend(tasks.map(|task| Candidate {
                key: (framework.id.clone(), executor.id.clone()),
                task_id: Some(task.id.clone()),
                framework_name: Some(framework.name.clone()),
                facts: Facts {
                    lacks_checkpoint: !framework.checkpoint,
                    is_staging: task.state == TaskState::Staging,
                    recovery_timeout,
                    ..Facts::default()
                },
            }));
        }
    }
    candidates
}

fn add_checkpointed(candidates: &mut Vec<Candidate>, runs: &[Run<'_>], processes: &Executors) {
    let known: BTreeSet<(Key, Option<String>)> = candidates
        .iter()
        .map(|candidate| (candidate.key.clone(), candidate.task_id.clone()))
        .collect();

    // A restart cannot end the tasks of an executor that has already died.
    for run in runs.iter().filter(|run| processes.contains_key(&run.key)) {
        for task in run.tasks() {
            let task_id = Some(task.id.to_string());
            if known.contains(&(run.key.clone(), task_id.clone())) {
                continue;
            }

            candidates.push(Candidate {
                key: run.key.clone(),
                task_id,
                framework_name: run.framework_name(),
                facts: Facts {
                    is_staging: checkpoints::is_staging(task),
                    ..Facts::default()
                },
            });
        }
    }
}

/// Adds the executors that only their processes show.
fn add_unlisted(candidates: &mut Vec<Candidate>, runs: &[Run<'_>], processes: &Executors) {
    let mut unlisted: BTreeMap<_, _> = processes.iter().collect();
    let listed = candidates.iter().map(|candidate| &candidate.key);
    for key in listed.chain(runs.iter().map(|run| &run.key)) {
        unlisted.remove(key);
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

fn add_executor_facts(
    candidates: &mut [Candidate],
    flags: &AgentFlags,
    runs: &[Run<'_>],
    processes: &Executors,
    report: &mut Report,
) {
    let refusals = tokens::check(flags, runs, processes, report);
    let missing = missing_containerizers(flags, runs, report);

    for Candidate { key, facts, .. } in candidates {
        facts.missing_containerizer = missing.get(key).copied();
        facts.lacks_token = refusals.get(key) == Some(&Refusal::NoToken);
        facts.has_token_of_other_key = refusals.get(key) == Some(&Refusal::OtherKey);

        if let Some(process) = processes.get(key) {
            let timeout = process.recovery_timeout.as_deref();
            facts.recovery_timeout = timeout.and_then(restart::parse_timeout);
            facts.is_in_agents_container = process.is_in_agents_container;
            facts.killing_unit.clone_from(&process.killing_unit);
        }
    }
}

/// The executors whose containerizer the new flags lack, with its name.
fn missing_containerizers<'a>(
    flags: &AgentFlags,
    runs: &'a [Run<'_>],
    report: &Report,
) -> BTreeMap<&'a Key, &'static str> {
    let enabled: Vec<&str> = flags.containerizer.containerizers.split(',').collect();
    let default = flags.containerizer.default_container_info.as_ref();
    let defaults_to_docker = default.is_some_and(|info| info.r#type() == Type::Docker);

    let (mut missing, mut unknown) = (BTreeMap::new(), Vec::new());
    for run in runs {
        let Some(name) = run.containerizer().filter(|name| !enabled.contains(name)) else {
            continue;
        };
        if defaults_to_docker && run.has_default_container() {
            unknown.push(&run.key);
        } else {
            missing.insert(&run.key, name);
        }
    }

    if let Some(names) = executor_names(&unknown) {
        report.not_checked(format!(
            "whether {names} runs in Docker. If it was launched without this \
             --default_container_info, a restart without the containerizer 'mesos' ends it"
        ));
    }
    missing
}

/// Names the executors that have been started, and whose variables cannot be read.
fn tell_of_unseen(runs: &[Run<'_>], processes: &Executors, report: &Report) {
    let started = runs.iter().filter(|run| run.run.forked_pid.is_some());
    let keys = started.map(|run| &run.key);
    let unseen: Vec<&Key> = keys.filter(|key| !processes.contains_key(key)).collect();

    if let Some(names) = executor_names(&unseen) {
        report.not_checked(format!(
            "whether {names} can reconnect. Its process has ended, or hides its variables from \
             this user"
        ));
    }
}

/// The first, and the number of the others. `None` if there is none.
fn executor_names(keys: &[&Key]) -> Option<String> {
    let ((framework, executor), others) = keys.split_first()?;
    let first = escaped(&format!("executor '{executor}' of {framework}"));
    Some(match others.len() {
        0 => first,
        count => format!("{first} (and {count} more)"),
    })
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
