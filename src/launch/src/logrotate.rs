//! The program `mesos-logrotate-logger`: writes what a container says to a file, and has `logrotate` put the file aside
//! before it grows too large.
//!
//! Upstream: `src/slave/container_loggers/logrotate.{hpp,cpp}`.

mod file;
mod rotation;

use std::io::{self, Read, Write};

use stout::Bytes;
use stout::flags::Source;

pub(crate) use self::file::Log;
use crate::identity::Identity;
use crate::{environment, relay};

/// The smallest size of a file.
pub(crate) const PAGE: usize = 4096;
/// What a pipe holds by default.
pub(crate) const LARGEST_READ: usize = 16 * PAGE;

fn at_least_a_page(size: &Bytes) -> Result<(), String> {
    if size.0 >= PAGE as u64 { Ok(()) } else { Err(format!("Expected --max_size of at least {PAGE} bytes")) }
}

fn absolute(path: &Option<String>) -> Result<(), String> {
    match path {
        None => Err("Missing required option --log_filename".to_owned()),
        Some(path) if path.starts_with('/') => Ok(()),
        Some(_) => Err("Expected --log_filename to be an absolute path".to_owned()),
    }
}

stout::flags! {
    /// The agent gives them as arguments.
    pub struct LoggerFlags {
        /// Prints this help message
        help: bool = false, Implemented;
        /// Maximum size of the log file. Must be at least one memory page.
        max_size: Bytes = Bytes::megabytes(10), Implemented, check at_least_a_page;
        /// Additional `logrotate` configuration for the log file. The size comes from
        /// --max_size.
        logrotate_options: Option<String>, Implemented;
        /// Absolute path of the log file. `logrotate` keeps its state in a file with the
        /// suffix `.logrotate.state`.
        log_filename: Option<String>, Implemented, check absolute;
        /// Path or name of the `logrotate` program.
        logrotate_path: String = "logrotate", Implemented;
        /// User to run as.
        user: Option<String>, Implemented;
    }
}

/// Runs the program; gives its exit status.
pub fn main(arguments: &[String]) -> i32 {
    if arguments.get(1).is_some_and(|mode| mode == relay::MODE) {
        return relay::main(&arguments[2..]);
    }

    // Signals for the agent's process group must not end it. Older agents have done this already.
    let _ = nix::unistd::setsid();

    let variables = environment::current();
    let read_file = &stout::flags::no_files;
    let source = Source { argv: arguments, environment: &variables, prefix: None, read_file };
    let (flags, loaded) = stout::flags::load(LoggerFlags::defaults(), &source);
    if flags.help {
        print!("{}", flags.usage(None));
        return 0;
    }
    if let Err(error) = loaded {
        errln!("{}", flags.usage(Some(&error.to_string())));
        return 1;
    }
    let rotation = relay::Rotation {
        max_size: flags.max_size.0,
        program: flags.logrotate_path.clone(),
        options: flags.logrotate_options.clone().unwrap_or_default(),
    };
    let path = flags.log_filename.clone().unwrap_or_default();
    let done = become_user(flags.user.as_deref())
        .and_then(|()| Log::open(path.into(), Some(rotation)).map_err(|error| format!("Failed to open the log's directory: {error}")))
        .and_then(|mut log| read_pieces(io::stdin().lock(), LARGEST_READ, |piece| log.append(piece)).map_err(|error| format!("Failed to read: {error}")));
    match done {
        Ok(()) => 0,
        Err(text) => {
            errln!("{text}");
            1
        }
    }
}

pub(crate) fn become_user(name: Option<&str>) -> Result<(), String> {
    let Some(name) = name else { return Ok(()) };
    let user = Identity::find(name).map_err(|_| format!("No such user '{name}'"))?;
    if user.is_current() {
        return Ok(());
    }
    user.assume().map_err(|error| format!("Failed to become user '{name}': {error}"))
}

/// Writes a line to the agent's standard error, which may have no reader any more.
pub(crate) fn report(text: std::fmt::Arguments<'_>) {
    let _ = io::stderr().write_all(format!("{text}\n").as_bytes());
}

/// Until the end of the input, at most `size` bytes at a time.
pub(crate) fn read_pieces(mut input: impl Read, size: usize, mut take: impl FnMut(&[u8])) -> io::Result<()> {
    let mut buffer = vec![0; size];
    loop {
        match input.read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(read) => take(&buffer[..read]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}
