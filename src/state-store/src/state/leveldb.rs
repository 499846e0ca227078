//! Variables in a directory: a LevelDB database with the names as keys (upstream: src/state/leveldb.cpp).

use std::path::{Path, PathBuf};
use std::sync::mpsc;

use bytes::Bytes;
use prost::Message as _;
use proto::mesos::internal::state::Entry;
use rusty_leveldb::{LdbIterator, WriteBatch};
use tokio::sync::oneshot;

use super::{StateError, Storage, entry, version};
use crate::leveldb::{Database, attempt};

/// What the thread of the database is to do; the error is why there is no database.
type Job = Box<dyn FnOnce(Result<&mut Database, &StateError>) + Send>;

/// Variables in one directory, which nobody else can use meanwhile.
pub struct LevelDbStorage {
    jobs: mpsc::Sender<Job>,
}

/// Makes the directory, but none above it: a wrong path should not look like a new state. The texts are upstream's.
fn open(path: &Path) -> Result<Database, StateError> {
    // Whether it is there shows next.
    let _ = std::fs::create_dir(path);
    // The lock must not be touched: closing it would end the one that this process may hold.
    let directory = std::fs::metadata(path.join("."));
    directory.map_err(|error| failed(format!("IO error: {}/LOCK: {}", path.display(), stout::strerror(&error))))?;
    attempt(|| Database::open(path).map_err(|error| error.to_string())).map_err(failed)
}

impl LevelDbStorage {
    /// Opens the directory, or makes it; returns at once. If it cannot be used, every operation says so.
    pub fn open(path: PathBuf) -> Self {
        let (jobs, inbox) = mpsc::channel::<Job>();
        let run = move || {
            let mut database = open(&path);
            while let Ok(job) = inbox.recv() {
                job(database.as_mut().map_err(|error| &*error));
                if let Ok(present) = &mut database
                    && let Err(reason) = attempt(|| present.tidy_up())
                {
                    database = Err(StateError::Storage(reason));
                }
            }
        };
        // Without a thread the inbox is gone, and every operation says so.
        drop(std::thread::Builder::new().name("state-storage".to_owned()).spawn(run));
        Self { jobs }
    }

    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Database) -> Result<T, StateError> + Send + 'static,
    ) -> Result<T, StateError> {
        let (answer, answered) = oneshot::channel();
        let ended = || StateError::Storage("the storage thread has stopped".to_owned());
        let job: Job = Box::new(move |database| {
            let _ = answer.send(database.map_err(StateError::clone).and_then(work));
        });
        self.jobs.send(job).map_err(|_| ended())?;
        answered.await.map_err(|_| ended())?
    }
}

fn failed(reason: String) -> StateError {
    StateError::Storage(reason)
}

fn read(database: &mut Database, name: &str) -> Result<Option<Entry>, StateError> {
    let value = attempt(|| database.get(name.as_bytes())).map_err(failed)?;
    value.map(|value| entry(name, value)).transpose()
}

fn write(database: &mut Database, change: impl FnOnce(&mut WriteBatch)) -> Result<(), StateError> {
    let mut changes = WriteBatch::default();
    change(&mut changes);
    attempt(|| database.write(changes, true)).map_err(failed)
}

/// The value of one variable of a directory that is opened and closed for it; blocks. `None` if there is no such variable.
pub fn fetch(directory: &Path, name: &str) -> Result<Option<Bytes>, StateError> {
    Ok(read(&mut open(directory)?, name)?.map(|entry| entry.value))
}

/// Replaces the value of one variable, likewise.
pub fn store(directory: &Path, name: &str, value: Bytes) -> Result<(), StateError> {
    let entry = Entry { name: name.to_owned(), uuid: version(), value };
    write(&mut open(directory)?, |changes| changes.put(name.as_bytes(), &entry.encode_to_vec()))
}

impl Storage for LevelDbStorage {
    async fn get(&mut self, name: &str) -> Result<Option<Entry>, StateError> {
        let name = name.to_owned();
        self.run(move |database| read(database, &name)).await
    }

    async fn set(&mut self, entry: &Entry, replaces: &Bytes) -> Result<bool, StateError> {
        let (entry, replaces) = (entry.clone(), replaces.clone());
        let work = move |database: &mut Database| {
            if read(database, &entry.name)?.is_some_and(|present| present.uuid != replaces) {
                return Ok(false);
            }
            write(database, |changes| changes.put(entry.name.as_bytes(), &entry.encode_to_vec())).map(|()| true)
        };
        self.run(work).await
    }

    async fn expunge(&mut self, entry: &Entry) -> Result<bool, StateError> {
        let entry = entry.clone();
        let work = move |database: &mut Database| {
            if read(database, &entry.name)?.is_none_or(|present| present.uuid != entry.uuid) {
                return Ok(false);
            }
            write(database, |changes| changes.delete(entry.name.as_bytes())).map(|()| true)
        };
        self.run(work).await
    }

    async fn names(&mut self) -> Result<Vec<String>, StateError> {
        let all = |database: &mut Database| {
            let mut entries = database.iterate()?;
            let mut names = Vec::new();
            while let Some((name, _)) = entries.next() {
                names.push(String::from_utf8_lossy(&name).into_owned());
            }
            Ok(names)
        };
        self.run(move |database| attempt(|| all(database)).map_err(failed)).await
    }
}
