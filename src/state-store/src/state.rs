//! Named variables with versions, whatever they are kept in (upstream: include/mesos/state/{state,storage}.hpp).
//!
//! A store replaces the whole value and gives it a new version, provided that the version it replaces is the present
//! one. [`LogStorage`] keeps variables in a replicated log, [`LevelDbStorage`] in a directory, [`ZooKeeperStorage`] in
//! ZooKeeper; each in upstream's format.

use bytes::Bytes;
use proto::mesos::internal::state::Entry;

use crate::log::LogError;

mod leveldb;
mod log;
mod zookeeper;

pub use leveldb::{LevelDbStorage, fetch, store};
pub use log::LogStorage;
pub use zookeeper::ZooKeeperStorage;

/// Why variables cannot be fetched or stored.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StateError {
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Variables(#[from] replicated_log::variables::VariablesError),
    /// What is kept under the name is no variable.
    #[error("Failed to deserialize Entry '{name}': {reason}")]
    Entry { name: String, reason: String },
    /// The directory cannot be used, or ZooKeeper refuses.
    #[error("{0}")]
    Storage(String),
}

/// Keeps the entries of variables.
pub trait Storage: Send {
    /// The entry of this name.
    fn get(&mut self, name: &str) -> impl Future<Output = Result<Option<Entry>, StateError>> + Send;

    /// Stores the entry, unless there is one of its name with another version than `replaces`; whether it did.
    fn set(&mut self, entry: &Entry, replaces: &Bytes) -> impl Future<Output = Result<bool, StateError>> + Send;

    /// Removes the entry, unless it is gone or has another version; whether it did.
    fn expunge(&mut self, entry: &Entry) -> impl Future<Output = Result<bool, StateError>> + Send;

    /// The names of all entries, in order.
    fn names(&mut self) -> impl Future<Output = Result<Vec<String>, StateError>> + Send;

    /// Gives up what no variable needs any more. Failing at that is no harm.
    fn truncate(&mut self) -> impl Future<Output = Result<(), StateError>> + Send {
        async { Ok(()) }
    }
}

/// A value and its version. A clone shares the value.
#[derive(Clone, Debug, PartialEq)]
pub struct Variable {
    entry: Entry,
}

impl Variable {
    /// The value; empty if it was never stored.
    pub fn value(&self) -> &Bytes {
        &self.entry.value
    }

    /// The same version with another value, for [`State::store`].
    pub fn mutate(&self, value: impl Into<Bytes>) -> Self {
        Self { entry: Entry { value: value.into(), ..self.entry.clone() } }
    }
}

/// The variables of one storage.
pub struct State<S> {
    storage: S,
}

fn version() -> Bytes {
    Bytes::copy_from_slice(uuid::Uuid::new_v4().as_bytes())
}

impl<S: Storage> State<S> {
    /// Nothing is read before the first use.
    pub fn new(storage: S) -> Self {
        Self { storage }
    }

    /// The variable of this name; an unknown one is empty and has a version of its own.
    pub async fn fetch(&mut self, name: &str) -> Result<Variable, StateError> {
        let new = || Entry { name: name.to_owned(), uuid: version(), value: Bytes::new() };
        Ok(Variable { entry: self.storage.get(name).await?.unwrap_or_else(new) })
    }

    /// Stores the value. None if the variable was stored by somebody else meanwhile.
    ///
    /// When this future is dropped before it is done, whether the value was stored is known only to the next fetch.
    pub async fn store(&mut self, variable: Variable) -> Result<Option<Variable>, StateError> {
        let replaces = variable.entry.uuid.clone();
        let entry = Entry { uuid: version(), ..variable.entry };
        Ok(self.storage.set(&entry, &replaces).await?.then_some(Variable { entry }))
    }

    /// Forgets the variable. False if it is not there, or was stored meanwhile.
    pub async fn expunge(&mut self, variable: &Variable) -> Result<bool, StateError> {
        self.storage.expunge(&variable.entry).await
    }

    /// The names of all variables, in order.
    pub async fn names(&mut self) -> Result<Vec<String>, StateError> {
        self.storage.names().await
    }

    /// Gives up what no variable needs any more. Failing at that is no harm.
    pub async fn truncate(&mut self) -> Result<(), StateError> {
        self.storage.truncate().await
    }
}

/// Reads what is kept under a name.
fn entry(name: &str, bytes: Bytes) -> Result<Entry, StateError> {
    proto::decode(bytes).map_err(|error| StateError::Entry { name: name.to_owned(), reason: error.to_string() })
}
