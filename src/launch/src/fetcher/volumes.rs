//! Keeps a fetch from replacing the files of the volumes in a sandbox.
//!
//! A task fetches its URIs again at each launch, so the initial database in its archive would
//! replace the one that it has filled. A fetch can add files to a volume, and replace those that it
//! has added itself.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

/// More names could fill the sandbox's disk quota.
const MOST_NAMED: usize = 100;

/// What a fetch finds at a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// It is in no volume.
    Sandbox,
    /// It is in a volume, which had nothing there before this fetch.
    Free,
    /// A write would replace a volume, or something that it had before this fetch.
    Taken,
}

/// The volumes of one sandbox.
pub struct Volumes {
    /// The real path, like all others here.
    sandbox: PathBuf,
    /// The links and mount points of the volumes.
    entrances: Vec<PathBuf>,
    added: RefCell<BTreeSet<PathBuf>>,
    kept: Cell<usize>,
}

/// The links at the top of a sandbox, and those of the volumes further down.
pub fn links(sandbox: &Path) -> io::Result<Vec<PathBuf>> {
    let deep = std::env::var(super::VOLUMES_VARIABLE).unwrap_or_default();
    let deep = deep.lines();
    let deep = deep.map(|path| sandbox.join(path).components().collect());
    let top = sandbox.read_dir()?.flatten().map(|entry| entry.path());
    Ok(top.chain(deep).filter(|path| path.is_symlink()).collect())
}

/// Resolves the links above `path`, but not `path` itself.
fn locate(path: &Path) -> Option<PathBuf> {
    Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?))
}

impl Volumes {
    /// Call it before the first URI is fetched, while every link is still the agent's.
    pub fn find(sandbox: &Path) -> io::Result<Volumes> {
        let sandbox = sandbox.canonicalize()?;
        let mounts = linux::mounts::table()?.into_iter();
        let mounts = mounts.map(|mount| mount.target);
        let mounts = mounts.filter(|target| target.starts_with(&sandbox) && *target != sandbox);
        Ok(Volumes {
            entrances: mounts.chain(links(&sandbox)?).collect(),
            sandbox,
            added: RefCell::default(),
            kept: Cell::default(),
        })
    }

    pub fn is_empty(&self) -> bool {
        self.entrances.is_empty()
    }

    /// For an archive's entry, which replaces a link at `path` instead of following it.
    pub fn place(&self, path: &Path) -> Place {
        if self.is_empty() {
            return Place::Sandbox;
        }

        let exists = |path: &&Path| path.symlink_metadata().is_ok();
        let found = path.ancestors().find(exists).unwrap_or(path);
        // An entry also replaces a file where it needs a directory.
        let replaces = found == path || !found.is_dir();
        let real = if replaces {
            locate(found)
        } else {
            found.canonicalize().ok()
        };

        match real {
            Some(real) if self.is_in_sandbox(&real) => Place::Sandbox,
            Some(real) if !replaces || self.added.borrow().contains(&real) => Place::Free,
            Some(_) | None => Place::Taken,
        }
    }

    fn is_in_sandbox(&self, real: &Path) -> bool {
        real.starts_with(&self.sandbox) && !self.entrances.iter().any(|one| real.starts_with(one))
    }

    /// Whether a copy or a download to `path` must be skipped. These follow a link there.
    pub fn keeps_file(&self, path: &Path) -> bool {
        let is_taken = |real: PathBuf| !real.is_dir() && self.place(&real) == Place::Taken;
        let keeps = path.canonicalize().is_ok_and(is_taken);
        if keeps {
            self.report_kept(path);
        }
        keeps
    }

    /// Records that this fetch has created something at a free place.
    pub fn record_added(&self, path: &Path) {
        self.added.borrow_mut().extend(locate(path));
    }

    /// Lets `write` create a file under another name, and then moves that to the free place `path`.
    /// If a failed fetch left half a file there, later launches would keep it.
    pub fn add(
        &self,
        path: &Path,
        write: impl FnOnce(&Path) -> Result<(), String>,
    ) -> Result<(), String> {
        let partial = path.with_file_name(format!(".mesos-fetcher-{}", std::process::id()));
        let result = write(&partial).and_then(|()| self.publish(&partial, path));
        let _ = std::fs::remove_file(&partial);
        result
    }

    fn publish(&self, partial: &Path, path: &Path) -> Result<(), String> {
        // Another task of a shared volume can have created the file meanwhile.
        if self.place(path) == Place::Taken {
            self.report_kept(path);
            return Ok(());
        }

        std::fs::rename(partial, path).map_err(|error| {
            let (path, error) = (path.display(), stout::strerror(&error));
            format!("Failed to create '{path}': {error}")
        })?;
        self.record_added(path);
        Ok(())
    }

    /// Names a skipped path in the task's `stderr`, whatever the agent's logging level.
    pub fn report_kept(&self, path: &Path) {
        let earlier = self.kept.replace(self.kept.get() + 1);
        if earlier < MOST_NAMED {
            let path = path.strip_prefix(&self.sandbox).unwrap_or(path);
            note(&format!(
                "Not fetching '{}', because a volume already has that file",
                path.to_string_lossy().escape_debug()
            ));
        }
    }

    /// Counts the skipped paths that were not named.
    pub fn report_rest(&self) {
        if let rest @ 1.. = self.kept.get().saturating_sub(MOST_NAMED) {
            note(&format!(
                "Not fetching {rest} more file(s) that a volume already has"
            ));
        }
    }
}

fn note(text: &str) {
    guards::sandbox_writer::print(format!("Mesos: {text}\n"));
}
