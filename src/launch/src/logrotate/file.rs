//! The log file in a sandbox, whose task may change, close or remove anything there.
//!
//! The file is opened before the task starts, and stays open until another one has been opened.
//! A task that takes the sandbox from the logger's user therefore loses no output.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, TryRecvError};

use guards::Held;

use super::{PAGE, report, rotation};
use crate::relay::Rotation;

const MODE: u32 = 0o644;

pub(crate) struct Log {
    path: PathBuf,
    directory: Held,
    rotation: Option<Rotation>,
    file: Option<File>,
    /// Bytes written since the last attempt to rotate.
    size: u64,
    /// Whether `path` may name another file than `file`.
    is_stale: bool,
    is_failing: bool,
    /// Disconnects when a `logrotate` that has exceeded its timeout exits.
    overdue: Option<Receiver<()>>,
    /// Why the file is not rotated. It waits for the end of a line.
    note: Option<String>,
    has_noted: bool,
}

impl Log {
    pub(crate) fn open(path: PathBuf, rotation: Option<Rotation>) -> io::Result<Log> {
        let directory = path.parent().filter(|path| *path != Path::new(""));
        let mut log = Log {
            directory: Held::trusted(directory.unwrap_or(Path::new(".")))?,
            path,
            rotation,
            file: None,
            size: 0,
            is_stale: true,
            is_failing: false,
            overdue: None,
            note: None,
            has_noted: false,
        };

        // The first write tries again, and reports an error.
        let _ = log.reopen();
        Ok(log)
    }

    /// Whatever cannot be written is lost: a container must not wait for a full disk.
    pub(crate) fn append(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let (piece, rest) = bytes.split_at(self.largest_write().min(bytes.len()));
            let written = self.write(piece);
            // Once, and not for every piece that does not fit on a full disk.
            if let (Err(error), false) = (&written, self.is_failing) {
                report(format_args!("Failed to write: {error}"));
            }
            (self.is_failing, bytes) = (written.is_err(), rest);
        }
    }

    /// The whole pages that still fit in the file, or one page, which begins the next file.
    fn largest_write(&self) -> usize {
        let limit = self.rotation.as_ref().map_or(u64::MAX, |one| one.max_size);
        let room = usize::try_from(limit.saturating_sub(self.size)).unwrap_or(usize::MAX);
        (room / PAGE).max(1) * PAGE
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        if let Some(rotation) = self.overdue.take() {
            let is_running = rotation.try_recv() == Err(TryRecvError::Empty);
            self.overdue = is_running.then_some(rotation);
            // It may rename the file at any time.
            (self.is_stale, self.size) = (true, 0);
        }
        self.rotate_before(bytes.len() as u64);

        let is_removed = |file: &File| file.metadata().is_ok_and(|file| file.nlink() == 0);
        let is_removed = self.file.as_ref().is_none_or(is_removed);
        if self.is_stale || is_removed {
            // The old file is good enough while somebody can read it.
            self.reopen()
                .or_else(|error| if is_removed { Err(error) } else { Ok(()) })?;
        }

        let Some(file) = &mut self.file else {
            return Ok(());
        };
        self.size += bytes.len() as u64;
        let line_end = bytes.iter().position(|byte| *byte == b'\n');
        match line_end.and_then(|end| Some((end, self.note.take()?))) {
            Some((end, note)) => {
                let (line, rest) = bytes.split_at(end + 1);
                file.write_all(&[line, note.as_bytes(), rest].concat())
            }
            None => file.write_all(bytes),
        }
    }

    fn reopen(&mut self) -> io::Result<()> {
        let name = self.path.file_name().unwrap_or_default();
        let file = if nix::unistd::geteuid().is_root() {
            // The task may have given its sandbox to a user who makes this name a link.
            self.directory.append(name, MODE)
        } else {
            let path = self.directory.path().join(name);
            let mut options = File::options();
            options.append(true).create(true).mode(MODE).open(path)
        };

        (self.file, self.is_stale) = (Some(file?), false);
        Ok(())
    }

    /// Rotates the file if `length` more bytes would make it too large.
    fn rotate_before(&mut self, length: u64) {
        let is_full = |rotation: &&Rotation| self.size + length > rotation.max_size;
        let Some(settings) = self.rotation.as_ref().filter(is_full) else {
            return;
        };

        // What was not put aside goes on growing, and is tried again a whole size later.
        self.size = 0;
        match rotation::run(settings, &self.directory, &self.path) {
            Ok(overdue) => (self.overdue, self.is_stale) = (overdue, true),
            Err(_) if self.has_noted => {}
            Err(why) => {
                let path = self.path.display();
                report(format_args!("'{path}' is not rotated: {why}"));
                self.note = Some(format!("Mesos: This file is no longer rotated: {why}\n"));
                self.has_noted = true;
            }
        }
    }
}
