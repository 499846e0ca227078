//! One LevelDB database, opened so that neither a crash nor a damaged file goes unnoticed.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::Bytes;
use rusty_leveldb::{DB, DBIterator, Options, StatusCode, WriteBatch};

use super::env::SyncingEnv;
use super::{StorageError, verify};
use crate::Reserve;

/// After so many bytes the database is opened anew, which drops what was deleted or replaced.
///
/// The database must not turn its memory into tables while it runs: it puts a table that touches an older one in
/// exactly one key below that one, which then hides it. What it finds in its log when it is opened goes on top.
const REOPEN_AFTER: usize = 32 * 1024 * 1024;

/// Keys and values in a directory. Cannot leave its thread.
pub struct Database {
    path: PathBuf,
    /// None only while it is opened anew.
    db: Option<DB>,
    /// Bytes since it was opened.
    written: usize,
    reserve: Option<Rc<Reserve>>,
}

impl Database {
    /// Checks every file and opens the database, or makes one in an empty directory.
    pub fn open(path: &Path) -> Result<Self, StorageError> {
        Self::open_with(path, None)
    }

    /// The same, with room for when the disk is full.
    pub fn open_with(path: &Path, reserve: Option<Rc<Reserve>>) -> Result<Self, StorageError> {
        verify(path)?;
        Ok(Self { path: path.to_owned(), db: Some(open(path, reserve.clone())?), written: 0, reserve })
    }

    fn db(&mut self) -> Result<&mut DB, String> {
        self.db.as_mut().ok_or_else(|| "the database is closed".to_owned())
    }

    /// All keys in order, with their values.
    pub fn iterate(&mut self) -> Result<DBIterator, String> {
        self.db()?.new_iter().map_err(|error| error.to_string())
    }

    /// The value at a key.
    pub fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>, String> {
        let db = self.db()?;
        let now = db.get_snapshot();
        db.get_at(&now, key).map_err(|error| error.to_string())
    }

    /// Applies all changes or none; with `sync` they survive a crash from now on.
    pub fn write(&mut self, changes: WriteBatch, sync: bool) -> Result<(), String> {
        let size = |(key, value): (&[u8], Option<&[u8]>)| key.len() + value.map_or(0, <[u8]>::len);
        self.written += changes.iter().map(size).sum::<usize>();
        self.db()?.write(changes, sync).map_err(|error| error.to_string())
    }

    /// To be called now and then, when nobody waits.
    pub fn tidy_up(&mut self) -> Result<(), String> {
        if let Some(reserve) = &self.reserve {
            reserve.refill();
        }
        if self.written < REOPEN_AFTER { Ok(()) } else { self.reopen() }
    }

    /// Drops what was deleted or replaced.
    pub fn reopen(&mut self) -> Result<(), String> {
        self.written = 0;
        if let Some(mut db) = self.db.take() {
            db.close().map_err(|error| error.to_string())?;
        }
        self.db = Some(open(&self.path, self.reserve.clone()).map_err(|error| error.to_string())?);
        Ok(())
    }
}

/// Opens the database and drops what was deleted or replaced.
fn open(path: &Path, reserve: Option<Rc<Reserve>>) -> Result<DB, StorageError> {
    let open_error = |reason: String| StorageError::Open { path: path.to_owned(), reason };
    let env = SyncingEnv::new(path, reserve).map_err(|error| open_error(error.to_string()))?;
    let options = Options {
        env: std::rc::Rc::new(Box::new(env)),
        // A log or manifest that ends in the middle of a record must not be continued behind that.
        reuse_logs: false,
        reuse_manifest: false,
        paranoid_checks: true,
        write_buffer_size: usize::MAX,
        ..Options::default()
    };
    let mut db = DB::open(path, options).map_err(|error| match error.code {
        StatusCode::LockError => open_error("it is locked: another process uses it".to_owned()),
        _ => open_error(error.to_string()),
    })?;
    // No key begins with 0xff: they are numbers, or names in UTF-8.
    db.compact_range(b"", b"\xff").map_err(|error| open_error(error.to_string()))?;
    Ok(db)
}

/// The database panics at files that make no sense.
pub fn attempt<T>(work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    let done = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
    done.unwrap_or_else(|_| Err("the database aborted the operation".to_owned()))
}
