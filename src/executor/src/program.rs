//! What the programs of this crate have in common: flags, log lines, children, the clock.

use std::collections::BTreeMap;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use guards::sandbox_writer;
use launch::environment as process_environment;
use launch::log::{self, Severity};
use nix::sys::signal::{SigSet, Signal};
use proto::json::Value;
use stout::flags::{FlagSet, JsonObject, LoggingFlags, LoggingLevel, Outcome, Source, StandardFlags};

use crate::{Environment, Failed, Session, UuidSource};
use crate::clock::Now;
use crate::net::Interest;

/// Reads the flags and runs the program; gives its exit status. `run` gets the environment as well.
pub fn main<F>(arguments: &[String], defaults: F, run: impl FnOnce(&F, BTreeMap<String, String>) -> Result<i32, Failed>) -> i32
where
    F: FlagSet + Clone + AsRef<StandardFlags> + AsRef<LoggingFlags>,
{
    let environment = process_environment::current();
    let read_file = &stout::flags::no_files;
    let source = Source { argv: arguments, environment: &environment, prefix: None, read_file };
    let flags = match stout::flags::run(defaults.clone(), &source) {
        Ok(Outcome::Print(text)) => {
            print!("{text}");
            return 0;
        }
        Ok(Outcome::Run { flags, .. }) => flags,
        Err(error) => {
            let (flags, _) = stout::flags::load(defaults, &source);
            eprintln!("{}", flags.usage(Some(&error.to_string())));
            return 1;
        }
    };
    let flags: &F = &flags;
    guards::inherit();
    sandbox_writer::start();
    let status = match set_up_logging(flags.as_ref()).and_then(|()| run(flags, environment)) {
        Ok(status) => status,
        Err(Failed(text)) => {
            sandbox_writer::print(format!("{text}\n"));
            1
        }
    };
    sandbox_writer::finish();
    status
}

fn set_up_logging(flags: &LoggingFlags) -> Result<(), Failed> {
    let lowest = match flags.level().map_err(|error| Failed(error.to_string()))? {
        LoggingLevel::Info => Severity::Info,
        LoggingLevel::Warning => Severity::Warning,
        LoggingLevel::Error => Severity::Error,
    };
    log::set_lowest((!flags.quiet).then_some(lowest));
    Ok(())
}

/// Applies `--agent_tls_settings`.
pub fn use_agent_tls(settings: Option<&JsonObject>) -> Result<(), Failed> {
    let Some(settings) = settings else { return Ok(()) };

    let mut variables = BTreeMap::new();
    for (name, value) in &settings.0 {
        let Value::String(value) = value else {
            return Err(Failed(format!("'{name}' in --agent_tls_settings is not a string")));
        };
        variables.insert(name.clone(), value.clone());
    }

    launch::net::relay::configure(variables);
    Ok(())
}

/// A session with the agent that started this executor.
pub fn session(environment: &Environment) -> Result<Session, Failed> {
    let uuids = UuidSource::random().map_err(|error| Failed(format!("Failed to read random numbers: {error}")))?;
    let recovery_timeout = environment.recovery_timeout.map(|timeout| timeout.to_std()).unwrap_or_default();
    Ok(Session::new(&environment.framework_id, &environment.executor_id, uuids).with_recovery_timeout(recovery_timeout))
}

/// The time of an input that comes now.
pub fn now(instant: Instant) -> Now {
    Now { instant, unix: SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64() }
}

/// Tells through a descriptor that a child ended.
pub struct ChildSignals(OwnedFd);

impl ChildSignals {
    /// Blocks the signal: it is heard through the descriptor.
    pub fn new() -> Result<ChildSignals, Failed> {
        ChildSignals::open().map_err(|error| Failed(format!("Failed to wait for signals: {error}")))
    }

    fn open() -> nix::Result<ChildSignals> {
        let mut signals = SigSet::empty();
        signals.add(Signal::SIGCHLD);
        signals.thread_block()?;
        // SAFETY: the set is a live local; the new descriptor is owned by nobody else.
        unsafe {
            let fd = libc::signalfd(-1, signals.as_ref(), libc::SFD_CLOEXEC | libc::SFD_NONBLOCK);
            nix::errno::Errno::result(fd).map(|fd| ChildSignals(OwnedFd::from_raw_fd(fd)))
        }
    }

    /// What to wait for.
    pub fn interest(&self) -> Interest {
        Interest { fd: self.0.as_raw_fd(), write: false }
    }

    /// The children that ended since the last time, with their wait statuses.
    pub fn reap(&self) -> Vec<(i32, i32)> {
        let mut buffer = [0u8; 1024];
        // SAFETY: reads into a live buffer of that size.
        unsafe { libc::read(self.0.as_raw_fd(), buffer.as_mut_ptr().cast(), buffer.len()) };
        let mut ended = Vec::new();
        loop {
            let mut status = 0;
            // SAFETY: the status is a live local.
            let pid = unsafe { libc::waitpid(-1, &mut status, libc::WNOHANG) };
            if pid <= 0 {
                return ended;
            }
            ended.push((pid, status));
        }
    }
}
