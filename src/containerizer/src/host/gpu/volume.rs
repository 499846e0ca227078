//! A copy of the driver's programs and libraries, which must match the host's kernel module and so cannot be in images.
//!
//! The copy is in `<runtime_dir>/isolators/gpu/nvidia_<version>`, as `bin`, `lib` (32-bit) and `lib64`. Running containers
//! have it mounted, so files are only ever added.

use std::collections::BTreeMap;
use std::fs::{File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock, PoisonError};

use nix::mount::{MsFlags, mount};
use nix::sys::statvfs::{FsFlags, statvfs};

use super::image::LIBRARY_PATH;
use super::nodes::find_program;

/// Where containers see the copy.
pub const MOUNT_POINT: &str = "/usr/local/nvidia";

/// The library without which no program can compute on a GPU.
pub const CUDA: &str = "libcuda.so.1";

const PROGRAMS: [&str; 5] = [
    "nvidia-cuda-mps-control",
    "nvidia-cuda-mps-server",
    "nvidia-debugdump",
    "nvidia-persistenced",
    "nvidia-smi",
];
/// Libraries that belong to the driver even if their file names lack its version.
const LIBRARY_PREFIXES: [&str; 3] = ["libcuda.so", "libnvcuvid.so", "libnvidia-"];

/// Programs open these libraries without a version, although only packages for developers have that name.
const UNVERSIONED: [&str; 2] = ["libcuda.so", "libnvidia-opticalflow.so"];
/// Libraries that do not depend on the kernel module, so that an image's own are as good.
const INDEPENDENT_PREFIXES: [&str; 2] = ["libnvidia-container", "libnvidia-egl-"];

/// The copy for one version of the driver.
#[derive(Debug)]
pub struct DriverVolume {
    directory: PathBuf,
    version: String,
    /// The path by which the loader has found NVML.
    nvml: Option<PathBuf>,
    copying: Mutex<()>,
    files: OnceLock<DriverFiles>,
    /// Of the last attempt.
    error: Mutex<Option<String>>,
}

/// A finished copy.
#[derive(Debug, Clone)]
pub struct DriverFiles {
    /// Where it is on the host.
    pub directory: PathBuf,
    /// The driver's version, such as `580.65.06`.
    pub version: String,
    /// The 64-bit libraries for computing and video, by the names that programs open.
    pub libraries: BTreeMap<String, PathBuf>,
    /// The programs, by name.
    pub programs: BTreeMap<String, PathBuf>,
}

impl DriverVolume {
    pub fn new(runtime_dir: &Path, version: String, nvml: Option<PathBuf>) -> DriverVolume {
        let directory = runtime_dir.join(format!("isolators/gpu/nvidia_{version}"));
        DriverVolume {
            directory,
            version,
            nvml,
            copying: Mutex::new(()),
            files: OnceLock::new(),
            error: Mutex::new(None),
        }
    }

    /// Whether the copy is finished, and has no [`CUDA`].
    pub fn lacks_cuda(&self) -> bool {
        let files = self.files.get();
        files.is_some_and(|files| !files.libraries.contains_key(CUDA))
    }

    /// Why the last attempt has not finished the copy.
    pub fn error(&self) -> Option<String> {
        self.error
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Whether the host has no [`CUDA`] to copy. Blocks.
    pub fn would_lack_cuda(&self) -> bool {
        let candidates = self.candidates();
        candidates.is_ok_and(|all| all.iter().all(|(name, _)| name != CUDA))
    }

    /// The driver's directory, if the agent has found it by its own `LD_LIBRARY_PATH`.
    pub fn directory_in_variable(&self) -> Option<&Path> {
        let (directory, variable) = (
            self.nvml.as_ref()?.parent()?,
            std::env::var_os(LIBRARY_PATH)?,
        );
        let mut searched = std::env::split_paths(&variable);
        searched.any(|one| one == directory).then_some(directory)
    }

    /// One of the driver's programs on the host.
    pub fn program(&self, name: &str) -> Option<PathBuf> {
        let beside = || {
            Some(
                self.nvml
                    .as_ref()?
                    .parent()?
                    .with_file_name("bin")
                    .join(name),
            )
        };
        find_program(name).or_else(|| beside().filter(|path| path.is_file()))
    }

    /// Makes the copy unless an earlier call did. Blocks.
    pub fn files(&self) -> Result<&DriverFiles, String> {
        let _copying = self.copying.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(files) = self.files.get() {
            return Ok(files);
        }

        let files = self.fill().and_then(|()| self.list()).map_err(|error| {
            format!(
                "Failed to copy the Nvidia driver's files to '{}': {}",
                self.directory.display(),
                stout::strerror(&error)
            )
        });
        *self.error.lock().unwrap_or_else(PoisonError::into_inner) = files.as_ref().err().cloned();
        files.map(|files| self.files.get_or_init(|| files))
    }

    fn list(&self) -> io::Result<DriverFiles> {
        let mut libraries = entries(&self.directory.join("lib64"))?;
        let links = libraries
            .iter()
            .filter(|(name, file)| !file.ends_with(name) && is_soname(name));
        let linked: Vec<PathBuf> = links.map(|(_, file)| file.clone()).collect();
        libraries.retain(|name, file| {
            let has_other_name = file.ends_with(name) && linked.contains(file) && name != CUDA;
            is_for_computing(name) && !has_other_name
        });

        Ok(DriverFiles {
            directory: self.directory.clone(),
            version: self.version.clone(),
            libraries,
            programs: entries(&self.directory.join("bin"))?,
        })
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
            if let Some(program) = self.program(name) {
                copy(&program, &self.directory.join("bin").join(name))?;
            }
        }
        for (name, file) in self.candidates()? {
            self.add_library(&name, &file)?;
        }

        let lib64 = self.directory.join("lib64");
        for name in UNVERSIONED {
            if lib64.join(format!("{name}.1")).exists() {
                link(&format!("{name}.1"), &lib64.join(name))?;
            }
        }
        Ok(())
    }

