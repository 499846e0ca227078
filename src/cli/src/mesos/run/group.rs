//! `mesos run --file`: runs all services of the files in one process, alone or as a group's leader.
//!
//! ```text
//!   files ──reload──► supervisor ──one task for each service──► member ──► service ──► master
//!                          │                                      │
//!                          └────────► records (memory, ZooKeeper) ◄┘
//! ```
//!
//! [`service_core::group`] has the decisions. [`election`] and [`place`] talk to ZooKeeper, and
//! [`control`] receives the requests to reload.

pub mod control;
mod election;
mod hangups;
mod member;
mod place;
mod records;
mod supervisor;

use std::convert::Infallible;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::sync::watch;
use tokio::task::LocalSet;
use tokio::time::timeout;
use zookeeper::Url;

use self::control::Reloads;
use self::election::Candidate;
pub use self::election::Leadership;
pub use self::member::Member;
use self::records::Records;
use self::supervisor::{Files, Supervisor};
use super::reporting::service_log::Log;
use super::shared_cluster::SharedCluster;
use super::signals::Signals;
use super::{Arguments, directory, wait_for_master};
use crate::mesos::settings::Settings;
use crate::mesos::settings::options::Options;
use crate::mesos::{Failure, Kind};

/// How long a reload waits for a master, or for the result of an election.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(30);

struct Process<'a> {
    path: &'a Path,
    files: Files,
    reloads: Reloads,
    /// Kept here so that a signal can end it.
    leadership: Option<Arc<Leadership>>,
}

pub async fn run(path: &Path, arguments: &Arguments, options: &Options) -> Result<u8, Failure> {
    let mut signals = Signals::without_hangup()?;
    let mut process = Process {
        path,
        reloads: Reloads::listen(arguments.control.as_deref())?,
        files: Files::default(),
        leadership: None,
    };
    process.files.replace(directory::load(path)?);
    let election = arguments
        .election
        .as_deref()
        .map(place::parse)
        .transpose()?;

    // Each service has two connections.
    if let Ok((_, most)) = getrlimit(Resource::RLIMIT_NOFILE) {
        let _ = setrlimit(Resource::RLIMIT_NOFILE, most, most);
    }

    let services = LocalSet::new();
    let result = tokio::select! {
        Err(failure) = services.run_until(process.serve(election, options)) => Err(failure),
        _ = signals.receive() => Ok(0),
    };

    // The services stop first, because a standby takes over as soon as the leader resigns.
    drop(services);
    if let Some(leadership) = process.leadership {
        leadership.resign().await;
    }
    Log::default().line("Stopped. Any replicas keep running");
    result
}

impl Process<'_> {
    async fn serve(&mut self, url: Option<Url>, options: &Options) -> Result<Infallible, Failure> {
        let mut settings = Settings::new(options)?;
        settings.share_detector().await?;
        let cluster = wait_for_master(settings.clone(), options).await?;
        let cluster = SharedCluster::new(cluster).await?;

        let work = async {
            match url {
                Some(url) => self.take_part(&url, cluster).await,
                None => {
                    let records = Records::in_memory(&self.files.current);
                    let group = uuid::Uuid::new_v4().to_string();
                    self.lead(Supervisor::new(cluster, group, records.into()))
                        .await
                }
            }
        };
        tokio::select! {
            result = work => result,
            failure = settings.detector_failure() => Err(failure),
        }
    }

    async fn take_part(
        &mut self,
        url: &Url,
        cluster: Rc<SharedCluster>,
    ) -> Result<Infallible, Failure> {
        loop {
            let candidate = Candidate {
                cluster: &cluster,
                standing_by: watch::Sender::new(false),
                hashes: self.files.hashes.clone(),
            };
            let leadership = tokio::select! {
                elected = election::campaign(url, &candidate) => Arc::new(elected?),
                never = self.stand_by(&candidate) => match never {},
            };
            self.leadership = Some(leadership.clone());
            Log::default().line("Elected as the leader");

            let cause = tokio::select! {
                biased;
                cause = leadership.keep() => cause,
                end = self.hold_office(url, &candidate, &leadership) => match end {
                    Ok(cause) => cause,
                    Err(failure) if leadership.is_valid() => return Err(failure),
                    Err(failure) => failure.to_string(),
                },
            };

            Log::default().line(&format!(
                "No longer the leader: {cause}. All subscriptions are closed"
            ));
            leadership.resign().await;
            self.leadership = None;
        }
    }

    /// Leads until a standby would do better, and returns why.
    async fn hold_office(
        &mut self,
        url: &Url,
        candidate: &Candidate<'_>,
        leadership: &Arc<Leadership>,
    ) -> Result<String, Failure> {
        let records = Rc::new(Records::in_zookeeper(leadership.clone()).await?);
        let supervisor = Supervisor::new(
            candidate.cluster.clone(),
            url.node().to_owned(),
            records.clone(),
        );
        let closing = async {
            leadership.close_nodes(url).await;
            std::future::pending().await
        };
        tokio::select! {
            Err(failure) = self.lead(supervisor) => Err(failure),
            cause = leadership.make_way(candidate, &records) => Ok(cause),
            never = closing => never,
        }
    }

    async fn lead(&mut self, mut supervisor: Supervisor) -> Result<Infallible, Failure> {
        supervisor.start(&self.files);
        loop {
            self.reloads.wait().await;
            let request = self.reloads.take();
            let result = match directory::load(self.path) {
                Ok(read) => supervisor.reload(read, &mut self.files).await,
                Err(failure) => Err(failure.and("Nothing was applied")),
            };
            self.files.update_hashes();
            request.answer(result).await;
        }
    }

    async fn stand_by(&mut self, candidate: &Candidate<'_>) -> Infallible {
        let mut is_standby = candidate.standing_by.subscribe();
        loop {
            // A reload right after the start stays pending if this process wins the election.
            self.reloads.wait().await;
            let known = timeout(RELOAD_TIMEOUT, is_standby.wait_for(|is| *is));
            let result = match known.await.is_ok() {
                true => self.read_as_standby(),
                false => Err(Kind::Unreachable.because("ZooKeeper does not respond")),
            };

            let result = result.map_err(|failure| failure.and("Nothing was applied"));
            self.reloads.take().answer(result).await;
        }
    }

    fn read_as_standby(&mut self) -> Result<String, Failure> {
        self.files.replace(directory::load(self.path)?);
        Ok("This standby has read the files. Only a reload of the leader applies them".to_owned())
    }
}
