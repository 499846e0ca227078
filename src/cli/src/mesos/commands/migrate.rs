//! The command line of `mesos migrate`.
//!
//! The program `mesos-migrate` does the work, because it needs the daemons' flag rules, which `mesos` does not link. Both parse
//! the same declarations, so help, completions and manual pages cover these commands like any other.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use crate::mesos::canary::CanaryOptions;
use crate::mesos::settings::options::Options;
use crate::mesos::{Failure, commands, programs};

/// Exit status: the command found problems or losses.
pub const FOUND: u8 = 7;
/// Exit status: `verify` can neither prove nor rule out a loss.
pub const UNDECIDED: u8 = 8;

pub const EPILOGUE: &str = "\
Example: mesos migrate status

Only 'verify --canary' changes the cluster. All work with Apache Mesos 1.4 to 1.11.

Exit status: 0 done, 1 failed or wrong usage, 3 no leading master responds,
4 not authenticated or not allowed, 7 problems or losses found, 8 undecided.";

#[derive(clap::Subcommand)]
pub enum Command {
    /// Check the flags of all daemons, and list the tasks that are at risk
    #[command(
        after_help = "Example: mesos migrate plan --master=zk://zk1:2181/mesos\n\n\
        Exit status: 0 no problem (there may be warnings, and things that were not checked), 7 problems."
    )]
    Plan {
        /// Confirm that MESOS_DOCKER_CNI is set on the machines of clusterd's agents
        #[arg(long)]
        docker_cni_chosen: bool,
    },
    /// Show which build each machine runs, and the next safe step
    #[command(after_help = "Example: mesos migrate status -o json")]
    Status,
    /// Record the cluster's agents, tasks, reservations and settings
    #[command(after_help = "Example: mesos migrate snapshot before.json")]
    Snapshot {
        /// File to write; it holds no secrets
        file: PathBuf,
    },
    /// Check that nothing was lost since a snapshot, and that tasks still work
    #[command(after_help = "Example: mesos migrate verify before.json --wait=5m --canary")]
    Verify {
        /// File that 'snapshot' wrote
        file: PathBuf,
        /// Wait for daemons, frameworks and services to recover [default: 10m]
        #[arg(long, value_name = "DURATION", num_args = 0..=1, require_equals = true)]
        #[arg(default_missing_value = "10m", value_parser = crate::mesos::output::time::duration)]
        wait: Option<Duration>,
        /// Run a small task on each agent that has restarted or joined, or on any agent after a
        /// change of masters
        #[arg(long)]
        canary: bool,
        #[command(flatten)]
        canary_options: Box<CanaryOptions>,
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
