//! The top level of the command line.
//!
//! Each module below declares a group of commands and does its work. Start with `framework`, which
//! is short and has a list, a preview and a change. `mesos run` is a framework, and has its own
//! folder, `super::run`.
//!
//! A command accepts abbreviated options (`infer_long_args`) only if Apache's command of that name
//! does. Those are the ones in Python, which parse with `optparse` or `docopt`.

mod agent;
mod copy;
pub(super) mod doctor;
mod drain;
pub(super) mod events;
pub(crate) mod explain;
pub(super) mod framework;
mod groups;
mod lists;
mod maintenance;
mod master;
pub mod migrate;
pub mod plugin;
mod registry;
pub(super) mod reservation;
mod role;
mod service;
pub(super) mod task;
mod top;

use std::path::PathBuf;

use clap::{Parser, Subcommand};

use super::files::sandbox;
use super::output::{print, say};
use super::settings::options::Options;
use super::{Failure, manual, settings};

const EPILOGUE: &str = "\
Example: mesos --master=zk://zk1:2181/mesos task list

Exit status: 0 done, 1 failed or wrong usage, 2 no single match for a name,
3 no response, 4 not authenticated or not allowed, 5 not confirmed, 6 --wait expired.
Commands that also exist in Apache Mesos return 1 for every failure.

Every other COMMAND runs the program mesos-COMMAND.";

/// Inspect and operate a Mesos cluster
#[derive(Parser)]
#[command(name = "mesos", bin_name = "mesos", version, propagate_version = true)]
#[command(after_help = EPILOGUE, args_override_self = true)]
#[command(help_template = groups::help_template())]
pub struct Arguments {
    #[command(subcommand)]
    pub command: Command,
    #[command(flatten)]
    pub options: Options,
}

