//! The audit file: a JSON line for each record that has an outcome.
//!
//! A thread of its own writes, so that no loop waits for a disk; who answers a call waits, by [`when_written`]. A line
//! that cannot be written is counted and goes to the log as an error.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

/// How long a response, or a program that ends, waits for the file.
pub const PATIENCE: Duration = Duration::from_secs(2);

/// Bytes that may wait.
const CAPACITY: usize = 64 << 20;

static JOBS: OnceLock<Sender<Job>> = OnceLock::new();
static WAITING: AtomicUsize = AtomicUsize::new(0);
static ERRORS: AtomicU64 = AtomicU64::new(0);

enum Job {
    Line(String),
    Then(Box<dyn FnOnce() + Send>),
}

/// Begins the audit file of this process; its daemons share the first. After an error each line tries to open it anew.
pub fn start(path: &Path) -> io::Result<()> {
    let (jobs, inbox) = channel();
    if JOBS.set(jobs).is_err() {
        return Ok(());
    }
    let mut output = Output {
        path: path.to_owned(),
        file: None,
        torn: false,
    };
    let opened = output.open().map(|_| ());
    std::thread::Builder::new()
        .name("audit".to_owned())
        .spawn(move || output.run(inbox))?;
    opened
}

pub fn is_on() -> bool {
    JOBS.get().is_some()
}

/// How often a line was lost or late.
pub fn errors() -> u64 {
    ERRORS.load(Ordering::Relaxed)
}

/// Counts and logs a failure.
pub fn failed(why: impl std::fmt::Display) {
    ERRORS.fetch_add(1, Ordering::Relaxed);
    tracing::error!("Failed to write to the audit log: {why}");
}

fn send(job: Job) -> bool {
    let size = job.size();
    let sent = WAITING.fetch_add(size, Ordering::AcqRel) < CAPACITY
        && JOBS.get().is_some_and(|jobs| jobs.send(job).is_ok());
    if !sent {
        WAITING.fetch_sub(size, Ordering::AcqRel);
    }
    sent
}

impl Job {
    fn size(&self) -> usize {
        match self {
            Self::Line(line) => line.len(),
            Self::Then(_) => 256,
        }
    }
}

pub(crate) fn append(line: &str) {
    if !send(Job::Line(line.to_owned())) {
        failed(format_args!("too many lines wait; lost: {line}"));
    }
}

/// Calls `then` when all lines so far have been written or have failed; drops it if too much waits.
pub fn when_written(then: impl FnOnce() + Send + 'static) {
    if WAITING.load(Ordering::Acquire) == 0 {
        then();
    } else {
        send(Job::Then(Box::new(then)));
    }
}

pub(crate) fn flush() {
    let (done, wait) = channel::<()>();
    when_written(move || drop(done));
    let _ = wait.recv_timeout(PATIENCE);
}

struct Output {
    path: PathBuf,
    /// With its device and inode.
    file: Option<(File, (u64, u64))>,
    /// A full disk has left half a line.
    torn: bool,
}

impl Output {
    fn run(mut self, inbox: Receiver<Job>) {
        for job in inbox {
            let size = job.size();
            match job {
                Job::Line(line) => {
                    if let Err(error) = self.write(&line) {
                        failed(format_args!(
                            "'{}': {}; lost: {line}",
                            self.path.display(),
                            stout::strerror(&error)
                        ));
                    }
                }
                Job::Then(then) => then(),
            }
            WAITING.fetch_sub(size, Ordering::AcqRel);
        }
    }

    /// The file that has the path now: the last one may have been moved away.
    fn open(&mut self) -> io::Result<&mut File> {
        let identity = |about: fs::Metadata| (about.dev(), about.ino());
        let present = fs::metadata(&self.path).ok().map(identity);
        let opened = match self.file.take().filter(|opened| Some(opened.1) == present) {
            Some(opened) => opened,
            None => {
                let file = OpenOptions::new()
                    .create(true)
                    .append(true)
                    .mode(0o600)
                    .open(&self.path)?;
                let about = file.metadata()?;
                self.torn = false;
                (file, identity(about))
            }
        };
        Ok(&mut self.file.insert(opened).0)
    }

    fn write(&mut self, line: &str) -> io::Result<()> {
        if self.torn {
            self.open()?.write_all(b"\n")?;
            self.torn = false;
        }
        let file = self.open()?;
        let written = file.write(line.as_bytes())?;
        let rest = file.write_all(&line.as_bytes()[written..]);
        self.torn = rest.is_err();
        rest
    }
}
