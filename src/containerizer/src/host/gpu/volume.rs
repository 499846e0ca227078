//! A copy of the driver's programs and libraries, which must match the host's kernel module and so cannot be in images.
//!
//! The copy is in `<runtime_dir>/isolators/gpu/nvidia_<version>`, as `bin`, `lib` (32-bit) and `lib64`. Running containers
//! have it mounted, so files are only ever added.

use std::fs::{File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use nix::mount::{MsFlags, mount};
use nix::sys::statvfs::{FsFlags, statvfs};

use super::nodes::find_program;

/// Where containers see the copy.
pub const MOUNT_POINT: &str = "/usr/local/nvidia";

const PROGRAMS: [&str; 5] = [
    "nvidia-cuda-mps-control",
    "nvidia-cuda-mps-server",
    "nvidia-debugdump",
    "nvidia-persistenced",
    "nvidia-smi",
];
/// Libraries that belong to the driver even if their file names lack its version.
const LIBRARY_PREFIXES: [&str; 3] = ["libcuda.so", "libnvcuvid.so", "libnvidia-"];

/// The copy for one version of the driver.
#[derive(Debug)]
pub struct DriverVolume {
    directory: PathBuf,
    version: String,
    complete: Mutex<bool>,
}

impl DriverVolume {
    pub fn new(runtime_dir: &Path, version: String) -> DriverVolume {
        let directory = runtime_dir.join(format!("isolators/gpu/nvidia_{version}"));
        DriverVolume {
            directory,
            version,
            complete: Mutex::new(false),
        }
    }

    /// The driver's version, such as `580.65.06`.
    pub fn version(&self) -> &str {
        &self.version
    }

    /// The directory on the host. Makes the copy unless an earlier call did. Blocks.
    pub fn path(&self) -> Result<&Path, String> {
        let mut complete = self.complete.lock().unwrap_or_else(PoisonError::into_inner);
        if !*complete {
            self.fill().map_err(|error| {
                format!(
                    "Failed to copy the Nvidia driver's files to '{}': {}",
                    self.directory.display(),
                    stout::strerror(&error)
                )
            })?;
            *complete = true;
        }
        Ok(&self.directory)
    }

    fn fill(&self) -> io::Result<()> {
        create_directory(&self.directory)?;
        // Bind mounts inherit `noexec`, which many distributions set on /run.
        if statvfs(&self.directory)?
            .flags()
            .contains(FsFlags::ST_NOEXEC)
        {
            let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
            mount(
                Some("tmpfs"),
                &self.directory,
                Some("tmpfs"),
                flags,
                Some("mode=755"),
            )?;
        }
        for name in ["bin", "lib", "lib64"] {
            create_directory(&self.directory.join(name))?;
        }
        for name in PROGRAMS {
            if let Some(program) = find_program(name) {
                copy(&program, &self.directory.join("bin").join(name))?;
            }
        }
        for (name, path) in libraries(&loader_cache()?) {
            // The cache can list files that were removed.
            if let Ok(file) = path.canonicalize() {
                self.add_library(name, &file)?;
            }
        }
        Ok(())
    }

    /// Adds `file` under `name` if it belongs to the driver. The first file for a name wins, as it does in the loader.
    fn add_library(&self, name: &str, file: &Path) -> io::Result<()> {
        let file_name = file.file_name().unwrap_or_default().to_string_lossy();
        if !belongs_to_driver(&file_name, &self.version) {
            return Ok(());
        }
        let directory = self
            .directory
            .join(if is_32_bit(file)? { "lib" } else { "lib64" });
        copy(file, &directory.join(&*file_name))?;
        // Indirect rendering looks for the GLX library under a second name.
        for link in [
            name.to_owned(),
            name.replace("libGLX_nvidia", "libGLX_indirect"),
        ] {
            match std::os::unix::fs::symlink(&*file_name, directory.join(link)) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                linked => linked?,
            }
        }
        Ok(())
    }
}

fn belongs_to_driver(file_name: &str, version: &str) -> bool {
    file_name
        .split_once(".so.")
        .is_some_and(|(_, suffix)| suffix == version)
        || LIBRARY_PREFIXES
            .iter()
            .any(|prefix| file_name.starts_with(prefix))
}

/// The output of `ldconfig -p`.
fn loader_cache() -> io::Result<String> {
    let program =
        find_program("ldconfig").ok_or_else(|| io::Error::other("ldconfig is not installed"))?;
    let mut command = crate::host::program::command(program);
    command.arg("-p").env("LC_ALL", "C");
    let output = crate::host::program::Call::from(command)
        .run()
        .map_err(io::Error::other)?;
    if !output.status.success() {
        return Err(io::Error::other(format!(
            "'ldconfig -p' failed: {}",
            output.stderr.trim()
        )));
    }
    Ok(output.text())
}

/// Names and paths from lines such as `libcuda.so.1 (libc6,x86-64) => /usr/lib/libcuda.so.1`.
pub fn libraries(cache: &str) -> impl Iterator<Item = (&str, &Path)> {
    cache.lines().filter_map(|line| {
        let (entry, path) = line.split_once(" => ")?;
        Some((entry.split_whitespace().next()?, Path::new(path)))
    })
}

/// Reads the class from the ELF header.
fn is_32_bit(library: &Path) -> io::Result<bool> {
    let mut header = [0; 5];
    File::open(library)?.read_exact(&mut header)?;
    Ok(header == *b"\x7fELF\x01")
}

/// Tasks of all users must be able to read it, whatever the agent's umask is.
fn create_directory(path: &Path) -> io::Result<()> {
    std::fs::create_dir_all(path)?;
    std::fs::set_permissions(path, Permissions::from_mode(0o755))
}

/// Keeps an existing target. An interrupted copy never has the target's name.
fn copy(source: &Path, target: &Path) -> io::Result<()> {
    if target.exists() {
        return Ok(());
    }
    let partial = target.with_file_name(format!(".partial-{}", std::process::id()));
    let copied = std::fs::copy(source, &partial)
        .and_then(|_| std::fs::set_permissions(&partial, Permissions::from_mode(0o755)))
        .and_then(|()| std::fs::rename(&partial, target));
    copied.inspect_err(|_| drop(std::fs::remove_file(&partial)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_libraries_of_other_vendors_are_left_out() {
        for name in [
            "libGL.so.390.48",
            "libnvoptix.so.390.48",
            "libcuda.so.410.1",
            "libnvidia-egl-wayland.so.1.0.2",
        ] {
            assert!(belongs_to_driver(name, "390.48"), "{name}");
        }
        for name in ["libGL.so.1.7.0", "libcudart.so.9.0", "libother.so.1.390.48"] {
            assert!(!belongs_to_driver(name, "390.48"), "{name}");
        }
    }

    #[test]
    fn only_the_entries_of_the_cache_are_read() {
        let cache = "1 libs found in cache `/etc/ld.so.cache'\n\tliba.so.1 (libc6,x86-64, OS ABI: Linux 2.3.99) => /my libs/liba.so.1\nCache";
        assert_eq!(
            Vec::from_iter(libraries(cache)),
            [("liba.so.1", Path::new("/my libs/liba.so.1"))]
        );
    }
}
