//! The [`Record`] of each service: in memory, and with an election also in ZooKeeper.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::host::{Candidacy, Setback};
use super::{Error, Leadership};
use crate::definition::Definitions;
use crate::group::rules::{self, Record};

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

pub struct Records<C> {
    known: RefCell<BTreeMap<String, Record>>,
    pub leadership: Option<Arc<Leadership<C>>>,
}

impl<C: Candidacy> Records<C> {
    /// All definitions count as applied.
    pub fn in_memory(definitions: &Definitions) -> Self {
        let records = definitions.iter().map(|(name, definition)| {
            let record = rules::applied(None, &definition.hash(), None, false);
            (name.clone(), record)
        });
        Self {
            known: RefCell::new(records.collect()),
            leadership: None,
        }
    }

    /// Only the leader writes, so one reading lasts for its term.
    pub async fn in_zookeeper(leadership: Arc<Leadership<C>>) -> Result<Self, Error> {
        let stored = with_retries(&leadership, || leadership.candidacy.read_records()).await?;
        // A record that cannot be read matches no definition, until a reload replaces it.
        let known = stored
            .into_iter()
            .map(|(name, data)| (name, serde_json::from_slice(&data).unwrap_or_default()));
        Ok(Self {
            known: RefCell::new(known.collect()),
            leadership: Some(leadership),
        })
    }

    pub fn names(&self) -> Vec<String> {
        self.known.borrow().keys().cloned().collect()
    }

    pub fn all(&self) -> Vec<Record> {
        self.known.borrow().values().cloned().collect()
    }

    pub fn get(&self, name: &str) -> Option<Record> {
        self.known.borrow().get(name).cloned()
    }

    pub async fn set(&self, name: &str, record: Record) -> Result<(), Error> {
        if let Some(leadership) = &self.leadership {
            let data = serde_json::to_vec(&record).expect("a record has only strings and numbers");
            with_retries(leadership, || {
                leadership.candidacy.write_record(name, &data)
            })
            .await?;
        }
        self.known.borrow_mut().insert(name.to_owned(), record);
        Ok(())
    }

    pub async fn remove(&self, name: &str) -> Result<(), Error> {
        if let Some(leadership) = &self.leadership {
            with_retries(leadership, || leadership.candidacy.delete_record(name)).await?;
        }
        self.known.borrow_mut().remove(name);
        Ok(())
    }
}

async fn with_retries<T, F: Future<Output = Result<T, Setback>>>(
    leadership: &Leadership<impl Candidacy>,
    request: impl Fn() -> F,
) -> Result<T, Error> {
    loop {
        leadership.check()?;
        match request().await {
            Ok(value) => return Ok(value),
            Err(Setback::Final(cause)) => return Err(Error::Record(cause)),
            Err(Setback::Passing(_)) => leadership.candidacy.sleep(RETRY_INTERVAL).await,
        }
    }
}
