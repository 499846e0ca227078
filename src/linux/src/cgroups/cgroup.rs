//! One cgroup: a directory whose files are its properties.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Which cgroups a hierarchy has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    /// Each controller has a hierarchy of its own, or shares one with a few.
    V1,
    /// One hierarchy for all.
    V2,
}

/// A file of a cgroup that cannot be used as it should.
#[derive(Debug, thiserror::Error)]
pub enum CgroupError {
    /// The operating system says no.
    #[error("Failed to {what} '{}': {}", .path.display(), stout::strerror(.source))]
    Io {
        /// What was tried.
        what: &'static str,
        /// On which file or directory.
        path: PathBuf,
        /// Why not.
        source: io::Error,
    },
    /// The file holds something else.
    #[error("Failed to parse '{}': unexpected '{content}'", .path.display())]
    Content {
        /// Which file.
        path: PathBuf,
        /// What it holds, or the first line that is wrong.
        content: String,
    },
}

/// A cgroup in one hierarchy. It may or may not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cgroup {
    path: PathBuf,
    version: Version,
}

impl Cgroup {
    pub(super) fn new(path: PathBuf, version: Version) -> Cgroup {
        Cgroup { path, version }
    }

    /// Its directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// That of its hierarchy.
    pub fn version(&self) -> Version {
        self.version
    }

    /// Whether there is such a cgroup.
    pub fn exists(&self) -> bool {
        self.path.is_dir()
    }

    /// Whether it has this file.
    pub fn has(&self, file: &str) -> bool {
        self.path.join(file).exists()
    }

    /// A cgroup below this one.
    pub fn child(&self, name: impl AsRef<Path>) -> Cgroup {
        Cgroup { path: self.path.join(name), version: self.version }
    }

    pub(super) fn failed(&self, what: &'static str, file: &str, source: io::Error) -> CgroupError {
        let path = if file.is_empty() { self.path.clone() } else { self.path.join(file) };
        CgroupError::Io { what, path, source }
    }

    /// The cgroup as a controller of `cgroups-rs`, given that controller's constructor.
    pub(super) fn controller<C>(&self, new: fn(PathBuf, bool) -> C) -> C {
        new(self.path.clone(), self.version == Version::V2)
    }

    /// Converts the result of a write by `cgroups-rs`, keeping the errno.
    pub(super) fn written(&self, file: &str, result: cgroups_rs::error::Result<()>) -> Result<(), CgroupError> {
        result.map_err(|error| {
            let errno = std::error::Error::source(&error).and_then(|cause| cause.downcast_ref::<io::Error>()?.raw_os_error());
            self.failed("write", file, errno.map_or_else(|| io::Error::other(error), io::Error::from_raw_os_error))
        })
    }

    /// The name of a file in this cgroup's version.
    pub(super) fn file(&self, v1: &'static str, v2: &'static str) -> &'static str {
        match self.version {
            Version::V1 => v1,
            Version::V2 => v2,
        }
    }

    /// Makes the directory and those above it.
    pub fn create(&self) -> Result<(), CgroupError> {
        std::fs::create_dir_all(&self.path).map_err(|error| self.failed("create directory", "", error))
    }

    /// Lets a user make cgroups below this one, and move its processes there. Its own limits stay root's.
    pub fn delegate(&self, uid: u32, gid: u32) -> io::Result<()> {
        self.give_membership_to(uid, gid)?;
        std::os::unix::fs::lchown(&self.path, Some(uid), Some(gid))
    }

    /// Version 2: only the owner of these files can move processes between the cgroups below.
    pub(super) fn give_membership_to(&self, uid: u32, gid: u32) -> io::Result<()> {
        let files = ["cgroup.procs", "cgroup.threads", "cgroup.subtree_control"].into_iter();
        let mut files = files.filter(|file| self.version == Version::V2 && self.has(file));
        files.try_for_each(|file| std::os::unix::fs::lchown(self.path.join(file), Some(uid), Some(gid)))
    }

    /// The whole text of a file.
    pub fn read(&self, file: &str) -> Result<String, CgroupError> {
        std::fs::read_to_string(self.path.join(file)).map_err(|error| self.failed("read", file, error))
    }

    /// A file that holds one number. `max` of version 2 is the largest one.
    pub fn read_number(&self, file: &str) -> Result<u64, CgroupError> {
        let text = self.read(file)?;
        match text.trim() {
            "max" => Ok(u64::MAX),
            number => number.parse().map_err(|_| self.unexpected(file, number)),
        }
    }

    pub(super) fn unexpected(&self, file: &str, content: &str) -> CgroupError {
        CgroupError::Content { path: self.path.join(file), content: content.to_owned() }
    }

    /// The numbers of a file with lines `name number`; other lines are skipped.
    pub fn read_table(&self, file: &str) -> Result<Table, CgroupError> {
        let text = self.read(file)?;
        let numbers = text.lines().filter_map(|line| {
            let (name, number) = line.split_once(' ')?;
            Some((name.to_owned(), number.trim().parse().ok()?))
        });
        Ok(Table(numbers.collect()))
    }

    /// Writes a file that is there, in one call as the kernel wants it.
    pub fn write(&self, file: &str, value: &str) -> Result<(), CgroupError> {
        let opened = std::fs::OpenOptions::new().write(true).truncate(true).open(self.path.join(file));
        opened.and_then(|mut file| file.write_all(value.as_bytes())).map_err(|error| self.failed("write", file, error))
    }

    /// Moves a process with all its threads here.
    pub fn add(&self, pid: i32) -> Result<(), CgroupError> {
        self.write("cgroup.procs", &pid.to_string())
    }

    /// The processes in this cgroup, not in those below it.
    pub fn processes(&self) -> Result<Vec<i32>, CgroupError> {
        self.ids("cgroup.procs")
    }

    /// The threads in this cgroup, not in those below it.
    pub fn threads(&self) -> Result<Vec<i32>, CgroupError> {
        self.ids(self.file("tasks", "cgroup.threads"))
    }

    fn ids(&self, file: &str) -> Result<Vec<i32>, CgroupError> {
        let text = self.read(file)?;
        let ids = text.lines().map(|line| line.trim().parse().map_err(|_| self.unexpected(file, line)));
        let mut ids: Vec<i32> = ids.collect::<Result<_, _>>()?;
        // The kernel may name one twice.
        ids.sort_unstable();
        ids.dedup();
        Ok(ids)
    }

    /// The cgroups below this one, the deepest first, relative to it. None if it does not exist.
    pub fn descendants(&self) -> Result<Vec<PathBuf>, CgroupError> {
        let mut found = Vec::new();
        self.visit(Path::new(""), &mut found)?;
        Ok(found)
    }

    fn visit(&self, below: &Path, found: &mut Vec<PathBuf>) -> Result<(), CgroupError> {
        let directory = self.path.join(below);
        let entries = match std::fs::read_dir(&directory) {
            Ok(entries) => entries,
            // Gone, maybe just now.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(source) => return Err(CgroupError::Io { what: "list", path: directory, source }),
        };
        for entry in entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())) {
            let child = below.join(entry.file_name());
            self.visit(&child, found)?;
            found.push(child);
        }
        Ok(())
    }
}

/// Numbers by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Table(std::collections::HashMap<String, u64>);

impl Table {
    /// One of them.
    pub fn get(&self, name: &str) -> Option<u64> {
        self.0.get(name).copied()
    }
}
