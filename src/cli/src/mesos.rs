//! The program `mesos`: what people ask a running cluster, and the way to every `mesos-...` program.
//!
//! Under the name `mesos-ps`, `mesos-cat`, `mesos-tail`, `mesos-scp` or `mesos-resolve` (links to it) it does what the name says.
//!
//! [`settings`] knows which cluster is meant, [`cluster`] reads it; [`lists`], [`sandbox`], [`copy`] and [`session`] are the
//! commands.
//!
//! Upstream: `src/cli/mesos.cpp`, `src/cli/mesos-{ps,cat,tail,scp}`, `src/cli/resolve.cpp`, `src/python/cli_new`.

mod cluster;
mod copy;
mod lists;
mod options;
mod sandbox;
mod session;
mod settings;
mod settings_file;
mod table;
mod terminal;

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitCode};

use options::{Options, Taken};

const USAGE: &str = "\
Usage: mesos COMMAND [ARGUMENTS]

Of a running cluster:
    agent list                            its agents
    task list [--all]                     its running tasks, or all that the master remembers
    task exec [-i] [-t] TASK COMMAND...   runs a command in the container of a task (of --framework=ID)
    task attach [--no-stdin] TASK         connects this terminal with that of a task; Ctrl-p Ctrl-q leaves it
    ps                                    tasks, with the memory and time they use
    cat --framework=ID --task=ID --file=PATH    a file of a task's sandbox
    tail --framework=ID --task=ID --file=PATH   the same, and what is added to it
    scp FILES... DIRECTORY                copies files to every agent, by scp
    resolve [--timeout=5secs] MASTER      the address of the leading master

Of this program:
    config show                           the settings file
    help [COMMAND], --version

Every other COMMAND is the program mesos-COMMAND.

The cluster is what --master=HOST:PORT or --master=zk://HOST:PORT/PATH says, or else MESOS_CLI_CONFIG or
~/.mesos/config.toml (master.address, master.zookeeper), or else 127.0.0.1:5050.
";

/// What went wrong, for people.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Failure(String);

impl Failure {
    fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self(stout::strerror(&error))
    }
}

/// Runs the program.
pub fn main() -> ExitCode {
    let mut arguments: Vec<OsString> = std::env::args_os().collect();
    let name = arguments.first().map(Path::new).and_then(Path::file_name).map(|name| name.to_string_lossy().into_owned());
    // Called by the name of one of its commands.
    if let Some(command) = name.as_deref().and_then(|name| name.strip_prefix("mesos-")) {
        arguments.insert(1, command.into());
    }
    match run(&arguments[1.min(arguments.len())..]) {
        Ok(status) => status,
        // Whoever reads the output has seen enough.
        Err(Failure(text)) if text == "Broken pipe" => ExitCode::SUCCESS,
        Err(failure) => {
            logging::errln!("Error: {failure}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &[OsString]) -> Result<ExitCode, Failure> {
    let Some((command, rest)) = arguments.split_first() else {
        logging::errln!("{}", USAGE.trim_end());
        return Ok(ExitCode::FAILURE);
    };
    let sub = rest.first().and_then(|sub| sub.to_str()).filter(|sub| !sub.starts_with('-'));
    match (command.to_str().unwrap_or_default(), sub) {
        ("help", None) | ("--help" | "-h", _) => write!(io::stdout(), "{USAGE}")?,
        ("help", Some(sub)) if own(sub) => write!(io::stdout(), "{USAGE}")?,
        ("help", Some(sub)) => return Err(other(sub.as_ref(), &["--help".into()])),
        ("--version", _) => writeln!(io::stdout(), "mesos {}", env!("CARGO_PKG_VERSION"))?,
        ("config", Some("show")) => write!(io::stdout(), "{}", settings::show()?)?,
        ("agent", Some("list")) => asynchronously(lists::agents(Options::parse(&rest[1..], &[], Taken::None)?))?,
        ("task", Some("list")) => asynchronously(lists::tasks(Options::parse(&rest[1..], &["all"], Taken::None)?))?,
        ("task", Some("attach")) => {
            let options = Options::parse(&rest[1..], &["no-stdin"], Taken::Any)?;
            return asynchronously(session::attach(options)).map(ExitCode::from);
        }
        ("task", Some("exec")) => {
            let options = Options::parse(&rest[1..], &["interactive", "tty"], Taken::Command)?;
            return asynchronously(session::exec(options)).map(ExitCode::from);
        }
        // `--verbose` of these two adds nothing: what goes wrong is told in any case.
        ("ps", _) => asynchronously(lists::processes(Options::parse(rest, &["verbose"], Taken::None)?))?,
        ("cat", _) => asynchronously(sandbox::cat(Options::parse(rest, &[], Taken::None)?))?,
        ("tail", _) => asynchronously(sandbox::tail(Options::parse(rest, &[], Taken::None)?))?,
        ("scp", _) => asynchronously(copy::run(Options::parse(rest, &[], Taken::Any)?))?,
        ("resolve", _) => asynchronously(settings::resolve(Options::parse(rest, &["verbose"], Taken::Any)?))?,
        ("config" | "task", _) => {
            logging::errln!("{}", USAGE.trim_end());
            return Ok(ExitCode::FAILURE);
        }
        (option, _) if option.starts_with('-') => {
            return Err(Failure::new(format!("Not expecting '{option}' before command\n\n{USAGE}")));
        }
        _ => return Err(other(command, rest)),
    }
    Ok(ExitCode::SUCCESS)
}

/// Whether the command has no program of its own.
fn own(command: &str) -> bool {
    ["task", "config", "ps", "cat", "tail", "scp", "resolve", "help"].contains(&command)
}

fn asynchronously<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(work);
    // Not waiting for a thread that reads the terminal.
    runtime.shutdown_background();
    result
}

/// Becomes the program `mesos-COMMAND`: the one beside this program, or else the one on the path. Comes back with the reason why not.
fn other(command: &std::ffi::OsStr, arguments: &[OsString]) -> Failure {
    let mut program = OsString::from("mesos-");
    program.push(command);
    let beside = std::env::current_exe().ok().map(|me| me.with_file_name(&program)).filter(|beside| beside.exists());
    let error = Command::new(beside.unwrap_or_else(|| program.into())).args(arguments).exec();
    let command = command.to_string_lossy();
    match error.kind() {
        io::ErrorKind::NotFound => Failure::new(format!("'{command}' is not a valid command (or cannot be found)")),
        _ => Failure::new(format!("Failed to execute '{command}': {}", stout::strerror(&error))),
    }
}
