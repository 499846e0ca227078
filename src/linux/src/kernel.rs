//! What the running kernel supports.
//!
//! Features are probed wherever possible, because distributions backport them to older versions.
//!
//! The manual's requirements list the fallbacks that tasks can notice. Those for `O_TMPFILE`
//! (3.11), cloning across PID namespaces (3.13), `close_range` (5.11) and `CONFIG_PROC_CHILDREN`
//! change no behavior. These change little:
//!
//! * Capabilities that the kernel does not know (3.16 to 5.9) are left out, unless a task requests
//!   one of 5.8 or 5.9.
//! * Without the `oom_kill` counter (4.13), OOM kills of Docker containers are detected only from
//!   Docker's report and the kernel log.
//! * Without `pidfd_open` (5.3), the exit of a recovered executor or a Docker container is noticed
//!   up to a second later.
//! * Without `openat2` (5.6), removing a sandbox takes longer beside many containers.
//! * Without `memory.peak` (5.19), the message of an OOM kill has the limit instead of the usage.

use std::path::Path;

use nix::errno::Errno;

use crate::process::{Stat, Watch};
use crate::{memory_file, overlay};

/// The oldest supported version, as major and minor number.
pub const OLDEST: (u32, u32) = (3, 10);

/// The optional features that Mesos uses, except for cgroups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kernel {
    /// As `uname -r` prints it.
    pub release: String,
    /// Whether `/proc` shows this process under its own ID.
    pub proc: bool,
    /// `pidfd_open`, Linux 5.3.
    pub pidfd: bool,
    /// Whether [`memory_file::create`] works.
    pub memory_files: bool,
    /// `PR_CAP_AMBIENT`, Linux 4.3.
    pub ambient_capabilities: bool,
    /// `CONFIG_SECCOMP_FILTER`.
    pub seccomp_filters: bool,
    /// See [`has_overlay`].
    pub overlay: bool,
    /// Which of the namespaces `ipc`, `mnt` and `pid` it has.
    pub namespaces: Vec<&'static str>,
}

fn prctl(option: libc::c_int, argument: libc::c_ulong) -> nix::Result<libc::c_int> {
    let zero: libc::c_ulong = 0;
    // SAFETY: takes integers and null pointers only.
    Errno::result(unsafe { libc::prctl(option, argument, zero, zero, zero) })
}

/// Whether a process can keep capabilities across `execve` without being root.
pub fn has_ambient_capabilities() -> bool {
    prctl(
        libc::PR_CAP_AMBIENT,
        libc::PR_CAP_AMBIENT_IS_SET as libc::c_ulong,
    ) != Err(Errno::EINVAL)
}

fn release() -> String {
    nix::sys::utsname::uname()
        .map(|names| names.release().to_string_lossy().into_owned())
        .unwrap_or_default()
}

/// The major and minor number of a release.
fn version(release: &str) -> Option<(u32, u32)> {
    let mut numbers = release.split(|letter: char| !letter.is_ascii_digit());
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

/// Whether the running kernel is at least `wanted`, such as `4.8`; `None` if that is not a version.
pub fn is_at_least(wanted: &str) -> Option<bool> {
    let wanted = version(wanted)?;
    Some(version(&release()).is_none_or(|running| running >= wanted))
}

/// Linux 3.18 and 3.19 take only one lower layer. Backports to earlier versions are from 4.0 or later.
fn stacks_layers(release: &str) -> bool {
    !matches!(version(release), Some((3, 18 | 19)))
}

/// Whether the kernel has an overlay file system that can stack the layers of an image.
pub fn has_overlay() -> bool {
    overlay::known_to_kernel("overlay").unwrap_or(false) && stacks_layers(&release())
}

impl Kernel {
    /// Probes the running kernel. Changes nothing.
    pub fn probe() -> Kernel {
        let own = std::process::id().cast_signed();
        let has_namespace = |name: &&str| Path::new("/proc/self/ns").join(name).exists();
        Kernel {
            release: release(),
            proc: matches!(Stat::read(own), Ok(Some(_))),
            pidfd: Watch::open(own).is_some_and(|watch| watch.descriptor().is_some()),
            memory_files: memory_file::create(c"probe").is_ok(),
            ambient_capabilities: has_ambient_capabilities(),
            // A kernel with filters fails on the null pointer instead.
            seccomp_filters: prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER.into())
                != Err(Errno::EINVAL),
            overlay: has_overlay(),
            namespaces: ["ipc", "mnt", "pid"]
                .into_iter()
                .filter(has_namespace)
                .collect(),
        }
    }

    /// Whether the release is older than [`OLDEST`]. One that cannot be parsed is not.
    pub fn is_too_old(&self) -> bool {
        version(&self.release).is_some_and(|version| version < OLDEST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_two_releases_with_overlayfs_cannot_stack_layers() {
        let releases = [
            "3.10.0-1160.el7.x86_64",
            "3.18.140",
            "3.19.0-80-generic",
            "4.4.0",
        ];
        assert_eq!(releases.map(stacks_layers), [true, false, false, true]);
    }

    #[test]
    fn releases_are_compared_by_their_numbers() {
        let too_old = |release: &str| {
            Kernel {
                release: release.to_owned(),
                ..Kernel::probe()
            }
            .is_too_old()
        };
        assert_eq!(
            ["2.6.32-754.el6.x86_64", "3.9.11", "3.2-rc1"].map(too_old),
            [true; 3]
        );
        assert_eq!(
            [
                "3.10.0-1160.el7.x86_64",
                "4.4.0-210-generic",
                "10.0",
                "custom",
                ""
            ]
            .map(too_old),
            [false; 5]
        );
    }
}
