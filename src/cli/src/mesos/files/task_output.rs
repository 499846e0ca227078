//! A task's own output. Its stderr also has the log lines of the programs that started it.

use std::cell::{Cell, RefCell};
use std::io::{IsTerminal as _, stdout};

use super::executor_log::Filter;
use super::sandbox;
use super::{Extent, Remote, Route, Sink};
use crate::mesos::cluster::Cluster;
use crate::mesos::model::Task;
use crate::mesos::output::note;
use crate::mesos::{Failure, Kind};

const LAST_LINES: usize = 15;
const LAST_BYTES: usize = 8192;
/// The executor logs every health check, so the search for the task's own lines widens in these steps.
const WINDOW_BYTES: [u64; 3] = [1 << 13, 1 << 16, 1 << 20];
/// A longer line is taken to be the task's own.
const MAX_RECORD_LENGTH: usize = 1024;
/// How many of Mesos's lines `--tail` looks past, at first and at most.
const SKIPPED_LINES: [usize; 2] = [200, 10_000];

/// What `task logs` prints.
#[derive(Clone, PartialEq, Eq)]
pub enum Streams {
    /// The file that the user named, unchanged.
    File(String),
    /// The default in a pipe.
    Stdout,
    /// The default on a terminal: stdout, and the task's own lines of stderr.
    Both,
}

impl Streams {
    pub fn new(file: Option<String>) -> Self {
        match file {
            Some(file) => Self::File(file),
            None if stdout().is_terminal() => Self::Both,
            None => Self::Stdout,
        }
    }
}

/// What to print of a task.
#[derive(Clone)]
pub struct Source {
    pub streams: Streams,
    pub extent: Extent,
    pub route: Route,
}

impl Source {
    /// A follow stops once the task has `ended`.
    pub async fn copy(
        &self,
        cluster: &Cluster,
        task: &Task,
        ended: impl AsyncFnMut() -> bool,
        sink: Sink<'_>,
    ) -> Result<(), Failure> {
        let name = match &self.streams {
            Streams::File(name) => name,
            Streams::Stdout | Streams::Both => "stdout",
        };
        let file = sandbox::open(cluster, task, name, self.route).await?;
        let copied = if self.streams == Streams::Both {
            copy_both(&file, self.extent, ended, sink).await
        } else {
            file.copy(self.extent, ended, sink).await
        };
        copied.map_err(|failure| sandbox::explained(failure, task))
    }

    /// Mentions stderr if it was left out by default, and the task wrote to it.
    pub async fn hint_at_stderr(&self, cluster: &Cluster, task: &Task) {
        if self.streams != Streams::Stdout {
            return;
        }
        if end_of_stderr(cluster, task, self.route)
            .await
            .is_ok_and(|text| !text.is_empty())
        {
            note("The task wrote to stderr; add --stderr to see that.");
        }
    }
}

async fn copy_both(
    stdout: &Remote,
    extent: Extent,
    mut ended: impl AsyncFnMut() -> bool,
    sink: Sink<'_>,
) -> Result<(), Failure> {
    let sink = RefCell::new(sink);
    let is_within_line = Cell::new(false);
    let is_stdout_done = Cell::new(false);
    let of_stdout = async {
        let mut write = |bytes: &[u8]| {
            if let Some(last) = bytes.last() {
                is_within_line.set(*last != b'\n');
            }
            sink.borrow_mut()(bytes)
        };
        let copied = stdout.copy(extent, &mut ended, &mut write).await;
        is_stdout_done.set(true);
        copied
    };
    let of_stderr = async {
        let mut write = |bytes: &[u8]| {
            if !bytes.is_empty() && is_within_line.take() {
                sink.borrow_mut()(b"\n")?;
            }
            sink.borrow_mut()(bytes)
        };
        match copy_own_lines(
            &stdout.sibling("stderr"),
            extent,
            async || is_stdout_done.get(),
            &mut write,
        )
        .await
        {
            // A container logger need not write that file.
            Err(failure) if failure.kind == Kind::NotFound => Ok(()),
            copied => copied,
        }
    };
    if extent.follow {
        return tokio::try_join!(of_stdout, of_stderr).map(drop);
    }
    of_stdout.await?;
    of_stderr.await
}

async fn copy_own_lines(
    stderr: &Remote,
    mut extent: Extent,
    ended: impl AsyncFnMut() -> bool,
    sink: Sink<'_>,
) -> Result<(), Failure> {
    if let Some(wanted) = extent.tail {
        extent.tail = Some(tail_with_own_lines(stderr, wanted).await?);
    }
    let mut filter = Filter::default();
    let mut write = |bytes: &[u8]| {
        sink(&filter.push(bytes))?;
        let is_progress_bar = bytes.contains(&b'\r');
        if is_progress_bar {
            sink(&filter.flush_progress())?;
        }
        Ok(())
    };
    stderr.copy(extent, ended, &mut write).await?;
    sink(&filter.finish())
}

/// How many lines at the end of the file hold `wanted` lines of the task's own.
async fn tail_with_own_lines(stderr: &Remote, wanted: usize) -> Result<usize, Failure> {
    let mut own = Vec::new();
    for skipped in SKIPPED_LINES {
        own = own_line_positions(stderr, wanted.saturating_add(skipped)).await?;
        if own.len() >= wanted {
            break;
        }
    }
    Ok(own
        .get(own.len().saturating_sub(wanted))
        .copied()
        .unwrap_or(0))
}

/// Where the task's own lines are among the last `tail`, counted from the end.
async fn own_line_positions(stderr: &Remote, tail: usize) -> Result<Vec<usize>, Failure> {
    let extent = Extent {
        follow: false,
        tail: Some(tail),
    };
    let mut end = Vec::new();
    let mut keep = |bytes: &[u8]| {
        end.extend_from_slice(bytes);
        Ok(())
    };
    stderr.copy(extent, async || true, &mut keep).await?;
    let mut filter = Filter::default();
    let lines: Vec<&[u8]> = end.split_inclusive(|byte| *byte == b'\n').collect();
    let mut own = Vec::new();
    for (index, line) in lines.iter().enumerate() {
        if !filter.push(line).is_empty() || !filter.flush_progress().is_empty() {
            own.push(lines.len() - index);
        }
    }
    Ok(own)
}

/// The last lines of stderr, without Mesos's routine ones.
pub async fn end_of_stderr(
    cluster: &Cluster,
    task: &Task,
    route: Route,
) -> Result<String, Failure> {
    let file = sandbox::open(cluster, task, "stderr", route).await?;
    let size = file.size().await?;
    let mut own = Vec::new();
    for window in WINDOW_BYTES {
        own = own_bytes(&file, size.saturating_sub(window), size).await?;
        if window >= size || own.split(|byte| *byte == b'\n').count() > LAST_LINES {
            break;
        }
    }
    let text = String::from_utf8_lossy(&own[own.len().saturating_sub(LAST_BYTES)..]);
    let lines: Vec<_> = text.lines().collect();
    Ok(lines[lines.len().saturating_sub(LAST_LINES)..].join("\n"))
}

async fn own_bytes(stderr: &Remote, start: u64, end: u64) -> Result<Vec<u8>, Failure> {
    let mut bytes = stderr.read_range(start, end).await?;
    // The filter would not recognize the second half of a record.
    if start > 0
        && let Some(line_end) = bytes
            .iter()
            .take(MAX_RECORD_LENGTH)
            .position(|byte| *byte == b'\n')
    {
        bytes.drain(..=line_end);
    }
    let mut filter = Filter::default();
    let mut own = filter.push(&bytes);
    own.extend(filter.finish());
    Ok(own)
}
