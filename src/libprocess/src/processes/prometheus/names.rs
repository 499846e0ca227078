//! What varies in a metric's name, such as a role, becomes a label, with the text that people gave it:
//!
//! ```text
//! master/cpus_total                                         mesos_master_cpus_total
//! allocator/mesos/quota/roles/eng/dev/resources/cpus/limit  mesos_allocator_mesos_quota_limit{role="eng/dev",resource="cpus"}
//! ```

use super::table::matched;
use crate::http::percent_decode;
use crate::metrics::exposition::identifier;

/// A pattern, the name of the series, and the labels for the first parts. Further parts are added to the name.
const LABELED: [(&str, &str, &[&str]); 8] = [
    (
        "allocator/mesos/quota/roles/*/resources/*/*",
        "allocator/mesos/quota",
        &["role", "resource"],
    ),
    (
        "allocator/mesos/offer_filters/roles/*/active",
        "allocator/mesos/offer_filters/active",
        &["role"],
    ),
    (
        "allocator/mesos/roles/*/shares/dominant",
        "allocator/mesos/shares/dominant",
        &["role"],
    ),
    (
        "allocator/mesos/resources/*/*",
        "allocator/mesos",
        &["resource"],
    ),
    ("frameworks/*/*", "frameworks", &["principal"]),
    ("plugins/*/errors/*", "plugins/errors", &["module", "error"]),
    ("plugins/*/*", "plugins", &["module"]),
    (
        "resource_providers/*/{operations,csi_plugin}/*",
        "resource_providers",
        &["provider"],
    ),
];

type Series = (String, Vec<(&'static str, String)>);

/// A metric's name and labels.
pub(super) fn convert(metric: &str) -> Series {
    let (name, labels) = of_framework(metric)
        .or_else(|| labeled(metric))
        .unwrap_or_else(|| (metric.to_owned(), Vec::new()));
    (identifier(&format!("mesos/{name}")), labels)
}

fn labeled(metric: &str) -> Option<Series> {
    LABELED.iter().find_map(|(pattern, name, labels)| {
        let mut parts = matched(pattern, metric)?.into_iter();
        let labels = labels
            .iter()
            .copied()
            .zip(parts.by_ref().map(str::to_owned))
            .collect();
        Some((
            parts.fold((*name).to_owned(), |name, part| name + "/" + part),
            labels,
        ))
    })
}

fn of_framework(metric: &str) -> Option<Series> {
    let (name, rest) = metric.strip_prefix("master/frameworks/")?.split_once('/')?;
    let (id, rest) = rest.split_once('/')?;
    let mut labels = vec![
        (
            "framework_name",
            percent_decode(name).unwrap_or_else(|_| name.to_owned()),
        ),
        ("framework_id", id.to_owned()),
    ];
    let of_role = rest
        .strip_prefix("roles/")
        .and_then(|rest| rest.rsplit_once('/'));
    labels.extend(of_role.map(|(role, _)| ("role", role.to_owned())));
    Some((
        format!(
            "master/framework/{}",
            of_role.map_or(rest, |(_, last)| last)
        ),
        labels,
    ))
}
