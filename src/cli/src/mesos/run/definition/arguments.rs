//! The options of `mesos run`.

mod mounts;
mod ports;
mod secrets;
#[cfg(test)]
mod tests;
mod validation;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Arg, ArgGroup, value_parser};

pub use self::mounts::{Mount, Source};
pub use self::ports::Protocol;
use self::ports::{Published, parse_port};
pub use self::secrets::SecretVariable;
use super::constraints::Constraint;
use super::{task_labels, uris};
use crate::mesos::output::time;
use crate::mesos::run::room::Size;

pub const EPILOGUE: &str = "\
Example: mesos run -- echo hello

A service:
  mesos run --name web --replicas 3 --image busybox --port --health-tcp \\
      -- sh -c 'exec httpd -f -p $PORT'

With Docker, and a fixed port in the container:
  mesos run --name web --replicas 3 --containerizer docker --image nginx:1.27 \\
      --publish 80 --health-http /

With a volume of 'mesos volume create':
  mesos run --name db --replicas 1 --role db --on node1 --image redis:7 \\
      --volume db-data:/data

All services of a file or directory:
  mesos run --file services.toml

Without --replicas, it prints the task's output and returns its exit status,
or 125 if the task has none. Ctrl-C kills the task.

With --replicas, Ctrl-C leaves the replicas running, and the same command
takes them over again. To change their options, add --update.
'mesos framework teardown NAME' ends them.";

pub const MAX_NAME_LENGTH: usize = 63;
const MAX_GRACE_PERIOD: Duration = Duration::from_secs(7 * 86_400);
const HEALTH: &str = "Health check";
const FILES: &str = "Services in files";
pub const FILE_OPTIONS: [&str; 3] = ["file", "election", "control"];

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Containerizer {
    Mesos,
    Docker,
}

