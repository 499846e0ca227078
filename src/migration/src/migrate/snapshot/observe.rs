//! Reads a cluster's state from its masters.

use std::collections::{BTreeMap, BTreeSet};

use cli::mesos::client::Server;
use cli::mesos::cluster::Cluster;
use cli::mesos::{Failure, Kind, time};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::model::{Master, Snapshot};
use super::responses::{self, Metrics, State, count};
use super::sighting::Sightings;
use crate::migrate::survey;

pub const METRICS: &str = "/metrics/snapshot";

/// The cluster at one moment.
#[derive(Debug, Clone, Default)]
pub struct Observation {
    pub state: Snapshot,
    /// The ended tasks that the leader remembers.
    pub ended: Sightings,
}

pub fn now_ms() -> u64 {
    (time::now() * 1000.0) as u64
}

pub fn principal(master: &Server) -> Option<String> {
    master
        .access
        .credential
        .clone()
        .map(|(principal, _)| principal)
}

/// A call of the v1 API, of whose response only some fields are needed.
pub async fn call<T: DeserializeOwned>(server: &Server, call: &str) -> Result<T, Failure> {
    server.parse(&server.body(server.post(call, None).await?).await?)
}

/// `earlier` is the snapshot that the result will be compared with, if any.
///
/// Counters are read before the state for a snapshot, and after it for a comparison. Their difference then includes
/// everything that happened between the two states.
pub async fn observe(
    cluster: &Cluster,
    earlier: Option<&Snapshot>,
) -> Result<Observation, Failure> {
    let leader = &cluster.master;
    let mut state = Snapshot {
        taken_ms: now_ms(),
        principal: principal(leader),
        term: responses::term(&call(leader, "GET_MASTER").await?),
        ..Snapshot::default()
    };
    let mut metrics = None;
    if earlier.is_none() {
        metrics = counters(leader).await?;
    }
    let listed: State = call(leader, "GET_STATE").await?;
    let ended = listed
        .record(&mut state)
        .map_err(|error| leader.malformed(error))?;
    if earlier.is_some() {
        metrics = counters(leader).await?;
    }
    if let Some(metrics) = &metrics {
        responses::record_counters(metrics, &mut state);
    }
    state.quotas = responses::quotas(&call(leader, "GET_QUOTA").await?);
    state.weights = responses::weights(&call(leader, "GET_WEIGHTS").await?);
    state.maintenance = responses::windows(&call(leader, "GET_MAINTENANCE_SCHEDULE").await?);
    state.down_machines = responses::down_machines(&call(leader, "GET_MAINTENANCE_STATUS").await?);
    state.masters = masters(cluster, earlier).await?;
    if responses::term(&call::<Value>(leader, "GET_MASTER").await?) != state.term {
        return Err(
            Kind::Unreachable.because("The leading master changed while its state was read")
        );
    }
    Ok(Observation { state, ended })
}

/// `None` if ACLs or firewall rules hide the metrics.
async fn counters(leader: &Server) -> Result<Option<Metrics>, Failure> {
    match leader.get(METRICS).await {
        Err(failure) if failure.kind != Kind::Unreachable => Ok(None),
        answered => answered.map(Some),
    }
}

/// The masters that the settings or ZooKeeper name. If the earlier snapshot shares one with them, also its other masters.
async fn masters(
    cluster: &Cluster,
    earlier: Option<&Snapshot>,
) -> Result<BTreeMap<String, Master>, Failure> {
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
    let addresses: Vec<_> = servers.iter().map(Server::address).collect();
    let ask = |server| async move { survey::get::<Metrics>(&server, METRICS).await };
    let answers = survey::ask_all("Asking masters", servers, ask).await;
    let masters = answers.into_iter().map(|answer| {
        answer.map_or_else(
            |_| Master::default(),
            |metrics| Master {
                leader: count(&metrics, "master/elected") == Some(1),
                // A master adds its own metrics after those of its log. With `--registry=in_memory` it has no log.
                ready: metrics.contains_key("master/elected")
                    && count(&metrics, "registrar/log/recovered") != Some(0),
                replicas: count(&metrics, "registrar/log/ensemble_size").unwrap_or(0),
            },
        )
    });
    Ok(addresses.into_iter().zip(masters).collect())
}
