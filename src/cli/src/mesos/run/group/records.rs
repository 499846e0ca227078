//! The [`Record`] of each service: in memory, and with an election also in ZooKeeper.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;
use zookeeper::client::Error;
use zookeeper::session::{Refusal, Session};

use super::election::{ANY_VERSION, Leadership, refusal};
use crate::mesos::Failure;
use service_core::definition::Definitions;
use service_core::group::rules::{self, Record};

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

pub struct Records {
    known: RefCell<BTreeMap<String, Record>>,
    pub leadership: Option<Arc<Leadership>>,
}

impl Records {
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
    pub async fn in_zookeeper(leadership: Arc<Leadership>) -> Result<Self, Failure> {
        let known = with_retries(&leadership, || read_all(&leadership.services)).await?;
        Ok(Self {
            known: RefCell::new(known),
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

    pub async fn set(&self, name: &str, record: Record) -> Result<(), Failure> {
        if let Some(leadership) = &self.leadership {
            let data = serde_json::to_vec(&record).map_err(std::io::Error::from)?;
            with_retries(leadership, || write(&leadership.services, name, &data)).await?;
        }
        self.known.borrow_mut().insert(name.to_owned(), record);
        Ok(())
    }

    pub async fn remove(&self, name: &str) -> Result<(), Failure> {
        if let Some(leadership) = &self.leadership {
            with_retries(leadership, || delete(&leadership.services, name)).await?;
        }
        self.known.borrow_mut().remove(name);
        Ok(())
    }
}

async fn with_retries<T, F: Future<Output = Result<T, Refusal>>>(
    leadership: &Leadership,
    request: impl Fn() -> F,
) -> Result<T, Failure> {
    loop {
        leadership.check()?;
        match request().await {
            Ok(value) => return Ok(value),
            Err(Refusal::Final(cause)) => return Err(Failure::new(cause)),
            Err(Refusal::Passing(_)) => sleep(RETRY_INTERVAL).await,
        }
    }
}

async fn read_all(services: &Session) -> Result<BTreeMap<String, Record>, Refusal> {
    let mut records = BTreeMap::new();
    for name in services.children().await? {
        if let Some((data, _)) = services.get(&name).await? {
            // A record that cannot be read matches no definition, until a reload replaces it.
            records.insert(name, serde_json::from_slice(&data).unwrap_or_default());
        }
    }
    Ok(records)
}

async fn write(services: &Session, name: &str, data: &[u8]) -> Result<(), Refusal> {
    let path = services.url.below(name).path;
    loop {
        match services.client.set(&path, data, ANY_VERSION).await {
            Err(Error::NoNode) => services.create_path().await?,
            result => return result.map_err(|error| refusal(&path, &error)),
        }
        if services.create(name, data).await? {
            return Ok(());
        }
    }
}

async fn delete(services: &Session, name: &str) -> Result<(), Refusal> {
    let path = services.url.below(name).path;
    match services.client.delete(&path, None).await {
        Ok(()) | Err(Error::NoNode) => Ok(()),
        Err(error) => Err(refusal(&path, &error)),
    }
}
