//! What `RequiresMountsFor` in the packages' units would do on this machine.
//!
//! It makes systemd mount every file system that is defined at or above a path, even with `noauto`,
//! and keeps the daemon down if that fails. It follows no symbolic link.

mod fstab;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use daemon::forks::Daemon;
use linux::mounts::{self, Mount};
use stout::Release;

use super::Report;
use super::mounts::quote;
use super::systemd::Unit;

/// The path in the packages' units.
const PACKAGED: &str = "/var/lib/mesos";

const MANUAL: &str = "docs/reference/requirements.md#disks";

/// Checks one daemon's unit. `work_dir` is its flag, if it has one.
pub fn check(
    daemon: Daemon,
    work_dir: Option<&str>,
    rollback_to: Option<Release>,
    report: &mut Report,
) {
    // An entry that Apache's unit leaves alone must not hold up a rollback.
    if rollback_to.is_some_and(|target| !target.is_own()) {
        return;
    }
    let Ok(table) = mounts::table() else {
        return report.not_checked("/etc/fstab, because the mount table cannot be read");
    };

    let unit = service(daemon);
    let required = required_paths(unit.as_ref());
    check_unused(&required, &table, report);

    let real = work_dir.and_then(|path| Path::new(path).canonicalize().ok());
    if let Some((unit, real)) = unit.zip(real) {
        advise_drop_in(&unit, &required, &real, &table, report);
    }
}

/// `mesos-preflight --fstab`: the unused entries for both units, whether or not a daemon runs.
pub fn check_fstab(report: &mut Report) -> std::io::Result<()> {
    let units = [Daemon::Master, Daemon::Agent].map(service);
    let required = units.iter().flat_map(|unit| required_paths(unit.as_ref()));
    check_unused(&required.collect(), &mounts::table()?, report);
    Ok(())
}

/// An operator's own `mesos-agent.service` can run beside the package's idle `mesos-slave.service`.
fn service(daemon: Daemon) -> Option<Unit> {
    let defined = Unit::of_packages(daemon).filter(|unit| unit.file().is_some());
    defined.min_by_key(|unit| unit.value("MainPID") == "0")
}

/// The directories whose mounts the unit requires, once our package is installed.
fn required_paths(unit: Option<&Unit>) -> BTreeSet<PathBuf> {
    let named = unit.map_or("", |unit| unit.value("RequiresMountsFor"));

    // The operator's own unit takes the place of the package's.
    let is_own = unit
        .and_then(Unit::file)
        .is_some_and(|file| file.starts_with("/etc/"));
    let paths = named
        .split_whitespace()
        .chain((!is_own).then_some(PACKAGED));

    let above = paths.flat_map(|path| Path::new(path).ancestors());
    let below_root = above.filter(|path| path.is_absolute() && path.parent().is_some());
    below_root.map(Path::to_owned).collect()
}

fn check_unused(required: &BTreeSet<PathBuf>, table: &[Mount], report: &mut Report) {
    let entries = fstab::read();
    let has_systemd = Path::new("/run/systemd/system").is_dir();

    for path in required {
        // systemd resolves a link in an entry, which then belongs to another path.
        let entry = entries.iter().find(|entry| entry.is_for(path));
        let entry = entry.filter(|_| !has_link(path));
        let is_mounted = is_mounted(table, path, entry);
        let Some(text) = harm(path, entry, is_mounted) else {
            continue;
        };

        // Another init system does not use the unit, and a mount that exists lasts until a boot.
        if has_systemd && !is_mounted {
            report.problem(text);
        } else {
            report.warn(text);
        }
    }
}

