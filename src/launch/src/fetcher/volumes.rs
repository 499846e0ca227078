//! Keeps a fetch from changing the files of the volumes in a sandbox.
//!
//! A task fetches its URIs again at each launch, so the initial database in its archive would
//! replace the one that it has filled. Whatever is meant for a volume is therefore written to a
//! *stage* in the sandbox, where a later URI can still replace it. After the last URI, the volumes
//! get what they lack. If one of their files would change, the fetch fails and they get nothing.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::path::{Component, Path, PathBuf};

use super::publish::{self, Entry};

/// As many as Linux follows.
const MOST_LINKS: usize = 40;

/// Why the volumes have not got their files.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "The fetch would change {} in a volume, so it has unpacked nothing there. Remove the file \
         from the archive, or unpack it elsewhere and let the command copy it",
        describe(.first, *.others)
    )]
    WouldChange { first: PathBuf, others: usize },
    #[error("Failed to add {} to its volume: {}", describe(.0, 0), stout::strerror(.1))]
    Add(PathBuf, io::Error),
    #[error("Failed to read the files for a volume: {}", stout::strerror(.0))]
    Read(#[from] io::Error),
}

fn describe(first: &Path, others: usize) -> String {
    let first = first.to_string_lossy();
    match others {
        0 => format!("'{}'", first.escape_debug()),
        _ => format!("'{}' and {others} more file(s)", first.escape_debug()),
    }
}

/// The volumes of one sandbox.
pub struct Volumes {
    /// The real path, like all others here.
    sandbox: PathBuf,
    /// The links and mount points of the volumes.
    entrances: Vec<PathBuf>,
    /// It stands for `/`. Its name is random, so that no archive can name it.
    stage: PathBuf,
    /// What the task calls each staged path.
    names: RefCell<BTreeMap<PathBuf, PathBuf>>,
}

/// The links at the top of a sandbox, and those of the volumes further down.
pub fn links(sandbox: &Path) -> io::Result<Vec<PathBuf>> {
    let deep = std::env::var(super::VOLUMES_VARIABLE).unwrap_or_default();
    let deep = deep.lines();
    let deep = deep.map(|path| sandbox.join(path).components().collect());
    let top = sandbox.read_dir()?.flatten().map(|entry| entry.path());
    Ok(top.chain(deep).filter(|path| path.is_symlink()).collect())
}

impl Volumes {
    /// Call it before the first URI is fetched, while every link is still the agent's.
    pub fn find(sandbox: &Path) -> io::Result<Volumes> {
        let sandbox = sandbox.canonicalize()?;
        let mounts = linux::mounts::table()?.into_iter();
        let mounts = mounts.map(|mount| mount.target);
        let mounts = mounts.filter(|target| target.starts_with(&sandbox) && *target != sandbox);
        let random = RandomState::new().hash_one(());
        Ok(Volumes {
            entrances: mounts.chain(links(&sandbox)?).collect(),
            stage: sandbox.join(format!(".mesos-for-volumes-{random:x}")),
            sandbox,
            names: RefCell::default(),
        })
    }

    pub fn is_empty(&self) -> bool {
        self.entrances.is_empty()
    }

    /// The real path that `path` will have when the staged links are in their volumes.
    pub fn resolve(&self, path: &Path) -> PathBuf {
        match path.strip_prefix(&self.sandbox) {
            Ok(rest) => self.follow(self.sandbox.clone(), rest, &mut 0),
            Err(_) => self.follow(PathBuf::new(), path, &mut 0),
        }
    }

    /// Follows `path` from the directory `real`.
    fn follow(&self, mut real: PathBuf, path: &Path, followed: &mut usize) -> PathBuf {
        for part in path.components().filter(|part| *part != Component::CurDir) {
            if part == Component::ParentDir {
                real.pop();
                continue;
            }
            real.push(part);

            let staged = self.staged(&real);
            let is_staged = !self.is_empty() && staged.symlink_metadata().is_ok();
            let link = if is_staged { &staged } else { &real }.read_link();
            if let Ok(target) = link {
                // The kernel refuses such a name too, which ends a loop of links.
                if *followed == MOST_LINKS {
                    return PathBuf::from("/\0");
                }
                *followed += 1;
                real.pop();
                real = self.follow(real, &target, followed);
            }
        }
        real
    }

    fn staged(&self, real: &Path) -> PathBuf {
        self.stage.join(real.strip_prefix("/").unwrap_or(real))
    }

    fn is_in_sandbox(&self, real: &Path) -> bool {
        real.starts_with(&self.sandbox) && !self.entrances.iter().any(|one| real.starts_with(one))
    }

    /// Where to write an archive's entry, which replaces a link at `path` instead of following it.
    pub fn for_entry(&self, path: &Path) -> PathBuf {
        match path.parent().zip(path.file_name()) {
            Some((parent, name)) if !self.is_empty() => {
                self.redirect(path, self.resolve(parent).join(name))
            }
            Some(_) | None => path.to_owned(),
        }
    }

    /// Where to write a copy or a download, which follows a link at `path`.
    pub fn for_file(&self, path: &Path) -> io::Result<PathBuf> {
        let real = self.resolve(path);
        if self.is_empty() || self.is_in_sandbox(&real) {
            return Ok(path.to_owned());
        }
        let staged = self.redirect(path, real);
        staged.parent().map(std::fs::create_dir_all).transpose()?;
        Ok(staged)
    }

    fn redirect(&self, path: &Path, real: PathBuf) -> PathBuf {
        if self.is_in_sandbox(&real) {
            return real;
        }
        let name = path.strip_prefix(&self.sandbox).unwrap_or(path);
        let staged = self.staged(&real);
        self.names.borrow_mut().insert(real, name.to_owned());
        staged
    }

    /// Whether `path` leads to a directory that a volume already has, or to a volume.
    pub fn has_directory(&self, path: &Path) -> bool {
        !self.is_empty() && path.is_dir() && !self.is_in_sandbox(&self.resolve(path))
    }

    /// Forgets what earlier URIs have brought for `path`, which is about to be written directly.
    pub fn unstage(&self, path: &Path) {
        let _ = std::fs::remove_file(self.staged(&self.resolve(path)));
    }

    /// Adds the staged files to the volumes.
    pub fn commit(&self) -> Result<(), Error> {
        if !self.stage.exists() {
            return Ok(());
        }
        let entries = publish::list(&self.stage, Path::new("/"))?;

        let mut changed = entries.iter().filter(|entry| entry.would_change());
        if let Some(first) = changed.next() {
            let (first, others) = (self.name(first), changed.count());
            return Err(Error::WouldChange { first, others });
        }
        publish::add(&entries).map_err(|(entry, error)| Error::Add(self.name(entry), error))
    }

    /// An archive need not list a directory, which is then named by a file in it.
    fn name(&self, entry: &Entry) -> PathBuf {
        let names = self.names.borrow();
        let mut later = names.range(entry.real.clone()..);
        later.next().map_or(&entry.real, |(_, name)| name).clone()
    }
}

impl Drop for Volumes {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.stage);
    }
}
