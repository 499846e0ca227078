//! Files and directories that operators may see, under virtual paths.
//!
//! A program attaches a file or directory at a virtual path; `/files/browse`, `/files/read` and
//! `/files/download` then show what is below it, and nothing outside of it. Whoever attaches may say who is
//! allowed to look.
//!
//! Upstream: `src/files/files.cpp`.

mod access;
mod detour;
mod endpoints;
mod info;
mod listed_names;

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsStr;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, PoisonError, RwLock};

use bytes::Bytes;
use guards::Held;
use nix::errno::Errno;
use nix::libc;

use crate::Node;
use crate::http::authentication::{AuthorizationFuture, Principal};

pub use detour::{Detour, Location};
pub use info::FileInfo;

/// Decides whether a principal may see what is attached.
pub type Authorized = Arc<dyn Fn(Option<Arc<Principal>>) -> AuthorizationFuture + Send + Sync>;

/// Why a path was not attached; the texts are upstream's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AttachError {
    #[error("Failed to get realpath of '{0}': {1}")]
    Realpath(String, String),
    #[error("Failed to access '{0}': {1}")]
    Access(String, String),
}

/// Why nothing is shown; the texts are those that clients see.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FilesError {
    /// 400.
    #[error("{0}")]
    Invalid(String),
    /// 404.
    #[error("")]
    NotFound,
    /// 403.
    #[error("")]
    Unauthorized,
    /// 500.
    #[error("{0}")]
    Unknown(String),
}

/// A part of a file, and the size of the whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Readable {
    pub size: u64,
    pub data: Bytes,
}

/// Pages that one read returns at most.
const MAX_PAGES: u64 = 16;
/// The most bytes of a read whose data is not escaped.
const MAX_RAW_READ: u64 = 1 << 20;

/// The attached paths of a program. Clones are the same.
#[derive(Clone, Default)]
pub struct Files {
    attached: Arc<RwLock<HashMap<Vec<u8>, Attached>>>,
    fallback: Arc<OnceLock<Box<Fallback>>>,
    detours: Arc<OnceLock<Box<detour::FindDetour>>>,
    access: Arc<access::Access>,
}

type Fallback = dyn Fn(&str) -> Option<(PathBuf, Option<Authorized>)> + Send + Sync;

#[derive(Clone)]
struct Attached {
    path: PathBuf,
    authorized: Option<Authorized>,
}

impl Files {
    pub fn new() -> Files {
        Files::default()
    }

    /// Serves this as the process `files`.
    pub fn install(&self, node: &Node, realm: Option<&str>) {
        endpoints::install(self, node, realm);
    }

    /// Shows `path` under `virtual_path`, instead of anything that was there.
    pub fn attach(
        &self,
        path: impl AsRef<Path>,
        virtual_path: &str,
        authorized: Option<Authorized>,
    ) -> Result<(), AttachError> {
        let path = path.as_ref();
        let shown = || path.display().to_string();
        let real = path.canonicalize().map_err(|error| AttachError::Realpath(shown(), text(&error)))?;
        nix::unistd::access(&real, nix::unistd::AccessFlags::R_OK).map_err(|error| {
            let denied = error == Errno::EACCES;
            AttachError::Access(shown(), if denied { "Access denied".into() } else { error.desc().into() })
        })?;
        let attached = Attached { path: real, authorized };
        self.attached.write().unwrap_or_else(PoisonError::into_inner).insert(normalized(virtual_path.as_bytes()), attached);
        Ok(())
    }

    /// `find` gives the real path and the readers for a virtual path that is not attached. It must not block. Only the first call
    /// has an effect.
    pub fn set_fallback(&self, find: impl Fn(&str) -> Option<(PathBuf, Option<Authorized>)> + Send + Sync + 'static) {
        self.fallback.get_or_init(|| Box::new(find));
    }

    /// `find` is asked about each request below an attached path. It must not block. Only the first call has an effect.
    pub fn set_detours(&self, find: impl Fn(&Location) -> Option<Detour> + Send + Sync + 'static) {
        self.detours.get_or_init(|| Box::new(find));
    }