#[derive(Clone, clap::Args)]
#[group(skip)]
#[command(override_usage = "mesos run [OPTIONS] -- [COMMAND]...\n       mesos run --file PATH")]
#[command(mut_args = exclude_files)]
#[command(group(ArgGroup::new("health")))]
pub struct Arguments {
    /// Program and arguments, without a shell [default: the image's]
    #[arg(trailing_var_arg = true, required_unless_present_any = ["image", "file"])]
    pub command: Vec<String>,
    /// Docker or OCI image to run in [default: the agent's file system]
    #[arg(long, value_parser = nonempty)]
    pub image: Option<String>,
    /// What runs the container
    #[arg(long, value_name = "NAME", default_value = "mesos")]
    pub containerizer: Containerizer,
    /// Pass the words after -- to the image's entrypoint
    #[arg(long, requires = "image")]
    pub args: bool,
    /// Ask the registry for a newer image at every launch
    #[arg(long, requires = "image")]
    pub pull: bool,
    /// Download a file or archive into the sandbox. Can be repeated
    #[arg(long, value_name = "URL", value_parser = uris::parse)]
    pub uri: Vec<String>,
    /// Name of the task or service [default: the program's]
    #[arg(long, value_parser = name)]
    pub name: Option<String>,
    /// Keep this many copies running, up to 1000
    #[arg(long, value_name = "COUNT", requires = "name", value_parser = value_parser!(u16).range(1..=1000))]
    pub replicas: Option<u16>,
    /// Replace replicas that have other options, one at a time
    #[arg(long, requires = "replicas")]
    pub update: bool,
    /// Take the service over from a process that still seems connected
    #[arg(long, requires = "replicas")]
    pub force: bool,
    /// CPUs for each task
    #[arg(long, default_value = "0.1", value_parser = cpus)]
    pub cpus: f64,
    /// Memory for each task, in MB or with a unit such as 2GB
    #[arg(long, value_name = "SIZE", default_value = "128", value_parser = megabytes)]
    pub mem: f64,
    /// GPUs for each task
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u16).range(1..))]
    pub gpus: Option<u16>,
    /// Use only this agent, or those with this attribute. Can be repeated
    #[arg(long, value_name = "HOST|NAME:VALUE", value_parser = Constraint::parse)]
    pub on: Vec<Constraint>,
    /// Time between SIGTERM and SIGKILL [default: the agent's]
    #[arg(long, value_name = "DURATION", value_parser = grace_period)]
    pub grace_period: Option<Duration>,
    /// Set a variable; NAME alone copies yours. Can be repeated
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = variable)]
    pub env: Vec<(String, String)>,
    /// Set a variable to a secret of the agent's resolver. Can be repeated
    #[arg(long, value_name = "NAME=SECRET[#KEY]", value_parser = SecretVariable::parse)]
    pub env_secret: Vec<SecretVariable>,
    /// Add a label to each task. Can be repeated
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = task_labels::parse)]
    pub label: Vec<(String, String)>,
    /// Mount a persistent volume, or a /directory of the agent. Can be repeated
    #[arg(short, long, value_name = "SOURCE:PATH[:ro]", value_parser = Mount::parse)]
    pub volume: Vec<Mount>,
    /// Allocate any port of the agent, or this one, and set $PORT
    #[arg(long, value_name = "NUMBER", value_parser = parse_port)]
    pub port: Option<Option<u16>>,
    /// Join this CNI or Docker network [default: host, or bridge for Docker with --publish]
    #[arg(long, value_name = "NAME", value_parser = nonempty)]
    pub network: Option<String>,
    /// Map a port of the agent to this port of the container. Can be repeated
    #[arg(short, long, value_name = "[AGENT_PORT:]PORT[/udp]", value_parser = Published::parse)]
    pub publish: Vec<Published>,
    /// List the ports in the task's DiscoveryInfo, from which a proxy may expose them
    #[arg(long)]
    pub discovery: bool,
    /// Set $HOST to the agent's name, and $PORT0, $PORT1... to its ports, as Marathon does
    #[arg(long)]
    pub endpoint_env: bool,
    /// Role whose resources to use
    #[arg(long, default_value = "*", value_parser = role)]
    pub role: String,
    /// User on the agent [default: your user name; in Docker, the image's]
    #[arg(long, value_parser = nonempty)]
    pub user: Option<String>,
    /// Also print the task's states and the executor's log
    #[arg(long, conflicts_with = "replicas")]
    pub verbose: bool,
    /// Healthy if this shell command succeeds in the container
    #[arg(long, value_name = "COMMAND", group = "health", help_heading = HEALTH, value_parser = nonempty)]
    pub health_cmd: Option<String>,
    /// Healthy if a GET of this path returns 200 to 399
    #[arg(long, value_name = "PATH", group = "health", help_heading = HEALTH, value_parser = path)]
    pub health_http: Option<String>,
    /// Healthy if $PORT, or else the first published port, accepts a connection
    #[arg(long, group = "health", help_heading = HEALTH)]
    pub health_tcp: bool,
    /// Time between checks
    #[arg(long, value_name = "DURATION", default_value = "5s", requires = "health", help_heading = HEALTH, value_parser = positive_duration)]
    pub health_interval: Duration,
    /// Time limit of one check
    #[arg(long, value_name = "DURATION", default_value = "10s", requires = "health", help_heading = HEALTH, value_parser = positive_duration)]
    pub health_timeout: Duration,
    /// Time for a new task to pass its first check
    #[arg(long, value_name = "DURATION", default_value = "30s", requires = "health", help_heading = HEALTH, value_parser = time::duration)]
    pub health_start_period: Duration,
    /// Kill a task after this many failed checks in a row
    #[arg(long, value_name = "COUNT", default_value = "3", requires = "health", help_heading = HEALTH, value_parser = value_parser!(u32).range(1..))]
    pub health_retries: u32,
    /// Run all services of this TOML file or directory. SIGHUP reloads it
    #[arg(long, value_name = "PATH", help_heading = FILES)]
    pub file: Option<PathBuf>,
    /// Run them only while elected at this zk:// URL, or at the URL in this file://
    #[arg(long, value_name = "URL", requires = "file", help_heading = FILES)]
    pub election: Option<String>,
    /// Create this socket for 'mesos service reload'
    #[arg(long, value_name = "SOCKET", requires = "file", help_heading = FILES)]
    pub control: Option<PathBuf>,
}

/// With `--file`, only the files describe services.
fn exclude_files(option: Arg) -> Arg {
    if FILE_OPTIONS.contains(&option.get_id().as_str()) {
        option
    } else {
        option.conflicts_with_all(FILE_OPTIONS)
    }
}

