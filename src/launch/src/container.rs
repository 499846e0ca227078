//! The program `mesos-containerizer` and its subcommands.
//!
//! `launch` becomes a container, `network-cni-setup` gives it its name and addresses. `mount` changes mount
//! propagation for agents of Mesos 1.4.
//!
//! Upstream: `src/slave/containerizer/mesos/main.cpp`, `stout/subcommand.hpp`.

mod capabilities;
mod cgroup_namespace;
mod command;
mod covered;
mod files;
mod flags;
mod grace;
mod launch;
mod limits;
mod network;
mod older_agents;
pub mod refusal;
mod root;
mod sender;
mod supervise;
pub mod system_files;
mod umask;
mod untrusted;
mod vfork;

use stout::flags::{FlagSet, Source};

use crate::environment;
pub use command::spawn_plain;
use flags::{LaunchFlags, MountFlags, NetworkFlags};
pub use supervise::NOTHING_LEFT;
pub use untrusted::VARIABLE as UNTRUSTED_DIRECTORIES;

/// What the environment variables that are flags begin with.
pub const ENVIRONMENT_PREFIX: &str = "MESOS_CONTAINERIZER_";

/// A reason to give up, as it is printed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Failure(pub String);

impl Failure {
    /// A text of several parts.
    fn new(text: impl Into<String>) -> Failure {
        Failure(text.into())
    }

    /// `what: <the system's words>`.
    fn errno(what: impl std::fmt::Display, errno: nix::errno::Errno) -> Failure {
        Failure(format!("{what}: {}", errno.desc()))
    }

    /// As [`Failure::errno`] for the standard library's errors.
    fn io(what: impl std::fmt::Display, error: &std::io::Error) -> Failure {
        Failure(format!("{what}: {}", stout::strerror(error)))
    }
}

fn usage(program: &str) -> String {
    format!(
        "Usage: {program} <subcommand> [OPTIONS]\n\nAvailable subcommands:\n    help\n    launch\n    mount\n    \
         network-cni-setup\n"
    )
}

/// Runs a subcommand. `launch` returns only when it could not start the container.
pub fn main(arguments: &[String]) -> i32 {
    let program = arguments.first().map_or("mesos-containerizer", String::as_str);
    let mut rest: Vec<String> = arguments.get(1..).unwrap_or_default().to_vec();
    if rest.first().is_some_and(|first| first == "help") {
        if rest.len() == 1 {
            println!("{}", usage(program));
            return 0;
        }
        rest.remove(0);
        rest.truncate(1);
        rest.push("--help".to_owned());
    }
    let Some(subcommand) = rest.first() else {
        errln!("{}", usage(program));
        return 1;
    };
    match subcommand.as_str() {
        "launch" => with_flags(LaunchFlags::defaults(), &rest, |flags| flags.help, launch::execute),
        "mount" => with_flags(MountFlags::defaults(), &rest, |flags| flags.help, older_agents::mount),
        "network-cni-setup" => with_flags(NetworkFlags::defaults(), &rest, |flags| flags.help, network::execute),
        crate::gpu_usage::SUBCOMMAND => crate::gpu_usage::main(),
        _ => {
            errln!("Subcommand '{subcommand}' is not available\n{}", usage(program));
            1
        }
    }
}

/// Runs a subcommand with the flags that `arguments` and the environment give.
fn with_flags<F: FlagSet>(defaults: F, arguments: &[String], help: fn(&F) -> bool, execute: fn(&F) -> i32) -> i32 {
    let environment = environment::current();
    let source = Source {
        argv: arguments,
        environment: &environment,
        prefix: Some(ENVIRONMENT_PREFIX),
        read_file: &stout::flags::no_files,
    };
    let (flags, loaded) = stout::flags::load(defaults, &source);
    if let Err(error) = loaded {
        errln!("Failed to parse the flags: {error}");
        return 1;
    }
    if help(&flags) {
        eprint!("{}", flags.usage(None));
        return 0;
    }
    drop(environment);
    execute(&flags)
}
