//! A task's own output. Its stderr also has the log lines of the programs that started it.

use std::cell::{Cell, RefCell};
use std::io::{IsTerminal as _, stdout};

use super::cluster::Cluster;
use super::files::{Extent, Remote, Route, Sink};
use super::model::Task;
use super::output::note;
use super::{Failure, Kind, sandbox};

const LAST_LINES: usize = 15;
const LAST_BYTES: u64 = 8192;
/// How many of Mesos's lines `--tail` looks past.
const MOST_SKIPPED_LINES: usize = 200;
/// Output without a line break is passed on in pieces of this size.
const LONGEST_LINE: usize = 1 << 16;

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
    let mut filter = OwnLines::default();
    stderr
        .copy(extent, ended, &mut |bytes| sink(&filter.add(bytes)))
        .await?;
    sink(&filter.finish())
}

/// How many lines at the end of the file hold `wanted` lines of the task's own.
async fn tail_with_own_lines(stderr: &Remote, wanted: usize) -> Result<usize, Failure> {
    let extent = Extent {
        follow: false,
        tail: Some(wanted.saturating_add(MOST_SKIPPED_LINES)),
    };
    let mut end = Vec::new();
    let mut keep = |bytes: &[u8]| {
        end.extend_from_slice(bytes);
        Ok(())
    };
    stderr.copy(extent, async || true, &mut keep).await?;
    let mut own = 0;
    let mut all = 0;
    for line in String::from_utf8_lossy(&end).lines().rev() {
        if own == wanted {
            break;
        }
        all += 1;
        own += usize::from(!is_routine_line(line));
    }
    Ok(all)
}

/// Removes Mesos's routine lines from a task's stderr, however the bytes arrive.
#[derive(Default)]
pub struct OwnLines {
    unfinished: Vec<u8>,
}

impl OwnLines {
    /// Returns what can be printed now. A progress bar ends its lines with a carriage return.
    pub fn add(&mut self, bytes: &[u8]) -> Vec<u8> {
        let ends_line = |byte: &u8| matches!(byte, b'\n' | b'\r');
        let mut output = Vec::new();
        for piece in bytes.split_inclusive(ends_line) {
            self.unfinished.extend(piece);
            if piece.last().is_some_and(ends_line) || self.unfinished.len() >= LONGEST_LINE {
                output.extend(self.finish());
            }
        }
        output
    }

    /// Returns the last line if it has no line break.
    pub fn finish(&mut self) -> Vec<u8> {
        let line = std::mem::take(&mut self.unfinished);
        if is_routine_line(&String::from_utf8_lossy(&line)) {
            Vec::new()
        } else {
            line
        }
    }
}

/// The last lines of stderr, without Mesos's routine ones.
pub async fn end_of_stderr(
    cluster: &Cluster,
    task: &Task,
    route: Route,
) -> Result<String, Failure> {
    let file = sandbox::open(cluster, task, "stderr", route).await?;
    let start = file.size().await?.saturating_sub(LAST_BYTES);
    let end = file.read(start, LAST_BYTES).await?;
    let end = String::from_utf8_lossy(&end);
    let lines: Vec<_> = end.lines().filter(|line| !is_routine_line(line)).collect();
    Ok(lines[lines.len().saturating_sub(LAST_LINES)..].join("\n"))
}

/// Whether Mesos's own programs log this line when all is well. The web UI's `output.js` has the same rule.
fn is_routine_line(line: &str) -> bool {
    const LAUNCHER: [&str; 5] = [
        "Marked '/' as rslave",
        "Changing root to /",
        "Preparing rootfs at '",
        "Executing pre-exec command '",
        "Overwriting environment variable '",
    ];
    const SOURCES: [&str; 6] = [
        "exec.cpp",
        "executor.cpp",
        "default_executor.cpp",
        "fetcher.cpp",
        "logging.cpp",
        "process.cpp",
    ];
    if LAUNCHER.iter().any(|start| line.starts_with(start)) {
        return true;
    }
    let mut words = line.split_whitespace();
    let date = words.next().and_then(|word| word.strip_prefix('I'));
    let source = words
        .nth(2)
        .and_then(|word| word.strip_suffix(']')?.split(':').next());
    date.is_some_and(|date| date.parse::<u32>().is_ok())
        && source.is_some_and(|file| SOURCES.contains(&file) || file.ends_with(".rs"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_routine_lines_are_removed_however_the_bytes_arrive() {
        let own = "I1231 10:00:00.000000 7 server.go:9] mine\nW1231 10:00:00.000000 7 exec.cpp:9] trouble\n10%\rend";
        let file = format!(
            "I1231 10:00:00.000000 7 exec.cpp:164] Version: 1.11.0\nMarked '/' as rslave\n{own}"
        );
        for size in 1..40 {
            let mut filter = OwnLines::default();
            let mut output: Vec<u8> = file
                .as_bytes()
                .chunks(size)
                .flat_map(|piece| filter.add(piece))
                .collect();
            output.extend(filter.finish());
            assert_eq!(output, own.as_bytes());
        }
    }
}
