//! The directories of a launch that tasks and images shape. The agent has checked the paths below them, but the fetcher, a
//! running executor or an earlier mount can have put links there since.

use std::io;
use std::path::{Path, PathBuf};

use guards::{Guard, Held};

/// The variable in which the agent names the outermost sandbox and the root file system, one a line. An agent of Apache Mesos names none.
pub const VARIABLE: &str = "MESOS_UNTRUSTED_DIRECTORIES";

/// Directories below which only [`Untrusted::resolve`] follows links.
pub struct Untrusted {
    directories: Vec<PathBuf>,
    sandbox: Option<PathBuf>,
    rootfs: Option<PathBuf>,
    /// In the order in which they were mounted.
    volumes: Vec<Boundary>,
}

/// A sandbox or volume, which its links must not leave.
#[derive(Clone)]
struct Boundary {
    /// Its path as the agent gave it.
    named: PathBuf,
    /// Its path without links.
    resolved: PathBuf,
    /// Its paths on the host and in the container, for absolute links.
    aliases: Vec<PathBuf>,
}

impl Untrusted {
    /// Those that the agent has named.
    pub fn inherited() -> Untrusted {
        let directories: Vec<PathBuf> = std::env::var(VARIABLE)
            .unwrap_or_default()
            .lines()
            .map(PathBuf::from)
            .collect();
        Untrusted {
            sandbox: directories.first().cloned(),
            rootfs: directories.get(1).cloned(),
            directories,
            volumes: Vec::new(),
        }
    }

    /// Records a bind mount of `source` at `named`, which led to `resolved`.
    pub fn add(&mut self, source: &str, named: &str, resolved: &str) {
        // The image is mounted on itself, and the agent has resolved its links.
        if self.directories.is_empty() || self.rootfs.as_deref() == Some(Path::new(named)) {
            return;
        }
        let in_image = self
            .rootfs
            .as_ref()
            .and_then(|rootfs| Path::new(named).strip_prefix(rootfs).ok());
        let aliases = in_image
            .map(|path| Path::new("/").join(path))
            .into_iter()
            .chain([source.into()])
            .collect();
        self.directories.push(resolved.into());
        self.volumes.push(Boundary {
            named: named.into(),
            resolved: resolved.into(),
            aliases,
        });
    }

    /// The innermost volume or sandbox that a path is in.
    fn boundary(&self, path: &Path) -> Option<Boundary> {
        if let Some(volume) = self
            .volumes
            .iter()
            .rfind(|volume| path.starts_with(&volume.named))
        {
            return Some(volume.clone());
        }
        let mut sandbox = self
            .sandbox
            .clone()
            .filter(|sandbox| path.starts_with(sandbox))?;
        while let Some(id) = path
            .strip_prefix(sandbox.join("containers"))
            .ok()
            .and_then(|rest| rest.iter().next())
        {
            sandbox = sandbox.join("containers").join(id);
        }
        Some(Boundary {
            named: sandbox.clone(),
            resolved: sandbox,
            aliases: Vec::new(),
        })
    }

    /// Replaces the links in a path that stay inside their sandbox or volume, and refuses the others.
    pub fn resolve(&self, path: &str) -> io::Result<String> {
        let Some(boundary) = self.boundary(Path::new(path)) else {
            return Ok(path.to_owned());
        };
        let Some(held) = self.find(&boundary.resolved.to_string_lossy())? else {
            return Ok(path.to_owned());
        };
        let rest = Path::new(path)
            .strip_prefix(&boundary.named)
            .map_err(io::Error::other)?;
        let inside = held.resolve(rest, &boundary.aliases)?;
        let resolved: PathBuf = boundary.resolved.iter().chain(&inside).collect();
        let is_inner = |other: Boundary| {
            other.resolved != boundary.resolved && other.resolved.starts_with(&boundary.resolved)
        };
        let mut around = self
            .volumes
            .iter()
            .filter(|volume| resolved.starts_with(&volume.resolved))
            .cloned()
            .chain(self.boundary(&resolved));
        if inside != rest && around.any(is_inner) {
            let cause =
                format_args!("A symbolic link in '{path}' leads into another sandbox or volume");
            return Err(io::Error::new(
                io::ErrorKind::PermissionDenied,
                Guard::SandboxLinks.refusal(cause),
            ));
        }
        resolved
            .into_os_string()
            .into_string()
            .map_err(|_| io::Error::other("a symbolic link is not UTF-8"))
    }

    /// Whether a path is known to be in none of them.
    pub fn is_of_host(&self, path: &str) -> bool {
        !self.directories.is_empty() && self.split(path).is_none()
    }

    /// The outermost one that a path is in, and the rest of the path.
    pub fn split<'a>(&self, path: &'a str) -> Option<(&Path, &'a Path)> {
        self.directories
            .iter()
            .filter_map(|base| Some((base.as_path(), Path::new(path).strip_prefix(base).ok()?)))
            .min()
    }

    /// What is at a path, if that is in one of them.
    pub fn find(&self, path: &str) -> io::Result<Option<Held>> {
        self.split(path)
            .map(|(base, rest)| Held::trusted(base)?.find(rest))
            .transpose()
    }
}
