//! Standard output and error of a container: the files `stdout` and `stderr` of its sandbox.
//!
//! Upstream: `src/slave/container_loggers/sandbox.cpp`, `FetcherProcess::run` in
//! `src/slave/containerizer/fetcher.cpp`.

use std::fs::File;
use std::io;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;

use guards::{Guard, Held};
use nix::mount::{MntFlags, umount2};
use nix::unistd::User;

use crate::concurrency::queues;

/// The directories above an executor's sandbox: `slaves/ID/frameworks/ID/executors/ID/runs`.
const LEVELS_ABOVE: usize = 7;

/// Lets the container's user open these pipes by name, such as `/dev/stdout`. After a failure, they still work as descriptors.
pub(crate) fn give_pipes(pipes: &[BorrowedFd<'_>], user: Option<&str>) {
    let Some(Ok((uid, _))) = user.map(ids) else { return };
    for pipe in pipes {
        let _ = fchown(pipe, Some(uid), None);
    }
}

/// Gives a path, not what is below it, to a user and the user's group. The error is upstream's text after
/// `Failed to chown ...: `.
pub fn chown_to_user(path: &Path, user: &str) -> Result<(), String> {
    let (uid, gid) = ids(user)?;
    std::os::unix::fs::lchown(path, Some(uid), Some(gid)).map_err(|error| stout::strerror(&error))
}

/// A user's number, and that of its group. Blocks, unless this is the user of the caller's launch.
pub fn ids(user: &str) -> Result<(u32, u32), String> {
    if let Some(known) = queues::known_user(user) {
        return Ok((known.uid, known.gid));
    }
    let found = User::from_name(user).map_err(|errno| errno.desc().to_owned())?;
    let found = found.ok_or_else(|| format!("No such user '{user}'"))?;
    Ok((found.uid.as_raw(), found.gid.as_raw()))
}

/// The part of a sandbox's path that no task shapes, and the rest: `containers/<id>` once for each level of nesting.
pub fn split(directory: &Path) -> (&Path, &Path) {
    let mut outermost = directory;
    while let Some(around) = outermost.parent().filter(|parent| parent.ends_with("containers")).and_then(Path::parent) {
        outermost = around;
    }
    (outermost, directory.strip_prefix(outermost).unwrap_or(directory))
}

/// The ID of the nested container that has this sandbox.
pub fn nested_owner(directory: &Path) -> Option<String> {
    let (outermost, nested) = split(directory);
    // The sandbox of a standalone container is `containers/<id>` itself.
    let executor = outermost.file_name().filter(|_| outermost.parent().is_some_and(|parent| parent.ends_with("runs")));
    let names: Vec<_> = executor.into_iter().chain(nested.iter().skip(1).step_by(2)).map(|name| name.to_string_lossy()).collect();
    (names.len() > 1).then(|| names.join("."))
}

/// A sandbox, reached through no link of the tasks around it.
pub fn hold(directory: &Path) -> io::Result<Held> {
    let (outermost, nested) = split(directory);
    Held::trusted(outermost)?.find(nested)
}

/// Removes a sandbox, or a directory of sandboxes. Volumes that are still mounted in it are taken away, not emptied.
pub fn remove(directory: &Path) -> io::Result<()> {
    remove_below(split(directory).0, directory)
}

/// As [`remove`], for a directory that no task can change.
pub fn remove_private(directory: &Path) -> io::Result<()> {
    remove_below(directory, directory)
}

fn remove_below(outermost: &Path, directory: &Path) -> io::Result<()> {
    let above = outermost.parent().filter(|_| outermost == directory).unwrap_or(outermost);
    let rest = directory.strip_prefix(above).unwrap_or(directory);
    let removed = Held::trusted(above).and_then(|above| {
        let searched = detach_by_search(&above, rest);
        // The tasks around a nested sandbox may have moved a mount past the search. That of a check has only files.
        let is_nested = outermost != directory;
        if searched && is_nested && remove_without_descending(&above, rest).is_ok() {
            return Ok(());
        }
        if !searched || is_nested {
            let location = above.location()?.join(rest);
            detach(|target| target.starts_with(&location))?;
        }
        above.remove_all(rest)
    });
    removed.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

fn remove_without_descending(base: &Held, path: &Path) -> io::Result<()> {
    // With the guard disabled, `find` would follow a link.
    base.remove(path).or_else(|error| {
        if error.kind() != io::ErrorKind::DirectoryNotEmpty {
            return Err(error);
        }
        let directory = base.find(path)?;
        directory.list()?.try_for_each(|entry| directory.remove(entry?.file_name()))?;
        base.remove(path)
    })
}

/// See [`linux::mounts::detach_by_search`].
fn detach_by_search(base: &Held, path: &Path) -> bool {
    let Some((parent, name)) = path.parent().zip(path.file_name()) else { return false };
    base.find(parent).is_ok_and(|parent| linux::mounts::detach_by_search(parent, name))
}

/// Unmounts `path` below `base`. Follows no link, and does not access the mounted file system, which may hang.
pub fn detach_at(base: &Held, path: &Path) -> io::Result<()> {
    let (parent, name) = path.parent().zip(path.file_name()).ok_or(io::ErrorKind::InvalidInput)?;
    let parent = base.find(parent)?;
    Ok(umount2(&parent.path().join(name), MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW)?)
}

/// Takes away the mounts at the places that are `wanted`.
pub fn detach(wanted: impl Fn(&Path) -> bool) -> io::Result<()> {
    let root = Held::trusted("/")?;
    // The table has no links, but a directory above a mount may have been exchanged for one since.
    linux::mounts::detach_each(wanted, |target| detach_at(&root, target.strip_prefix("/").unwrap_or(target)))
}

/// Makes a directory that only its owner and the owner's group can look into, and gives it to `user`. The error is
/// upstream's text.
pub fn make(directory: &Path, user: Option<&str>) -> Result<(), String> {
    let failed = |what: &'static str| move |error| format!("Failed to {what} directory: {}", stout::strerror(&error));
    let not_given = |error: String| format!("Failed to chown directory to '{}': {error}", user.unwrap_or_default());
    let (outermost, nested) = split(directory);
    // No task can write above the outermost sandbox.
    std::fs::create_dir_all(outermost.parent().unwrap_or(outermost)).map_err(failed("create"))?;
    if let Some(runs) = outermost.parent().filter(|parent| parent.ends_with("runs")) {
        runs.ancestors().take(LEVELS_ABOVE).try_for_each(crate::files::umask::repair).map_err(failed("chmod"))?;
    }
    let owner = user.map(ids).transpose().map_err(not_given)?;
    let outermost = std::fs::create_dir_all(outermost).and_then(|()| Held::trusted(outermost)).map_err(failed("create"))?;
    let made = outermost.make_directories(nested).map_err(failed("create"))?;
    let uid = owner.map_or_else(|| nix::unistd::geteuid().as_raw(), |(uid, _)| uid);
    if Guard::SandboxLinks.is_on() && is_of_another(&made, &outermost, uid).map_err(failed("create"))? {
        return Err(Guard::SandboxLinks.refusal("It is there already, with the files of another user"));
    }
    made.chmod(0o750).map_err(failed("chmod"))?;
    let Some((uid, gid)) = owner else { return Ok(()) };
    made.chown(uid, gid).map_err(|error| not_given(stout::strerror(&error)))?;
    nested.ancestors().skip(1).try_for_each(|above| outermost.find(above)?.let_pass(uid, gid)).map_err(failed("chmod"))
}

/// A task can rename directories in its sandbox that it cannot read: it must not get them as a new container's sandbox.
fn is_of_another(made: &Held, outermost: &Held, uid: u32) -> io::Result<bool> {
    let (owner, around) = (made.metadata()?.uid(), outermost.metadata()?.uid());
    Ok(around != 0 && owner != uid && owner != around && made.list()?.next().is_some())
}

/// Makes the directory of a SANDBOX_PATH volume, unless something is there. It belongs to whom the sandbox belongs.
pub fn make_volume(directory: &Path, path: &Path) -> Result<(), String> {
    let resolved = hold(directory).and_then(|sandbox| Ok((sandbox.resolve(path, &[])?, sandbox)));
    let made = resolved.and_then(|(path, sandbox)| match sandbox.find(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let (owner, volume) = (sandbox.metadata()?, sandbox.make_directories(path)?);
            // One with files in it was moved here meanwhile, and may be another user's.
            if volume.list()?.next().is_none() { volume.chown(owner.uid(), owner.gid()) } else { Ok(()) }
        }
        found => found.map(drop),
    });
    let volume = directory.join(path);
    made.map_err(|error| format!("Failed to create the directory '{}' in the sandbox: {}", volume.display(), stout::strerror(&error)))
}

/// Makes an empty file in a sandbox, unless it is there. It belongs to whom the sandbox belongs.
pub fn make_file(directory: &Path, path: &Path) -> Result<(), String> {
    let made = make_parents(directory, path).and_then(|()| {
        let sandbox = hold(directory)?;
        let owner = sandbox.metadata()?;
        match sandbox.create(path, 0o644) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            file => std::os::unix::fs::fchown(file?, Some(owner.uid()), Some(owner.gid())),
        }
    });
    made.map_err(|error| {
        let (path, error) = (path.display(), stout::strerror(&error));
        format!("Failed to create the file '{path}' in the sandbox: {error}")
    })
}

