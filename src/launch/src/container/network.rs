//! `mesos-containerizer network-cni-setup`: gives a container that waits to be released its name, and the files in `/etc`
//! that say which names and addresses there are.
//!
//! Upstream: `NetworkCniIsolatorSetup` in `src/slave/containerizer/mesos/isolators/network/cni/cni.cpp`.

use std::fs::File;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns};

use super::Failure;
use super::flags::NetworkFlags;

/// Returns the status for the end of the program.
pub fn execute(flags: &NetworkFlags) -> i32 {
    match super::umask::with_usual(|| set_up(flags)) {
        Ok(()) => 0,
        Err(Failure(text)) => {
            errln!("{text}");
            1
        }
    }
}

fn set_up(flags: &NetworkFlags) -> Result<(), Failure> {
    let pid = flags.pid.ok_or_else(|| Failure::new("Container PID not specified"))?;
    if flags.etc_resolv_conf.is_none() {
        return Err(Failure::new("Path to 'resolv.conf' not specified."));
    }
    let given = [
        ("/etc/hosts", &flags.etc_hosts_path),
        ("/etc/hostname", &flags.etc_hostname_path),
        ("/etc/resolv.conf", &flags.etc_resolv_conf),
    ];
    let files: Vec<(&str, &Path)> = given.iter().filter_map(|(file, source)| Some((*file, Path::new(source.as_ref()?)))).collect();
    if let Some((_, source)) = files.iter().find(|(_, source)| !source.exists()) {
        return Err(Failure(format!("Unable to find '{}'", source.display())));
    }
    enter(pid, "mnt", "mount", CloneFlags::CLONE_NEWNS)?;
    let none: Option<&str> = None;
    // What is mounted here must not appear outside.
    mount(none, "/", none, MsFlags::MS_SLAVE | MsFlags::MS_REC, none)
        .map_err(|errno| Failure::errno("Failed to mark `/` as a SLAVE mount", errno))?;
    for (file, source) in files {
        if flags.bind_host_files {
            let target = Path::new(file);
            // Some systems do without, but for the one that says who knows the others.
            if !target.exists() {
                if file == "/etc/resolv.conf" {
                    return Err(Failure(format!("Mount point '{file}' does not exist on the host filesystem")));
                }
                let what = || format!("Unable to create missing mount point {file} on host filesystem");
                File::create(target).map_err(|error| Failure::io(what(), &error))?;
            }
            bind(source, target, flags.bind_readonly)?;
            if target.is_symlink() {
                // Fails before Linux 5.2, which leaves the mount on the link's target.
                let _ = cover_link(target);
            }
        }
        if let Some(rootfs) = &flags.rootfs {
            bind(source, &mount_point(Path::new(rootfs), file)?, flags.bind_readonly)?;
        }
    }
    let Some(hostname) = &flags.hostname else { return Ok(()) };
    enter(pid, "uts", "UTS", CloneFlags::CLONE_NEWUTS)?;
    nix::unistd::sethostname(hostname)
        .map_err(|errno| Failure::errno(format!("Failed to set the hostname of the container to '{hostname}'"), errno))?;
    enter(pid, "net", "network", CloneFlags::CLONE_NEWNET)?;
    bring_loopback_up().map_err(|errno| {
        Failure::errno(format!("Failed to bring up the loopback interface in the new network namespace of pid {pid}"), errno)
    })
}

fn enter(pid: i32, file: &str, name: &str, kind: CloneFlags) -> Result<(), Failure> {
    let what = || format!("Failed to enter the {name} namespace of pid {pid}");
    let namespace = File::open(format!("/proc/{pid}/ns/{file}")).map_err(|error| Failure::io(what(), &error))?;
    setns(namespace, kind).map_err(|errno| Failure::errno(what(), errno))
}

