//! Overlay file systems: directories that appear as one, changes to which go to the topmost.
//!
//! Upstream: `src/linux/fs.cpp`, `src/slave/containerizer/mesos/provisioner/utils.cpp`.

use std::ffi::{CStr, CString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use nix::sys::stat::{Mode, SFlag, mknod};
use nix::sys::statfs::statfs;

/// Types of file systems that cannot be below an overlay: aufs, btrfs, eCryptfs, ZFS, overlay.
const UNFIT: [i64; 5] = [0x6175_6673, 0x9123_683e, 0xf15f, 0x2fc1_2fc1, 0x794c_7630];

/// Whether the kernel has a type of file system.
pub fn known_to_kernel(name: &str) -> io::Result<bool> {
    let types = std::fs::read_to_string("/proc/filesystems")?;
    Ok(types.lines().any(|line| line.split_whitespace().next_back() == Some(name)))
}

/// Why a directory cannot hold what overlays are made of.
pub fn unfit(directory: &Path) -> io::Result<Option<&'static str>> {
    // The width of the number differs from one architecture to the other.
    let kind = i128::from(statfs(directory)?.filesystem_type().0) as i64 & 0xffff_ffff;
    if UNFIT.contains(&kind) {
        return Ok(Some("its file system cannot be below an overlay"));
    }
    let probe = directory.join(".probe");
    std::fs::create_dir_all(&probe)?;
    let typed = entries_have_types(directory);
    std::fs::remove_dir(&probe)?;
    Ok(if typed? { None } else { Some("its file system has no d_type support") })
}

/// Whether reading a directory, which must not be empty, tells what its entries are.
fn entries_have_types(directory: &Path) -> io::Result<bool> {
    let path = c_string(directory)?;
    // SAFETY: the path lives until the end; entries are used before the next one is read, and the stream is closed once.
    unsafe {
        let stream = libc::opendir(path.as_ptr());
        if stream.is_null() {
            return Err(io::Error::last_os_error());
        }
        let mut typed = true;
        while let Some(entry) = libc::readdir(stream).as_ref() {
            let name = CStr::from_ptr(entry.d_name.as_ptr());
            typed &= entry.d_type != libc::DT_UNKNOWN || name == c"." || name == c"..";
        }
        libc::closedir(stream);
        Ok(typed)
    }
}

fn c_string(path: &Path) -> io::Result<CString> {
    CString::new(path.as_os_str().as_bytes()).map_err(|_| io::ErrorKind::InvalidInput.into())
}

/// Makes `layers`, the lowest first, appear at `target`. Changes go to `upper`; `work` is an empty directory beside it.
/// The paths must have no commas and colons; the kernel takes a page of them.
pub fn mount_layers(layers: &[PathBuf], upper: &Path, work: &Path, target: &Path) -> io::Result<()> {
    let lower: Vec<String> = layers.iter().rev().map(|layer| layer.to_string_lossy().into_owned()).collect();
    let options = format!("lowerdir={},upperdir={},workdir={}", lower.join(":"), upper.display(), work.display());
    Ok(mount(Some("overlay"), target, Some("overlay"), MsFlags::empty(), Some(options.as_str()))?)
}

/// Makes the files of `layer` appear among those of `target`. Nothing there can then be written.
pub fn mount_read_only(layer: &Path, target: &Path) -> io::Result<()> {
    let (kind, options) = (Some("overlay"), format!("lowerdir={}:{}", layer.display(), target.display()));
    Ok(mount(kind, target, kind, MsFlags::MS_RDONLY, Some(options.as_str()))?)
}

/// Hides what lower layers have at `path`, where nothing must be.
pub fn hide(path: &Path) -> io::Result<()> {
    Ok(mknod(path, SFlag::S_IFCHR, Mode::empty(), 0)?)
}

/// Hides what lower layers have in `directory`.
pub fn hide_below(directory: &Path) -> io::Result<()> {
    let path = c_string(directory)?;
    // SAFETY: all pointers are to text that lives until after the call, with its length.
    let result = unsafe { libc::lsetxattr(path.as_ptr(), c"trusted.overlay.opaque".as_ptr(), c"y".as_ptr().cast(), 1, 0) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernel_knows_the_file_system_of_processes() {
        assert!(known_to_kernel("proc").unwrap() && !known_to_kernel("no-such").unwrap());
    }

    #[test]
    fn processes_are_no_place_for_layers() {
        assert!(unfit(Path::new("/proc")).is_err());
    }
}
