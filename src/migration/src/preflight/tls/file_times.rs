//! Whether a process that reads its TLS files only at its start can have read today's files.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use libprocess::tls::TlsConfig;
use procfs::Current as _;

use crate::preflight::executors::as_seen_by;

/// Whether a file is newer than the process, or that cannot be ruled out.
pub fn may_have_changed(pid: u32, config: &TlsConfig) -> bool {
    let Some(started) = start_time(pid) else {
        return true;
    };

    let paths = [
        &config.cert_file,
        &config.key_file,
        &config.ca_file,
        &config.ca_dir,
    ];
    let mut paths = paths.into_iter().flatten();
    paths.any(|path| last_change(pid, path).is_none_or(|changed| changed > started))
}

fn start_time(pid: u32) -> Option<SystemTime> {
    let process = procfs::process::Process::new(pid.try_into().ok()?).ok()?;
    let ticks = process.stat().ok()?.starttime;
    let after_boot = Duration::from_millis(ticks * 1000 / procfs::ticks_per_second());

    let uptime = procfs::Uptime::current().ok()?.uptime_duration();
    SystemTime::now().checked_sub(uptime.saturating_sub(after_boot))
}

/// A symbolic link on the way counts too, since it may have been pointed at older files.
fn last_change(pid: u32, path: &str) -> Option<SystemTime> {
    let file = fs::metadata(as_seen_by(pid, path)).ok()?;

    let steps = Path::new(path).ancestors();
    let steps = steps.filter(|step| step.file_name().is_some());
    let links = steps
        .filter_map(|step| fs::symlink_metadata(as_seen_by(pid, step.to_str()?)).ok())
        .filter(Metadata::is_symlink);

    links.chain([file]).map(|one| change_time(&one)).max()
}

/// Unlike the modification time, `cp -p` and `mv` do not preserve it.
fn change_time(file: &Metadata) -> SystemTime {
    let seconds = file.ctime().try_into().unwrap_or_default();
    UNIX_EPOCH + Duration::new(seconds, file.ctime_nsec().try_into().unwrap_or_default())
}
