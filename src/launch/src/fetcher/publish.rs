//! Adds staged files to volumes. A file gets its name only when its content is on the disk, so
//! neither a kill nor a power cut leaves a partial one. The next fetch adds those that are missing.

use std::collections::{BTreeSet, HashMap};
use std::fs::{self, DirBuilder, File, Metadata, Permissions};
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read as _, Seek as _, SeekFrom};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, symlink};
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::sys::stat::{Mode, SFlag, mknod};
use nix::unistd::{AccessFlags, Whence, access, geteuid, linkat, lseek};

/// So many files are flushed together, by a few threads, so that they share the disk's round trips.
const BATCH: usize = 128;
const FILES_PER_THREAD: usize = 4;
/// A larger file is flushed alone, so that a fetch that times out keeps its progress.
const SMALL_BYTES: u64 = 1 << 20;
/// Starts the name of an unfinished file, on a file system that has no files without names.
const PARTIAL: &str = ".mesos-fetcher-";
const BUFFER_BYTES: usize = 64 << 10;

/// Something on the stage, and its place in a volume.
pub struct Entry {
    staged: PathBuf,
    found: Metadata,
    pub real: PathBuf,
}

/// All that is below `stage`, which stands for `real`. A directory precedes its content.
pub fn list(stage: &Path, real: &Path) -> io::Result<Vec<Entry>> {
    // An archive's directory can be read-only, which would keep the stage from being removed.
    fs::set_permissions(stage, Permissions::from_mode(libc::S_IRWXU))?;

    let names = stage.read_dir()?.map(|entry| Ok(entry?.file_name()));
    let mut entries = Vec::new();
    for name in names.collect::<io::Result<BTreeSet<_>>>()? {
        let (staged, real) = (stage.join(&name), real.join(&name));
        let found = staged.symlink_metadata()?;
        let below = found.is_dir().then(|| list(&staged, &real)).transpose()?;
        entries.push(Entry {
            staged,
            found,
            real,
        });
        entries.extend(below.into_iter().flatten());
    }
    Ok(entries)
}

impl Entry {
    /// Whether the volume has something else in its place.
    pub fn would_change(&self) -> bool {
        let existing = self.real.symlink_metadata();
        existing.is_ok_and(|existing| !self.equals(&existing).unwrap_or(false))
    }

    fn equals(&self, existing: &Metadata) -> io::Result<bool> {
        Ok(if existing.file_type() != self.found.file_type() {
            false
        } else if existing.is_symlink() {
            self.staged.read_link()? == self.real.read_link()?
        } else if existing.is_file() {
            existing.len() == self.found.len()
                && self.is_usable(existing)
                && has_same_content(open(&self.staged)?, open(&self.real)?)?
        } else {
            existing.is_dir() || existing.rdev() == self.found.rdev()
        })
    }

    /// Apache Mesos would give the task a file of its own, so another user's must do as well.
    fn is_usable(&self, existing: &Metadata) -> bool {
        let needed = AccessFlags::from_bits_truncate((self.mode() >> 6).cast_signed());
        may_set_mode(existing) || access(&self.real, needed).is_ok()
    }

    fn mode(&self) -> u32 {
        self.found.mode() & 0o777
    }

    /// A task that needs the archive's mode, such as that of a program, gets it as on Apache Mesos.
    fn update_mode(&self, existing: &Metadata) -> io::Result<()> {
        if existing.is_file() && existing.mode() & 0o777 != self.mode() && may_set_mode(existing) {
            open(&self.real)?.set_permissions(Permissions::from_mode(self.mode()))?;
        }
        Ok(())
    }

    /// Creates anything but a regular file.
    fn create(&self) -> io::Result<()> {
        if self.found.is_dir() {
            let mode = self.mode() | libc::S_IRWXU;
            DirBuilder::new().mode(mode).create(&self.real)
        } else if self.found.is_symlink() {
            symlink(self.staged.read_link()?, &self.real)
        } else {
            let kind = SFlag::from_bits_truncate(self.found.mode());
            let mode = Mode::from_bits_truncate(self.mode());
            Ok(mknod(&self.real, kind, mode, self.found.rdev())?)
        }
    }

