//! Opens the storage of the registry.

use std::path::Path;

use libprocess::Node;
use state_store::{Log, LogConfig};
use tokio::sync::oneshot;
use zookeeper::QuorumRecord;

use super::StartError;
use crate::empty_replica;
use crate::flags::{MasterFlags, Registry};
use crate::identity::Identity;
use crate::membership::{self, Hold, Membership};
use crate::registrar::Storage;
use crate::shell::{Input, Inputs};

/// With ZooKeeper, a replicated log stays silent until its [`Admission`] has run.
pub(super) async fn open(
    flags: &MasterFlags,
    registry: &Registry,
    node: &Node,
    membership: &Membership,
) -> Result<(Storage, Option<Admission>), StartError> {
    let &Registry::ReplicatedLog {
        ref work_dir,
        quorum,
    } = registry
    else {
        return Ok((Storage::Memory, None));
    };
    let failed = |error| StartError::WorkDirectory(work_dir.clone(), stout::strerror(&error));
    tokio::fs::create_dir_all(work_dir).await.map_err(failed)?;
    let path = Path::new(work_dir).join("replicated_log");
    let config = LogConfig {
        path,
        quorum,
        auto_initialize: flags.registry.log_auto_initialize,
    };
    let (release, released) = oneshot::channel();
    let (path, elects) = (config.path.clone(), flags.election.zk.is_some());
    let log = Log::start_held(node.clone(), config, elects.then_some(released)).await?;
    let hold = if log.started_empty() {
        Hold::Empty
    } else {
        Hold::Identity
    };
    membership.send_modify(|members| {
        members.quorum = Some(quorum);
        members.held = elects.then_some(hold);
        members
            .replicas
            .extend((!elects).then(|| log.replica().clone()));
    });
    let admission = Admission {
        identity: Identity::open(node, path, log.started_empty()),
        node: node.clone(),
        log: log.clone(),
        membership: membership.clone(),
        release,
    };
    let (fetch_timeout, store_timeout) = (
        flags.registry.registry_fetch_timeout,
        flags.registry.registry_store_timeout,
    );
    let storage = Storage::Log {
        log,
        fetch_timeout,
        store_timeout,
    };
    Ok((storage, Some(admission)))
}

/// The checks that a replica must pass before it votes and its master contends.
pub(super) struct Admission {
    node: Node,
    log: Log,
    identity: Identity,
    membership: Membership,
    release: oneshot::Sender<()>,
}

impl Admission {
    /// Releases the replica, or ends the master. Without ZooKeeper, there is no `record`.
    pub async fn run(self, inputs: Inputs, record: Option<QuorumRecord>) {
        let (replica, membership) = (self.log.replica(), &self.membership);
        let is_empty = membership.borrow().held == Some(Hold::Empty);
        if let Some(record) = record.filter(|_| is_empty) {
            empty_replica::await_admission(&self.node, replica, &self.identity, membership, record)
                .await;
        }
        if let Err(proof) = self.identity.check(replica, membership).await {
            membership::withdraw(replica, membership).await;
            let _ = inputs.send(Input::Failed(proof.to_string())).await;
            return;
        }
        self.identity.admit();
        let _ = self.release.send(());
        membership.send_modify(|members| members.held = None);
        if self.log.recovered().await.is_ok() {
            self.identity.obtain(replica, membership).await;
        }
    }
}