#[derive(Subcommand)]
pub enum Command {
    /// Run a command on the cluster, or keep replicas of a service running
    #[command(after_help = super::run::EPILOGUE)]
    Run(Box<super::run::Arguments>),
    /// Tasks: their history, logs, files and containers
    #[command(subcommand, after_help = "Example: mesos task show web-1")]
    Task(task::Command),
    /// Services: the replicas of each, and their health
    #[command(subcommand, after_help = "Example: mesos service show web")]
    Service(service::Command),
    /// List tasks or services by the CPU, memory and GPUs that they use
    #[command(after_help = top::EPILOGUE)]
    Top(top::Arguments),
    /// Give services a stable address on this machine, through HAProxy
    #[command(after_help = super::proxy::EPILOGUE)]
    Proxy(super::proxy::Arguments),
    /// Inspect, drain and remove agents; with only flags, start one
    #[command(subcommand, after_help = "Example: mesos agent drain node7 --plan")]
    Agent(agent::Command),
    /// Inspect and tear down frameworks
    #[command(subcommand, after_help = "Example: mesos framework show marathon")]
    Framework(framework::Command),
    /// Inspect the leading master; with only flags, start a master
    #[command(subcommand, after_help = "Example: mesos master status")]
    Master(master::Command),
    /// List the masters and what is wrong with the cluster, with remedies
    #[command(after_help = "Example: mesos doctor -o json\n\n\
        Exit status: 0 healthy, 1 warnings, 2 critical findings, 3 could not examine.")]
    Doctor(doctor::Doctor),
    /// Explain why a framework gets no offers, and how to fix it
    #[command(subcommand, after_help = "Example: mesos explain offers marathon")]
    Explain(explain::Command),
    /// Roles and their allocated resources
    #[command(after_help = "Example: mesos role")]
    Role {
        #[command(subcommand)]
        command: Option<role::Command>,
    },
    /// Guarantees and limits of roles
    #[command(after_help = "Example: mesos quota set dev --limit cpus:20")]
    Quota {
        #[command(subcommand)]
        command: Option<role::Quota>,
    },
    /// Weights of roles
    #[command(after_help = "Example: mesos weight set prod 2.5")]
    Weight {
        #[command(subcommand)]
        command: Option<role::Weight>,
    },
    /// Schedule maintenance, take machines down and bring them up
    #[command(after_help = "Example: mesos maintenance schedule node7 --start 2h")]
    Maintenance {
        #[command(subcommand)]
        command: Option<maintenance::Command>,
    },
    /// Reserved resources
    #[command(subcommand, after_help = "Example: mesos reservation list --role db")]
    Reservation(reservation::Command),
    /// Persistent volumes
    #[command(subcommand, after_help = "Example: mesos volume list --agent node7")]
    Volume(reservation::Volume),
    /// Show events of tasks, agents and frameworks
    #[command(after_help = "Example: mesos events -f --framework marathon")]
    Events(events::Query),
    /// Back up and restore the masters' registry
    #[command(
        subcommand,
        after_help = "Example: mesos registry backup registry.json"
    )]
    Registry(registry::Command),
    /// Plan and check a migration from Apache Mesos or clusterd
    #[command(subcommand, after_help = migrate::EPILOGUE)]
    Migrate(migrate::Command),
    /// Test a plug-in without a cluster, or write out the plug-in .proto files
    #[command(subcommand, after_help = "Example: mesos plugin test ./spare.py")]
    Plugin(plugin::Command),
    /// List tasks with their memory usage and CPU time
    #[command(after_help = "Example: mesos ps --master=master1:5050")]
    #[command(infer_long_args = true)]
    Ps {
        /// No effect: failures are always reported
        #[arg(long = "verbose", short = 'v', value_name = "BOOL", num_args = 0..=1)]
        _verbose: Option<String>,
    },
    /// Print a file from a task's sandbox
    #[command(after_help = "Example: mesos cat --framework=ID --task=web-1 --file=stdout")]
    #[command(infer_long_args = true)]
    Cat(sandbox::File),
    /// Print and follow a file from a task's sandbox
    #[command(after_help = "Example: mesos tail --framework=ID --task=web-1 --file=stdout")]
    #[command(infer_long_args = true)]
    Tail(sandbox::File),
    /// Copy files to every agent with scp
    #[command(after_help = "Example: mesos scp tool.tgz /opt")]
    #[command(infer_long_args = true)]
    Scp {
        /// Local files
        #[arg(required = true)]
        files: Vec<String>,
        /// Directory on the agents
        directory: String,
    },
    /// Print the address of the leading master
    #[command(after_help = "Example: mesos resolve zk://zk1:2181/mesos")]
    Resolve {
        /// HOST:PORT, zk://HOST:PORT/PATH or file://PATH
        #[arg(value_name = "MASTER")]
        place: String,
        /// No effect: failures are always reported
        #[arg(
            long = "verbose",
            short = 'v',
            alias = "no-verbose",
            value_name = "BOOL"
        )]
        #[arg(num_args = 0..=1, require_equals = true)]
        _verbose: Option<String>,
    },
    /// The settings file: $MESOS_CLI_CONFIG or ~/.mesos/config.toml
    #[command(subcommand, after_help = "Example: mesos config clusters")]
    Config(Config),
    /// Print the completion script for a shell
    #[command(after_help = "Example: source <(mesos completions bash)")]
    Completions { shell: clap_complete::Shell },
    /// Write the manual pages into a directory
    #[command(after_help = "Example: mesos man /usr/local/share/man/man1")]
    Man { directory: PathBuf },
}

#[derive(Subcommand)]
pub enum Config {
    /// Print the settings file, with its secrets masked
    #[command(after_help = "Example: mesos config show")]
    #[command(infer_long_args = true)]
    Show {
        /// Print the file unchanged
        #[arg(long)]
        show_secrets: bool,
    },
    /// List the clusters in the settings file
    #[command(after_help = "Example: mesos config clusters")]
    Clusters,
    /// List the groups of commands
    #[command(after_help = "Example: mesos config plugins")]
    #[command(infer_long_args = true)]
    Plugins,
}

impl Command {
    /// Whether Apache Mesos has the command, whose users expect 1 for every failure.
    pub fn is_upstreams(&self) -> bool {
        use task::Command::{Attach, Exec, List};
        matches!(
            self,
            Self::Ps { .. }
                | Self::Cat(_)
                | Self::Tail(_)
                | Self::Scp { .. }
                | Self::Resolve { .. }
                | Self::Agent(agent::Command::List { .. })
                | Self::Task(List(_) | Exec { .. } | Attach { .. })
        )
    }

