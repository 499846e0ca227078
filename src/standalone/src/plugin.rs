//! The program `mesos-plugin`: tests a plug-in without a cluster, and writes the files of the contract.
//!
//! The daemons' own code starts the program, makes the calls and judges the responses. This module only supplies the
//! input ([`sample`]) and describes the results.
//!
//! | Module | Responsibility |
//! |---|---|
//! | [`test`] | The order of the phases |
//! | [`run`], [`journal`] | One process of the plug-in, and its calls |
//! | [`kinds`] | The calls of each kind, and what their responses mean |
//! | [`verdict`], [`report`] | Whether a method passed, and the output |
//! | [`machine`] | Agents on this machine, and what a test leaves behind |

mod journal;
mod kinds;
mod machine;
mod protos;
mod report;
mod run;
mod sample;
mod test;
mod verdict;

use std::process::ExitCode;

use cli::mesos::plugin::Command;

/// Runs the program.
pub fn main() -> ExitCode {
    cli::mesos::plugin::main(async |command, options| match command {
        Command::Test(arguments) => test::run(*arguments, options).await,
        Command::Protos { directory } => protos::write(&directory, options.output).map(|()| 0),
    })
}