    /// A new directory gets its time and mode after its content.
    fn finish_directory(&self) -> io::Result<()> {
        let directory = open(&self.real)?;
        // Some network file systems refuse it.
        let _ = directory.set_modified(self.found.modified()?);
        if self.mode() & libc::S_IRWXU != libc::S_IRWXU {
            directory.set_permissions(Permissions::from_mode(self.mode()))?;
        }
        Ok(())
    }

    /// Another task of a shared volume can have created the same meanwhile.
    fn outcome(&self, result: io::Result<()>) -> Result<(), (&Entry, io::Error)> {
        match result {
            Err(error) if error.kind() == ErrorKind::AlreadyExists && !self.would_change() => {
                Ok(())
            }
            result => result.map_err(|error| (self, error)),
        }
    }
}

fn may_set_mode(existing: &Metadata) -> bool {
    geteuid().is_root() || geteuid().as_raw() == existing.uid()
}

/// A running task can have put a link or a pipe there.
fn open(path: &Path) -> io::Result<File> {
    let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK;
    let open = || File::options().read(true).custom_flags(flags).open(path);
    open().or_else(|error| {
        let found = path.symlink_metadata()?;
        if error.kind() != ErrorKind::PermissionDenied || !found.is_file() {
            return Err(error);
        }

        // A file such as `etc/shadow` can be closed to its own owner.
        fs::set_permissions(path, Permissions::from_mode(found.mode() | libc::S_IRUSR))?;
        let file = open();
        fs::set_permissions(path, found.permissions()).and(file)
    })
}

fn has_same_content(one: File, mut other: File) -> io::Result<bool> {
    let mut one = BufReader::with_capacity(BUFFER_BYTES, one);
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        let expected = one.fill_buf()?;
        let length = expected.len();
        other.read_exact(&mut buffer[..length])?;
        if length == 0 || *expected != buffer[..length] {
            return Ok(length == 0);
        }
        one.consume(length);
    }
}

/// A sparse file, such as a disk image, can be far larger than its volume.
fn copy_with_holes(mut from: &File, mut to: &File, length: u64) -> io::Result<()> {
    let mut end = 0;
    while end < length {
        let start = match lseek(from, end.cast_signed(), Whence::SeekData) {
            Err(Errno::ENXIO) => return to.set_len(length),
            start => start?,
        };
        end = lseek(from, start, Whence::SeekHole)?.cast_unsigned();

        let start = from.seek(SeekFrom::Start(start.cast_unsigned()))?;
        to.seek(SeekFrom::Start(start))?;
        io::copy(&mut from.take(end - start), &mut to)?;
    }
    Ok(())
}

/// Adds the entries that the volumes lack, and never replaces one. The error has its entry.
pub fn add(entries: &[Entry]) -> Result<(), (&Entry, io::Error)> {
    let (mut files, mut hard_links, mut directories) = (Vec::new(), Vec::new(), Vec::new());
    let inode = |entry: &Entry| (entry.found.dev(), entry.found.ino());
    let linked = entries.iter().filter(|entry| entry.found.nlink() > 1);
    let present = linked.filter(|entry| entry.real.symlink_metadata().is_ok());
    let mut first_names: HashMap<_, _> = present.map(|one| (inode(one), &one.real)).collect();
    for entry in entries {
        let first = *first_names.entry(inode(entry)).or_insert(&entry.real);
        match entry.real.symlink_metadata() {
            Ok(existing) => entry.outcome(entry.update_mode(&existing))?,
            Err(_) if *first != entry.real => hard_links.push((first, entry)),
            Err(_) if entry.found.is_file() => files.push(entry),
            Err(_) => {
                entry.outcome(entry.create())?;
                directories.extend(entry.found.is_dir().then_some(entry));
            }
        }
    }

    let mut swept = BTreeSet::new();
    let runs = files.chunk_by(|one, next| one.found.len().max(next.found.len()) <= SMALL_BYTES);
    for batch in runs.flat_map(|run| run.chunks(BATCH)) {
        let mut written = Vec::new();
        for (number, &entry) in batch.iter().enumerate() {
            let file = Unfinished::write(entry, number, &mut swept);
            written.push((entry, file.map_err(|error| (entry, error))?));
        }
        flush(&written)?;
        for (entry, file) in written {
            entry.outcome(file.name(&entry.real))?;
        }
    }

    for (first, entry) in hard_links {
        entry.outcome(fs::hard_link(first, &entry.real))?;
    }
    let mut directories = directories.into_iter().rev();
    directories.try_for_each(|entry| entry.outcome(entry.finish_directory()))
}

