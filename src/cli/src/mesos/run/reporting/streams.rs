//! Copies a task's `stdout` and `stderr` from its sandbox to ours.
//!
//! Each has a thread, so that a slow reader such as a pager delays neither acknowledgements nor Ctrl-C.

use std::cell::{Cell, RefCell};
use std::io::Write as _;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::mesos::cluster::Cluster;
use crate::mesos::files::executor_log::Filter;
use crate::mesos::files::sandbox;
use crate::mesos::files::{Cursor, INTERVAL, Route};
use crate::mesos::output::{note, print};
use crate::mesos::run::host::Host;
use crate::mesos::run::refresh_leader;
use crate::mesos::{Failure, Kind, asynchronously, model};
use service_core::runner::Session;
use service_core::scheduler::Task;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How long reads are retried after the task has ended.
const LAST_READ_TIMEOUT: Duration = Duration::from_secs(30);
/// The launcher's messages are within this many bytes from the start of `stderr`.
const HEAD_LENGTH: usize = 1 << 16;

pub struct Streams {
    shows_executor_log: bool,
    has_started: bool,
    has_ended: watch::Sender<bool>,
    stderr_head: Arc<Mutex<Vec<u8>>>,
    threads: JoinSet<Result<(), Failure>>,
}

impl Streams {
    pub fn new(shows_executor_log: bool) -> Self {
        Self {
            shows_executor_log,
            has_started: false,
            has_ended: watch::Sender::new(false),
            stderr_head: Arc::default(),
            threads: JoinSet::new(),
        }
    }

    /// Only the first call has an effect.
    pub fn start(&mut self, session: &Session<Host>, task: &Task) {
        if std::mem::replace(&mut self.has_started, true) {
            return;
        }
        let source = Source {
            cluster: session.subscription.cluster.clone(),
            task: model::Task {
                id: task.id.clone(),
                framework_id: session.framework_id.clone(),
                slave_id: task.agent.clone(),
                ..model::Task::default()
            },
            has_ended: self.has_ended.clone(),
        };
        let stdout = source.clone();
        self.threads
            .spawn_blocking(|| asynchronously(stdout.copy("stdout", &print, &|| ())));

        let head = self.stderr_head.clone();
        let is_filtered = !self.shows_executor_log;
        self.threads
            .spawn_blocking(move || asynchronously(source.copy_stderr(is_filtered, &head)));
    }

    /// Whether the launcher could not execute the program, for a reason that starts with `cause`.
    /// The task's status has only an exit code.
    pub fn reports_failed_exec(&self, program: &str, cause: &str) -> bool {
        let head = self
            .stderr_head
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let message = format!("Failed to execute '{program}': {cause}");
        String::from_utf8_lossy(&head).contains(&message)
    }

    /// Makes the copies stop at the present end of their files.
    pub fn finish(&self) {
        self.has_ended.send_replace(true);
    }

    /// `None` when no copy is running. Safe to cancel.
    pub async fn next_failure(&mut self) -> Option<Failure> {
        loop {
            match self.threads.join_next().await? {
                Ok(Ok(())) => {}
                Ok(Err(failure)) => return Some(failure),
                Err(panic) => return Some(Failure::new(panic.to_string())),
            }
        }
    }
}

#[derive(Clone)]
struct Source {
    cluster: Cluster,
    task: model::Task,
    has_ended: watch::Sender<bool>,
}

impl Source {
    async fn copy_stderr(self, is_filtered: bool, head: &Mutex<Vec<u8>>) -> Result<(), Failure> {
        let filter = RefCell::new(Filter::default());
        let write = |bytes: &[u8]| {
            extend_head(head, bytes);
            if is_filtered {
                print_error(&filter.borrow_mut().push(bytes))
            } else {
                print_error(bytes)
            }
        };
        // If this fails, so does the next write.
        let idle = || drop(print_error(&filter.borrow_mut().flush_progress()));
        let result = self.copy("stderr", &write, &idle).await;
        print_error(&filter.into_inner().finish())?;
        result
    }

    /// `idle` is called between two polls of the file.
    async fn copy(
        mut self,
        file: &str,
        write: &dyn Fn(&[u8]) -> Result<(), Failure>,
        idle: &dyn Fn(),
    ) -> Result<(), Failure> {
        let mut cursor = None;
        let mut deadline = None;
        let mut has_reported = false;
        loop {
            if *self.has_ended.borrow() {
                deadline.get_or_insert(Instant::now() + LAST_READ_TIMEOUT);
            }
            refresh_leader(&mut self.cluster).await;
            let Err(failure) = self.follow(file, &mut cursor, write, idle).await else {
                return Ok(());
            };
            let may_recover = match failure.kind {
                Kind::Unreachable => true,
                // A restarting agent serves no files, but a task that never started may have none.
                Kind::NotFound => cursor.is_some() || deadline.is_none(),
                _ => false,
            };
            if !may_recover || deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                return Err(failure);
            }
            if failure.kind == Kind::Unreachable && !std::mem::replace(&mut has_reported, true) {
                note(&format!("Waiting for the task's {file}. {failure}"));
            }
            match deadline {
                Some(_) => tokio::time::sleep(RETRY_INTERVAL).await,
                None => self.await_end(RETRY_INTERVAL).await,
            }
        }
    }

    /// Returns when the task has ended, or after `limit`.
    async fn await_end(&self, limit: Duration) {
        let mut has_ended = self.has_ended.subscribe();
        drop(tokio::time::timeout(limit, has_ended.wait_for(|ended| *ended)).await);
    }

    /// Copies from `cursor` until the task has ended or a read fails.
    async fn follow(
        &self,
        file: &str,
        cursor: &mut Option<Cursor>,
        mut write: &dyn Fn(&[u8]) -> Result<(), Failure>,
        idle: &dyn Fn(),
    ) -> Result<(), Failure> {
        let remote = sandbox::open(&self.cluster, &self.task, file, Route::default()).await?;
        let cursor = match cursor {
            Some(cursor) => cursor,
            None => cursor.insert(Cursor::oldest(&remote).await?),
        };
        while !*self.has_ended.borrow() {
            cursor.catch_up(&remote, &mut write).await?;
            self.await_end(INTERVAL).await;
            idle();
        }
        cursor.catch_up(&remote, &mut write).await?;

        // A logger that is rotating still has the last output in its pipe, and nothing reports
        // when it has finished.
        let may_grow = Cell::new(remote.has_logger().await?);
        while may_grow.replace(false) {
            tokio::time::sleep(INTERVAL).await;
            let mut write_more = |bytes: &[u8]| {
                may_grow.set(true);
                write(bytes)
            };
            cursor.catch_up(&remote, &mut write_more).await?;
        }

        // `echo text >/dev/stderr` truncates that file, which must not fail a script.
        if cursor.has_gap && file == "stdout" {
            return Err(Failure::new("Its stdout was truncated or rotated"));
        }
        Ok(())
    }
}

fn extend_head(head: &Mutex<Vec<u8>>, bytes: &[u8]) {
    let mut head = head.lock().unwrap_or_else(PoisonError::into_inner);
    let space = HEAD_LENGTH - head.len();
    head.extend(bytes.iter().take(space));
}

fn print_error(bytes: &[u8]) -> Result<(), Failure> {
    Ok(std::io::stderr().write_all(bytes)?)
}
