//! `/metrics/prometheus`: the metrics in the text format that Prometheus reads. An addition: upstream has JSON alone.
//!
//! An answer has each metric of the snapshot under a name made of its own ([`names`]), many of them again as mesos_exporter calls them
//! ([`exporter`]), and what the program's collectors add.

mod exporter;
mod names;
mod table;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Weak};

use tokio::sync::Semaphore;

use super::metrics::{Values, timeout};
use crate::Node;
use crate::http::{Endpoint, Request, Response};
use crate::metrics::exposition::{Exposition, Kind, Labels};
use crate::metrics::{Metrics, lock};
use crate::node::NodeInner;

/// The format's media type.
const MEDIA_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Answers that are built at a time. The rate limit of `/metrics/snapshot` does not apply: its readers would hold up scrapes.
static TURNS: Semaphore = Semaphore::const_new(2);

static HELP: LazyLock<Vec<[&str; 3]>> =
    LazyLock::new(|| table::rows(include_str!("prometheus/help.txt")));

const CONSUMED: &str = "mesos_allocator_mesos_quota_consumed";

pub(super) fn endpoint(node: &Node, metrics: Metrics) -> Endpoint {
    let node = Arc::downgrade(&node.inner);
    Endpoint::new(move |request| scrape(node.clone(), metrics.clone(), request))
}

async fn scrape(node: Weak<NodeInner>, metrics: Metrics, request: Request) -> Response {
    let timeout = match timeout(&request) {
        Ok(timeout) => timeout,
        Err(text) => return Response::bad_request(text),
    };
    let turn = TURNS.acquire().await;
    let values = metrics.snapshot(timeout).await;
    let served = |(id, path): (&str, &str)| {
        node.upgrade()
            .is_some_and(|node| !node.is_disabled(id, &format!("/{id}{path}")))
    };
    let mut collectors = lock(&metrics.collectors).clone();
    collectors.retain(|collector| collector.endpoint.is_none_or(served));
    let text = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        let mut all = of_snapshot(&values);
        exporter::add(&values, &mut all);
        collectors
            .iter()
            .for_each(|collector| (collector.collect)(&request, &mut all));
        all.to_string()
    });
    match text.await {
        Ok(text) => Response::with_type(MEDIA_TYPE, text),
        Err(error) => Response::internal_server_error(error.to_string()),
    }
}

fn of_snapshot(values: &Values) -> Exposition {
    let (mut all, mut consumed) = (Exposition::default(), BTreeMap::new());
    for (metric, value) in values {
        let (name, labels) = names::convert(metric);
        match labels.as_slice() {
            [(_, role), (_, resource)] if name == CONSUMED => {
                _ = consumed.insert((role.clone(), resource.clone()), *value)
            }
            _ => all
                .family_with(name.clone(), || about(&name))
                .set(Labels::new(labels), *value),
        }
    }
    add_consumed(consumed, &mut all);
    all
}

/// In the snapshot a role has what the roles below it have, too, and the role without a name has everything: no sum would be right.
fn add_consumed(mut with_subroles: BTreeMap<(String, String), f64>, all: &mut Exposition) {
    with_subroles.retain(|(role, _), _| !role.is_empty());
    let mut own = with_subroles.clone();
    for ((role, resource), amount) in &with_subroles {
        if let Some(above) = role
            .rsplit_once('/')
            .and_then(|(parent, _)| own.get_mut(&(parent.to_owned(), resource.clone())))
        {
            *above = ((*above - amount) * 1000.0).round().abs() / 1000.0;
        }
    }
    for (name, amounts) in [
        (CONSUMED.to_owned(), own),
        (format!("{CONSUMED}_with_subroles"), with_subroles),
    ] {
        let family = all.family_with(name.clone(), || about(&name));
        for ((role, resource), amount) in amounts {
            family.set(
                Labels::new([("role", role), ("resource", resource)]),
                amount,
            );
        }
    }
}

/// The kind and help text of a series.
fn about(name: &str) -> (Kind, String) {
    let name = name.strip_prefix("mesos_").unwrap_or(name);
    let known = HELP.iter().find_map(|[pattern, kind, help]| {
        let parts = table::matched(pattern, name)?;
        Some((
            if *kind == "counter" {
                Kind::Counter
            } else {
                Kind::Gauge
            },
            table::filled(help, &parts),
        ))
    });
    known.unwrap_or_else(|| (Kind::Untyped, "A metric of /metrics/snapshot.".to_owned()))
}
