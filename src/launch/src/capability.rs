//! Linux capabilities by their numbers in `CapabilityInfo`.
//!
//! The enum of the schema has the 38 of Mesos 1.11.0. Messages also carry the three that Mesos 1.12 added, so use these
//! functions and not the enum's.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use proto::descriptor::EnumDescriptor;

/// `CHOWN` to `AUDIT_READ`.
pub const CLASSIC: RangeInclusive<i32> = 1000..=1037;
/// `PERFMON` and `BPF` of Linux 5.8, and `CHECKPOINT_RESTORE` of Linux 5.9.
pub const NEWER: RangeInclusive<i32> = 1038..=1040;

fn descriptor() -> Option<EnumDescriptor> {
    EnumDescriptor::find("mesos.CapabilityInfo.Capability")
}

/// The name without `CAP_`.
pub fn name(number: i32) -> &'static str {
    let name = descriptor().and_then(|all| all.name_of(number));
    name.unwrap_or("UNKNOWN")
}

/// The number of a name without `CAP_`.
pub fn number(name: &str) -> Option<i32> {
    descriptor()?.number_of(name)
}

/// Whether a list stands for all capabilities of the kernel: it has all names of Mesos 1.11.0, and none or all of the newer ones.
pub fn means_all(list: &BTreeSet<i32>) -> bool {
    let has_all = |mut range: RangeInclusive<i32>| range.all(|number| list.contains(&number));
    has_all(CLASSIC) && (has_all(NEWER) || list.range(NEWER).next().is_none())
}

/// Those of [`NEWER`] that the running kernel lacks.
pub fn lacking_in_kernel() -> BTreeSet<i32> {
    let known = caps::runtime::thread_all_supported();
    let has = |number: &i32| {
        let index = number - CLASSIC.start();
        known.iter().any(|one| i32::from(one.index()) == index)
    };
    NEWER.filter(|number| !has(number)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newer_capabilities_have_names() {
        let names: Vec<&str> = NEWER.map(name).collect();
        assert_eq!(names, ["PERFMON", "BPF", "CHECKPOINT_RESTORE"]);
        assert_eq!((number("BPF"), number("CAP_BPF")), (Some(1039), None));
    }

    #[test]
    fn a_list_that_chooses_among_the_newer_ones_is_exact() {
        assert!(means_all(&CLASSIC.collect()));
        assert!(means_all(&CLASSIC.chain(NEWER).collect()));
        assert!(!means_all(&CLASSIC.chain([1039]).collect()));
        assert!(!means_all(&CLASSIC.skip(1).chain([1039]).collect()));
    }
}