/// What the unit's need for a mount at `path` would do to the daemon, if anything.
fn harm(path: &Path, entry: Option<&fstab::Entry>, is_mounted: bool) -> Option<String> {
    let covers_data = !is_mounted && has_files(path);
    if !covers_data && !entry.is_some_and(fstab::Entry::lacks_its_disk) {
        return None;
    }

    let (origin, path) = (origin(path, entry)?, quote(path));
    Some(if covers_data {
        format!(
            "{path} has data, and {origin} is not mounted. The package's systemd unit would mount \
             it over that data, or not start if the disk is gone: remove it and run `systemctl \
             daemon-reload`, or move the data to that disk ({MANUAL})"
        )
    } else {
        let when = if is_mounted { " after a boot" } else { "" };
        format!(
            "the package's systemd unit needs {path}, and {origin} names a disk that is missing, \
             so the daemon would not start{when}: attach that disk, or correct or remove the \
             entry and run `systemctl daemon-reload` ({MANUAL})"
        )
    })
}

/// What defines a mount at `path`, if anything does.
fn origin(path: &Path, entry: Option<&fstab::Entry>) -> Option<String> {
    match entry {
        Some(entry) => Some(format!("its entry in line {} of /etc/fstab", entry.line)),
        None => Some(format!("its mount unit {}", mount_unit(path)?.file()?)),
    }
}

fn has_link(path: &Path) -> bool {
    path.canonicalize().is_ok_and(|real| real != path)
}

/// A directory that this user cannot read may have some.
fn has_files(path: &Path) -> bool {
    match path.read_dir() {
        Ok(mut entries) => entries.next().is_some(),
        Err(error) => error.kind() == std::io::ErrorKind::PermissionDenied,
    }
}

/// An agent binds its work directory over itself, which hides an unused entry until the next boot.
fn is_mounted(table: &[Mount], path: &Path, entry: Option<&fstab::Entry>) -> bool {
    let may_mirror = |mount: &Mount| {
        entry.is_none_or(|entry| entry.may_show_the_same_directory(&mount.filesystem))
    };
    let mut at_path = table.iter().filter(|mount| mount.target == path);
    at_path.any(|mount| may_mirror(mount) || !is_self_bind(table, mount))
}

fn is_self_bind(table: &[Mount], mount: &Mount) -> bool {
    let parent = table.iter().find(|other| other.id == mount.parent);
    parent.is_some_and(|parent| parent.id != mount.id && mount.mirrors(parent))
}

fn advise_drop_in(
    unit: &Unit,
    required: &BTreeSet<PathBuf>,
    work_dir: &Path,
    table: &[Mount],
    report: &Report,
) {
    let disks = table.iter().filter(|mount| {
        work_dir.starts_with(&mount.target)
            && mount.target.parent().is_some()
            && !is_self_bind(table, mount)
    });

    let (name, entries) = (unit.value("Id"), fstab::read());
    for disk in disks.map(|mount| mount.target.as_path()).rev() {
        // The setting does nothing for a mount that ZFS, a script or an operator has made.
        let mount = mount_unit(disk);
        if mount.is_none() && !entries.iter().any(|entry| entry.is_for(disk)) {
            return report.not_checked(format!(
                "whether {name} waits for the mount {}, which neither /etc/fstab nor a mount unit \
                 defines: make sure that it is mounted before the daemon starts ({MANUAL})",
                quote(disk)
            ));
        }

        if !required.contains(disk) && !mount.as_ref().is_some_and(is_awaited_by_local_fs) {
            return report.warn(format!(
                "{name} does not wait for the mount {}, so after a boot the daemon can start \
                 without its data: run `systemctl edit {name}`, and add RequiresMountsFor={} \
                 under [Unit] ({MANUAL})",
                quote(disk),
                quote(work_dir)
            ));
        }
    }
}

/// `None` if systemd has loaded no file that defines a mount at `target`.
fn mount_unit(target: &Path) -> Option<Unit> {
    Unit::named(target.to_str()?).filter(|unit| unit.file().is_some())
}

/// Every ordinary service waits for the local entries without `nofail` and `noauto`.
fn is_awaited_by_local_fs(mount: &Unit) -> bool {
    let has_target = |list: &str| list.split(' ').any(|name| name == "local-fs.target");
    has_target(mount.value("Before")) && mount.values(&["RequiredBy", "WantedBy"]).any(has_target)
}
