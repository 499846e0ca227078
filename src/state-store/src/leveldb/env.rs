//! The file system as the database sees it: what it flushes is synced, new names are synced too, and after the first
//! error nothing changes any more.
//!
//! The database carries a compaction on after an error inside it, and would then delete its inputs. It cannot do
//! that here: its next change fails as well, and the files stay as they were before.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Cursor, Read, Write};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::{Mutex, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use nix::fcntl::{FcntlArg, fcntl};
use rusty_leveldb::env::{Env, FileLock, Logger, RandomAccess};
use rusty_leveldb::{Result, Status, StatusCode};

use crate::Reserve;

/// All that reaches the disk, in order. Names are synced as they are made; removals are not.
pub enum Change<'a> {
    Create,
    Append,
    Write(&'a [u8]),
    Sync,
    Rename(&'a Path),
    Delete,
}

/// In tests this sees every change, and may refuse it.
#[cfg(not(test))]
fn allowed(_: &Path, _: &Change<'_>) -> io::Result<()> {
    Ok(())
}
#[cfg(test)]
use super::tests::power::allowed;

/// Directories that this process has locked: such locks do not hold within one process.
static LOCKED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// What the first failure was.
type Failure = Rc<RefCell<Option<String>>>;

pub struct SyncingEnv {
    directory: File,
    failure: Failure,
    reserve: Option<Rc<Reserve>>,
    locks: RefCell<HashMap<String, File>>,
}

fn failed(action: &str, path: &Path, error: &io::Error) -> Status {
    let code = if error.kind() == io::ErrorKind::NotFound { StatusCode::NotFound } else { StatusCode::IOError };
    Status::new(code, &format!("cannot {action} '{}': {error}", path.display()))
}

/// Tries again while the disk is full and the reserve gives room.
fn with_room<T>(reserve: Option<&Reserve>, mut attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match attempt() {
            Err(error) if error.kind() == io::ErrorKind::StorageFull && reserve.is_some_and(Reserve::draw) => {}
            done => return done,
        }
    }
}

impl SyncingEnv {
    /// For the database in this directory.
    pub fn new(directory: &Path, reserve: Option<Rc<Reserve>>) -> io::Result<Self> {
        let directory = File::open(directory)?;
        Ok(Self { directory, failure: Failure::default(), reserve, locks: RefCell::default() })
    }

    /// Refuses after an error; remembers the first one.
    fn change<T>(&self, path: &Path, what: &Change<'_>, change: impl FnMut() -> io::Result<T>) -> Result<T> {
        sound(&self.failure)?;
        let done = allowed(path, what).and_then(|()| with_room(self.reserve.as_deref(), change));
        done.map_err(|error| fail(&self.failure, what.failed(path, &error)))
    }
}

fn sound(failure: &Failure) -> Result<()> {
    match &*failure.borrow() {
        None => Ok(()),
        Some(reason) => Err(Status::new(StatusCode::IOError, reason)),
    }
}

fn fail(failure: &Failure, status: Status) -> Status {
    failure.borrow_mut().get_or_insert_with(|| status.err.clone());
    status
}

impl Change<'_> {
    fn failed(&self, path: &Path, error: &io::Error) -> Status {
        match self {
            Self::Create => failed("create", path, error),
            Self::Append => failed("append to", path, error),
            Self::Write(bytes) => failed(&format!("write {} bytes to", bytes.len()), path, error),
            Self::Sync => failed("sync", path, error),
            Self::Rename(to) => failed(&format!("rename to '{}'", to.display()), path, error),
            Self::Delete => failed("delete", path, error),
        }
    }
}

/// A file being written.
struct Synced {
    file: File,
    path: PathBuf,
    failure: Failure,
    reserve: Option<Rc<Reserve>>,
}

impl Synced {
    fn attempt(&mut self, what: &Change<'_>, attempt: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
        sound(&self.failure).map_err(|status| io::Error::other(status.err))?;
        let done = allowed(&self.path, what).and_then(|()| attempt(&mut self.file));
        done.map_err(|error| io::Error::other(fail(&self.failure, what.failed(&self.path, &error)).err))
    }
}

impl Write for Synced {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let reserve = self.reserve.clone();
        self.attempt(&Change::Write(bytes), |file| {
            let mut rest = bytes;
            while !rest.is_empty() {
                match with_room(reserve.as_deref(), || file.write(rest))? {
                    0 => return Err(io::ErrorKind::WriteZero.into()),
                    written => rest = &rest[written..],
                }
            }
            Ok(())
        })?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.attempt(&Change::Sync, |file| file.sync_data())
    }
}

/// The database's own log is of no use to us: what matters comes as errors.
struct Nowhere;

impl Write for Nowhere {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn is_info_log(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name == "LOG" || name == "LOG.old")
}

impl Env for SyncingEnv {
    fn open_sequential_file(&self, path: &Path) -> Result<Box<dyn Read>> {
        // The reader takes a short read for the end of the file: give it the whole.
        let bytes = fs::read(path).map_err(|error| failed("read", path, &error))?;
        Ok(Box::new(Cursor::new(bytes)))
    }

