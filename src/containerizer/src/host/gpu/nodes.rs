//! The driver's device nodes on the host.

use std::ops::Range;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use linux::cgroups::{Kind, Rule};

/// The major number of all GPUs.
pub const MAJOR: u64 = 195;
/// The minor numbers of GPUs. The driver uses those below 32; 254 and 255 are control devices.
pub const MINORS: Range<u32> = 0..64;

const PREFIX: &str = "/dev/nvidia";
const CONTROL: &str = "/dev/nvidiactl";
const UNIFIED_MEMORY: &str = "/dev/nvidia-uvm";
const UNIFIED_MEMORY_TOOLS: &str = "/dev/nvidia-uvm-tools";
const MODPROBE: &str = "nvidia-modprobe";

/// The node of a GPU.
pub fn path(minor: u32) -> String {
    format!("{PREFIX}{minor}")
}

/// The minor number of the GPU whose node is at `path`.
pub fn minor(path: &str) -> Option<u32> {
    path.strip_prefix(PREFIX)?
        .parse()
        .ok()
        .filter(|minor| MINORS.contains(minor))
}

/// Full access to one character device.
pub fn rule(major: u64, minor: u32) -> Rule {
    Rule {
        kind: Kind::Char,
        major: Some(major),
        minor: Some(minor.into()),
        ..Rule::ALL
    }
}

fn is_device(path: &Path) -> bool {
    path.metadata()
        .is_ok_and(|found| found.file_type().is_char_device())
}

/// The nodes that programs need besides those of their GPUs.
pub fn control() -> impl Iterator<Item = &'static str> {
    [CONTROL, UNIFIED_MEMORY, UNIFIED_MEMORY_TOOLS]
        .into_iter()
        .filter(|path| is_device(Path::new(path)))
}

/// All character devices that match `/dev/nvidia*`.
pub fn all() -> std::io::Result<Vec<PathBuf>> {
    let mut paths = std::fs::read_dir("/dev")?
        .map(|entry| Ok(entry?.path()))
        .collect::<std::io::Result<Vec<_>>>()?;
    paths.retain(|path| path.to_string_lossy().starts_with(PREFIX) && is_device(path));
    Ok(paths)
}

/// Links `<directory>/MAJOR:MINOR` to each node, as udev does in `/dev/char` for most drivers. Existing links are kept.
///
/// Some versions of runc name devices to systemd by these links, and `systemctl daemon-reload` revokes a device without one.
pub fn link_by_number(nodes: &[PathBuf], directory: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(directory)?;
    nodes.iter().try_for_each(|node| {
        let number = node.metadata()?.rdev();
        let link = directory.join(format!("{}:{}", libc::major(number), libc::minor(number)));
        match std::os::unix::fs::symlink(node, link) {
            Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => Ok(()),
            linked => linked,
        }
    })
}

/// Finds a program in the agent's `PATH`, or else in the system's directories.
pub fn find_program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories =
        std::env::split_paths(&path).chain(["/usr/bin", "/usr/sbin", "/sbin"].map(PathBuf::from));
    let is_program = |path: &PathBuf| {
        path.metadata()
            .is_ok_and(|found| found.is_file() && found.permissions().mode() & 0o111 != 0)
    };
    directories
        .filter(|directory| directory.is_absolute())
        .map(|directory| directory.join(name))
        .find(is_program)
}

/// Checks that the control devices exist or can be created. Changes nothing.
pub fn check() -> Result<(), String> {
    if !is_device(Path::new(CONTROL)) {
        return Err(format!(
            "The device '{CONTROL}' does not exist: load the Nvidia kernel module"
        ));
    }
    modprobe().map(drop)
}

/// The program that creates the device for unified memory, if that device is missing.
fn modprobe() -> Result<Option<PathBuf>, String> {
    if is_device(Path::new(UNIFIED_MEMORY)) {
        return Ok(None);
    }
    let missing = || {
        format!(
            "The device '{UNIFIED_MEMORY}' does not exist: install {MODPROBE}, which creates it"
        )
    };
    find_program(MODPROBE).map(Some).ok_or_else(missing)
}

/// CUDA loads the module for unified memory on first use, which a container cannot do. Blocks.
pub fn load_unified_memory() -> Result<(), String> {
    check()?;
    let Some(program) = modprobe()? else {
        return Ok(());
    };
    let call = crate::host::program::call(program).args(["-u", "-c", "0"]);
    let cause = match call.inherit_output().run() {
        Ok(_) if is_device(Path::new(UNIFIED_MEMORY)) => return Ok(()),
        Ok(output) => output.status.to_string(),
        Err(error) => error.to_string(),
    };
    Err(format!(
        "'{MODPROBE} -u -c 0' did not create '{UNIFIED_MEMORY}': {cause}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_nodes_of_gpus_have_a_minor_number() {
        assert_eq!(minor(&path(12)), Some(12));
        for other in [
            CONTROL,
            UNIFIED_MEMORY,
            "/dev/nvidia",
            "/dev/nvidia255",
            "/dev/null",
        ] {
            assert_eq!(minor(other), None, "{other}");
        }
    }

    #[test]
    fn a_node_is_linked_by_its_numbers_at_every_start() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path().join("directory");
        for _ in 0..2 {
            link_by_number(&["/dev/null".into()], &directory).unwrap();
        }
        assert_eq!(
            directory.join("1:3").read_link().unwrap(),
            Path::new("/dev/null")
        );
    }
}