    /// Returns the exit status.
    pub async fn run(self, options: &Options) -> Result<u8, Failure> {
        match self {
            Self::Run(arguments) => return super::run::run(&arguments, options).await,
            Self::Task(command) => return command.run(options).await,
            Self::Doctor(doctor) => return doctor.run(options).await,
            Self::Explain(command) => command.run(options).await,
            Self::Agent(command) => command.run(options).await,
            Self::Service(command) => command.run(options).await,
            Self::Top(arguments) => arguments.run(options).await,
            Self::Proxy(arguments) => super::proxy::run(&arguments, options).await,
            Self::Framework(command) => command.run(options).await,
            Self::Master(command) => command.run(options).await,
            Self::Role { command } => {
                command
                    .unwrap_or(role::Command::List(Default::default()))
                    .run(options)
                    .await
            }
            Self::Quota { command } => {
                command
                    .unwrap_or(role::Quota::Show {
                        role: None,
                        watch: Default::default(),
                    })
                    .run(options)
                    .await
            }
            Self::Weight { command } => {
                command
                    .unwrap_or(role::Weight::List(Default::default()))
                    .run(options)
                    .await
            }
            Self::Maintenance { command } => {
                command
                    .unwrap_or(maintenance::Command::Status(Default::default()))
                    .run(options)
                    .await
            }
            Self::Reservation(command) => command.run(options).await,
            Self::Volume(command) => command.run(options).await,
            Self::Events(query) => query.run(options).await,
            Self::Registry(command) => command.run(options).await,
            Self::Migrate(_) => Err(super::programs::run_group("migrate")),
            Self::Plugin(_) => Err(super::programs::run_group("plugin")),
            Self::Ps { .. } => lists::processes(options).await,
            Self::Cat(file) => sandbox::cat(options, &file).await,
            Self::Tail(file) => sandbox::tail(options, &file).await,
            Self::Scp { files, directory } => copy::run(options, &files, &directory).await,
            Self::Resolve { place, .. } => say(&settings::resolve(options, &place).await?),
            Self::Config(Config::Show { show_secrets }) => {
                print(settings::show(show_secrets)?.as_bytes())
            }
            Self::Config(Config::Clusters) => settings::clusters(options),
            Self::Config(Config::Plugins) => manual::groups(options),
            Self::Completions { shell } => super::completion::script(shell),
            Self::Man { directory } => manual::write_pages(&directory),
        }?;
        Ok(0)
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn every_command_has_an_example_that_parses() {
        Arguments::command().debug_assert();
        let mut commands = vec![Arguments::command()];
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands().cloned());
            let help = command.get_after_help().expect("an example").to_string();
            let line = help.lines().next().unwrap().trim_end_matches(')');
            let example = &line[line.find("mesos ").unwrap()..];
            assert!(example.contains(command.get_name()), "{example}");
            assert!(
                Arguments::try_parse_from(example.split(' ')).is_ok(),
                "{example}"
            );
        }
    }

    #[test]
    fn only_the_commands_that_apache_wrote_in_python_accept_abbreviated_options() {
        let mut accepting = Vec::new();
        let mut commands = vec![(vec!["mesos".to_owned()], Arguments::command())];
        while let Some((words, command)) = commands.pop() {
            let line = words.iter().map(String::as_str).chain(["--hel"]);
            let error = Arguments::try_parse_from(line).err();
            if error.is_some_and(|error| error.kind() == clap::error::ErrorKind::DisplayHelp) {
                accepting.push(words[1..].join(" "));
            }
            for inner in command.get_subcommands() {
                let words = [&words[..], &[inner.get_name().to_owned()]].concat();
                commands.push((words, inner.clone()));
            }
        }
        accepting.sort();
        assert_eq!(
            accepting.join(", "),
            "agent list, cat, config plugins, config show, ps, scp, tail, task attach, task exec, \
             task list"
        );
    }

    #[test]
    fn options_of_the_command_that_is_run_are_its_own() {
        let parsed =
            Arguments::parse_from("mesos task exec -i --master m:1 web ls --tty -o x".split(' '));
        let Command::Task(task::Command::Exec {
            words,
            tty,
            interactive,
            ..
        }) = parsed.command
        else {
            panic!("not exec")
        };
        assert_eq!(words, ["web", "ls", "--tty", "-o", "x"]);
        assert!(interactive && !tty);
    }
}