/// Makes the missing directories above `path` in a sandbox. They belong to whom the sandbox belongs.
pub fn make_parents(directory: &Path, path: &Path) -> io::Result<()> {
    let _umask = crate::files::umask::Scope::usual();
    let mut above = hold(directory)?;
    let owner = above.metadata()?;

    for name in path.parent().into_iter().flatten() {
        above = match above.find(name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let made = above.make_directories(name)?;
                // One with files in it was moved here meanwhile, and may be another user's.
                if made.list()?.next().is_none() {
                    made.chown(owner.uid(), owner.gid())?;
                }
                made
            }
            found => found?,
        };
    }
    Ok(())
}

/// The two files, open for appending.
#[derive(Debug)]
pub struct Output {
    /// `stdout`.
    pub stdout: File,
    /// `stderr`.
    pub stderr: File,
}

impl Output {
    /// Further descriptors of the same files.
    pub fn try_clone(&self) -> std::io::Result<Output> {
        Ok(Output { stdout: self.stdout.try_clone()?, stderr: self.stderr.try_clone()? })
    }
}

/// Creates the files if they are not there and opens them.
pub fn open(directory: &Path, user: Option<&str>) -> Result<Output, String> {
    let owner = user.map(|user| (user, ids(user)));
    let [stdout, stderr] = ["stdout", "stderr"].map(|name| {
        let path = directory.join(name);
        let file = hold(directory)
            .and_then(|sandbox| sandbox.append(name, 0o644))
            .map_err(|error| format!("Failed to create '{name}' file: {}", stout::strerror(&error)))?;
        if let Some((user, ids)) = owner.clone() {
            ids
                .and_then(|(uid, gid)| fchown(&file, Some(uid), Some(gid)).map_err(|error| stout::strerror(&error)))
                .map_err(|error| format!("Failed to chown '{}' to user '{user}' : {error}", path.display()))?;
        }
        Ok(file)
    });
    let result: Result<Output, String> = stdout.and_then(|stdout| Ok(Output { stdout, stderr: stderr? }));
    result
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_nested_sandbox_names_its_container() {
        let owner = |path: &str| super::nested_owner(path.as_ref());
        assert_eq!(owner("/w/executors/e/runs/a/containers/b/containers/c").unwrap(), "a.b.c");
        assert_eq!(owner("/w/containers/a/containers/b").unwrap(), "a.b");
        assert_eq!([owner("/w/executors/e/runs/a"), owner("/w/containers/a")], [None, None]);
    }

    #[test]
    fn an_older_sandbox_stays_when_the_next_one_cannot_be_made() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path().join("directory");
        super::make(&directory, None).unwrap();
        std::fs::write(directory.join("stdout"), "said").unwrap();
        assert!(super::make(&directory, Some("no-such-user")).is_err());
        assert_eq!(std::fs::read(directory.join("stdout")).unwrap(), b"said");
    }
}
