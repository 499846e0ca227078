//! Asks each master whether it is ready, and whose replicas vote.

use std::collections::{BTreeMap, BTreeSet};

use cli::mesos::cluster::Cluster;
use client::model::Metrics;
use client::{Failure, Kind, Server};
use outcomes::{Gap, Question, Quorum};

use super::model::{Master, Snapshot};
use super::observe::now_ms;
use crate::migrate::survey;

/// Fills in the masters. Returns the votes, if the registry has several replicas or had them at the `earlier` snapshot.
pub async fn record(
    cluster: &Cluster,
    earlier: Option<&Snapshot>,
    state: &mut Snapshot,
) -> Result<Option<Result<Quorum, Gap>>, Failure> {
    let servers = find(cluster, earlier).await?;
    state.masters = examine(&servers).await;
    let is_replicated = |state: &Snapshot| presumed_quorum(&state.masters).is_some();
    if !is_replicated(state) && !earlier.is_some_and(is_replicated) {
        return Ok(None);
    }
    Ok(Some(probe(servers, &mut state.masters).await))
}

/// The masters that the settings or ZooKeeper name. If the earlier snapshot shares one with them, also its other masters.
async fn find(cluster: &Cluster, earlier: Option<&Snapshot>) -> Result<Vec<Server>, Failure> {
    let mut servers = cluster.settings.masters().await?;
    let mut addresses: BTreeSet<_> = servers.iter().map(Server::address).collect();
    let known = earlier
        .into_iter()
        .flat_map(|snapshot| snapshot.masters.keys());
    let is_related = known.clone().any(|address| addresses.contains(address));
    for address in known.filter(|_| is_related) {
        if addresses.insert(address.clone()) {
            servers.push(Server::new(address, cluster.master.access.clone()));
        }
    }
    Ok(servers)
}

async fn examine(servers: &[Server]) -> BTreeMap<String, Master> {
    let ask = |server: Server| async move { Ok(describe(&server.metrics().await?)) };
    let answers = survey::ask_all("Asking masters", servers.to_vec(), ask).await;
    let masters = answers.into_iter().map(Result::unwrap_or_default);
    servers.iter().map(Server::address).zip(masters).collect()
}

fn describe(metrics: &Metrics) -> Master {
    let elected = metrics.is_set("master/elected");
    let uptime_ms = metrics
        .value("master/uptime_secs")
        .map(|seconds| (seconds * 1000.0) as u64);
    Master {
        started_ms: uptime_ms.map(|uptime| now_ms().saturating_sub(uptime)),
        leader: elected == Some(true),
        // A master adds its own metrics after those of its log. With `--registry=in_memory` it has no log.
        ready: elected.is_some() && metrics.is_set("registrar/log/recovered") != Some(false),
        replicas: metrics.count("registrar/log/ensemble_size").unwrap_or(0),
    }
}

/// The votes that the metrics suggest, if there are several replicas. A replica stays listed for a while after its master has ended.
pub fn presumed_quorum(masters: &BTreeMap<String, Master>) -> Option<Quorum> {
    let listed = masters.values().map(|master| master.replicas).max()? as usize;
    let unready = masters.values().filter(|master| !master.ready).count();
    (listed > 1).then(|| Quorum {
        size: listed / 2 + 1,
        voting: listed.min(listed.max(masters.len()) - unready),
        ..Quorum::default()
    })
}

/// The worst result of the masters' own probes. A follower that cannot hear a quorum is marked as not ready instead.
///
/// Followers are asked too: the leader may run Apache Mesos, which has no probe, or reuse a probe from before the restart.
async fn probe(
    mut servers: Vec<Server>,
    masters: &mut BTreeMap<String, Master>,
) -> Result<Quorum, Gap> {
    servers.retain(|server| {
        masters
            .get(&server.address())
            .is_some_and(|master| master.ready)
    });
    let ask = |server: Server| async move { server.quorum().await };
    let answers = survey::ask_all("Probing replicas", servers.clone(), ask).await;
    let gap = |unsupported, detail| Gap {
        question: Question::Quorum,
        unsupported,
        detail,
    };
    let mut views = Vec::new();
    for (server, answer) in servers.iter().zip(answers) {
        let view = match answer {
            Ok(Some(view)) => view,
            Ok(None) => continue,
            Err(failure) if failure.kind == Kind::NotFound => continue,
            Err(failure) => return Err(gap(false, format!("the votes are unknown. {failure}"))),
        };
        match masters.get_mut(&server.address()) {
            Some(master) if view.voting < view.size && !master.leader => master.ready = false,
            _ => views.push(view),
        }
    }
    let worst = views.into_iter().min_by_key(|view| view.voting);
    worst.ok_or_else(|| {
        gap(
            true,
            "this release of the masters does not report which replicas vote".to_owned(),
        )
    })
}
