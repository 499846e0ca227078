//! Reads a container's root file system, and prepares it for the driver's files.
//!
//! No process of the container runs yet, so a resolved path stays free of links.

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

    fn exists(&self, path: &Path) -> io::Result<bool> {
        match Held::trusted(self.0)?.find(relative(path)) {
            Err(error) if !is_absence(&error) => Err(error),
            found => Ok(found.is_ok()),
        }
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

/// Makes room for a new file. The image's store may share the old one, so nothing writes to that.
fn clear(root: &Held, path: &Path) -> io::Result<()> {
    root.make_directories(path.parent().unwrap_or(path))?;
    match root.remove(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// The path that a file of the copy has once that is mounted at `directory`.
fn mounted_path(directory: &Path, file: &Path) -> PathBuf {
    let names = Vec::from_iter(file.iter().rev().take(2));
    directory.join(PathBuf::from_iter(names.into_iter().rev()))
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
        for (name, path) in &contents.places {
            if let Some(cache) = cache.as_mut().filter(|cache| cache.find(name).is_none())
                && driver.libraries.contains_key(name)
                && supply.files.contains_key(path)
            {
                cache.set(name, path);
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

    /// Creates the links, the mount points and the loader's files, and returns the mounts. A read-only root
    /// gets them through an overlay, whose files are in `scratch`.
    pub fn add(
        &self,
        supply: &Supply,
        contents: &Contents,
        driver: &DriverFiles,
        scratch: &Path,
    ) -> io::Result<Vec<ContainerMountInfo>> {
        let has_files = !supply.files.is_empty();
        let loader_files = has_files.then(|| self.loader_files(supply, contents, driver));
        let loader_files = loader_files.transpose()?.unwrap_or_default();

        let _umask = crate::files::umask::Scope::usual();
        let is_read_only = statvfs(self.0)?.flags().contains(FsFlags::ST_RDONLY);
        let writable = if is_read_only { scratch } else { self.0 };
        std::fs::create_dir_all(writable)?;
        let root = Held::trusted(writable)?;

        let mut added = Vec::new();
        let mut mount = |source: &Path, target: &Path, is_directory| {
            let flags = libc::MS_RDONLY | libc::MS_REC;
            added.push(bind(source, &self.0.join(relative(target)), flags));
            root.make_mount_point(relative(target), is_directory)
                .map(drop)
        };
        if let Some(directory) = &supply.directory {
            mount(&driver.directory, directory, true)?;

            // A package manager can replace a link, but fails on a mount.
            for (target, source) in &supply.files {
                clear(&root, relative(target))?;
                root.link(relative(target), &mounted_path(directory, source))?;
            }
        } else {
            let mut files = supply.files.iter();
            files.try_for_each(|(target, source)| mount(source, target, false))?;
        }
        for (path, content) in loader_files {
            clear(&root, relative(&path))?;
            root.create(relative(&path), 0o644)?.write_all(&content)?;
        }

        if is_read_only {
            overlay::mount_read_only(scratch, self.0)?;
            mounts::follow_and_share(self.0)?;
        }
        Ok(added)
    }
}
