//! What somebody probably meant by a command or an option that does not exist.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue};

/// Words that other tools use.
const SYNONYMS: [(&[&str], &str); 9] = [
    (&["version"], "--version"),
    (&["ls", "get", "jobs", "pods"], "task list"),
    (&["node", "nodes", "slaves", "hosts"], "agent list"),
    (&["describe", "inspect"], "task show"),
    (&["stop", "rm", "delete"], "task kill"),
    (&["stop", "rm", "delete"], "framework teardown"),
    (&["status", "health", "info"], "doctor"),
    (&["stats", "usage"], "top"),
    (&["start", "launch", "submit", "deploy"], "run"),
];
const MOST_SUGGESTIONS: usize = 3;

/// Habits from Docker and Kubernetes: our command, the words that it lacks, and what to do instead.
const HABITS: [(&str, &[&str], &str); 12] = [
    (
        "run",
        &["-P", "--publish-all", "--expose"],
        "name each port with --publish",
    ),
    (
        "run",
        &["-i", "-t", "--interactive", "--tty"],
        "a task has no input; start it, then use 'mesos task exec -it TASK sh'",
    ),
    (
        "run",
        &["-d", "--detach", "--restart"],
        "with --name and --replicas, tasks are restarted, and they outlive this command",
    ),
    (
        "run",
        &["--mount"],
        "use --volume NAME:PATH, or --volume /DIRECTORY:PATH[:ro]",
    ),
    (
        "run",
        &["--rm"],
        "leave it out; the agent removes a container when its task ends",
    ),
    ("run", &["-m", "--memory"], "use --mem"),
    (
        "service",
        &["scale", "update"],
        "for a service of a file, edit the file and use 'mesos service reload'. If a command line \
         of 'mesos run' started it, stop that command and repeat it with another --replicas, or \
         with --update and the new options",
    ),
    ("service", &["logs"], "use 'mesos task logs --all SERVICE'"),
    (
        "service",
        &["stop"],
        "set replicas = 0 in its file, and use 'mesos service reload'. If a command line of \
         'mesos run' started it, stop that command and repeat it with --replicas 0",
    ),
    (
        "service",
        &["restart"],
        "change a label in its file, such as label.restart = \"2\", and use \
         'mesos service reload'. To replace one replica, use 'mesos task kill TASK'",
    ),
    (
        "service",
        &["apply", "create", "deploy", "start"],
        "edit the service files, and use 'mesos service reload'. If no process runs them yet, use \
         'mesos run --file PATH'",
    ),
    (
        "service",
        &["rm", "delete"],
        "if 'mesos run' started the service, use 'mesos framework teardown NAME'. Remove a \
         service of a file from that file too",
    ),
];

/// Replaces the parser's general tips if the error comes from such a habit.
pub fn add_tip(error: &mut clap::Error, words: &[OsString]) {
    let unknown = error
        .get(ContextKind::InvalidArg)
        .or(error.get(ContextKind::InvalidSubcommand));
    let Some(ContextValue::String(unknown)) = unknown else {
        return;
    };
    let habit = HABITS.iter().find(|(command, lacking, _)| {
        words.iter().any(|word| word == command) && lacking.contains(&unknown.as_str())
    });
    if let Some((.., tip)) = habit {
        error.remove(ContextKind::SuggestedArg);
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![(*tip).into()]),
        );
    }
}

/// The end of the sentence about the unknown command.
pub fn hint(program: &Command, typed: &str) -> String {
    let commands = candidates(program, &typed.to_lowercase());
    if commands.is_empty() {
        return "; 'mesos --help' lists the commands".to_owned();
    }
    let quoted: Vec<String> = commands
        .iter()
        .take(MOST_SUGGESTIONS)
        .map(|command| format!("'mesos {command}'"))
        .collect();
    format!("; did you mean {}?", quoted.join(" or "))
}

fn candidates(program: &Command, typed: &str) -> Vec<String> {
    let synonyms = SYNONYMS.iter().filter(|(words, _)| words.contains(&typed));
    let commands: Vec<String> = synonyms.map(|(_, command)| (*command).to_owned()).collect();
    if !commands.is_empty() {
        return commands;
    }
    let groups = || program.get_subcommands();
    let all = groups().chain(groups().flat_map(Command::get_subcommands));
    let Some(name) = stout::names::similar(typed, all.map(Command::get_name)) else {
        return Vec::new();
    };
    if program.find_subcommand(name).is_some() {
        return vec![name.to_owned()];
    }
    let owners = groups().filter(|group| group.find_subcommand(name).is_some());
    owners
        .map(|group| format!("{} {name}", group.get_name()))
        .collect()
}