    fn find(&self, virtual_path: &[u8]) -> Option<Attached> {
        let attached = self.attached.read().unwrap_or_else(PoisonError::into_inner).get(virtual_path).cloned();
        attached.or_else(|| self.fallback.get()?(str::from_utf8(virtual_path).ok()?).map(|(path, authorized)| Attached { path, authorized }))
    }

    /// Shows nothing under `virtual_path` any more.
    pub fn detach(&self, virtual_path: &str) {
        self.attached.write().unwrap_or_else(PoisonError::into_inner).remove(&normalized(virtual_path.as_bytes()));
    }

    /// What is attached: virtual path and real path.
    pub fn attached(&self) -> BTreeMap<String, PathBuf> {
        let attached = self.attached.read().unwrap_or_else(PoisonError::into_inner);
        attached.iter().map(|(path, attached)| (String::from_utf8_lossy(path).into_owned(), attached.path.clone())).collect()
    }

    /// The entries of a directory, sorted by path; none for a file.
    pub async fn browse(
        &self,
        path: impl AsRef<[u8]>,
        principal: Option<Arc<Principal>>,
    ) -> Result<Vec<FileInfo>, FilesError> {
        let path = path.as_ref();
        let shown = String::from_utf8_lossy(path.strip_prefix(b"file://").unwrap_or(path)).into_owned();
        let path = self.admit(path, principal).await?;
        self.with_file(&path, move |root, directory| Ok(info::list(root, directory, &shown))).await
    }

    /// Up to `length` bytes from `offset` on, and never more than 16 pages. Nothing beyond the end.
    pub async fn read(
        &self,
        offset: u64,
        length: Option<u64>,
        path: impl AsRef<[u8]>,
        principal: Option<Arc<Principal>>,
    ) -> Result<Readable, FilesError> {
        self.read_at_most(MAX_PAGES * page_size(), offset, length, path.as_ref(), principal).await
    }

    async fn read_at_most(
        &self,
        limit: u64,
        offset: u64,
        length: Option<u64>,
        path: &[u8],
        principal: Option<Arc<Principal>>,
    ) -> Result<Readable, FilesError> {
        let path = self.admit(path, principal).await?;
        let length = length.map_or(limit, |length| length.min(limit));
        self.with_file(&path, move |_, found| read(found, offset, length)).await
    }

    /// A file that may be downloaded, and its real path.
    pub async fn download(&self, path: &[u8], principal: Option<Arc<Principal>>) -> Result<(std::fs::File, PathBuf), FilesError> {
        let path = self.admit(path, principal).await?;
        self.with_file(&path, |_, found| {
            if found.path().is_dir() {
                return Err(FilesError::Invalid("Cannot download a directory.\n".into()));
            }
            found.read().and_then(|file| Ok((file, found.location()?))).map_err(|_| FilesError::NotFound)
        })
        .await
    }

    /// The normalized path, if the principal may see what is attached there or nearest above it.
    async fn admit(&self, path: &[u8], principal: Option<Arc<Principal>>) -> Result<Vec<u8>, FilesError> {
        let path = normalized(path);
        let authorized = prefixes(&path).find_map(|(prefix, _)| self.find(prefix)?.authorized);
        match authorized {
            Some(authorized) if !authorized(principal).await => Err(FilesError::Unauthorized),
            Some(_) | None => Ok(path),
        }
    }

    /// Runs `work` with what is attached, and with what in it a normalized virtual path means: the longest attached prefix counts.
    async fn with_file<T: Send + 'static>(
        &self,
        path: &[u8],
        work: impl FnOnce(&Path, &Held) -> Result<T, FilesError> + Send + 'static,
    ) -> Result<T, FilesError> {
        let found = prefixes(path).find_map(|(prefix, rest)| Some((self.find(prefix)?.path, PathBuf::from(OsStr::from_bytes(rest)))));
        let (root, rest) = found.ok_or(FilesError::NotFound)?;
        let wanted = Location { root, rest };
        let detour = self.detours.get().and_then(|find| find(&wanted));
        let key = match &detour {
            Some(detour) => detour.key.clone(),
            // Other persistent volumes are entries of the sandbox itself.
            None => wanted.root.join(wanted.rest.iter().next().unwrap_or_default()),
        };

        let access = move || {
            let Location { root, rest } = detour.and_then(|detour| (detour.locate)()).unwrap_or(wanted);
            work(&root, &resolve(&root, &rest)?)
        };
        let done = self.access.run(key, access).await;
        done.unwrap_or_else(|| Err(FilesError::Unknown("Internal failure.\n".into())))
    }
}

