//! Files without a name whose content is never written to a disk's file system.

use std::ffi::{CStr, CString};
use std::fs::{File, Permissions};
use std::io;
use std::os::fd::{FromRawFd, RawFd};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, SealFlag, fcntl};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::statfs::{TMPFS_MAGIC, fstatfs, statfs};
use nix::sys::statvfs::{FsFlags, fstatvfs};

/// Where a tmpfs is looked for. `/dev/shm` comes last, because any task can fill it.
pub const TMPFS_DIRECTORIES: [&str; 2] = ["/run", "/dev/shm"];

/// glibc has a wrapper only from version 2.27.
fn memfd_create(name: &CStr, flags: libc::c_uint) -> nix::Result<File> {
    // SAFETY: the name outlives the call; the result is a new descriptor that nobody else owns.
    unsafe {
        let fd = Errno::result(libc::syscall(
            libc::SYS_memfd_create,
            name.as_ptr(),
            libc::MFD_CLOEXEC | flags,
        ))?;
        Ok(File::from_raw_fd(fd as RawFd))
    }
}

/// An empty file that is closed on exec. Before Linux 3.17 it is a deleted file on a tmpfs.
pub fn create(name: &CStr) -> io::Result<File> {
    match memfd_create(name, 0) {
        Err(Errno::ENOSYS) => on_tmpfs(&TMPFS_DIRECTORIES),
        created => Ok(created?),
    }
}

fn on_tmpfs(directories: &[&str]) -> io::Result<File> {
    let is_tmpfs = |directory: &&&str| {
        statfs(**directory).is_ok_and(|found| found.filesystem_type() == TMPFS_MAGIC)
    };
    let mut failure = Errno::ENOSYS.into();
    for directory in directories.iter().filter(is_tmpfs) {
        match deleted_file(directory) {
            Ok(file) => return Ok(file),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// Its mode is 0600, and it is deleted before anything is written to it.
fn deleted_file(directory: &str) -> io::Result<File> {
    let mut path = CString::new(format!("{directory}/.mesos-XXXXXX"))?.into_bytes_with_nul();
    // SAFETY: `path` is a writable C string; the result is a new descriptor that nobody else owns.
    unsafe {
        let file = File::from_raw_fd(Errno::result(libc::mkostemp(
            path.as_mut_ptr().cast(),
            libc::O_CLOEXEC,
        ))?);
        Errno::result(libc::unlink(path.as_ptr().cast()))?;
        Ok(file)
    }
}

/// An executable copy of `program` that not even root can write to.
///
/// Before Linux 3.17 it is the only file of a read-only tmpfs that is mounted nowhere, which needs `CAP_SYS_ADMIN`.
pub fn sealed_copy(program: &Path, name: &CStr) -> io::Result<File> {
    let mut source = File::open(program)?;
    let created = match memfd_create(name, libc::MFD_ALLOW_SEALING | libc::MFD_EXEC) {
        // Before Linux 6.3 all are executable.
        Err(Errno::EINVAL) => memfd_create(name, libc::MFD_ALLOW_SEALING),
        created => created,
    };
    let mut copy = match created {
        Err(Errno::ENOSYS) => return on_detached_tmpfs(source, program, name),
        created => created?,
    };
    io::copy(&mut source, &mut copy)?;
    let seals = SealFlag::F_SEAL_SEAL
        | SealFlag::F_SEAL_SHRINK
        | SealFlag::F_SEAL_GROW
        | SealFlag::F_SEAL_WRITE;
    fcntl(&copy, FcntlArg::F_ADD_SEALS(seals))?;
    Ok(copy)
}

/// Mounts in a namespace of a thread of its own, so that no container inherits the mount and can make it writable.
fn on_detached_tmpfs(mut source: File, program: &Path, name: &CStr) -> io::Result<File> {
    let program = program.canonicalize()?;
    let directory = program.parent().ok_or(Errno::ENOENT)?;
    let path = directory.join(&*name.to_string_lossy());
    let copy = move || -> io::Result<File> {
        let none: Option<&str> = None;
        unshare(CloneFlags::CLONE_NEWNS)?;
        mount(none, "/", none, MsFlags::MS_SLAVE | MsFlags::MS_REC, none)?;
        mount(
            Some("tmpfs"),
            directory,
            Some("tmpfs"),
            MsFlags::MS_NOSUID | MsFlags::MS_NODEV,
            Some("mode=755"),
        )?;
        io::copy(&mut source, &mut File::create_new(&path)?)?;
        std::fs::set_permissions(&path, Permissions::from_mode(0o555))?;
        remount_read_only(directory)?;
        let copy = File::open(&path)?;
        umount2(directory, MntFlags::MNT_DETACH)?;
        Ok(copy)
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, copy)?;
        thread
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// A child that another thread started during the copy keeps the file open for writing until its exec.
fn remount_read_only(directory: &Path) -> nix::Result<()> {
    let none: Option<&str> = None;
    let flags = MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY | MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    for _ in 0..3000 {
        match mount(none, directory, none, flags, none) {
            Err(Errno::EBUSY) => std::thread::sleep(Duration::from_millis(10)),
            done => return done,
        }
    }
    Err(Errno::EBUSY)
}

/// Whether `link`, such as `/proc/PID/exe`, leads to a [`sealed_copy`] with this name.
pub fn is_sealed_copy(link: &Path, name: &CStr) -> bool {
    let (Ok(file), Ok(target)) = (File::open(link), std::fs::read_link(link)) else {
        return false;
    };
    let (target, name) = (target.to_string_lossy(), name.to_string_lossy());
    if target.starts_with(&format!("/memfd:{name}")) {
        return fcntl(&file, FcntlArg::F_GET_SEALS)
            .is_ok_and(|seals| seals & libc::F_SEAL_WRITE != 0);
    }
    target == format!("/{name}")
        && fstatfs(&file).is_ok_and(|found| found.filesystem_type() == TMPFS_MAGIC)
        && fstatvfs(&file).is_ok_and(|found| found.flags().contains(FsFlags::ST_RDONLY))
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn the_fallback_is_a_private_file_without_a_name_and_only_on_a_tmpfs() {
        assert_eq!(
            on_tmpfs(&["/proc", "/nonexistent"])
                .unwrap_err()
                .raw_os_error(),
            Some(libc::ENOSYS)
        );
        let file = on_tmpfs(&["/proc", "/dev/shm"]).unwrap();
        let metadata = file.metadata().unwrap();
        assert_eq!((metadata.nlink(), metadata.mode() & 0o777), (0, 0o600));
    }

    #[test]
    fn both_kinds_of_sealed_copy_run_and_cannot_be_written() {
        let program = Path::new("/bin/sh");
        let mut copies = vec![sealed_copy(program, c"sh").unwrap()];
        match on_detached_tmpfs(File::open(program).unwrap(), program, c"sh") {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                eprintln!("SKIPPED: mounting is not allowed here")
            }
            copy => copies.push(copy.unwrap()),
        }
        for copy in copies {
            let link = format!("/proc/self/fd/{}", copy.as_raw_fd());
            assert!(is_sealed_copy(Path::new(&link), c"sh"));
            assert_eq!(
                std::process::Command::new(&link)
                    .args(["-c", "exit 3"])
                    .status()
                    .unwrap()
                    .code(),
                Some(3)
            );
            assert!(std::fs::write(&link, "x").is_err());
        }
        assert!(!is_sealed_copy(Path::new("/proc/self/exe"), c"sh"));
    }
}
