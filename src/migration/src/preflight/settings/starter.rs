//! Finds out whether `mesos-init-wrapper` started a daemon. Ours leaves a variable; for other packages, systemd knows.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;

use daemon::forks::Daemon;

use super::{Finding, Settings};
use crate::preflight::systemd::{Unit, systemctl};

/// Set by the wrapper to the names of the variables that it was started with.
const INHERITED: &str = "INIT_WRAPPER_INHERITED";

impl Unit {
    /// The packages' unit, if this is its main process.
    fn of(pid: u32, role: &str) -> Option<Unit> {
        let daemon = if role == "master" {
            Daemon::Master
        } else {
            Daemon::Agent
        };
        Unit::of_packages(daemon).find(|unit| unit.value("MainPID").parse() == Ok(pid))
    }

    /// Its drop-ins and environment files. Old versions of systemd use the singular.
    fn files(&self) -> impl Iterator<Item = &str> {
        let values = self.values(&["DropInPaths", "EnvironmentFiles", "EnvironmentFile"]);
        values
            .flat_map(str::split_whitespace)
            .filter(|word| word.starts_with('/'))
    }

    /// Includes the names of all variables that systemd passes to it.
    fn words(&self) -> BTreeSet<String> {
        let files = self
            .files()
            .flat_map(std::fs::read)
            .map(|bytes| stout::text::decode_lossy(&bytes));
        let texts = self
            .values(&["Environment", "PassEnvironment"])
            .map(str::to_owned)
            .chain(systemctl(&["show-environment"]))
            .chain(files);
        let text = Vec::from_iter(texts).join("\n");
        text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_')
            .map(str::to_owned)
            .collect()
    }
}

/// The variables that the wrapper did not get from its files, or `None` if it is not known to start this daemon.
pub(super) fn inherited_by_wrapper(
    pid: u32,
    role: &str,
    running: &Settings,
    findings: &mut Vec<Finding>,
) -> Option<BTreeSet<String>> {
    let program = running.command.first()?;
    let identity = |root: &str| {
        std::fs::metadata(format!("{root}/etc"))
            .ok()
            .map(|file| (file.dev(), file.ino()))
    };
    let is_packaged = ["/usr/sbin/mesos-", "/usr/bin/mesos-"]
        .iter()
        .any(|prefix| program.starts_with(prefix));
    if !is_packaged {
        return None;
    }
    // A daemon in a container has other files.
    if identity(&format!("/proc/{pid}/root")) != identity("/") {
        let text = "the settings and files in the daemon's container. Its running flags are \
                    checked against this machine's files";
        findings.push(Finding::NotChecked(text.to_owned()));
        return None;
    }
    let unit = Unit::of(pid, role);
    for file in unit
        .iter()
        .flat_map(Unit::files)
        .filter(|file| is_newer(file, pid) == Some(true))
    {
        findings.push(Finding::NotChecked(format!(
            "what systemd would read at a restart: {file} has changed since the daemon started"
        )));
    }
    if let Some(names) = running.environment.get(INHERITED) {
        return Some(names.split(',').map(str::to_owned).collect());
    }
    let unit = unit.filter(|unit| {
        unit.values(&["ExecStart"])
            .any(|start| start.contains("path=/usr/bin/mesos-init-wrapper "))
    });
    if unit.is_none() {
        let text = "the settings under /etc. No systemd unit starts this daemon with \
                    mesos-init-wrapper, so its running flags are checked";
        findings.push(Finding::NotChecked(text.to_owned()));
    }
    unit.map(|unit| unit.words())
}

/// Whether the file was written after the process started.
fn is_newer(path: &str, pid: u32) -> Option<bool> {
    let ticks = procfs::process::Process::new(pid.try_into().ok()?)
        .ok()?
        .stat()
        .ok()?
        .starttime;
    // Both parts are rounded down.
    let started = procfs::boot_time_secs().ok()? + ticks / procfs::ticks_per_second() + 1;
    Some(u64::try_from(std::fs::metadata(path).ok()?.mtime()).ok()? > started)
}