fn bind(source: &Path, target: &Path, read_only: bool) -> Result<(), Failure> {
    let none: Option<&str> = None;
    let mut bound = mount(Some(source), target, none, MsFlags::MS_BIND, none);
    if read_only {
        // The kernel does not do both at once. In a user namespace it wants no less than what the mount below has.
        let flags = MsFlags::MS_NOEXEC | MsFlags::MS_NODEV | MsFlags::MS_NOSUID | MsFlags::MS_RDONLY;
        bound = bound.and_then(|()| mount(none, target, none, flags | MsFlags::MS_BIND | MsFlags::MS_REMOUNT, none));
    }
    let what = || format!("Failed to bind mount from '{}' to '{}'", source.display(), target.display());
    bound.map_err(|errno| Failure::errno(what(), errno))
}

/// Mounts the file that a symbolic link leads to on the link itself. The kernel removes the mounts on a file in all namespaces
/// when the file is replaced, and resolvers replace the target of `/etc/resolv.conf` at every change.
fn cover_link(link: &Path) -> std::io::Result<()> {
    linux::mounts::cover(&File::open(link)?, &linux::mounts::locate(link)?)
}

/// The place of a file in the container's root file system, made if it is missing. An image may hold links that lead
/// anywhere: none is followed out of it.
fn mount_point(rootfs: &Path, file: &str) -> Result<PathBuf, Failure> {
    let target = rootfs.join(file.trim_start_matches('/'));
    let directory = target.parent().unwrap_or(rootfs);
    let what = || format!("Failed to create directory '{}' for the mount point", directory.display());
    let root = rootfs.canonicalize().map_err(|error| Failure::io(what(), &error))?;
    if !directory.is_symlink() {
        std::fs::create_dir_all(directory).map_err(|error| Failure::io(what(), &error))?;
    }
    let directory = directory.canonicalize().map_err(|error| Failure::io(what(), &error))?;
    if !directory.starts_with(&root) {
        return Err(Failure(format!("{}: it is a link that leads out of the root file system", what())));
    }
    let target = directory.join(target.file_name().unwrap_or_default());
    if target.is_symlink() {
        let what = || format!("Failed to remove '{}' as it's a symbolic link", target.display());
        std::fs::remove_file(&target).map_err(|error| Failure::io(what(), &error))?;
    }
    if !target.exists() {
        let what = || format!("Failed to create the mount point '{}' in the container filesystem", target.display());
        File::create(&target).map_err(|error| Failure::io(what(), &error))?;
    }
    Ok(target)
}

/// In the network namespace of this process.
fn bring_loopback_up() -> Result<(), Errno> {
    // SAFETY: the request is plain data, of which the kernel reads and writes what its kind says; the descriptor is new.
    unsafe {
        let socket = Errno::result(libc::socket(libc::AF_INET, libc::SOCK_DGRAM | libc::SOCK_CLOEXEC, 0))?;
        let socket = OwnedFd::from_raw_fd(socket);
        let mut request: libc::ifreq = std::mem::zeroed();
        request.ifr_name[0] = b'l' as libc::c_char;
        request.ifr_name[1] = b'o' as libc::c_char;
        Errno::result(libc::ioctl(socket.as_raw_fd(), libc::SIOCGIFFLAGS, &mut request))?;
        request.ifr_ifru.ifru_flags |= libc::IFF_UP as libc::c_short;
        Errno::result(libc::ioctl(socket.as_raw_fd(), libc::SIOCSIFFLAGS, &request)).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_a_link_in_an_image_is_replaced_and_one_in_a_directory_outside_is_refused() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().join("root");
        let (image, outside) = (root.join("image"), root.join("outside"));
        std::fs::create_dir_all(image.join("etc")).unwrap();
        std::fs::create_dir_all(&outside).unwrap();
        std::fs::write(outside.join("hosts"), "kept").unwrap();
        std::os::unix::fs::symlink(outside.join("hosts"), image.join("etc/hosts")).unwrap();
        assert_eq!(mount_point(&image, "/etc/hosts").unwrap(), image.canonicalize().unwrap().join("etc/hosts"));
        assert!(!image.join("etc/hosts").is_symlink());
        std::fs::remove_dir_all(image.join("etc")).unwrap();
        std::os::unix::fs::symlink(&outside, image.join("etc")).unwrap();
        assert!(mount_point(&image, "/etc/hosts").unwrap_err().0.ends_with("leads out of the root file system"));
        assert_eq!(std::fs::read_to_string(outside.join("hosts")).unwrap(), "kept");
    }
}
