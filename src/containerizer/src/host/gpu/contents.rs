//! Finds out where the driver's files belong in an image. Only reads, and runs nothing of it.

use std::io;
use std::path::{Path, PathBuf};

use super::compatibility::{self, Library, Note};
use super::loader_cache::{self, LoaderCache};
use super::volume::{CUDA, MOUNT_POINT};

/// Programs run without `PATH` are looked for there.
const PROGRAM_DIRECTORIES: [&str; 2] = ["/usr/bin", "/bin"];

/// The files of an image. Every path is absolute, and no link leads out of the image.
pub trait Files {
    /// The path without links. It need not exist.
    fn resolve(&self, path: &Path) -> io::Result<PathBuf>;

    /// At most `limit` bytes from the start of a regular file, which has that resolved path.
    fn read(&self, path: &Path, limit: u64) -> io::Result<Option<Vec<u8>>>;
}

/// What matters about an image and a task's mounts. All directories are real paths.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contents {
    /// Where [`MOUNT_POINT`] leads.
    pub mount_point: PathBuf,
    /// Where the loader looks without a cache and without variables.
    pub library_directories: Vec<PathBuf>,
    /// Where programs are found without the image's `PATH`.
    pub program_directories: Vec<PathBuf>,
    /// The loader's cache.
    pub cache: Option<LoaderCache>,
    /// The image's own files for names of the driver, by name, to which that cache leads.
    pub rivals: Vec<(String, PathBuf)>,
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
        let library = files.resolve(&directory.join("libc.so.6"))?;
        if files.read(&library, 1)?.is_some() {
            return files.resolve(directory);
        }
    }
    files.resolve(Path::new("/usr/lib"))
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

impl Contents {
    /// `libraries` are the names of the driver's, and `mounts` the task's paths.
    pub fn of(files: &dyn Files, libraries: &[String], mounts: &[PathBuf]) -> io::Result<Contents> {
        let cache = cache(files)?;
        let mut rivals = Vec::new();
        for name in libraries {
            if let Some(path) = cache.as_ref().and_then(|cache| cache.find(name)) {
                rivals.push((name.clone(), files.resolve(path)?));
            }
        }

        // A task may mount a library at a path that is a link in the image, so both paths count.
        let mut all_mounts = mounts.to_vec();
        for path in mounts {
            all_mounts.push(files.resolve(path)?);
        }

        let programs = PROGRAM_DIRECTORIES.map(|path| files.resolve(Path::new(path)));
        Ok(Contents {
            mount_point: files.resolve(Path::new(MOUNT_POINT))?,
            library_directories: vec![library_directory(files)?],
            program_directories: programs.into_iter().collect::<io::Result<_>>()?,
            cache,
            rivals,
            compatibility: compatibility(files)?,
            mounts: all_mounts,
        })
    }

    /// For an image that cannot be read: the directories of all systems, on which `/lib` may be a
    /// link to `/usr/lib`.
    pub fn assumed(mounts: &[PathBuf]) -> Contents {
        let mounts = mounts.iter().flat_map(|path| [path.clone(), in_usr(path)]);
        Contents {
            mount_point: MOUNT_POINT.into(),
            library_directories: system_directories().map(|path| in_usr(&path)).into(),
            program_directories: vec![PROGRAM_DIRECTORIES[0].into()],
            mounts: mounts.collect(),
            ..Contents::default()
        }
    }
}
