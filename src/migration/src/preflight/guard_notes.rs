//! What the guards would change for the running containers at their next launch.
//!
//! The containerizer has the rules. Only Mesos containers store what they were launched with.

use std::collections::{BTreeMap, BTreeSet};

use agent::flags::AgentFlags;
use cli::mesos::output::escaped;
use containerizer::{Config, checkpoint, paths};
use proto::mesos::slave::{ContainerClass, ContainerConfig};

use super::Report;

/// How many containers a warning names.
const MOST_NAMED: usize = 5;

pub fn check(flags: &AgentFlags, agent: &Config, report: &Report) {
    // The notes name only the guards that are on in this process.
    let disabled = flags.security.disabled_guards.as_deref();
    for guard in guards::parse(disabled.unwrap_or_default()).unwrap_or_default() {
        guard.disable();
    }

    let mut containers: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut unread = 0;
    for id in paths::list(&agent.runtime_dir) {
        let directory = paths::container(&agent.runtime_dir, &id);
        let Ok(stored) = checkpoint::read_message(&directory.join(paths::CONFIG)) else {
            unread += 1;
            continue;
        };

        // A check or a session is not launched again.
        let is_launch =
            |config: &ContainerConfig| config.container_class() != ContainerClass::Debug;
        if let Some(config) = stored.filter(is_launch) {
            for note in containerizer::guard_notes(agent, &config) {
                let names = containers.entry(note).or_default();
                names.insert(name(&id, &config));
            }
        }
    }

    for (note, names) in containers {
        report.warn(escaped(&format!(
            "at the next launch of {}: {note}",
            list(&names)
        )));
    }
    if unread > 0 {
        report.not_checked(format!(
            "the guards for {unread} container(s), whose files in --runtime_dir cannot be read"
        ));
    }
}

pub(super) fn name(id: &str, config: &ContainerConfig) -> String {
    match (&config.task_info, &config.executor_info) {
        (Some(task), _) => format!("task '{}'", task.task_id.value),
        (None, Some(executor)) if !id.contains('.') => {
            format!("executor '{}'", executor.executor_id.value)
        }
        _ => format!("container {id}"),
    }
}

pub(super) fn list(names: &BTreeSet<String>) -> String {
    let first: Vec<&str> = names.iter().take(MOST_NAMED).map(String::as_str).collect();
    match names.len() - first.len() {
        0 => first.join(", "),
        others => format!("{} and {others} more", first.join(", ")),
    }
}
