//! The program `mesos`: inspects and operates a running cluster, and is the way to every `mesos-...` program.
//!
//! Under the name `mesos-ps`, `mesos-cat`, `mesos-tail`, `mesos-scp` or `mesos-resolve` (links to it) it does what the name says.
//!
//! [`commands`] declares the top level; each group of commands has a module with its declarations and its work. They share:
//! [`settings`] (which cluster is meant), [`client`] (HTTP), [`cluster`] and [`model`] (what the master lists), [`cluster::names`] (what a
//! typed name means), [`output::plan`] (previews and questions), [`table`] and [`output`], [`Kind`] (exit statuses).
//!
//! To add a command, add a variant with an example to its group's enum: help, completions and manual pages follow.
//!
//! Upstream: `src/cli/mesos.cpp`, `src/cli/mesos-{ps,cat,tail,scp}`, `src/cli/resolve.cpp`, `src/python/cli_new`.

pub mod canary;
pub mod cluster;
pub(crate) mod commands;
mod completion;
mod files;
mod manual;
pub mod output;
mod passwords;
mod programs;
mod proxy;
mod run;
pub mod settings;
mod suggestions;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{CommandFactory as _, Parser as _};

pub use ::client::{self, Failure, Kind, model};
pub use commands::{migrate, plugin};
pub use output::{table, time};
pub use settings::options;
use commands::Arguments;

/// Runs the program.
pub fn main() -> ExitCode {
    let mut arguments: Vec<OsString> = std::env::args_os().collect();
    let name = arguments
        .first()
        .map(Path::new)
        .and_then(Path::file_name)
        .map(|name| name.to_string_lossy().into_owned());
    // Called by the name of one of its commands.
    if let Some(command) = name.as_deref().and_then(|name| name.strip_prefix("mesos-")) {
        arguments.insert(1, command.into());
    }
    exit_code(run(&arguments))
}

fn exit_code(result: Result<u8, Failure>) -> ExitCode {
    ExitCode::from(result.unwrap_or_else(|failure| {
        if failure.kind != Kind::OutputClosed {
            output::note(&format!("Error: {}", passwords::hidden_in(&failure)));
        }
        failure.kind as u8
    }))
}

fn run(arguments: &[OsString]) -> Result<u8, Failure> {
    let words = arguments.get(1..).unwrap_or_default();
    if words.first().is_some_and(|word| word == "__autocomplete__") {
        return manual::autocomplete(&words[1..]).map(|()| 0);
    }
    if words.first().is_some_and(|word| word == completion::NAMES) {
        return asynchronously(completion::print_names(&words[1..])).map(|()| 0);
    }
    programs::hand_over(&Arguments::command(), words)?;
    let Arguments { options, command } = match Arguments::try_parse_from(arguments) {
        Ok(parsed) => parsed,
        Err(mut usage) => {
            suggestions::add_tip(&mut usage, words);
            passwords::print_usage(&usage)?;
            if usage.kind() == ErrorKind::DisplayVersion {
                logging::version::name_build();
            }
            if usage.kind() == ErrorKind::DisplayHelp && words.len() == 1 {
                programs::list(&Arguments::command())?;
            }
            if usage.use_stderr() && names_doctor(words) {
                return Ok(commands::doctor::UNKNOWN);
            }
            return Ok(usage.use_stderr().into());
        }
    };
    let is_upstreams = command.is_upstreams();
    asynchronously(command.run(&options)).map_err(|failure| {
        if is_upstreams && failure.kind != Kind::OutputClosed {
            Failure::new(failure.to_string())
        } else {
            failure
        }
    })
}

/// Whether the first command among the words is `doctor`, whose exit status 1 means "warnings" to a monitor.
fn names_doctor(words: &[OsString]) -> bool {
    let program = Arguments::command();
    let first = words.iter().find_map(|word| program.find_subcommand(word));
    first.is_some_and(|command| command.get_name() == "doctor")
}

fn asynchronously<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let result = runtime.block_on(work);
    // Not waiting for a thread that reads the terminal.
    runtime.shutdown_background();
    result
}
