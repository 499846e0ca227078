//! What somebody probably meant by a command that does not exist.

use clap::Command;

/// Words that other tools use.
const SYNONYMS: [(&[&str], &str); 7] = [
    (&["version"], "--version"),
    (&["ls", "get", "jobs", "pods"], "task list"),
    (&["node", "nodes", "slaves", "hosts"], "agent list"),
    (&["describe", "inspect"], "task show"),
    (&["stop", "rm", "delete"], "task kill"),
    (&["status", "health", "info"], "doctor"),
    (&["start", "launch", "submit", "deploy"], "run"),
];
const MOST_SUGGESTIONS: usize = 3;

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
    if let Some((_, command)) = SYNONYMS.iter().find(|(words, _)| words.contains(&typed)) {
        return vec![(*command).to_owned()];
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
