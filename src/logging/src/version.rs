//! What `--version` says beside the line of Apache Mesos.

use std::io::IsTerminal as _;
use std::os::unix::fs::MetadataExt as _;

/// The release number of Mesos in Rust. `scripts/package` reads the same file.
pub const RELEASE: &str = include_str!("../../../RELEASE").trim_ascii();

/// Tells this build from Apache's, on standard error. Not where a program reads that together with standard output: it may
/// take the last word for the version.
pub fn name_build() {
    let file = |descriptor: u8| {
        std::fs::metadata(format!("/proc/self/fd/{descriptor}"))
            .ok()
            .map(|file| (file.dev(), file.ino()))
    };
    if std::io::stderr().is_terminal() || file(1) != file(2) {
        crate::errln!("Mesos in Rust {RELEASE}, a drop-in replacement of Apache Mesos");
    }
}
