//! The program `mesos-migrate`: examines a cluster over HTTP before, during and after a migration. Only the canary changes anything.
//!
//! The command line is declared in `cli::mesos::migrate`. Settings, credentials, TLS and output are those of `mesos`.
//! [`fleet`] lists the daemons, and [`survey`] sends requests to all of them.

pub(crate) mod build;
mod fleet;
mod next_step;
mod plan;
mod snapshot;
mod status;
mod survey;
mod verify;

use std::process::ExitCode;

use cli::mesos::migrate::Command;

/// Runs the program.
pub fn main() -> ExitCode {
    cli::mesos::migrate::main(async |command, options| match command {
        Command::Plan { docker_cni_chosen } => plan::run(options, docker_cni_chosen).await,
        Command::Status => status::run(options).await,
        Command::Snapshot { file } => snapshot::run(options, &file).await,
        Command::Verify {
            file,
            wait,
            canary,
            canary_options,
        } => verify::run(options, &file, wait, canary.then_some(&*canary_options)).await,
    })
}
