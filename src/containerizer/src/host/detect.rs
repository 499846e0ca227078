//! What an agent offers when it is not told: the host's processors, memory and disk less what others need.
//!
//! Upstream: `Containerizer::resources` in `src/slave/containerizer/containerizer.cpp`.

use std::path::Path;

pub use launch::machine::{cpus, memory};
use proto::mesos::Resource;
use resources::Resources;

use crate::Machine;

const MEGABYTE: u64 = 1024 * 1024;
const GIGABYTE: u64 = 1024 * MEGABYTE;

/// Bytes of the file system that holds `path`: all of them, and those that are free for everybody.
pub fn disk(path: &Path) -> Option<(u64, u64)> {
    use std::os::unix::ffi::OsStrExt;
    let path = std::ffi::CString::new(path.as_os_str().as_bytes()).ok()?;
    // SAFETY: the structure is plain data that `statvfs` fills; the path lives until after the call.
    unsafe {
        let mut info: libc::statvfs = std::mem::zeroed();
        (libc::statvfs(path.as_ptr(), &mut info) == 0)
            .then(|| (info.f_blocks.saturating_mul(info.f_frsize), info.f_bavail.saturating_mul(info.f_frsize)))
    }
}

/// The used fraction of that file system's blocks or inodes, whichever is larger. Blocks that are reserved for root count as free,
/// as in 1.11.0.
pub fn disk_usage(path: &Path) -> Option<f64> {
    let disk = nix::sys::statvfs::statvfs(path).ok().filter(|disk| disk.blocks() > 0)?;
    // File systems without a limit on inodes, such as btrfs, report none.
    let inodes = if disk.files() > 0 { 1.0 - disk.files_free() as f64 / disk.files() as f64 } else { 0.0 };
    Some(inodes.max(1.0 - disk.blocks_free() as f64 / disk.blocks() as f64))
}

/// The agent's total: what `--resources` says, completed by `cpus`, `mem`, `disk` and `ports`.
pub fn resources(flag: &str, default_role: &str, machine: &Machine, work_dir: &Path) -> Result<Vec<Resource>, String> {
    let mut text: Resources = Resources::parse_combined(flag, default_role)?;
    let named = Resources::from_string(flag, default_role)?;
    let missing = |name: &str| !named.iter().any(|resource| resource.name == name);
    let mut detected = Vec::new();
    if missing("cpus") {
        detected.push(format!("cpus:{}", machine.cpus.unwrap_or(1)));
    }
    if missing("mem") {
        let mem = machine.memory.map_or(GIGABYTE, |total| if total >= 2 * GIGABYTE { total - GIGABYTE } else { total / 2 });
        detected.push(format!("mem:{}", mem / MEGABYTE));
    }
    if missing("disk") {
        let disk = machine.disk_size(work_dir).map_or(10 * GIGABYTE, |total| {
            if total >= 10 * GIGABYTE { total - 5 * GIGABYTE } else { total / 2 }
        });
        detected.push(format!("disk:{}", disk / MEGABYTE));
    }
    if missing("ports") {
        detected.push("ports:[31000-32000]".to_owned());
    }
    text += &Resources::parse_combined(&detected.join(";"), default_role)?;
    let resources = text.to_proto();
    resources::validate(&resources)?;
    Ok(resources)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_missing_is_detected_and_what_is_zero_stays_away() {
        let resources = Resources::from_proto(&resources("cpus:0;mem:100", "*", &Machine::local(), Path::new("/tmp")).unwrap());
        assert_eq!(resources.cpus(), None);
        assert_eq!(resources.mem().unwrap().value(), 100.0);
        assert!(resources.disk().unwrap().value() > 0.0);
        assert!(resources.ranges("ports").is_some());
        assert!(super::resources("cpus:x;", "*", &Machine::unknown(), Path::new("/tmp")).is_err());
    }

    #[test]
    fn reserved_blocks_do_not_count_as_used() {
        let output = std::process::Command::new("stat").args(["-f", "-c", "%f %b", "/tmp"]).output().unwrap();
        let blocks: Vec<f64> = String::from_utf8_lossy(&output.stdout).split_whitespace().map(|number| number.parse().unwrap()).collect();
        let usage = disk_usage(Path::new("/tmp")).unwrap();
        // Other tests write meanwhile; ext4 reserves 5 % by default.
        assert!((usage - (1.0 - blocks[0] / blocks[1])).abs() < 0.03, "{usage} for {blocks:?}");
    }
}
