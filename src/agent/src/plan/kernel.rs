//! Compares the agent's flags with what the kernel supports, at start and in `mesos-preflight`.
//!
//! The cgroups isolators check their own controllers. `docs/reference/requirements.md` lists the
//! fallbacks that tasks can notice, and `linux::kernel` the others.

use containerizer::{Isolation, KernelFeature};
use linux::kernel::{Kernel, OLDEST};
use linux::memory_file::TMPFS_DIRECTORIES;

use super::selection::Selection;
use crate::flags::AgentFlags;

/// What the flags ask for that has no fallback on this kernel.
pub(super) fn errors(flags: &AgentFlags, selection: &Selection, kernel: &Kernel) -> Vec<String> {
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
    for (isolator, feature) in selection.isolation.kernel_needs() {
        let missing = match feature {
            KernelFeature::Namespace { name, option } if !kernel.namespaces.contains(&name) => {
                format!("{name} namespaces ({option})")
            }
            KernelFeature::SeccompFilters if !kernel.seccomp_filters => {
                "seccomp filters (CONFIG_SECCOMP_FILTER)".to_owned()
            }
            _ => continue,
        };
        lacks(
            &format!("Isolator '{isolator}'"),
            &missing,
            "remove it from --isolation",
        );
    }
    if selection.mesos
        && flags.images.image_provisioner_backend.as_deref() == Some("overlay")
        && !kernel.overlay
    {
        lacks(
            "Provisioner backend 'overlay'",
            "overlayfs with several lower layers (Linux 4.0)",
            "load the module 'overlay', or use the backend 'copy'",
        );
    }
    if selection.docker && !kernel.memory_files {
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
pub(super) fn warnings(isolation: &Isolation, kernel: &Kernel) -> Vec<String> {
    let affected = isolation.kernel_needs().filter(|(_, feature)| {
        *feature == KernelFeature::AmbientCapabilities && !kernel.ambient_capabilities
    });
    let warning = |(isolator, _)| {
        format!(
            "This kernel ({}) lacks ambient capabilities (Linux 4.3): with '{isolator}', a task that does not run as root \
             gets its effective capabilities only through file capabilities, as on Apache Mesos",
            kernel.release
        )
    };
    affected.map(warning).collect()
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::error::Errors;

    fn refused(isolation: &str, containerizers: &str) -> Vec<String> {
        let flags = crate::flags::tests::load(&[
            &format!("--isolation={isolation}"),
            &format!("--containerizers={containerizers}"),
        ]);
        let selection = Selection::new(
            &flags,
            None,
            &containerizer::Machine::unknown(),
            &mut Errors::default(),
        );
        errors(&flags, &selection, &bare())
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
        assert_eq!(refused("posix/cpu", "mesos"), [""; 0]);
        for (isolation, containerizers, feature) in [
            ("filesystem/linux,namespaces/ipc", "mesos", "CONFIG_IPC_NS"),
            ("linux/seccomp", "mesos", "CONFIG_SECCOMP_FILTER"),
            ("linux/seccomp", "docker", "memfd_create"),
        ] {
            let errors = refused(isolation, containerizers);
            assert!(
                errors.len() == 1 && errors[0].contains(feature),
                "{errors:?}"
            );
        }
    }
}