    /// The names and real paths of the host's libraries, in the order of the agent's loader.
    fn candidates(&self) -> io::Result<Vec<(String, PathBuf)>> {
        // The cache can list files that were removed.
        let real = |(name, path): (&str, &Path)| Some((name.to_owned(), path.canonicalize().ok()?));
        let cache = loader_cache();
        let cached = cache.iter().flat_map(|cache| libraries(cache));
        let cached: Vec<(String, PathBuf)> = cached.filter_map(real).collect();

        let Some(directory) = self.nvml.as_deref().and_then(Path::parent) else {
            return cache.map(|_| cached);
        };
        // A file without a link may be left over from another version.
        let mut beside = entries(directory)?;
        beside.retain(|name, file| {
            let is_current = !file.ends_with(name) || name.ends_with(&self.version);
            name.contains(".so") && (is_current || is_soname(name))
        });

        let nvml = self.nvml.as_ref().and_then(|path| path.canonicalize().ok());
        if cached.iter().any(|(_, file)| Some(file) == nvml.as_ref()) {
            Ok(cached.into_iter().chain(beside).collect())
        } else {
            Ok(beside.into_iter().chain(cached).collect())
        }
    }

    /// Adds `file` under `name` if it belongs to the driver. The first file for a name wins, as it does in the loader.
    fn add_library(&self, name: &str, file: &Path) -> io::Result<()> {
        let file_name = file.file_name().unwrap_or_default().to_string_lossy();
        if !belongs_to_driver(&file_name, &self.version) {
            return Ok(());
        }
        let Some(directory) = directory_for(file)? else {
            return Ok(());
        };
        let directory = self.directory.join(directory);
        copy(file, &directory.join(&*file_name))?;
        // Indirect rendering looks for the GLX library under a second name.
        for name in [name, &name.replace("libGLX_nvidia", "libGLX_indirect")] {
            link(&file_name, &directory.join(name))?;
        }
        Ok(())
    }
}

/// Keeps what is at `path`.
fn link(file_name: &str, path: &Path) -> io::Result<()> {
    match std::os::unix::fs::symlink(file_name, path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        linked => linked,
    }
}

/// The real path of each file in a directory, by name.
fn entries(directory: &Path) -> io::Result<BTreeMap<String, PathBuf>> {
    let entries = std::fs::read_dir(directory)?.flatten();
    let files = entries.filter_map(|entry| {
        let name = entry.file_name().into_string().ok()?;
        let file = entry.path().canonicalize().ok()?;
        (file.is_file() && !name.starts_with('.')).then_some((name, file))
    });
    Ok(files.collect())
}

/// Whether `name` ends with one number, as the names that programs open do.
fn is_soname(name: &str) -> bool {
    let version = name.split_once(".so.").map(|(_, version)| version);
    version.is_some_and(|version| version.parse::<u32>().is_ok())
}

/// The libraries of OpenGL have names that other vendors use too.
fn is_for_computing(name: &str) -> bool {
    let has = |prefix: &&str| name.starts_with(prefix);
    ["libcuda", "libnv"].iter().any(has) && !INDEPENDENT_PREFIXES.iter().any(has)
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

/// By the class in the ELF header. `None` for a file that is no library.
fn directory_for(library: &Path) -> io::Result<Option<&'static str>> {
    let mut header = Vec::new();
    File::open(library)?.take(5).read_to_end(&mut header)?;
    Ok(match &header[..] {
        b"\x7fELF\x01" => Some("lib"),
        b"\x7fELF\x02" => Some("lib64"),
        _ => None,
    })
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
