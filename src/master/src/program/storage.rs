//! Opens the storage of the registry.

use std::path::Path;

use libprocess::Node;
use state_store::{Log, LogConfig};
use tokio::sync::oneshot;

use super::StartError;
use crate::flags::{MasterFlags, Registry};
use crate::membership::{self, Membership};
use crate::registrar::Storage;

/// A replicated log answers the replicas of other masters from now on.
pub(super) async fn open(
    flags: &MasterFlags,
    registry: &Registry,
    node: &Node,
    membership: &Membership,
) -> Result<Storage, StartError> {
    let &Registry::ReplicatedLog {
        ref work_dir,
        quorum,
    } = registry
    else {
        return Ok(Storage::Memory);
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
    let log = Log::start_held(
        node.clone(),
        config,
        flags.election.zk.is_some().then_some(released),
    )
    .await?;
    let (held, alone) = (
        !release.is_closed(),
        flags.election.zk.is_none().then(|| log.replica().clone()),
    );
    membership.send_modify(|members| {
        (members.quorum, members.held, members.replicas) =
            (Some(quorum), held, alone.into_iter().collect())
    });
    if held {
        tokio::spawn(membership::admit(
            node.clone(),
            log.replica().clone(),
            membership.clone(),
            release,
        ));
    }
    let (fetch_timeout, store_timeout) = (
        flags.registry.registry_fetch_timeout,
        flags.registry.registry_store_timeout,
    );
    Ok(Storage::Log {
        log,
        fetch_timeout,
        store_timeout,
    })
}
