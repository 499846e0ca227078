//! The file `run.CONTAINER_ID` beside an executor's directory `runs`, where its tasks cannot write.
//! Every release deletes it with the executor's directory.
//!
//! | Content | Meaning |
//! |---|---|
//! | No file | The sandbox is *untracked*: Apache Mesos or a release before 0.7.0 created it |
//! | Empty | The executor's end is unknown |
//! | `ended NANOSECONDS` | It ended, or was found to have ended, at this Unix time |
//! | `untracked NANOSECONDS` | The same for an untracked sandbox |

use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

use agent_core::Time;

use super::layout;
use crate::recovery::to_time;

const PREFIX: &str = "run.";

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) is_tracked: bool,
    ended: Option<Time>,
}

impl Record {
    pub(super) fn read(sandbox: &Path) -> Record {
        let content = file(sandbox).and_then(|file| fs::read(file).ok());
        content
            .map(|bytes| Record::parse(&bytes))
            .unwrap_or_default()
    }

    fn parse(content: &[u8]) -> Record {
        let text = String::from_utf8_lossy(content);
        // Without its line end, the number may be cut off, and so decades too early.
        let words = text
            .strip_suffix('\n')
            .and_then(|line| line.split_once(' '));

        Record {
            is_tracked: !text.starts_with("untracked"),
            ended: words.and_then(|(_, time)| time.parse().ok()).map(Time),
        }
    }

    /// Returns the executor's end. If that is unknown, it is `now`, also for later agents.
    pub(super) fn end(&self, sandbox: &Path, now: Time) -> Time {
        if let (None, Some(file)) = (self.ended, file(sandbox)) {
            let word = if self.is_tracked {
                "ended"
            } else {
                "untracked"
            };
            let line = format!("{word} {}\n", now.0);

            // After a failure, the delay starts again with the next agent.
            let _ = if self.is_tracked {
                fs::write(file, line)
            } else {
                // A full disk must not leave an empty file, which would mean "tracked".
                containerizer::checkpoint::write(&file, line.as_bytes())
            };
        }
        self.ended.unwrap_or(now)
    }
}

/// `None` unless the path is that of an executor's sandbox.
fn file(sandbox: &Path) -> Option<PathBuf> {
    let runs = sandbox.parent().filter(|parent| parent.ends_with("runs"))?;
    Some(runs.with_file_name(format!("{PREFIX}{}", layout::container(sandbox))))
}

/// Call it before the sandbox is created, so that a crash leaves no untracked one.
pub(crate) fn create(sandbox: &Path) -> io::Result<()> {
    let file = file(sandbox).ok_or(io::ErrorKind::InvalidInput)?;
    file.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::write(file, "")
}

/// Does nothing unless `path` is a tracked sandbox.
pub(crate) fn note_end(path: &Path) {
    let record = Record::read(path);
    if record.is_tracked {
        record.end(path, to_time(SystemTime::now()));
    }
}

pub(super) fn remove(sandbox: &Path) {
    if let Some(file) = file(sandbox) {
        let _ = fs::remove_file(file);
    }
}

/// For an executor without sandboxes. A crash or another release can leave their records.
pub(super) fn remove_all(executor: &Path) {
    for entry in fs::read_dir(executor).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with(PREFIX) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_torn_or_zeroed_record_has_no_time() {
        let line = b"ended 1700000000000000000\n";
        let time = Time(1_700_000_000_000_000_000);
        assert_eq!(Record::parse(line).ended, Some(time));

        for length in 0..line.len() {
            let mut content = line[..length].to_vec();
            assert_eq!(Record::parse(&content), Record::parse(b""));

            content.resize(line.len(), 0);
            assert_eq!(Record::parse(&content), Record::parse(b""));
        }
    }
}