    fn open_random_access_file(&self, path: &Path) -> Result<Box<dyn RandomAccess>> {
        Ok(Box::new(File::open(path).map_err(|error| failed("read", path, &error))?))
    }

    fn open_writable_file(&self, path: &Path) -> Result<Box<dyn Write>> {
        if is_info_log(path) {
            return Ok(Box::new(Nowhere));
        }
        self.change(path, &Change::Create, || {
            let file = OpenOptions::new().create(true).truncate(true).write(true).open(path)?;
            self.directory.sync_all()?;
            let written: Box<dyn Write> = Box::new(Synced { file, path: path.to_owned(), failure: self.failure.clone(), reserve: self.reserve.clone() });
            Ok(written)
        })
    }

    fn open_appendable_file(&self, path: &Path) -> Result<Box<dyn Write>> {
        if is_info_log(path) {
            return Ok(Box::new(Nowhere));
        }
        self.change(path, &Change::Append, || {
            let file = OpenOptions::new().create(true).append(true).open(path)?;
            self.directory.sync_all()?;
            let written: Box<dyn Write> = Box::new(Synced { file, path: path.to_owned(), failure: self.failure.clone(), reserve: self.reserve.clone() });
            Ok(written)
        })
    }

    fn exists(&self, path: &Path) -> Result<bool> {
        Ok(!is_info_log(path) && path.exists())
    }

    fn children(&self, path: &Path) -> Result<Vec<PathBuf>> {
        let read = || fs::read_dir(path)?.map(|entry| Ok(PathBuf::from(entry?.file_name()))).collect();
        let children: io::Result<Vec<PathBuf>> = read();
        children.map_err(|error| failed("list", path, &error))
    }

    fn size_of(&self, path: &Path) -> Result<usize> {
        let size = fs::metadata(path).map_err(|error| failed("read", path, &error))?.len();
        usize::try_from(size).map_err(|_| Status::new(StatusCode::IOError, "the file is too large"))
    }

    fn delete(&self, path: &Path) -> Result<()> {
        self.change(path, &Change::Delete, || fs::remove_file(path))
    }

    fn mkdir(&self, path: &Path) -> Result<()> {
        self.change(path, &Change::Create, || fs::create_dir_all(path))
    }

    fn rmdir(&self, path: &Path) -> Result<()> {
        self.change(path, &Change::Delete, || fs::remove_dir(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<()> {
        self.change(from, &Change::Rename(to), || {
            // The content first: the new name must never stand for less than all of it.
            File::open(from)?.sync_all()?;
            fs::rename(from, to)?;
            self.directory.sync_all()
        })
    }

    fn lock(&self, path: &Path) -> Result<FileLock> {
        let held = |by: &str| Status::new(StatusCode::LockError, &format!("'{}' is locked by {by}", path.display()));
        let key = fs::canonicalize(path.parent().unwrap_or(path)).map_err(|error| failed("lock", path, &error))?;
        if !LOCKED.lock().unwrap_or_else(PoisonError::into_inner).insert(key.clone()) {
            return Err(held("this process"));
        }
        let lock = || {
            let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
            // The lock that upstream's LevelDB takes.
            let range = nix::libc::flock {
                l_type: nix::libc::F_WRLCK as nix::libc::c_short,
                l_whence: nix::libc::SEEK_SET as nix::libc::c_short,
                l_start: 0,
                l_len: 0,
                l_pid: 0,
            };
            fcntl(&file, FcntlArg::F_SETLK(&range))?;
            Ok(file)
        };
        let locked: io::Result<File> = lock();
        match locked {
            Ok(file) => {
                let id = key.to_string_lossy().into_owned();
                self.locks.borrow_mut().insert(id.clone(), file);
                Ok(FileLock { id })
            }
            Err(error) => {
                LOCKED.lock().unwrap_or_else(PoisonError::into_inner).remove(&key);
                let taken = matches!(error.raw_os_error(), Some(nix::libc::EAGAIN | nix::libc::EACCES));
                Err(if taken { held("another process") } else { failed("lock", path, &error) })
            }
        }
    }

    fn unlock(&self, lock: FileLock) -> Result<()> {
        self.locks.borrow_mut().remove(&lock.id);
        LOCKED.lock().unwrap_or_else(PoisonError::into_inner).remove(Path::new(&lock.id));
        Ok(())
    }

    fn new_logger(&self, _: &Path) -> Result<Logger> {
        Ok(Logger::new(Box::new(Nowhere)))
    }

    fn micros(&self) -> u64 {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
    }

    fn sleep_for(&self, micros: u32) {
        std::thread::sleep(std::time::Duration::from_micros(micros.into()));
    }
}

impl Drop for SyncingEnv {
    fn drop(&mut self) {
        let mut locked = LOCKED.lock().unwrap_or_else(PoisonError::into_inner);
        self.locks.borrow().keys().for_each(|id| {
            locked.remove(Path::new(id));
        });
    }
}
