//! What happens to the file system before a container's command starts: mounts, hidden paths, links,
//! renames and directories.
//!
//! Upstream: `prepareMounts`, `maskPath` and `executeFileOperation` in
//! `src/slave/containerizer/mesos/launch.cpp`.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use guards::Held;
use linux::mounts::{self, Mount};
use nix::mount::{MsFlags, mount};
use nix::sys::statvfs::{FsFlags, statvfs};
use proto::mesos::slave::{ContainerFileOperation, ContainerLaunchInfo, ContainerMountInfo};
use proto::mesos::slave::container_file_operation::Parameters;

use super::{Failure, covered};
use super::untrusted::Untrusted;

/// Whether a mount puts something of the framework's choice in the place of the host's files. Those come last: root must not
/// meet them.
fn covers_host(one: &ContainerMountInfo, untrusted: &Untrusted) -> bool {
    flags(one).contains(MsFlags::MS_BIND) && untrusted.is_of_host(&one.target)
}

/// Makes the mounts that [`prepare_mounts`] and [`execute`] have left out.
pub fn cover_host(info: &ContainerLaunchInfo, mut untrusted: Untrusted) -> Result<(), Failure> {
    let of_operations = info.file_operations.iter().filter_map(|operation| match &operation.parameters {
        Some(Parameters::Mount(one)) => Some(one),
        _ => None,
    });
    let mut covering = Vec::new();
    for one in info.mounts.iter().chain(of_operations).filter(|one| covers_host(one, &untrusted)) {
        // Before any of them can cover the way to it.
        let found = untrusted.resolve(one.source()).and_then(|source| untrusted.find(&source));
        let source = found.and_then(|found| found.map_or_else(|| Held::trusted(one.source()), Ok));
        covering.push((one, source.map_err(not_mounted(one))?));
    }
    for (named, source) in covering {
        let target = untrusted.resolve(&named.target).map_err(not_mounted(named))?;
        let one = &ContainerMountInfo { target, ..named.clone() };
        if info.mounts.iter().any(|other| flags(other).contains(MsFlags::MS_SHARED)) {
            stay_inside(one)?;
        }
        if !untrusted.is_of_host(&one.target) {
            create_target(one, &untrusted)?;
        }
        make_from(Some(source), one, &untrusted).map_err(not_mounted(one))?;
        // A path that is mounted over itself keeps the host's own links, such as `/etc/localtime`.
        if Path::new(one.source()) != Path::new(&named.target) {
            untrusted.add(one.source(), &named.target, &one.target);
        }
    }
    Ok(())
}

/// The same mount without the links that stay inside their sandbox or volume.
fn resolve(one: &ContainerMountInfo, untrusted: &Untrusted) -> Result<ContainerMountInfo, Failure> {
    let source = one.source.as_deref().map(|source| untrusted.resolve(source)).transpose().map_err(not_mounted(one))?;
    let target = untrusted.resolve(&one.target).map_err(not_mounted(one))?;
    Ok(ContainerMountInfo { source, target, ..one.clone() })
}

fn not_mounted(one: &ContainerMountInfo) -> impl FnOnce(io::Error) -> Failure {
    move |error| Failure::io(format!("Failed to mount '{}'", proto::json::to_string(one)), &error)
}

/// Makes the mounts of a container that has a mount namespace of its own.
pub fn prepare_mounts(info: &ContainerLaunchInfo, untrusted: &mut Untrusted) -> Result<(), Failure> {
    if !info.clone_namespaces.contains(&libc::CLONE_NEWNS) {
        if info.mounts.is_empty() {
            return Ok(());
        }
        return Err(Failure::new("Mounts are not supported if the mount namespace is not cloned"));
    }
    let (shared, mounts): (Vec<_>, Vec<_>) = info.mounts.iter().partition(|one| flags(one).contains(MsFlags::MS_SHARED));
    hide_changes(&shared)?;
    let mounts: Vec<_> = mounts.into_iter().filter(|one| !covers_host(one, untrusted)).collect();
    let mut mounted = Vec::new();
    for named in mounts {
        if covered::needs_mount_point_in_volume(&mounted, named) {
            continue;
        }
        mounted.push(named.clone());
        let one = &resolve(named, untrusted)?;
        // Parts of `/proc` that are made read-only; not every kernel has them all.
        if one.source.as_ref() == Some(&one.target) && !Path::new(&one.target).exists() {
            continue;
        }
        if !shared.is_empty() {
            stay_inside(one)?;
        }
        create_target(one, untrusted)?;
        make(one, untrusted)?;
        if flags(one).contains(MsFlags::MS_BIND) {
            untrusted.add(one.source(), &named.target, &one.target);
        }
    }
    Ok(())
}

