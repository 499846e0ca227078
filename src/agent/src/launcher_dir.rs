//! Where the programs are that tasks are started with, and whether they are there.

use std::path::{Path, PathBuf};

use crate::flags::AgentFlags;

/// Where packages put them.
pub const DEFAULT: &str = "/usr/libexec/mesos";

const PROGRAMS: [&str; 5] = [
    "mesos-containerizer",
    "mesos-executor",
    "mesos-default-executor",
    "mesos-fetcher",
    "mesos-io-switchboard",
];

/// `--launcher_dir` as an absolute path. Without a package the default is the directory of this program, or
/// `../libexec/mesos` from there.
pub fn find(flags: &AgentFlags) -> PathBuf {
    let given = Path::new(&flags.directories.launcher_dir);
    let beside = std::env::current_exe()
        .ok()
        .and_then(|program| Some(program.parent()?.to_owned()));
    let in_tarball = beside
        .as_ref()
        .and_then(|beside| Some(beside.parent()?.join("libexec/mesos")));
    let mut own = beside.into_iter().chain(in_tarball);
    match own.find(|directory| missing(directory).is_empty()) {
        Some(own) if given == Path::new(DEFAULT) && !given.exists() => own,
        _ => std::path::absolute(given).unwrap_or_else(|_| given.to_owned()),
    }
}

/// The programs that a directory lacks.
pub fn missing(directory: &Path) -> Vec<&'static str> {
    PROGRAMS
        .into_iter()
        .filter(|name| !directory.join(name).exists())
        .collect()
}

/// Refuses an agent that could only fail tasks, unless it has some to look after.
pub(crate) fn check(directory: &Path, tasks_run: bool) -> Result<(), String> {
    let missing = missing(directory);
    let text = format!(
        "'{}' has no {} (see --launcher_dir)",
        directory.display(),
        missing.join(", ")
    );
    if missing.len() == PROGRAMS.len()
        && !directory.join("mesos-docker-executor").exists()
        && !tasks_run
    {
        return Err(format!("No task could be started: {text}"));
    }
    if !missing.is_empty() {
        tracing::warn!("{text}: launches that need them will fail");
    }
    Ok(())
}
