//! Who leads: `zk://...`, `file://...` with one of these in it, `host:port`, `master@host:port` (upstream:
//! src/master/detector).

use std::pin::Pin;
use std::time::Duration;

use libprocess::Upid;
use proto::mesos::MasterInfo;
use stout::secrets;
use tokio::sync::watch;

use crate::group::{Group, GroupError};
use crate::leader::{Election, Step};
use crate::membership::Membership;
use crate::payload;
use crate::url::{Url, UrlError, scheme_hint};

/// Why it is not known who leads; the texts are upstream's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DetectorError {
    /// The URL is wrong.
    #[error(transparent)]
    Url(#[from] UrlError),
    /// Neither a URL nor an address.
    #[error("Failed to parse '{0}'{hint}", hint = scheme_hint(.0))]
    Parse(String),
    /// ZooKeeper refuses to say, or what it says makes no sense.
    #[error("{0}")]
    Lost(String),
}

/// What is known at the moment.
#[derive(Debug, Clone, Default)]
struct Known {
    leader: Option<Box<MasterInfo>>,
    error: Option<DetectorError>,
    /// The node of `leader` is gone, and its successor's node has not been read yet.
    superseded: bool,
}

/// Follows who leads. Clones see the same.
#[derive(Clone)]
pub struct MasterDetector {
    known: watch::Receiver<Known>,
    /// Ends the task that follows ZooKeeper with the last clone.
    _alive: std::sync::Arc<AbortOnDrop>,
}

struct AbortOnDrop(Option<tokio::task::JoinHandle<()>>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        if let Some(task) = &self.0 {
            task.abort();
        }
    }
}

impl MasterDetector {
    /// Reads what a user gives as `--master`; host names are looked up.
    pub async fn create(text: &str, session_timeout: Duration) -> Result<MasterDetector, DetectorError> {
        let content;
        let text = match text.strip_prefix("file://") {
            Some(path) => {
                content = crate::url::read_file(path)?;
                content.trim()
            }
            None => text,
        };
        if text.starts_with("zk://") {
            let url = Url::for_election(text)?;
            return Ok(Self::in_group(&Group::start(url, session_timeout)));
        }
        let address = text.strip_prefix("master@").unwrap_or(text);
        let pid = format!("master@{address}");
        let pid = Upid::resolve(&pid).await.map_err(|_| DetectorError::Parse(secrets::address(text)))?;
        if pid.address.port == 0 || pid.address.ip.is_unspecified() {
            return Err(DetectorError::Parse(secrets::address(text)));
        }
        let host = address.rsplit_once(':').map(|(host, _)| host.to_owned());
        Ok(Self::standalone(payload::of_pid(&pid, host)))
    }

    /// A leader that never changes.
    pub fn standalone(leader: MasterInfo) -> MasterDetector {
        let (_, known) = watch::channel(Known { leader: Some(Box::new(leader)), ..Known::default() });
        MasterDetector { known, _alive: std::sync::Arc::new(AbortOnDrop(None)) }
    }

    /// The oldest member of a group leads.
    pub fn in_group(group: &Group) -> MasterDetector {
        let (publish, known) = watch::channel(Known::default());
        let task = tokio::spawn(follow(group.clone(), publish));
        MasterDetector { known, _alive: std::sync::Arc::new(AbortOnDrop(Some(task))) }
    }

    /// Completes once another leads than `previous`, or nobody does any more.
    pub async fn detect(&mut self, previous: Option<&MasterInfo>) -> Result<Option<MasterInfo>, DetectorError> {
        self.detect_change(previous, false).await
    }

    /// Whether the successor of the last leader is still being looked up.
    pub fn awaits_successor(&self) -> bool {
        self.known.borrow().superseded
    }

    /// Like [`Self::detect`], but reports no leader while it [awaits a successor](Self::awaits_successor).
    pub async fn detect_with_vacancies(&mut self, previous: Option<&MasterInfo>) -> Result<Option<MasterInfo>, DetectorError> {
        self.detect_change(previous, true).await
    }

    async fn detect_change(&mut self, previous: Option<&MasterInfo>, vacancies: bool) -> Result<Option<MasterInfo>, DetectorError> {
        let other = |known: &Known| known.error.is_some() || known.leader.as_deref() != previous;
        loop {
            let mut known = self.known.borrow_and_update().clone();
            if vacancies && known.superseded {
                known.leader = None;
            }
            if other(&known) {
                return known.error.map_or_else(|| Ok(known.leader.map(|leader| *leader)), Err);
            }
            if self.known.changed().await.is_err() {
                // The leader that never changes has nobody who could change it.
                std::future::pending::<()>().await;
            }
        }
    }
}

