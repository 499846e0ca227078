//! Finds out where the driver's files belong in an image. Only reads, and runs nothing of it.

use std::io;
use std::path::{Path, PathBuf};

use super::compatibility::{self, Library, Note};
use super::loader_cache::{self, LoaderCache};
use super::volume::{CUDA, DriverFiles, MOUNT_POINT};

/// Programs run without `PATH` are looked for there.
const PROGRAM_DIRECTORIES: [&str; 2] = ["/usr/bin", "/bin"];

/// The files of an image. Every path is absolute, and no link leads out of the image.
pub trait Files {
    /// The path without links. It need not exist.
    fn resolve(&self, path: &Path) -> io::Result<PathBuf>;

    /// Whether anything has that resolved path.
    fn exists(&self, path: &Path) -> io::Result<bool>;

    /// At most `limit` bytes from the start of a regular file, which has that resolved path.
    fn read(&self, path: &Path, limit: u64) -> io::Result<Option<Vec<u8>>>;
}

/// What matters about an image and a task's mounts. All paths are resolved.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contents {
    /// Where [`MOUNT_POINT`] leads.
    pub mount_point: PathBuf,
    /// Whether the image has something of its own there.
    pub has_mount_point: bool,
    /// The paths at which programs look for each of the driver's files, by its name. The loader's
    /// cache can lead to a stub, or to the library of another driver.
    pub places: Vec<(String, PathBuf)>,
    /// The loader's cache.
    pub cache: Option<LoaderCache>,
    /// Its library for forward compatibility.
    pub compatibility: Option<Library>,
    /// Where the task mounts something.
    pub mounts: Vec<PathBuf>,
}

/// Those of Debian, of Red Hat and SUSE, and of the other systems.
fn system_directories() -> [PathBuf; 3] {
    let multiarch = format!("lib/{}-linux-gnu", std::env::consts::ARCH);
    [&multiarch, "lib64", "lib"].map(|name| Path::new("/").join(name))
}

fn in_usr(path: &Path) -> PathBuf {
    Path::new("/usr").join(path.strip_prefix("/").unwrap_or(path))
}

/// The loader always searches the directory of its own C library.
fn library_directory(files: &dyn Files) -> io::Result<PathBuf> {
    let candidates = system_directories().map(|path| [in_usr(&path), path]);
    for directory in candidates.as_flattened() {
        if files.exists(&files.resolve(&directory.join("libc.so.6"))?)? {
            return Ok(directory.clone());
        }
    }
    Ok("/usr/lib".into())
}

fn cache(files: &dyn Files) -> io::Result<Option<LoaderCache>> {
    let path = files.resolve(Path::new(loader_cache::PATH))?;
    let file = files.read(&path, loader_cache::MAX_SIZE)?;
    Ok(file.and_then(|file| LoaderCache::parse(&file)))
}

fn compatibility(files: &dyn Files) -> io::Result<Option<Library>> {
    let path = files.resolve(&Path::new(compatibility::DIRECTORY).join(CUDA))?;
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let (Some(version), Some(directory)) = (name.strip_prefix("libcuda.so."), path.parent()) else {
        return Ok(None);
    };

    let start = files.read(&path, compatibility::SEARCHED_BYTES)?;
    Ok(start.map(|start| Library {
        directory: directory.to_owned(),
        version: version.to_owned(),
        note: Note::find(&start),
    }))
}

/// Each name in each directory.
fn places<'a>(
    names: impl Iterator<Item = &'a String>,
    directories: &[impl AsRef<Path>],
) -> Vec<(String, PathBuf)> {
    let paths = |name: &'a String| {
        let each = directories.iter();
        each.map(move |directory| (name.clone(), directory.as_ref().join(name)))
    };
    names.flat_map(paths).collect()
}

/// A link of the image may lead to an unrelated file, such as `/bin/true`, which must stay.
fn is_place_for(name: &str, real: &Path) -> bool {
    let found = real.file_name().unwrap_or_default().to_string_lossy();
    found == name || (name.starts_with("lib") && found.starts_with("lib"))
}

impl Contents {
    /// `mounts` are the task's paths.
    pub fn of(files: &dyn Files, driver: &DriverFiles, mounts: &[PathBuf]) -> io::Result<Contents> {
        let cache = cache(files)?;
        let cached = driver.libraries.keys().filter_map(|name| {
            let path = cache.as_ref()?.find(name)?;
            Some((name.clone(), path.to_owned()))
        });
        let libraries = places(driver.libraries.keys(), &[library_directory(files)?]);
        let programs = places(driver.programs.keys(), &PROGRAM_DIRECTORIES);

        let mut places = Vec::new();
        for (name, path) in libraries.into_iter().chain(programs).chain(cached) {
            let real = files.resolve(&path)?;
            places.extend(is_place_for(&name, &real).then_some((name, real)));
        }

        // A task may mount a library at a path that is a link in the image, so both paths count.
        let mut all_mounts = mounts.to_vec();
        for path in mounts {
            all_mounts.push(files.resolve(path)?);
        }

        let mount_point = files.resolve(Path::new(MOUNT_POINT))?;
        Ok(Contents {
            has_mount_point: files.exists(&mount_point)?,
            mount_point,
            places,
            cache,
            compatibility: compatibility(files)?,
            mounts: all_mounts,
        })
    }

    /// For an image that cannot be read: the directories of all systems, on which `/lib` may be a
    /// link to `/usr/lib`.
    pub fn assumed(driver: &DriverFiles, mounts: &[PathBuf]) -> Contents {
        let directories = system_directories().map(|path| in_usr(&path));
        let libraries = places(driver.libraries.keys(), &directories);
        let programs = places(driver.programs.keys(), &PROGRAM_DIRECTORIES[..1]);
        let mounts = mounts.iter().flat_map(|path| [path.clone(), in_usr(path)]);
        Contents {
            mount_point: MOUNT_POINT.into(),
            places: [libraries, programs].concat(),
            mounts: mounts.collect(),
            ..Contents::default()
        }
    }
}
