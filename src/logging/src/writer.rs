//! The thread that writes lines, so that a full pipe or a slow disk holds up no one else.
//!
//! A line after a silence is written at once, and so is a warning. Others are gathered for a moment: a busy daemon pays for one
//! wake-up and one write per batch.

use std::borrow::Cow;
use std::io::Write as _;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use stout::flags::{LogFormat, LoggingFlags};

use crate::files::Files;
use crate::glog::Options;
use crate::line::Severity;

/// Bytes that may wait. Warnings and errors have twice as many.
const CAPACITY: usize = 8 << 20;

/// How long lines are gathered.
const GATHER: Duration = Duration::from_millis(10);

/// How long a program that ends waits for its last lines.
const FLUSH: Duration = Duration::from_secs(2);

/// Between two looks for old files.
const CLEAN_UP: Duration = Duration::from_secs(3600);

pub(crate) static LOST: AtomicU64 = AtomicU64::new(0);

/// How many lines were dropped or could not be written since the start.
pub fn lost_lines() -> u64 {
    LOST.load(Ordering::Relaxed)
}

/// Lines that are written together.
#[derive(Default)]
pub(crate) struct Batch {
    text: String,
    /// Where the warnings and errors are.
    severe: Vec<(Severity, Range<usize>)>,
    dropped: u64,
    flushes: Vec<SyncSender<()>>,
    /// The thread has to be woken for the next line.
    asleep: bool,
}

impl Batch {
    pub(crate) fn at_least(&self, least: Severity) -> Cow<'_, str> {
        if least == Severity::Info {
            return Cow::Borrowed(&self.text);
        }
        self.severe
            .iter()
            .filter(|(severity, _)| *severity >= least)
            .map(|(_, place)| &self.text[place.clone()])
            .collect()
    }

    /// Warnings in yellow, errors in red.
    fn colored(&self) -> String {
        let (mut text, mut done) = (String::new(), 0);
        for (severity, place) in &self.severe {
            let color = if *severity == Severity::Warning {
                "\x1b[0;33m"
            } else {
                "\x1b[0;31m"
            };
            text.extend([
                &self.text[done..place.start],
                color,
                &self.text[place.clone()],
                "\x1b[m",
            ]);
            done = place.end;
        }
        text + &self.text[done..]
    }

    fn is_urgent(&self) -> bool {
        !self.severe.is_empty() || !self.flushes.is_empty()
    }
}

#[derive(Default)]
struct Queue {
    batch: Mutex<Batch>,
    wake: Condvar,
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, Batch> {
        self.batch.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The next lines; none after a long silence.
    fn take(&self) -> Batch {
        let gathered = self
            .wake
            .wait_timeout_while(self.lock(), GATHER, |batch| !batch.is_urgent());
        let mut batch = gathered.unwrap_or_else(PoisonError::into_inner).0;
        batch.asleep = true;
        let woken = self.wake.wait_timeout_while(batch, CLEAN_UP, |batch| {
            batch.text.is_empty() && !batch.is_urgent()
        });
        let mut batch = woken.unwrap_or_else(PoisonError::into_inner).0;
        let taken = std::mem::take(&mut *batch);
        batch.text.reserve(2 * taken.text.len());
        taken
    }
}

pub(crate) struct Writer {
    queue: Arc<Queue>,
    prefix: bool,
}

impl Writer {
    pub(crate) fn start(files: Option<Files>, flags: &LoggingFlags) -> Self {
        let (options, json) = (Options::from_env(), flags.log_format == LogFormat::Json);
        let stderr = !flags.quiet || (options.also_to_stderr && files.is_some());
        let queue = Arc::<Queue>::default();
        let inbox = queue.clone();
        // Without the thread (no memory for it) lines are lost and counted, and the program goes on.
        let _ = thread::Builder::new()
            .name("log".to_owned())
            .spawn(move || run(&inbox, files, stderr, options.color && !json));
        Self {
            queue,
            prefix: options.prefix || json,
        }
    }

    pub(crate) fn write(&self, severity: Severity, line: impl AsRef<str>) {
        let line = line.as_ref();
        let line = if self.prefix {
            line
        } else {
            line.split_once("] ").map_or(line, |(_, text)| text)
        };
        let severe = severity > Severity::Info;
        let mut batch = self.queue.lock();
        let start = batch.text.len();
        if start >= if severe { 2 * CAPACITY } else { CAPACITY } {
            batch.dropped += 1;
            LOST.fetch_add(1, Ordering::Relaxed);
            return;
        }
        let wake = std::mem::take(&mut batch.asleep) || (severe && !batch.is_urgent());
        batch.text.push_str(line);
        if severe {
            batch.severe.push((severity, start..start + line.len()));
        }
        drop(batch);
        if wake {
            self.queue.wake.notify_one();
        }
    }

    pub(crate) fn flush(&self) {
        let (done, wait) = sync_channel(1);
        self.queue.lock().flushes.push(done);
        self.queue.wake.notify_one();
        let _ = wait.recv_timeout(FLUSH);
    }
}

fn run(queue: &Queue, mut files: Option<Files>, stderr: bool, color: bool) {
    let mut clean_up = Instant::now();
    loop {
        let batch = queue.take();
        if batch.dropped > 0 {
            tracing::warn!(
                "{} log lines were lost because writing them took too long",
                batch.dropped
            );
        }
        if let Some(files) = &mut files {
            if clean_up <= Instant::now() {
                files.clean_up();
                clean_up += CLEAN_UP;
            }
            files.write(&batch);
        }
        if stderr {
            let colored = color.then(|| batch.colored());
            let _ = std::io::stderr().write_all(colored.as_ref().unwrap_or(&batch.text).as_bytes());
        }
        for done in batch.flushes {
            let _ = done.try_send(());
        }
    }
}
