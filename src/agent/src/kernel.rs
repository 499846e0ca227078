//! Compares the agent's flags with what the kernel supports, at start and in `mesos-preflight`.
//!
//! The cgroups isolators check their own controllers. `docs/operate/kernels.md` lists every feature and fallback.

pub use linux::kernel::Kernel;
use linux::kernel::OLDEST;
use linux::memory_file::TMPFS_DIRECTORIES;

use crate::flags::AgentFlags;

/// Isolators, the namespace that each needs, and the kernel option that provides it.
const NAMESPACES: [(&str, &str, &str); 3] = [
    ("filesystem/linux", "mnt", "CONFIG_NAMESPACES"),
    ("namespaces/ipc", "ipc", "CONFIG_IPC_NS"),
    ("namespaces/pid", "pid", "CONFIG_PID_NS"),
];

fn has_containerizer(flags: &AgentFlags, name: &str) -> bool {
    flags
        .containerizer
        .containerizers
        .split(',')
        .any(|one| one == name)
}

fn has_isolator(flags: &AgentFlags, name: &str) -> bool {
    has_containerizer(flags, "mesos")
        && flags
            .containerizer
            .isolation()
            .is_ok_and(|isolation| isolation.isolators.contains(name))
}

/// What the flags ask for that has no fallback on this kernel.
pub fn errors(flags: &AgentFlags, kernel: &Kernel) -> Vec<String> {
    let release = &kernel.release;
    if kernel.is_too_old() {
        return vec![format!(
            "Linux {release} is not supported: the agent needs Linux {}.{} or later",
            OLDEST.0, OLDEST.1
        )];
    }
    if !kernel.proc {
        return vec!["The agent cannot find its own process in /proc: mount proc there, for the agent's PID namespace".to_owned()];
    }
    let mut errors = Vec::new();
    let mut lacks = |user: &str, feature: &str, remedy: &str| {
        errors.push(format!(
            "{user} needs {feature}, which this kernel ({release}) lacks: {remedy}"
        ));
    };
    let remove = "remove it from --isolation";
    for (isolator, namespace, option) in NAMESPACES {
        if has_isolator(flags, isolator) && !kernel.namespaces.contains(&namespace) {
            lacks(
                &format!("Isolator '{isolator}'"),
                &format!("{namespace} namespaces ({option})"),
                remove,
            );
        }
    }
    if has_isolator(flags, "linux/seccomp") && !kernel.seccomp_filters {
        lacks(
            "Isolator 'linux/seccomp'",
            "seccomp filters (CONFIG_SECCOMP_FILTER)",
            remove,
        );
    }
    if flags.images.image_provisioner_backend.as_deref() == Some("overlay") && !kernel.overlay {
        lacks(
            "Provisioner backend 'overlay'",
            "overlayfs with several lower layers (Linux 4.0)",
            "load the module 'overlay', or use the backend 'copy'",
        );
    }
    if has_containerizer(flags, "docker") && !kernel.memory_files {
        let remedy = format!(
            "mount a tmpfs that the agent can write to on {}",
            TMPFS_DIRECTORIES.join(" or ")
        );
        lacks(
            "To keep secrets off disk, containerizer 'docker'",
            "memfd_create",
            &remedy,
        );
    }
    errors
}

/// What works differently on this kernel.
pub fn warnings(flags: &AgentFlags, kernel: &Kernel) -> Vec<String> {
    let mut warnings = Vec::new();
    if has_isolator(flags, "linux/capabilities") && !kernel.ambient_capabilities {
        warnings.push(format!(
            "This kernel ({}) lacks ambient capabilities (Linux 4.3): with 'linux/capabilities', a task that does not run as root \
             gets its effective capabilities only through file capabilities, as on Apache Mesos",
            kernel.release
        ));
    }
    warnings
}

/// One line that names the kernel and the fallbacks in use.
pub fn summary(kernel: &Kernel) -> String {
    let fallback = if kernel.pidfd {
        ""
    } else {
        " has no pidfd_open: processes that the agent did not start are polled"
    };
    format!("Linux {}{fallback}", kernel.release)
}

/// Logs the summary and the warnings.
pub(crate) fn log(flags: &AgentFlags) {
    let kernel = Kernel::probe();
    tracing::info!("{}", summary(&kernel));
    for warning in warnings(flags, &kernel) {
        tracing::warn!("{warning}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flags::Host;

    fn flags(isolation: &str, containerizers: &str) -> AgentFlags {
        let host = Host {
            temp_dir: "/tmp".to_owned(),
            var_run_accessible: false,
            linux_launcher_available: true,
        };
        let mut flags = AgentFlags::defaults(&host);
        (
            flags.containerizer.isolation,
            flags.containerizer.containerizers,
        ) = (isolation.to_owned(), containerizers.to_owned());
        flags
    }

    fn bare() -> Kernel {
        Kernel {
            release: "3.10.0".to_owned(),
            proc: true,
            pidfd: false,
            memory_files: false,
            ambient_capabilities: false,
            seccomp_filters: false,
            overlay: false,
            namespaces: vec!["mnt"],
        }
    }

    #[test]
    fn a_missing_feature_is_refused_by_name_only_if_the_flags_need_it() {
        assert_eq!(errors(&flags("posix/cpu", "mesos"), &bare()), [""; 0]);
        for (isolation, containerizers, feature) in [
            ("filesystem/linux,namespaces/ipc", "mesos", "CONFIG_IPC_NS"),
            ("linux/seccomp", "mesos", "CONFIG_SECCOMP_FILTER"),
            ("linux/seccomp", "docker", "memfd_create"),
        ] {
            let errors = errors(&flags(isolation, containerizers), &bare());
            assert!(
                errors.len() == 1 && errors[0].contains(feature),
                "{errors:?}"
            );
        }
    }
}
