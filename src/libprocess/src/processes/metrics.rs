//! `/metrics/snapshot`: all metrics as one flat JSON object; `/metrics/prometheus`: the same for Prometheus.
//!
//! Upstream: `3rdparty/libprocess/src/metrics/metrics.cpp`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration as StdDuration;

use proto::json;
use stout::{Duration, number};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::{HelpText, prometheus};
use crate::http::{Endpoint, Request, Response, Router};
use crate::metrics::Metrics;
use crate::{ConfigError, Node};

/// Metrics by name.
pub(super) type Values = BTreeMap<String, f64>;

/// How often snapshots may be taken. Requests above it wait.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum SnapshotRateLimit {
    Unlimited,
    /// So many requests in each interval.
    Limited(i32, Duration),
}

impl Default for SnapshotRateLimit {
    /// Two in a second.
    fn default() -> SnapshotRateLimit {
        SnapshotRateLimit::Limited(2, Duration::from_secs(1))
    }
}

const VARIABLE: &str = "LIBPROCESS_METRICS_SNAPSHOT_ENDPOINT_RATE_LIMIT";

impl SnapshotRateLimit {
    /// What `LIBPROCESS_METRICS_SNAPSHOT_ENDPOINT_RATE_LIMIT` says; upstream exits with the error's text.
    pub fn from_env() -> Result<SnapshotRateLimit, ConfigError> {
        match std::env::var(VARIABLE) {
            Ok(text) => SnapshotRateLimit::parse(&text),
            Err(_) => Ok(SnapshotRateLimit::default()),
        }
    }

    /// Parses `<requests>/<interval>`; nothing means no limit.
    pub fn parse(text: &str) -> Result<SnapshotRateLimit, ConfigError> {
        if text.is_empty() {
            return Ok(SnapshotRateLimit::Unlimited);
        }
        let error = |reason: &str| {
            ConfigError(format!(
                "Failed to parse {VARIABLE} '{text}' (format is <number of requests>/<interval duration>){reason}"
            ))
        };
        let tokens: Vec<&str> = text.split('/').filter(|token| !token.is_empty()).collect();
        let [requests, interval] = tokens.as_slice() else { return Err(error("")) };
        let requests = number::numify(requests)
            .map_err(|reason| error(&format!(": Failed to parse the number of requests: {reason}")))?;
        let interval = Duration::parse(interval)
            .map_err(|reason| error(&format!(": Failed to parse the interval: {reason}")))?;
        Ok(SnapshotRateLimit::Limited(requests, interval))
    }
}

/// Lets requests through one after the other, evenly spaced.
struct Limiter {
    spacing: StdDuration,
    next: Mutex<Instant>,
}

impl Limiter {
    fn new(limit: SnapshotRateLimit) -> Option<Limiter> {
        let SnapshotRateLimit::Limited(requests, interval) = limit else { return None };
        let requests = u32::try_from(requests).ok().filter(|requests| *requests > 0)?;
        Some(Limiter { spacing: interval.to_std() / requests, next: Mutex::new(Instant::now()) })
    }

    async fn acquire(&self) {
        let mut next = self.next.lock().await;
        tokio::time::sleep_until(*next).await;
        *next = Instant::now() + self.spacing;
    }
}

pub(super) fn install(node: &Node, metrics: Metrics, realm: Option<String>, limit: SnapshotRateLimit) {
    let limiter = Limiter::new(limit).map(Arc::new);
    let protected = |endpoint: Endpoint| match &realm {
        Some(realm) => endpoint.realm(realm),
        None => endpoint,
    };
    let prometheus = protected(prometheus::endpoint(node, metrics.clone()));
    let json = protected(Endpoint::new(move |request| snapshot(metrics.clone(), limiter.clone(), request)));
    let help = |text: &str, form: &str| {
        let about = "With `timeout` (a duration such as `5secs`), metrics that are not known\nafter that time are left out.";
        HelpText::new(text).description(&format!("{form}\n\n{about}")).authenticated()
    };
    let json = json.help(help("The current values of all metrics.", "A flat JSON object: names and numbers."));
    let prometheus = prometheus.help(help("The current values of all metrics, for Prometheus.", "Its text format."));
    node.route("metrics", Arc::new(Router::new().route("/snapshot", json).route("/prometheus", prometheus)));
}

/// How long a request wants to wait for slow metrics.
pub(super) fn timeout(request: &Request) -> Result<Option<Duration>, String> {
    let parse = |text| Duration::parse(text).map_err(|error| format!("Invalid timeout '{text}': {error}.\n"));
    request.query.get("timeout").map(parse).transpose()
}

async fn snapshot(metrics: Metrics, limiter: Option<Arc<Limiter>>, request: Request) -> Response {
    let timeout = match timeout(&request) {
        Ok(timeout) => timeout,
        Err(text) => return Response::bad_request(text),
    };
    if let Some(limiter) = limiter {
        limiter.acquire().await;
    }
    json(&metrics.snapshot(timeout).await, &request)
}

fn json(values: &Values, request: &Request) -> Response {
    let answer = json::object(|writer| {
        for (name, value) in values {
            writer.field(name, value);
        }
    });
    Response::json(answer, request.jsonp())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_limit_has_upstreams_errors() {
        assert_eq!(SnapshotRateLimit::parse("").unwrap(), SnapshotRateLimit::Unlimited);
        let limited = SnapshotRateLimit::Limited(10, Duration::from_mins(1));
        assert_eq!(SnapshotRateLimit::parse("10/1mins").unwrap(), limited);
        assert_eq!(
            SnapshotRateLimit::parse("10").unwrap_err().to_string(),
            "Failed to parse LIBPROCESS_METRICS_SNAPSHOT_ENDPOINT_RATE_LIMIT '10' (format is <number of requests>/<interval duration>)"
        );
        let error = SnapshotRateLimit::parse("x/1secs").unwrap_err().to_string();
        assert!(error.ends_with(": Failed to parse the number of requests: Failed to convert 'x' to number"), "{error}");
    }

    #[tokio::test]
    async fn more_requests_than_allowed_wait() {
        let limiter = Limiter::new(SnapshotRateLimit::Limited(2, Duration::from_millis(100))).unwrap();
        let start = Instant::now();
        for _ in 0..5 {
            limiter.acquire().await;
        }
        assert!(start.elapsed() >= std::time::Duration::from_millis(200));
        assert!(Limiter::new(SnapshotRateLimit::Unlimited).is_none());
    }
}
