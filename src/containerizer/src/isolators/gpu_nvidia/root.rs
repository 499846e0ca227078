//! Reads a container's root file system, and prepares it for the driver's files.
//!
//! No process of the container runs yet, so a resolved path stays free of links.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use guards::Held;
use linux::{mounts, overlay};
use nix::sys::statvfs::{FsFlags, statvfs};
use proto::mesos::slave::ContainerMountInfo;

use crate::host::gpu::compatibility::Order;
use crate::host::gpu::contents::{Contents, Files};
use crate::host::gpu::loader_cache;
use crate::host::gpu::supply::Supply;
use crate::host::gpu::volume::DriverFiles;
use crate::isolators::rootfs::{bind, within};

/// Keeps the image's libraries for forward compatibility first if the task runs `ldconfig`.
const LOADER_SETTING: &str = "/etc/ld.so.conf.d/00-cuda-compat.conf";
/// Of that directory, which has about a dozen.
const MOST_LIBRARIES: usize = 100;

/// The root file system's path on the host.
pub struct Root<'a>(pub &'a Path);

fn relative(path: &Path) -> &Path {
    path.strip_prefix("/").unwrap_or(path)
}

impl Files for Root<'_> {
    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        let real = within(self.0, path).map_err(io::Error::other)?;
        Ok(Path::new("/").join(real.strip_prefix(self.0).map_err(io::Error::other)?))
    }

    fn read(&self, path: &Path, limit: u64) -> io::Result<Option<Vec<u8>>> {
        let file = match Held::trusted(self.0)?.find(relative(path)) {
            Ok(found) if found.metadata()?.is_file() => found.read()?,
            Err(error) if !is_absence(&error) => return Err(error),
            _ => return Ok(None),
        };

        let mut start = Vec::new();
        file.take(limit).read_to_end(&mut start)?;
        Ok(Some(start))
    }
}

fn is_absence(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

/// Never writes through the old file, which the image's store may share.
fn replace(root: &Held, path: &Path, content: &[u8]) -> io::Result<()> {
    root.make_directories(path.parent().unwrap_or(path))?;
    match root.remove(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => root.create(path, 0o644)?.write_all(content),
    }
}

impl Root<'_> {
    /// The loader's files with the driver in them, by real path. `ldconfig -p` then lists the
    /// driver, which is how Triton and Python's `find_library` look for it.
    fn loader_files(
        &self,
        supply: &Supply,
        contents: &Contents,
        driver: &DriverFiles,
    ) -> io::Result<Vec<(PathBuf, Vec<u8>)>> {
        let (mut cache, mut files) = (contents.cache.clone(), Vec::new());
        for directory in &contents.library_directories {
            for name in driver.libraries.keys() {
                let path = directory.join(name);
                if let Some(cache) = cache.as_mut().filter(|cache| cache.find(name).is_none())
                    && supply.files.contains_key(&path)
                {
                    cache.set(name, &path);
                }
            }
        }

        let compatibility = contents.compatibility.as_ref();
        if let Some(library) = compatibility.filter(|_| supply.order == Order::First) {
            let cache = cache.get_or_insert_default();
            let directory = Held::trusted(self.0)?.find(relative(&library.directory))?;
            for entry in directory.list()?.take(MOST_LIBRARIES) {
                let name = entry?.file_name();
                if let Some(name) = name.to_str().filter(|name| name.contains(".so")) {
                    cache.set(name, &library.directory.join(name));
                }
            }

            let line = format!("{}\n", library.directory.display());
            files.push((self.resolve(Path::new(LOADER_SETTING))?, line.into_bytes()));
        }

        let path = self.resolve(Path::new(loader_cache::PATH))?;
        files.extend(cache.map(|cache| (path, cache.to_bytes())));
        Ok(files)
    }

    /// Creates the mount points and the loader's files, and returns the mounts. A read-only root
    /// gets them through an overlay, whose files are in `scratch`.
    pub fn add(
        &self,
        supply: &Supply,
        contents: &Contents,
        driver: &DriverFiles,
        scratch: &Path,
    ) -> io::Result<Vec<ContainerMountInfo>> {
        let mut sources = BTreeMap::new();
        for (target, source) in &supply.files {
            sources.insert(self.resolve(target)?, source);
        }
        sources.retain(|target, _| contents.is_free(target));

        let has_files = !sources.is_empty();
        let loader_files = has_files.then(|| self.loader_files(supply, contents, driver));
        let loader_files = loader_files.transpose()?.unwrap_or_default();
        sources.extend(
            supply
                .directory
                .clone()
                .map(|path| (path, &driver.directory)),
        );

        let _umask = crate::files::umask::Scope::usual();
        let is_read_only = statvfs(self.0)?.flags().contains(FsFlags::ST_RDONLY);
        let writable = if is_read_only { scratch } else { self.0 };
        std::fs::create_dir_all(writable)?;
        let root = Held::trusted(writable)?;

        let mut added = Vec::new();
        for (target, source) in sources {
            root.make_mount_point(relative(&target), *source == driver.directory)?;
            let flags = libc::MS_RDONLY | libc::MS_REC;
            added.push(bind(source, &self.0.join(relative(&target)), flags));
        }
        for (path, content) in loader_files {
            replace(&root, relative(&path), &content)?;
        }

        if is_read_only {
            overlay::mount_read_only(scratch, self.0)?;
            mounts::follow_and_share(self.0)?;
        }
        Ok(added)
    }
}
