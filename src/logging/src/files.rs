//! The files in `--log_dir`: one per severity, each with the lines of that severity and above, named
//! `<program>.<host>.<user>.log.<SEVERITY>.<date>-<time>.<pid>` with a link `<program>.<SEVERITY>`.
//!
//! A file is made for its first line. The next one begins when it is full, moved away or removed.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use stout::flags::{LogFormat, LoggingFlags};

use crate::glog::Options;
use crate::line::{self, Severity};
use crate::writer::{Batch, LOST};

static WATCHERS: Mutex<Vec<Box<dyn Fn() + Send>>> = Mutex::new(Vec::new());

/// Calls `watcher` whenever a link leads to a new file.
pub fn on_new_file(watcher: impl Fn() + Send + 'static) {
    WATCHERS
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .push(Box::new(watcher));
}

pub(crate) struct Files {
    directory: Directory,
    logs: [Log; 3],
    /// `--cleanup_log_files`.
    days: u16,
}

/// Where files are made, and how.
struct Directory {
    path: PathBuf,
    program: String,
    host: String,
    user: String,
    format: LogFormat,
    options: Options,
}

/// The files of one severity.
struct Log {
    severity: Severity,
    current: Option<Current>,
    /// Lines that were not written since the last one that was.
    missed: u64,
}

struct Current {
    file: File,
    name: String,
    inode: u64,
    /// The time in its name.
    created: Duration,
}

impl Files {
    /// Makes the directory and the file of `threshold`.
    pub(crate) fn create(
        program: &str,
        directory: &str,
        threshold: Severity,
        flags: &LoggingFlags,
    ) -> io::Result<Self> {
        let host = nix::unistd::gethostname()
            .ok()
            .and_then(|name| name.into_string().ok())
            .unwrap_or_else(|| "unknown".to_owned());
        let user = nix::unistd::User::from_uid(nix::unistd::geteuid())
            .ok()
            .flatten()
            .map_or_else(|| "unknown".to_owned(), |user| user.name);
        let path = std::path::absolute(Path::new(".").join(directory))?;
        fs::create_dir_all(&path)?;
        let directory = Directory {
            path,
            program: program.to_owned(),
            host,
            user,
            format: flags.log_format,
            options: Options::from_env(),
        };
        // A full disk keeps nobody from starting: the first line tries again, and says what is wrong.
        let logs = Severity::ALL.map(|severity| Log {
            severity,
            current: (severity == threshold)
                .then(|| directory.begin(severity, line::now()).ok())
                .flatten(),
            missed: 0,
        });
        Ok(Self {
            directory,
            logs,
            days: flags.cleanup_log_files,
        })
    }

    /// The link to the file that holds the lines of `severity` and above.
    pub(crate) fn path_of(&self, severity: Severity) -> Option<String> {
        self.directory.link(severity).to_str().map(str::to_owned)
    }

    /// Writes lines to every file that they belong to. A full disk loses lines, not the program.
    pub(crate) fn write(&mut self, batch: &Batch) {
        for log in &mut self.logs {
            let text = batch.at_least(log.severity);
            if !text.is_empty() {
                log.write(&self.directory, text.as_bytes());
            }
        }
    }

    /// Removes this program's files that are too old, but for the open ones.
    pub(crate) fn clean_up(&self) {
        if self.days == 0 {
            return;
        }
        let keep = Duration::from_secs(u64::from(self.days) * 24 * 3600);
        for entry in fs::read_dir(&self.directory.path)
            .into_iter()
            .flatten()
            .flatten()
        {
            let name = entry.file_name().to_string_lossy().into_owned();
            let Some(log) = self
                .logs
                .iter()
                .find(|log| self.directory.is_log(&name, log.severity))
            else {
                continue;
            };
            let age = entry
                .metadata()
                .ok()
                .and_then(|found| found.modified().ok()?.elapsed().ok());
            if age.is_none_or(|age| age < keep)
                || log
                    .current
                    .as_ref()
                    .is_some_and(|current| current.name == name)
            {
                continue;
            }
            match fs::remove_file(entry.path()) {
                Ok(()) => tracing::info!(
                    "Removed log file '{name}': it is older than {} days",
                    self.days
                ),
                Err(error) => tracing::warn!(
                    "Failed to remove log file '{name}': {}",
                    stout::strerror(&error)
                ),
            }
            let link = self.directory.link(log.severity);
            if !link.exists() {
                let _ = fs::remove_file(link);
            }
        }
    }
}

impl Log {
    fn write(&mut self, directory: &Directory, mut text: &[u8]) {
        let link = directory.link(self.severity);
        while !text.is_empty() {
            match self.fill(directory, text) {
                Ok(written) => text = &text[written..],
                Err(error) => {
                    if self.missed == 0 {
                        tracing::warn!(
                            "Failed to write to '{}': {}",
                            link.display(),
                            stout::strerror(&error)
                        );
                    }
                    let lines = text.split_inclusive(|byte| *byte == b'\n').count() as u64;
                    self.missed += lines;
                    // That file gets every line, so each counts once.
                    if self.severity == Severity::Info {
                        LOST.fetch_add(lines, Ordering::Relaxed);
                    }
                    return;
                }
            }
        }
        let missed = std::mem::take(&mut self.missed);
        if missed > 0 {
            tracing::warn!(
                "{missed} log lines were lost because '{}' could not be written",
                link.display()
            );
        }
    }

