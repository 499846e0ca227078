//! Commands that are programs of their own: `mesos X` becomes `mesos-X`.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

use super::commands::{self, Arguments};
use super::output::say;
use super::settings::options::Options;
use super::{Failure, asynchronously, exit_code};

/// Replaces this process if the words are for another program.
pub fn hand_over(declared: &clap::Command, words: &[OsString]) -> Result<(), Failure> {
    let help = [OsString::from("--help")];
    let (name, rest) = match words {
        [first, name] if first == "help" => (name, &help[..]),
        [name, rest @ ..] => (name, rest),
        [] => return Ok(()),
    };
    if name == "help" || is_flag(name) {
        return Ok(());
    }
    if let Some(group) = declared.find_subcommand(name) {
        if !starts_daemon(group, rest) {
            return Ok(());
        }
        if rest == help {
            // The daemon's flags, where it is installed, and then the commands.
            let _ = program(name).args(rest).status();
            return Ok(());
        }
    }
    let error = program(name).args(rest).exec();
    let name = stout::secrets::uri(&name.to_string_lossy());
    if error.kind() != io::ErrorKind::NotFound {
        let cause = stout::strerror(&error);
        return Err(Failure::new(format!("Failed to execute '{name}': {cause}")));
    }
    let hint = match declared.find_subcommand(&*name) {
        Some(_) => format!("; mesos-{name} is not installed, see 'mesos {name} -h' for commands"),
        None => super::suggestions::hint(declared, &name),
    };
    Err(Failure::new(format!(
        "'{name}' is not a valid command (or cannot be found){hint}"
    )))
}

/// Replaces this process with `mesos-GROUP`, which parses the same command line.
pub fn run_group(group: &str) -> Failure {
    let words = std::env::args_os().skip(1);
    let error = program(group.as_ref()).arg0("mesos").args(words).exec();
    let cause = stout::strerror(&error);
    Failure::new(format!("Failed to execute 'mesos-{group}': {cause}"))
}

/// The `main` of `mesos-GROUP`. `own` picks the group's commands, and `run` returns the exit status.
pub fn main_of_group<C>(
    group: &str,
    own: impl FnOnce(commands::Command) -> Option<C>,
    run: impl AsyncFnOnce(C, &Options) -> Result<u8, Failure>,
) -> ExitCode {
    let mut arguments: Vec<OsString> = std::env::args_os().collect();
    // `mesos` passes its whole command line, including its own name.
    if arguments.first().is_some_and(|name| name != "mesos") {
        arguments.insert(1, group.into());
    }
    exit_code(match clap::Parser::try_parse_from(arguments) {
        Ok(Arguments { options, command }) => match own(command) {
            Some(command) => asynchronously(run(command, &options)),
            None => Err(Failure::new(format!(
                "This program has only the commands of 'mesos {group}'"
            ))),
        },
        Err(usage) => {
            let printed = super::passwords::print_usage(&usage);
            if usage.kind() == clap::error::ErrorKind::DisplayVersion {
                logging::version::name_build();
            }
            printed
                .map(|()| usage.use_stderr().into())
                .map_err(Failure::from)
        }
    })
}

fn is_flag(word: &OsStr) -> bool {
    word.as_encoded_bytes().starts_with(b"-")
}

/// `master` and `agent` are daemons when they get flags alone.
fn starts_daemon(group: &clap::Command, rest: &[OsString]) -> bool {
    ["master", "agent"].contains(&group.get_name())
        && rest
            .first()
            .is_none_or(|first| is_flag(first) && first != "-h")
        && !rest
            .iter()
            .any(|word| group.find_subcommand(word).is_some())
}

fn own_directory() -> Option<PathBuf> {
    Some(std::env::current_exe().ok()?.parent()?.to_owned())
}

/// The one beside this program, or else the one on the path.
fn program(name: &OsStr) -> Command {
    let mut program = OsString::from("mesos-");
    program.push(name);
    let beside = own_directory().map(|directory| directory.join(&program));
    Command::new(
        beside
            .filter(|beside| beside.exists())
            .unwrap_or_else(|| program.into()),
    )
}

/// Ends the help with the programs that are installed.
pub fn list(declared: &clap::Command) -> Result<(), Failure> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&path).chain(own_directory());
    let command = |entry: std::fs::DirEntry| {
        let name = entry
            .file_name()
            .to_str()?
            .strip_prefix("mesos-")?
            .to_owned();
        let file = entry.path().metadata().ok()?;
        let runs = file.is_file() && file.permissions().mode() & 0o111 != 0;
        (runs && declared.find_subcommand(&name).is_none()).then_some(name)
    };
    let names: BTreeSet<_> = directories
        .flat_map(std::fs::read_dir)
        .flatten()
        .flatten()
        .filter_map(command)
        .collect();
    if names.is_empty() {
        return Ok(());
    }
    say(&format!("Installed: {}", Vec::from_iter(names).join(", ")))
}
