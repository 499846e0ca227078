//! Why a daemon did not reply to a survey. Silence alone says nothing about its build.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use libprocess::Address;
use libprocess::http::client::Connection;
use libprocess::http::{HeaderMap, Method, StatusCode};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

/// So many silent daemons are examined at once, each for this long.
const MOST: usize = 64;
const TIMEOUT: Duration = Duration::from_secs(1);

/// A page that needs no credentials, and that only the builds which reply to surveys have.
const MARKER: &str = "/help/metrics/prometheus";

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Silence {
    /// It serves HTTP, and lacks the marker.
    Unsupported,
    /// It does not serve HTTP to this master either.
    Unreachable,
    #[default]
    Unexplained,
}

impl Silence {
    pub(super) fn explanation(self) -> &'static str {
        match self {
            Self::Unsupported => "not supported by that build, such as Apache Mesos",
            Self::Unreachable => "unreachable from this master",
            Self::Unexplained => "no reply in time",
        }
    }
}

async fn status_of_marker(address: Address) -> Option<StatusCode> {
    let (deadline, address) = (Instant::now() + TIMEOUT, address.to_string());
    let connection = timeout_at(deadline, Connection::connect(&address))
        .await
        .ok()?
        .ok()?;
    let request = connection.request(Method::GET, MARKER, HeaderMap::new(), "");
    let response = timeout_at(deadline, request).await;
    connection.disconnect();
    Some(response.ok()?.ok()?.status)
}

async fn examine_one(address: Address) -> (Address, Silence) {
    let silence = match status_of_marker(address).await {
        Some(StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND) => Silence::Unsupported,
        Some(_) => Silence::Unexplained,
        None => Silence::Unreachable,
    };
    (address, silence)
}

/// Examines the first few daemons. A finding depends on each of the `important` ones, so these
/// follow for as long as time remains.
pub(super) async fn examine(
    silent: Vec<Address>,
    important: &BTreeSet<Address>,
) -> BTreeMap<Address, Silence> {
    let deadline = Instant::now() + TIMEOUT;
    let mut silent = silent.into_iter();
    let mut running: JoinSet<_> = silent.by_ref().take(MOST).map(examine_one).collect();
    let mut waiting = silent.filter(|address| important.contains(address));

    let mut silences = BTreeMap::new();
    while let Some(examined) = running.join_next().await {
        silences.extend(examined.ok());
        if Instant::now() < deadline
            && let Some(next) = waiting.next()
        {
            running.spawn(examine_one(next));
        }
    }
    silences
}
