//! The command line of `mesos migrate`.
//!
//! The program `mesos-migrate` does the work, because it needs the daemons' flag rules, which `mesos` does not link. Both parse
//! the same declarations, so help, completions and manual pages cover these commands like any other.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use super::options::Options;
use super::{Failure, commands, programs};

/// Exit status: the command found problems or losses.
pub const FOUND: u8 = 7;
/// Exit status: `verify` can neither prove nor rule out a loss.
pub const UNDECIDED: u8 = 8;

pub const EPILOGUE: &str = "\
Example: mesos migrate status

These commands change nothing in the cluster. They work with Apache Mesos 1.4 to 1.11.

Exit status: 0 done, 1 failed or wrong usage, 3 no leading master responds,
4 not authenticated or not allowed, 7 problems or losses found, 8 undecided.";

#[derive(clap::Subcommand)]
pub enum Command {
    /// Check the flags of all daemons, and list the tasks that are at risk
    #[command(
        after_help = "Example: mesos migrate plan --master=zk://zk1:2181/mesos\n\n\
        Exit status: 0 no problem (there may be warnings, and things that were not checked), 7 problems."
    )]
    Plan,
    /// Show which build each machine runs, and the next safe step
    #[command(after_help = "Example: mesos migrate status -o json")]
    Status,
    /// Record the cluster's agents, tasks, reservations and settings
    #[command(after_help = "Example: mesos migrate snapshot before.json")]
    Snapshot {
        /// File to write; it holds no secrets
        file: PathBuf,
    },
    /// Check that nothing in a snapshot was lost
    #[command(after_help = "Example: mesos migrate verify before.json --wait=5m")]
    Verify {
        /// File that 'snapshot' wrote
        file: PathBuf,
        /// Wait for daemons and frameworks to reregister [default: 10m]
        #[arg(long, value_name = "DURATION", num_args = 0..=1, require_equals = true)]
        #[arg(default_missing_value = "10m", value_parser = super::time::duration)]
        wait: Option<Duration>,
    },
}

/// The `main` of `mesos-migrate`. `run` returns the exit status.
pub fn main(run: impl AsyncFnOnce(Command, &Options) -> Result<u8, Failure>) -> ExitCode {
    let own = |command| match command {
        commands::Command::Migrate(command) => Some(command),
        _ => None,
    };
    programs::main_of_group("migrate", own, run)
}
