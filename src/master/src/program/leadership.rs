//! The last phase of the start: the master leads at once, or takes part in the election.

use std::sync::Arc;
use std::time::Duration;

use master_core::{Config, Event};
use proto::mesos::MasterInfo;
use state_store::Log;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;

use super::RESIGN_TIMEOUT;
use crate::election::Election;
use crate::flags::ElectionFlags;
use crate::membership::{self, Membership};
use crate::registrar::{Registrar, Storage};
use crate::shell::{Ended, Input, Inputs};

/// A master whose loop runs, and that does not lead yet.
pub(super) struct Candidate {
    pub config: Config,
    pub inputs: Inputs,
    pub registrar: Registrar,
    /// Tells the endpoints who leads.
    pub leader: watch::Sender<Option<Arc<MasterInfo>>>,
}

impl Candidate {
    /// Leads without an election. The task completes when `shell` does.
    pub async fn lead_alone(
        self,
        shell: impl Future<Output = Ended> + Send + 'static,
    ) -> JoinHandle<Ended> {
        tracing::info!("Elected as the leading master!");
        let _ = self.inputs.send(Input::Event(Event::Elected)).await;
        self.leader
            .send_replace(Some(Arc::new(self.config.info.clone())));
        self.registrar.recover(self.config.info, self.inputs);
        tokio::spawn(shell)
    }

    /// Contends in ZooKeeper. Returns [`Election::resign`], and a task that completes when `shell` or the election ends.
    pub fn contend(
        self,
        url: zookeeper::Url,
        flags: &ElectionFlags,
        storage: Storage,
        membership: Membership,
        shell: impl Future<Output = Ended> + Send + 'static,
    ) -> (Option<Arc<Notify>>, JoinHandle<Ended>) {
        let Self {
            config,
            inputs,
            registrar,
            leader,
        } = self;
        let (session_timeout, on_lost) =
            (flags.zk_session_timeout.to_std(), flags.on_lost_leadership);
        if let Storage::Log { log, .. } = storage {
            tokio::spawn(replicate(
                log,
                url.clone(),
                session_timeout,
                inputs.clone(),
                membership.clone(),
            ));
        }
        let election = Election {
            url,
            session_timeout,
            config,
            inputs,
            registrar,
            leader,
            on_lost,
            membership,
            resign: Arc::default(),
        };
        (
            Some(election.resign.clone()),
            tokio::spawn(supervise(shell, election)),
        )
    }
}

/// A master whose core is stuck or has panicked resigns, so that the next one need not wait for its session to expire.
async fn supervise(shell: impl Future<Output = Ended>, election: Election) -> Ended {
    let (resign, mut shell, mut election) = (
        election.resign.clone(),
        Box::pin(shell),
        Box::pin(election.run()),
    );
    let ended = tokio::select! {
        ended = &mut shell => ended,
        reason = &mut election => return Ended::Aborted(reason),
    };
    if matches!(ended, Ended::Stalled(_) | Ended::Panicked(_)) {
        resign.notify_one();
        let _ = tokio::time::timeout(RESIGN_TIMEOUT, election).await;
    }
    ended
}

/// Lets the replicas of all masters find each other. The master ends if that fails.
async fn replicate(
    log: Log,
    url: zookeeper::Url,
    session_timeout: Duration,
    inputs: Inputs,
    membership: Membership,
) {
    let group = zookeeper::ReplicaGroup::start(&url, session_timeout);
    let reason = format!(
        "Failed to participate in ZooKeeper group: {}",
        membership::replicate(&log, &group, &membership).await
    );
    let _ = inputs.send(Input::Failed(reason)).await;
}
