//! The program `mesos-logrotate-logger`: writes what a container says to a file, and has `logrotate` put the file aside
//! before it grows too large.
//!
//! Upstream: `src/slave/container_loggers/logrotate.{hpp,cpp}`.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::process::{Command, Stdio};

use nix::unistd::{User, initgroups, setgid, setuid};
use stout::Bytes;
use stout::flags::Source;

use crate::environment;

/// What is read at a time, and the smallest size of a file.
const PAGE: usize = 4096;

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
        /// Absolute path of the log file. `logrotate` uses two more files, with the
        /// suffixes `.logrotate.conf` and `.logrotate.state`.
        log_filename: Option<String>, Implemented, check absolute;
        /// Path or name of the `logrotate` program.
        logrotate_path: String = "logrotate", Implemented;
        /// User to run as.
        user: Option<String>, Implemented;
    }
}

/// Runs the program; gives its exit status.
pub fn main(arguments: &[String]) -> i32 {
    let variables = environment::current();
    let read_file = &stout::flags::no_files;
    let source = Source { argv: arguments, environment: &variables, prefix: None, read_file };
    let (flags, loaded) = stout::flags::load(LoggerFlags::defaults(), &source);
    if flags.help {
        print!("{}", flags.usage(None));
        return 0;
    }
    if let Err(error) = loaded {
        eprintln!("{}", flags.usage(Some(&error.to_string())));
        return 1;
    }
    let done = become_user(flags.user.as_deref())
        .and_then(|()| Log::create(&flags).map_err(|error| format!("Failed to write configuration file: {error}")))
        .and_then(|log| log.take(io::stdin().lock()).map_err(|error| format!("Failed to read: {error}")));
    match done {
        Ok(()) => 0,
        Err(text) => {
            eprintln!("{text}");
            1
        }
    }
}

fn become_user(name: Option<&str>) -> Result<(), String> {
    let Some(name) = name else { return Ok(()) };
    let user = User::from_name(name).ok().flatten().ok_or_else(|| format!("No such user '{name}'"))?;
    if user.uid == nix::unistd::geteuid() {
        return Ok(());
    }
    let c_name = std::ffi::CString::new(name).map_err(|error| error.to_string())?;
    let become_it = || {
        initgroups(&c_name, user.gid)?;
        setgid(user.gid)?;
        setuid(user.uid)
    };
    become_it().map_err(|errno| format!("Failed to become user '{name}': {}", errno.desc()))
}

struct Log {
    path: String,
    most: u64,
    logrotate: String,
    /// Open while it grows, with its size.
    file: Option<(File, u64)>,
}

impl Log {
    fn create(flags: &LoggerFlags) -> io::Result<Self> {
        let path = flags.log_filename.clone().unwrap_or_default();
        let options = flags.logrotate_options.as_deref().unwrap_or_default();
        // `logrotate` puts aside what is larger than it is told.
        let size = flags.max_size.0 - PAGE as u64;
        let mut configuration = OpenOptions::new();
        let configuration = configuration.write(true).create(true).truncate(true).mode(0o644);
        // `logrotate` obeys no file that others can write.
        let mut configuration = configuration.open(format!("{path}.logrotate.conf"))?;
        write!(configuration, "\"{path}\" {{\n{options}\nsize {size}\n}}\n")?;
        Ok(Self { path, most: flags.max_size.0, logrotate: flags.logrotate_path.clone(), file: None })
    }

    /// Until the end of the input. Whatever cannot be written is lost: a container must not wait for a full disk.
    fn take(mut self, mut input: impl Read) -> io::Result<()> {
        let mut buffer = [0; PAGE];
        let mut failing = false;
        loop {
            match input.read(&mut buffer) {
                Ok(0) => return Ok(()),
                Ok(read) => {
                    let written = self.write(&buffer[..read]);
                    // Once, and not for every page that does not fit on a full disk.
                    if let (Err(error), false) = (&written, failing) {
                        eprintln!("Failed to write: {error}");
                    }
                    failing = written.is_err();
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.file.as_ref().is_some_and(|(_, size)| size + bytes.len() as u64 > self.most) {
            self.file = None;
            self.rotate();
        }
        if self.file.is_none() {
            let file = OpenOptions::new().append(true).create(true).mode(0o644).open(&self.path)?;
            // What was not put aside goes on growing, and is tried again a whole size later.
            self.file = Some((file, 0));
        }
        let Some((file, size)) = &mut self.file else { return Ok(()) };
        *size += bytes.len() as u64;
        file.write_all(bytes)
    }

    fn rotate(&self) {
        let mut logrotate = Command::new(&self.logrotate);
        logrotate.arg("--state").arg(format!("{}.logrotate.state", self.path)).arg(format!("{}.logrotate.conf", self.path));
        match logrotate.stdin(Stdio::null()).stdout(Stdio::null()).status() {
            Ok(status) if status.success() => {}
            Ok(status) => eprintln!("{}: {status}", self.logrotate),
            Err(error) => eprintln!("{}: {error}", self.logrotate),
        }
    }
}
