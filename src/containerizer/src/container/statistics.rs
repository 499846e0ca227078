//! What a container may use, as `ResourceStatistics`: limits come from its resources. What it uses is measured by
//! isolators.
//!
//! Upstream: `_usage` in `src/slave/containerizer/mesos/containerizer.cpp`.

use std::collections::BTreeMap;

use proto::mesos::{Resource, ResourceStatistics, value};
use resources::Resources;

/// Fills in the limits that follow from requests and from limits. With `cfs` requested processors are a limit.
pub fn set_limits(
    statistics: &mut ResourceStatistics,
    requests: Option<&[Resource]>,
    limits: &BTreeMap<String, value::Scalar>,
    cfs: bool,
) {
    const MEGABYTE: u64 = 1024 * 1024;
    let requests = requests.map(Resources::from_proto);
    let requested_mem = requests.as_ref().and_then(Resources::mem).map(|mem| mem.whole() * MEGABYTE);
    statistics.cpus_soft_limit = requests.as_ref().and_then(Resources::cpus).map(|cpus| cpus.value());
    statistics.mem_soft_limit_bytes = requested_mem;
    statistics.cpus_limit = match limits.get("cpus") {
        Some(limit) if limit.value.is_infinite() => Some(crate::host::detect::cpus().unwrap_or(1) as f64),
        Some(limit) => Some(limit.value),
        None if cfs => statistics.cpus_soft_limit,
        None => None,
    };
    statistics.mem_limit_bytes = match limits.get("mem") {
        Some(limit) if limit.value.is_infinite() => crate::host::detect::memory(),
        Some(limit) => Some(limit.value as u64 * MEGABYTE),
        None => requested_mem,
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_come_from_requests_unless_they_are_set() {
        let resources = Resources::parse("cpus:0.5;mem:64", "*").unwrap();
        let mut statistics = ResourceStatistics::default();
        set_limits(&mut statistics, Some(&resources), &BTreeMap::new(), false);
        assert_eq!(statistics.cpus_soft_limit, Some(0.5));
        assert_eq!((statistics.mem_limit_bytes, statistics.mem_soft_limit_bytes), (Some(67108864), Some(67108864)));
        assert_eq!(statistics.cpus_limit, None);
        set_limits(&mut statistics, Some(&resources), &BTreeMap::new(), true);
        assert_eq!(statistics.cpus_limit, Some(0.5));
        let limit = |value| value::Scalar { value };
        let limits = BTreeMap::from([("mem".to_owned(), limit(128.0)), ("cpus".to_owned(), limit(f64::INFINITY))]);
        set_limits(&mut statistics, Some(&resources), &limits, false);
        assert_eq!(statistics.mem_limit_bytes, Some(134217728));
        assert_eq!(statistics.cpus_limit, Some(crate::host::detect::cpus().unwrap() as f64));
    }

    #[test]
    fn without_requests_nothing_is_limited() {
        let mut statistics = ResourceStatistics::default();
        set_limits(&mut statistics, None, &BTreeMap::new(), false);
        assert_eq!(statistics, ResourceStatistics::default());
    }
}
