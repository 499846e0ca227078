//! Writes to a sandbox on a thread of its own, so that a sandbox that hangs cannot stop an executor.
//!
//! ```text
//! idle --write--> the caller waits --done--> idle
//!                        | its patience ends
//!                        v
//!                      behind: nobody waits, and writes are queued --all done--> idle
//! ```
//!
//! On a healthy disk, a write is therefore complete when its call returns. Users rely on that: a
//! line is in `stderr` before the signal or the status that it announces, and before the task's
//! reaction. Until a program calls [`start`], its callers do their own writes.

use std::io::Write as _;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError, mpsc};
use std::time::Duration;

use nix::sys::signal::{SigSet, SigmaskHow};

/// How long a caller waits for a write of text.
pub const TEXT_PATIENCE: Duration = Duration::from_millis(200);
/// How long a program that exits waits for its queued writes.
const EXIT_PATIENCE: Duration = Duration::from_secs(10);
/// More text is dropped, because the queue counts toward the task's memory limit.
const MAX_QUEUED_BYTES: usize = 1 << 20;

/// A process has one standard error, and so one order of writes. `None` without a thread.
static WRITER: OnceLock<Option<Writer>> = OnceLock::new();

/// Moves this process's writes to a thread, unless its limits allow no further thread.
pub fn start() {
    WRITER.get_or_init(|| Writer::start(report_dropped));
}

/// Writes `text` to standard error in one piece.
pub fn print(text: String) {
    run(text.len(), TEXT_PATIENCE, move || write_to_stderr(&text));
}

/// Runs `write` after all earlier writes. `bytes` is the size of its text; a write without text is
/// never dropped.
pub fn run(bytes: usize, patience: Duration, write: impl FnOnce() + Send + 'static) {
    match WRITER.get() {
        Some(Some(writer)) => writer.run(bytes, patience, Box::new(write)),
        _ => write(),
    }
}

/// Waits for the queued writes, for a limited time. Call it before the process exits.
pub fn finish() {
    if let Some(Some(writer)) = WRITER.get() {
        writer.shared.wait_until_idle(EXIT_PATIENCE);
    }
}

fn write_to_stderr(text: &str) {
    // There is no other place to report this error.
    let _ = std::io::stderr().write_all(text.as_bytes());
}

fn report_dropped(count: usize) {
    write_to_stderr(&format!(
        "The executor dropped {count} log messages while it could not write them\n"
    ));
}

type Write = Box<dyn FnOnce() + Send>;

struct Writer {
    queue: mpsc::Sender<(usize, Write)>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    backlog: Mutex<Backlog>,
    idle: Condvar,
}

/// What is queued or being written.
#[derive(Default)]
struct Backlog {
    writes: usize,
    bytes: usize,
    dropped: usize,
}

impl Writer {
    fn start(report_dropped: impl Fn(usize) + Send + 'static) -> Option<Writer> {
        let (queue, writes) = mpsc::channel();
        let shared = Arc::new(Shared::default());
        let served = Arc::clone(&shared);

        // The thread inherits this mask. With SIGCHLD unblocked, it would discard the signals
        // from which an executor learns that its task has ended.
        let mask = SigSet::all()
            .thread_swap_mask(SigmaskHow::SIG_SETMASK)
            .ok()?;
        let thread = std::thread::Builder::new()
            .name("sandbox-writer".to_owned())
            .spawn(move || served.serve(writes, report_dropped));
        let _ = mask.thread_set_mask();

        thread.ok().map(|_| Writer { queue, shared })
    }

    fn run(&self, bytes: usize, patience: Duration, write: Write) {
        let mut backlog = self.shared.backlog();
        if bytes > 0 && backlog.bytes >= MAX_QUEUED_BYTES {
            backlog.dropped += 1;
            return;
        }
        if self.queue.send((bytes, write)).is_err() {
            return;
        }

        let is_behind = backlog.writes > 0;
        backlog.writes += 1;
        backlog.bytes += bytes;
        drop(backlog);

        if !is_behind {
            self.shared.wait_until_idle(patience);
        }
    }
}

impl Shared {
    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wait_until_idle(&self, patience: Duration) {
        let waited = self
            .idle
            .wait_timeout_while(self.backlog(), patience, |backlog| backlog.writes > 0);
        drop(waited);
    }

    fn serve(&self, writes: mpsc::Receiver<(usize, Write)>, report_dropped: impl Fn(usize)) {
        for (bytes, write) in writes {
            write();

            // The report follows the queued text, where the dropped text would have been.
            let mut backlog = self.backlog();
            backlog.bytes -= bytes;
            if backlog.writes == 1 && backlog.dropped > 0 {
                let dropped = std::mem::take(&mut backlog.dropped);
                drop(backlog);
                report_dropped(dropped);
                backlog = self.backlog();
            }

            backlog.writes -= 1;
            if backlog.writes == 0 {
                drop(backlog);
                self.idle.notify_all();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOREVER: Duration = Duration::from_secs(3600);

    /// A writer, and what it has written.
    struct Rig {
        writer: Writer,
        file: mpsc::Sender<String>,
        written: mpsc::Receiver<String>,
    }

    impl Rig {
        fn new() -> Rig {
            let (file, written) = mpsc::channel();
            let reports = file.clone();
            let report = move |count| reports.send(format!("dropped {count}")).unwrap();
            Rig {
                writer: Writer::start(report).unwrap(),
                file,
                written,
            }
        }

        fn write(&self, bytes: usize, text: &'static str) {
            let file = self.file.clone();
            let write = move || file.send(text.to_owned()).unwrap();
            self.writer.run(bytes, FOREVER, Box::new(write));
        }

        /// A write hangs until the result is dropped.
        fn hang(&self) -> mpsc::Sender<()> {
            let (thaw, thawed) = mpsc::channel();
            let write = move || thawed.recv().unwrap_or_default();
            self.writer.run(1, Duration::ZERO, Box::new(write));
            thaw
        }

        fn written(&self) -> Vec<String> {
            self.written.try_iter().collect()
        }
    }

    #[test]
    fn a_write_of_any_size_is_complete_when_its_call_returns() {
        let rig = Rig::new();
        for bytes in [1, 2 * MAX_QUEUED_BYTES, 1] {
            rig.write(bytes, "line");
            assert_eq!(rig.written(), ["line"]);
        }
    }

    #[test]
    fn nobody_waits_behind_a_write_that_hangs_and_the_order_is_kept() {
        let rig = Rig::new();
        let hang = rig.hang();
        rig.write(1, "first");
        rig.write(1, "second");
        assert!(rig.written().is_empty());

        drop(hang);
        rig.writer.shared.wait_until_idle(FOREVER);
        rig.write(1, "third");
        assert_eq!(rig.written(), ["first", "second", "third"]);
    }

    #[test]
    fn a_full_queue_drops_only_text_and_reports_it() {
        let rig = Rig::new();
        let hang = rig.hang();
        rig.write(MAX_QUEUED_BYTES, "large");
        rig.write(1, "lost");
        rig.write(1, "lost");
        rig.write(0, "link");

        drop(hang);
        rig.writer.shared.wait_until_idle(FOREVER);
        rig.write(1, "later");
        assert_eq!(rig.written(), ["large", "link", "dropped 2", "later"]);
    }
}