    /// Writes whole lines until the file is full; gives the number of bytes.
    fn fill(&mut self, directory: &Directory, text: &[u8]) -> io::Result<usize> {
        let limit = directory.options.max_size;
        let size = self
            .current
            .as_ref()
            .and_then(|current| current.size_in(directory));
        if size.is_none_or(|size| size >= limit) {
            let earliest = self
                .current
                .as_ref()
                .map(|current| current.created + Duration::from_secs(1));
            match directory.begin(self.severity, line::now().max(earliest.unwrap_or_default())) {
                Ok(next) => self.current = Some(next),
                // Better a file that is too long.
                Err(_) if size.is_some() => {}
                Err(error) => return Err(error),
            }
        }
        let current = self.current.as_mut().ok_or(io::ErrorKind::NotFound)?;
        if !directory.link(self.severity).is_symlink() {
            directory.point_to(&current.name, self.severity);
        }
        let size = current.file.metadata()?.len();
        let beyond = limit
            .checked_sub(size)
            .and_then(|room| text.get(usize::try_from(room).ok()?..))
            .unwrap_or_default();
        let left = beyond
            .splitn(2, |byte| *byte == b'\n')
            .nth(1)
            .map_or(0, <[u8]>::len);
        let lines = &text[..text.len() - left];
        // No half of a line stays.
        current
            .file
            .write_all(lines)
            .inspect_err(|_| drop(current.file.set_len(size)))?;
        Ok(lines.len())
    }
}

impl Current {
    /// `None` if it was moved away or removed.
    fn size_in(&self, directory: &Directory) -> Option<u64> {
        let found = fs::metadata(directory.path.join(&self.name)).ok()?;
        (found.ino() == self.inode).then_some(found.len())
    }
}

impl Directory {
    fn link(&self, severity: Severity) -> PathBuf {
        self.path.join(self.link_name(severity))
    }

    fn link_name(&self, severity: Severity) -> String {
        format!("{}.{}", self.program, severity.name())
    }

    /// Whether this program gives files such a name, on whichever host and as whoever it runs.
    fn is_log(&self, name: &str, severity: Severity) -> bool {
        name.rsplit_once(&format!(".log.{}.", severity.name()))
            .is_some_and(|(owner, stamp)| {
                owner.starts_with(&format!("{}.", self.program))
                    && stamp
                        .bytes()
                        .all(|byte| byte.is_ascii_digit() || b"-.".contains(&byte))
            })
    }

    /// Makes a file and its links.
    fn begin(&self, severity: Severity, created: Duration) -> io::Result<Current> {
        let Self {
            program,
            host,
            user,
            ..
        } = self;
        let tm = linux::time::local(created);
        let date = format!(
            "{:04}/{:02}/{:02}",
            tm.tm_year + 1900,
            tm.tm_mon + 1,
            tm.tm_mday
        );
        let time = format!("{:02}:{:02}:{:02}", tm.tm_hour, tm.tm_min, tm.tm_sec);
        let stamp = format!("{date}-{time}.{}", std::process::id()).replace(['/', ':'], "");
        let name = format!("{program}.{host}.{user}.log.{}.{stamp}", severity.name());
        fs::create_dir_all(&self.path)?;
        let mut file = OpenOptions::new()
            .create(true)
            .append(true)
            .mode(self.options.mode)
            .custom_flags(libc::O_NOFOLLOW)
            .open(self.path.join(&name))?;
        if self.format == LogFormat::Glog {
            let shape = "[IWEF]mmdd hh:mm:ss.uuuuuu threadid file:line] msg";
            let _ = write!(
                file,
                "Log file created at: {date} {time}\nRunning on machine: {host}\nLog line format: {shape}\n"
            );
        }
        self.point_to(&name, severity);
        WATCHERS
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .iter()
            .for_each(|watcher| watcher());
        Ok(Current {
            inode: file.metadata()?.ino(),
            file,
            name,
            created,
        })
    }

    /// Readers find the old link or the new one. Where the file system has no links, the files do without.
    fn point_to(&self, name: &str, severity: Severity) {
        let elsewhere = self
            .options
            .links
            .as_ref()
            .map(|links| (links, self.path.join(name)));
        for (directory, target) in elsewhere
            .into_iter()
            .chain([(&self.path, PathBuf::from(name))])
        {
            let new = directory.join(format!(".{}", std::process::id()));
            let _ = fs::remove_file(&new);
            let _ = std::os::unix::fs::symlink(target, &new)
                .and_then(|()| fs::rename(new, directory.join(self.link_name(severity))));
        }
    }
}