impl Arguments {
    /// Refuses a command without `--`. `words` is the whole command line.
    pub fn check_separator(&self, words: &[OsString]) -> Result<(), &'static str> {
        // Otherwise `mesos run nginx --image nginx` would run the agent's own nginx.
        let before_command = words.iter().rev().nth(self.command.len());
        if !self.command.is_empty() && before_command.is_none_or(|word| word != "--") {
            return Err(
                "Put the options first, and -- before the command: mesos run [--image IMAGE] -- COMMAND",
            );
        }
        Ok(())
    }

    /// Whether `--port` is given more than once in `words`, the whole command line.
    pub fn repeats_port(words: &[OsString]) -> bool {
        let options = words.iter().take_while(|word| *word != "--");
        let names = options.filter_map(|word| word.to_str()?.split('=').next());
        names.filter(|name| *name == "--port").count() > 1
    }

    pub fn has_health_check(&self) -> bool {
        self.health_cmd.is_some() || self.health_http.is_some() || self.health_tcp
    }

    pub fn size(&self) -> Size {
        [self.cpus, self.mem, self.gpus.map_or(0.0, f64::from)]
    }

    /// The container's own network. `None` if it uses the agent's.
    pub fn network(&self) -> Option<&str> {
        let needs_bridge = self.containerizer == Containerizer::Docker && !self.publish.is_empty();
        let default = needs_bridge.then_some("bridge");
        let network = self.network.as_deref().or(default);
        network.filter(|name| *name != "host")
    }

    /// The host names among the values of `--on`.
    pub fn hosts(&self) -> BTreeSet<&str> {
        self.on.iter().filter_map(Constraint::hostname).collect()
    }

    /// The program to execute, unless it is the image's entrypoint.
    pub fn program(&self) -> Option<&str> {
        let first = self.command.first()?;
        let is_argument = self.args || self.image.is_some() && first.starts_with('-');
        (!is_argument).then_some(first)
    }

    /// Whether the image has the tag `latest` or none, and no digest.
    pub fn has_latest_image(&self) -> bool {
        let name = self
            .image
            .as_ref()
            .and_then(|image| image.rsplit('/').next());
        name.is_some_and(|name| name.split_once(':').is_none_or(|(_, tag)| tag == "latest"))
    }
}

fn nonempty(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() {
        return Err("it must not be empty");
    }
    Ok(text.to_owned())
}

/// A name becomes part of task IDs, paths and suggested commands.
pub fn name(text: &str) -> Result<String, String> {
    let is_valid = text.len() <= MAX_NAME_LENGTH
        && text.starts_with(|letter: char| letter.is_ascii_alphanumeric())
        && text
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
    if !is_valid {
        return Err(format!(
            "expected up to {MAX_NAME_LENGTH} letters, digits, '.', '_' and '-', starting with a letter or digit"
        ));
    }
    Ok(text.to_owned())
}

fn cpus(text: &str) -> Result<f64, &'static str> {
    let amount = text
        .parse()
        .ok()
        .filter(|amount| (0.001..=1e6).contains(amount));
    amount.ok_or("expected a number from 0.001 to 1000000, such as 0.5")
}

pub fn megabytes(text: &str) -> Result<f64, &'static str> {
    const EXPECTED: &str = "expected a size from 1MB to 1024TB, such as 512, 512MB or 2GB";
    let number = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let factor = match text[number.len()..].to_ascii_lowercase().as_str() {
        "" | "m" | "mb" | "mi" | "mib" => 1.0,
        "g" | "gb" | "gi" | "gib" => 1024.0,
        "t" | "tb" | "ti" | "tib" => 1024.0 * 1024.0,
        _ => return Err(EXPECTED),
    };
    let amount = number.trim().parse::<f64>().map_err(|_| EXPECTED)? * factor;
    if !(1.0..=f64::from(1 << 30)).contains(&amount) {
        return Err(EXPECTED);
    }
    Ok(amount)
}

fn variable(text: &str) -> Result<(String, String), &'static str> {
    match text.split_once('=') {
        Some(("", _)) => Err("the variable needs a name"),
        Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
        None => match std::env::var(text) {
            Ok(value) => Ok((text.to_owned(), value)),
            Err(_) => Err("expected NAME=VALUE, or the name of a variable that is set here"),
        },
    }
}

pub fn role(text: &str) -> Result<String, String> {
    resources::roles::validate(text)?;
    Ok(text.to_owned())
}

fn path(text: &str) -> Result<String, &'static str> {
    if !text.starts_with('/') {
        return Err("expected a path such as /health");
    }
    Ok(text.to_owned())
}

fn grace_period(text: &str) -> Result<Duration, String> {
    let duration = time::duration(text)?;
    if duration > MAX_GRACE_PERIOD {
        return Err("it must be at most 7 days".to_owned());
    }
    Ok(duration)
}

fn positive_duration(text: &str) -> Result<Duration, String> {
    let duration = time::duration(text)?;
    if duration.is_zero() {
        return Err("it must be longer than 0".to_owned());
    }
    Ok(duration)
}

#[cfg(test)]
impl Arguments {
    pub fn of(line: &str) -> Self {
        use crate::mesos::commands::{self, Command};
        let line = format!("mesos run {line}");
        match <commands::Arguments as clap::Parser>::parse_from(line.split(' ')).command {
            Command::Run(arguments) => *arguments,
            _ => unreachable!(),
        }
    }
}