fn table() -> Result<Vec<Mount>, Failure> {
    mounts::table().map_err(|error| Failure::io("Failed to get mount table", &error))
}

/// What the container mounts is seen by nobody else, except below the mounts in `shared`.
fn hide_changes(shared: &[&ContainerMountInfo]) -> Result<(), Failure> {
    let none: Option<&str> = None;
    if shared.is_empty() {
        mount(none, "/", none, MsFlags::MS_SLAVE | MsFlags::MS_REC, none)
            .map_err(|errno| Failure::errno("Failed to mark '/' as rslave", errno))?;
        errln!("Marked '/' as rslave");
        return Ok(());
    }
    let hidden = |one: &&Mount| shared.iter().all(|shared| one.target != Path::new(&shared.target));
    table()?.iter().rev().filter(hidden).try_for_each(|one| {
        let what = || format!("Failed to mark '{}' as slave", one.target.display());
        match mount(none, &one.target, none, MsFlags::MS_SLAVE, none) {
            // No path leads to it: another mount covers it, or it was a volume of a container that has ended meanwhile.
            Err(_) if mounts::around(&table()?, &one.target).is_none_or(|visible| visible.id != one.id) => Ok(()),
            marked => marked.map_err(|errno| Failure::errno(what(), errno)),
        }
    })
}

/// Refuses a mount that others would see.
fn stay_inside(one: &ContainerMountInfo) -> Result<(), Failure> {
    let target = Path::new(&one.target);
    let real = target.ancestors().find_map(|path| path.canonicalize().ok()).unwrap_or_else(|| target.to_owned());
    let table = table()?;
    let Some(around) = mounts::around(&table, &real).filter(|around| around.is_shared()) else { return Ok(()) };
    let around = around.target.display();
    let shown = proto::json::to_string(one);
    Err(Failure(format!("Cannot perform mount '{shown}' because the target is under a shared mount '{around}'")))
}

fn flags(mount: &ContainerMountInfo) -> MsFlags {
    MsFlags::from_bits_retain(libc::c_ulong::from(mount.flags()))
}

fn path_of(held: Option<&Held>, otherwise: &str) -> PathBuf {
    held.map_or_else(|| otherwise.into(), Held::path)
}

fn make(one: &ContainerMountInfo, untrusted: &Untrusted) -> Result<(), Failure> {
    untrusted.find(one.source()).and_then(|source| make_from(source, one, untrusted)).map_err(not_mounted(one))
}