type Reading = Pin<Box<dyn Future<Output = (Membership, Result<Option<Vec<u8>>, GroupError>)> + Send>>;

async fn follow(group: Group, publish: watch::Sender<Known>) {
    let mut members = group.watch();
    let mut election = Election::default();
    let mut reading: Option<Reading> = None;
    let fail = |reason: String| {
        tracing::error!("Failed to detect the leader: {reason}");
        publish.send_replace(Known { error: Some(DetectorError::Lost(reason)), ..Known::default() });
    };
    loop {
        // The end of a session is told at once, also while data are still on their way.
        let step = tokio::select! {
            biased;
            changed = members.recv() => match changed {
                Some(Ok(members)) => election.members(&members),
                Some(Err(error)) => return fail(error.to_string()),
                None => return,
            },
            (membership, data) = finished(&mut reading) => {
                reading = None;
                match data {
                    Ok(data) => election.data(&membership, data.as_deref()),
                    Err(error) => return fail(error.to_string()),
                }
            }
        };
        match step {
            Some(Step::Read(membership)) => {
                publish.send_modify(|known| known.superseded = true);
                tracing::info!("Detected a new leader: (id='{}')", membership.sequence);
                let group = group.clone();
                reading = Some(Box::pin(async move {
                    let data = group.data(&membership).await;
                    (membership, data)
                }));
            }
            Some(Step::Leader(leader)) => {
                match &leader {
                    Some(leader) => tracing::info!("A new leading master (UPID={}) is detected", leader.pid()),
                    None => tracing::info!("Detected a new leader: None"),
                }
                publish.send_replace(Known { leader, ..Known::default() });
            }
            Some(Step::Fail(reason)) => return fail(reason),
            // The successor turned out to be the same master with a new session.
            None if reading.is_none() => drop(publish.send_if_modified(|known| std::mem::take(&mut known.superseded))),
            None => {}
        }
    }
}

async fn finished(reading: &mut Option<Reading>) -> (Membership, Result<Option<Vec<u8>>, GroupError>) {
    match reading {
        Some(reading) => reading.await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn detected(text: &str) -> Result<MasterInfo, DetectorError> {
        Ok(MasterDetector::create(text, crate::SESSION_TIMEOUT).await?.detect(None).await?.unwrap())
    }

    // upstream: BasicMasterContenderDetectorTest.Detector
    #[tokio::test]
    async fn an_address_is_a_master_with_or_without_its_id() {
        for text in ["127.0.0.1:5050", "master@127.0.0.1:5050", "localhost:5050"] {
            assert_eq!(detected(text).await.unwrap().pid(), "master@127.0.0.1:5050");
        }
    }

    #[tokio::test]
    async fn a_file_names_the_master() {
        let temporary = tempfile::tempdir().unwrap();
        let path = temporary.path().join("file");
        std::fs::write(&path, "127.0.0.1:5051\n").unwrap();
        assert_eq!(detected(&format!("file://{}", path.display())).await.unwrap().pid(), "master@127.0.0.1:5051");
    }

    #[tokio::test]
    async fn what_is_no_address_is_refused() {
        assert_eq!(detected("127.0.0.1").await.unwrap_err().to_string(), "Failed to parse '127.0.0.1'");
        assert_eq!(detected("127.0.0.1:0").await.unwrap_err().to_string(), "Failed to parse '127.0.0.1:0'");
        assert_eq!(detected("file:///no/file").await.unwrap_err().to_string(), "Failed to read from file at '/no/file'");
        assert_eq!(detected("zk://h:1").await.unwrap_err().to_string(), UrlError::Root.to_string());
    }

    #[tokio::test]
    async fn a_master_that_is_known_already_is_not_detected_again() {
        let mut detector = MasterDetector::create("127.0.0.1:5050", crate::SESSION_TIMEOUT).await.unwrap();
        let known = detector.detect(None).await.unwrap();
        let again = detector.detect(known.as_ref());
        assert!(tokio::time::timeout(Duration::from_millis(10), again).await.is_err());
    }
}
