//! The records of one replica on disk, in the format of upstream's LevelDB (upstream: src/log/leveldb.cpp).
//!
//! The metadata is at key `0000000000`, the action of position `p` at the key of `p + 1` in ten digits. The database
//! cannot leave its thread, so it has one of its own.

use std::path::{Path, PathBuf};
use std::sync::mpsc;

use prost::Message as _;
use proto::mesos::internal::log::Record;
use replicated_log::{Restored, Ticket, Write};
use rusty_leveldb::{LdbIterator, WriteBatch};

mod blocks;
mod database;
mod env;
mod files;
mod verify;

pub(crate) use database::{Database, attempt};
pub use verify::{Damage, verify};

/// Why the storage cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// A file is not as it was written. One replica of several may be given an empty directory, and catches up with
    /// the others; otherwise restore a backup on all.
    #[error(transparent)]
    Damaged(#[from] Damage),
    /// The directory cannot be read or written, or another process uses it.
    #[error("the database in '{}' cannot be opened: {reason}", path.display())]
    Open { path: PathBuf, reason: String },
    /// A record does not decode.
    #[error("the database in '{}' holds a bad record at key '{key}': {reason}; {REMEDY}", path.display())]
    Record { path: PathBuf, key: String, reason: String },
    /// A write failed: the disk is full or broken. What was acknowledged before is there after the next start.
    #[error("cannot write to the database in '{}': {reason}; make room or repair the disk, then start again", path.display())]
    Write { path: PathBuf, reason: String },
}

/// What an operator can do about damaged files.
pub(crate) const REMEDY: &str = "if a quorum of the other masters votes, move this directory away \
    and start the master, which then copies their registry. Otherwise run 'mesos registry restore' \
    on every master. While other masters exist, never restore the directory from a copy, which \
    lacks this master's later votes";

/// Bytes that a replica sets aside: twice what is written between two compactions.
const RESERVE: u64 = 64 << 20;

/// One write that has to survive a crash.
struct Job {
    ticket: Ticket,
    write: Write,
}

/// The way to the storage's thread.
pub struct Storage {
    jobs: mpsc::Sender<Job>,
}

fn key(position: Option<u64>) -> Vec<u8> {
    format!("{:010}", position.map_or(0, |position| position + 1)).into_bytes()
}

impl Storage {
    /// Opens or creates the directory, and reads all of it. Blocks. From then on `done` hears, on the storage's
    /// thread, how far everything is stored, or once that nothing is stored any more.
    pub fn open(
        path: &Path,
        done: impl Fn(Result<Ticket, StorageError>) + Send + 'static,
    ) -> Result<(Self, Restored), StorageError> {
        let (jobs, inbox) = mpsc::channel::<Job>();
        let (opened, result) = mpsc::channel();
        let path = path.to_owned();
        let failed = |reason: String| StorageError::Open { path: path.clone(), reason };
        let directory = path.clone();
        let run = move || {
            let database = std::panic::catch_unwind(|| Replica::open(&directory));
            let broken = |_| Err(StorageError::Open { path: directory.clone(), reason: format!("its files are corrupt; {REMEDY}") });
            match database.unwrap_or_else(broken) {
                Err(error) => drop(opened.send(Err(error))),
                Ok((mut replica, restored)) => {
                    if opened.send(Ok(restored)).is_ok() {
                        drop(opened);
                        replica.serve(&inbox, &done);
                    }
                }
            }
        };
        std::thread::Builder::new().name("log-storage".to_owned()).spawn(run).map_err(|error| failed(error.to_string()))?;
        let restored = result.recv().unwrap_or_else(|_| Err(failed("its thread ended".to_owned())))?;
        Ok((Self { jobs }, restored))
    }

    /// Stores after everything that was given before.
    pub fn store(&self, ticket: Ticket, write: Write) {
        // When the thread has ended it has said why.
        let _ = self.jobs.send(Job { ticket, write });
    }
}

struct Replica {
    path: PathBuf,
    database: Database,
}

impl Replica {
    fn open(path: &Path) -> Result<(Self, Restored), StorageError> {
        let open_error = |reason: String| StorageError::Open { path: path.to_owned(), reason };
        std::fs::create_dir_all(path).map_err(|error| open_error(error.to_string()))?;
        let mut database = Database::open_with(path, Some(crate::Reserve::new(path, RESERVE).into()))?;
        let mut restored = Restored::default();
        let mut records = database.iterate().map_err(open_error)?;
        while let Some((key, value)) = records.next() {
            let bad = |reason: String| StorageError::Record {
                path: path.to_owned(),
                key: String::from_utf8_lossy(&key).into_owned(),
                reason,
            };
            let record: Record = proto::decode(value.clone()).map_err(|error| bad(error.to_string()))?;
            restored.add(record).map_err(|error| bad(error.to_string()))?;
        }
        drop(records);
        Ok((Self { path: path.to_owned(), database }, restored))
    }

    fn serve(&mut self, inbox: &mpsc::Receiver<Job>, done: &dyn Fn(Result<Ticket, StorageError>)) {
        while let Ok(first) = inbox.recv() {
            // What has come meanwhile shares one sync.
            let jobs: Vec<Job> = std::iter::once(first).chain(inbox.try_iter()).collect();
            let Some(last) = jobs.last().map(|job| job.ticket) else { continue };
            let stored = attempt(|| self.store(jobs)).map(|()| done(Ok(last)));
            // After the answer: nobody waits for this but the next write.
            if let Err(reason) = stored.and_then(|()| attempt(|| self.database.tidy_up())) {
                done(Err(StorageError::Write { path: self.path.clone(), reason }));
                return;
            }
        }
    }

    fn store(&mut self, jobs: Vec<Job>) -> Result<(), String> {
        let (mut puts, mut deletes) = (WriteBatch::default(), WriteBatch::default());
        for job in &jobs {
            puts.put(&key(job.write.position()), &job.write.record.encode_to_vec());
            job.write.delete.iter().for_each(|position| deletes.delete(&key(Some(*position))));
        }
        self.database.write(puts, true)?;
        if deletes.count() > 0 {
            // If these are lost the next truncation names them again.
            self.database.write(deletes, false)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