fn resolve(root: &Path, rest: &Path) -> Result<Held, FilesError> {
    let wanted = root.join(rest);
    let found = Held::trusted(root).and_then(|root| if rest.as_os_str().is_empty() { Ok(root) } else { follow(&root, rest) });
    found.map_err(|error| match error.raw_os_error() {
        Some(libc::ENOENT | libc::ENOTDIR) => FilesError::NotFound,
        _ if guards::is_refusal(&error) => FilesError::Invalid(format!("'{}' is inaccessible.\n", wanted.display())),
        _ => FilesError::Invalid(format!("Failed to determine canonical path of '{}': {}.\n", wanted.display(), text(&error))),
    })
}

/// A file with exactly this path comes before one that is only listed under it.
fn follow(root: &Held, path: &Path) -> io::Result<Held> {
    root.follow(path).or_else(|error| {
        let may_be_listed = error.kind() == io::ErrorKind::NotFound;
        let real = may_be_listed.then(|| listed_names::real_path(root, path)).flatten();
        root.follow(real.ok_or(error)?)
    })
}

fn read(found: &Held, offset: u64, length: u64) -> Result<Readable, FilesError> {
    if found.path().is_dir() {
        return Err(FilesError::Invalid("Cannot read a directory.\n".into()));
    }
    let failed = |what: &str, error: io::Error| {
        let error = format!("Failed to {what} file at '{}': {}", found.location().unwrap_or_default().display(), text(&error));
        tracing::warn!("{error}");
        FilesError::Unknown(format!("{error}.\n"))
    };
    let mut file = found.read().map_err(|error| failed("open", error))?;
    let size = file.seek(SeekFrom::End(0)).map_err(|error| failed("open", error))?;
    let length = length.min(size.saturating_sub(offset));
    if length == 0 {
        return Ok(Readable { size, data: Bytes::new() });
    }
    file.seek(SeekFrom::Start(offset)).map_err(|error| failed("seek", error))?;
    let mut data = Vec::with_capacity(length.try_into().unwrap_or_default());
    file.take(length).read_to_end(&mut data).map_err(|error| failed("read", error))?;
    Ok(Readable { size, data: data.into() })
}

fn page_size() -> u64 {
    let size = nix::unistd::sysconf(nix::unistd::SysconfVar::PAGE_SIZE).ok().flatten();
    size.and_then(|size| u64::try_from(size).ok()).unwrap_or(4096)
}

/// A path without `file://`, doubled and trailing slashes: the same for authorizing and for resolving.
fn normalized(path: &[u8]) -> Vec<u8> {
    let path = path.strip_prefix(b"file://").unwrap_or(path);
    let mut out = Vec::with_capacity(path.len());
    for segment in path.split(|byte| *byte == b'/').filter(|segment| !segment.is_empty()) {
        if !out.is_empty() || path.starts_with(b"/") {
            out.push(b'/');
        }
        out.extend_from_slice(segment);
    }
    out
}

/// A normalized path and its parents, longest first, each with what follows it.
fn prefixes(path: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let mut end = Some(path.len());
    std::iter::from_fn(move || {
        let prefix = path.get(..end?)?;
        let rest = path.get(end? + 1..).unwrap_or_default();
        end = prefix.iter().rposition(|byte| *byte == b'/');
        Some((prefix, rest))
    })
}

/// An error as the system words it.
fn text(error: &io::Error) -> String {
    match error.raw_os_error() {
        Some(code) => Errno::from_raw(code).desc().to_owned(),
        None => error.to_string(),
    }
}

#[cfg(test)]
mod tests;