fn flush<'a>(written: &[(&'a Entry, Unfinished)]) -> Result<(), (&'a Entry, io::Error)> {
    let flush_part = |part: &[(&'a Entry, Unfinished)]| {
        let mut files = part.iter();
        files.try_for_each(|(entry, copy)| entry.outcome(copy.file.sync_all()))
    };
    std::thread::scope(|scope| {
        let parts = written.chunks(FILES_PER_THREAD);
        let threads = Vec::from_iter(parts.map(|part| scope.spawn(move || flush_part(part))));
        let mut results = threads.into_iter().map(|thread| thread.join());
        results.try_for_each(|result| result.unwrap_or_else(|panic| resume_unwind(panic)))
    })
}

/// A copy in the file's own directory, whose group, ACL and quota it inherits.
struct Unfinished {
    file: File,
    /// Its name, if it needs one, as on NFS or before Linux 3.11.
    partial: Option<PathBuf>,
}

impl Unfinished {
    fn write(entry: &Entry, number: usize, swept: &mut BTreeSet<PathBuf>) -> io::Result<Self> {
        let directory = entry.real.parent().unwrap_or(&entry.real);
        let mut options = File::options();
        options.write(true).mode(entry.mode());

        let unnamed = options
            .clone()
            .custom_flags(libc::O_TMPFILE)
            .open(directory);
        let copy = if let Ok(file) = unnamed {
            let partial = None;
            Self { file, partial }
        } else {
            if swept.insert(directory.to_owned()) {
                remove_abandoned(directory);
            }
            let path = directory.join(format!("{PARTIAL}{}-{number}", std::process::id()));
            let (file, partial) = (options.create_new(true).open(&path)?, Some(path));
            // Not every file system has locks.
            let _ = file.try_lock();
            Self { file, partial }
        };

        copy_with_holes(&open(&entry.staged)?, &copy.file, entry.found.len())?;
        // Some network file systems refuse it.
        let _ = copy.file.set_modified(entry.found.modified()?);
        Ok(copy)
    }

    fn name(self, real: &Path) -> io::Result<()> {
        let Some(partial) = &self.partial else {
            let open = format!("/proc/self/fd/{}", self.file.as_raw_fd());
            let follow = AtFlags::AT_SYMLINK_FOLLOW;
            return Ok(linkat(AT_FDCWD, open.as_str(), AT_FDCWD, real, follow)?);
        };
        // Such a file system may have no hard links either.
        match real.symlink_metadata() {
            Ok(_) => Err(Errno::EEXIST.into()),
            Err(_) => fs::rename(partial, real),
        }
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        let _ = self.partial.as_ref().map(fs::remove_file);
    }
}

/// Removes the unfinished files of killed fetchers. A running fetcher has locked its own.
fn remove_abandoned(directory: &Path) {
    for entry in directory.read_dir().into_iter().flatten().flatten() {
        let is_partial = entry.file_name().to_string_lossy().starts_with(PARTIAL);
        if is_partial && open(&entry.path()).is_ok_and(|file| file.try_lock_shared().is_ok()) {
            let _ = fs::remove_file(entry.path());
        }
    }
}
