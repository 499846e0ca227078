//! What the agent's flags need of a controller that the kernel may lack. `mesos-preflight` asks too, so nothing is changed.

use linux::cgroups::{self, Cgroup, Hierarchy, Version};

use crate::host::cgroups::Settings;

/// A cgroup that has all files of a controller, one of which is `file`. The root of cgroups v2 has none of them.
fn sample(hierarchy: &Hierarchy, file: &str) -> Option<Cgroup> {
    let root = hierarchy.cgroup("");
    let children = root.path().read_dir().into_iter().flatten().flatten();
    let children = children.map(|entry| hierarchy.cgroup(entry.file_name()));
    std::iter::once(root)
        .chain(children)
        .find(|cgroup| cgroup.has(file))
}

/// Fails if the controller in `hierarchy` is known to lack something.
pub fn check(controller: &str, hierarchy: &Hierarchy, settings: &Settings) -> Result<(), String> {
    let is_v2 = hierarchy.version == Version::V2;
    let file = |v1, v2| if is_v2 { v2 } else { v1 };
    let lacks = match controller {
        "cpu" if settings.enable_cfs => {
            let quota = file("cpu.cfs_quota_us", "cpu.max");
            sample(hierarchy, file("cpu.shares", "cpu.weight")).filter(|cgroup| !cgroup.has(quota)).map(|_| {
                format!("Failed to find '{quota}'. Your kernel might be too old to use the CFS quota feature: remove --cgroups_enable_cfs")
            })
        }
        "memory" if settings.limit_swap => {
            let swap = file("memory.memsw.limit_in_bytes", "memory.swap.max");
            let sample = sample(hierarchy, file("memory.limit_in_bytes", "memory.max"));
            sample.filter(|cgroup| !cgroups::Memory(cgroup).counts_swap()).map(|_| {
                format!("'{swap}' is not available: boot with swapaccount=1, or remove --cgroups_limit_swap")
            })
        }
        // Other users may not load filters on any kernel.
        "devices" if is_v2 && nix::unistd::geteuid().is_root() => cgroups::Devices::probe_filters().err().map(|error| {
            format!(
                "cgroups v2 needs eBPF device filters (Linux 4.15, CONFIG_CGROUP_BPF), which cannot be loaded: {}. \
                 Remove cgroups/devices or cgroups/all from --isolation",
                stout::strerror(&error)
            )
        }),
        _ => None,
    };
    lacks.map_or(Ok(()), |lacks| {
        Err(format!(
            "Failed to create subsystem '{controller}': {lacks}"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_is_refused_only_if_a_cgroup_of_its_controller_lacks_the_file() {
        let settings = Settings {
            enable_cfs: true,
            limit_swap: true,
            ..Settings::default()
        };
        for (controller, version, always, needed) in [
            ("cpu", Version::V1, "cpu.shares", "cpu.cfs_quota_us"),
            ("cpu", Version::V2, "a/cpu.weight", "a/cpu.max"),
            (
                "memory",
                Version::V1,
                "memory.limit_in_bytes",
                "memory.memsw.limit_in_bytes",
            ),
            ("memory", Version::V2, "a/memory.max", "a/memory.swap.max"),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().to_owned();
            let hierarchy = Hierarchy { path, version };
            let add = |file: &str| std::fs::write(hierarchy.path.join(file), "").unwrap();
            hierarchy.cgroup("a").create().unwrap();
            assert_eq!(check(controller, &hierarchy, &settings), Ok(()));
            add(always);
            let refusal = check(controller, &hierarchy, &settings).unwrap_err();
            assert!(
                refusal.contains(needed.trim_start_matches("a/")),
                "{refusal}"
            );
            assert_eq!(check(controller, &hierarchy, &Settings::default()), Ok(()));
            add(needed);
            assert_eq!(check(controller, &hierarchy, &settings), Ok(()));
        }
    }
}