fn make_from(source: Option<Held>, one: &ContainerMountInfo, untrusted: &Untrusted) -> io::Result<()> {
    let (flags, target) = (flags(one), untrusted.find(&one.target)?);
    let from = one.source.as_deref().map(|path| path_of(source.as_ref(), path));
    mount(from.as_deref(), &path_of(target.as_ref(), &one.target), one.r#type.as_deref(), flags, one.options.as_deref())?;
    if flags.contains(MsFlags::MS_BIND | MsFlags::MS_RDONLY) {
        // The kernel does not do both at once; `target` is what lies below the mount.
        let mounted = untrusted.find(&one.target)?;
        let path = path_of(mounted.as_ref(), &one.target);
        if one.source() == one.target { forbid_writes(&path)? } else { mounts::make_read_only(&path)? }
    }
    Ok(())
}

/// For a directory that is mounted over itself, and must keep its other restrictions. A remount
/// lifts those that it does not name, or fails in a user namespace.
fn forbid_writes(path: &Path) -> nix::Result<()> {
    let current = statvfs(path)?.flags();
    let mut flags = MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY;
    flags.set(MsFlags::MS_NOSUID, current.contains(FsFlags::ST_NOSUID));
    flags.set(MsFlags::MS_NODEV, current.contains(FsFlags::ST_NODEV));
    flags.set(MsFlags::MS_NOEXEC, current.contains(FsFlags::ST_NOEXEC));

    let none: Option<&str> = None;
    mount(none, path, none, flags, none)
}

/// A mount needs something to cover: a directory, or a file if its source is one.
fn create_target(mount: &ContainerMountInfo, untrusted: &Untrusted) -> Result<(), Failure> {
    let target = Path::new(&mount.target);
    let Some(source) = mount.source.as_deref().filter(|_| !target.exists()) else { return Ok(()) };
    let directory = Path::new(source).metadata().map_or(true, |source| source.is_dir());
    let failed = |error| Failure::io(format!("Failed to create mount target '{}'", target.display()), &error);
    if let Some((base, rest)) = untrusted.split(&mount.target) {
        return Held::trusted(base).and_then(|base| base.make_mount_point(rest, directory)).map(drop).map_err(failed);
    }
    if let Some(parent) = target.parent() {
        let what = || format!("Failed to create mount target directory '{}'", parent.display());
        std::fs::create_dir_all(parent).map_err(|error| Failure::io(what(), &error))?;
    }
    let created = if directory {
        std::fs::create_dir(target)
    } else {
        std::fs::File::create(target).map(drop)
    };
    created.map_err(failed)
}

/// Hides a file or directory from the container.
pub fn mask(target: &str, untrusted: &Untrusted) -> Result<(), Failure> {
    if !Path::new(target).exists() {
        return Ok(());
    }
    let held = untrusted.find(target).map_err(|error| Failure::io(format!("Failed to mask '{target}'"), &error))?;
    let path = &path_of(held.as_ref(), target);
    let none: Option<&str> = None;
    let done = if path.is_file() {
        mount(Some("/dev/null"), path, none, MsFlags::MS_BIND | MsFlags::MS_RDONLY, none)
    } else if path.is_dir() {
        mount(none, path, Some("tmpfs"), MsFlags::MS_RDONLY, Some("size=0"))
    } else {
        Ok(())
    };
    done.map_err(|errno| Failure::errno(format!("Failed to mask '{target}'"), errno))
}

/// Does one operation; one without details is refused.
pub fn execute(operation: &ContainerFileOperation, untrusted: &Untrusted) -> Result<(), Failure> {
    let text = || proto::json::to_string(operation);
    match operation.parameters.as_ref() {
        Some(Parameters::Symlink(link)) => {
            let what = || format!("Failed to link '{}' as '{}'", link.source(), link.target());
            let linked = match untrusted.split(link.target()) {
                Some((base, rest)) => Held::trusted(base).and_then(|base| base.link(rest, Path::new(link.source()))),
                None => std::os::unix::fs::symlink(link.source(), link.target()),
            };
            linked.map_err(|error| Failure::io(what(), &error))
        }
        Some(Parameters::Mount(one)) if covers_host(one, untrusted) => Ok(()),
        Some(Parameters::Mount(one)) => make(&resolve(one, untrusted)?, untrusted),
        Some(Parameters::Rename(names)) => match untrusted.split(names.target()) {
            Some((base, rest)) => move_file(names.source(), base, rest)
                .map_err(|error| Failure::io(format!("Failed to rename '{}' to '{}'", names.source(), names.target()), &error)),
            None => rename(names.source(), names.target()),
        },
        Some(Parameters::Mkdir(directory)) => {
            let target = directory.target();
            let made = if directory.recursive() { std::fs::create_dir_all(target) } else { std::fs::create_dir(target) };
            made.or_else(|error| if Path::new(target).is_dir() { Ok(()) } else { Err(error) })
                .map_err(|error| Failure::io(format!("Failed to create directory '{target}'"), &error))
        }
        None => Err(Failure(format!("File operation '{}' lacks its details", text()))),
    }
}

/// Brings a file of the agent below a directory of tasks.
fn move_file(source: &str, base: &Path, path: &Path) -> io::Result<()> {
    let mut file = std::fs::File::open(source)?;
    let mut copy = Held::trusted(base)?.create(path, file.metadata()?.mode())?;
    io::copy(&mut file, &mut copy)?;
    std::fs::remove_file(source)
}

/// Across file systems `mv` does what `rename` cannot.
fn rename(source: &str, target: &str) -> Result<(), Failure> {
    if std::fs::rename(source, target).is_ok() {
        return Ok(());
    }
    let failed = |why: &str| Failure(format!("Failed to rename '{source}' to '{target}': {why}"));
    let output = crate::program::Call::new("mv").args(["-f", source, target]).inherit_output().run();
    let output = output.map_err(|_| failed(" spawn failed"))?;
    if output.status.success() { Ok(()) } else { Err(failed(&output.ending())) }
}
