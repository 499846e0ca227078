//! The environment of a process as [`stout::flags`] wants it.

use std::collections::BTreeMap;

/// Where programs are looked for when there is no `PATH`.
pub const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// This process's environment; names and values that are not UTF-8 are repaired.
pub fn current() -> BTreeMap<String, String> {
    let text = |os: std::ffi::OsString| os.to_string_lossy().into_owned();
    std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect()
}

/// The arguments of this process, repaired in the same way.
pub fn arguments() -> Vec<String> {
    std::env::args_os().map(|argument| argument.to_string_lossy().into_owned()).collect()
}

/// Reads a file that a flag names with `file://`. Programs whose flags come from tasks use [`stout::flags::no_files`].
pub fn read_file(path: &str) -> Result<String, String> {
    stout::text::of_file(std::fs::read(path))
}
