//! The directories of a launch that tasks and images shape. The agent has checked the paths below them, but the fetcher, a
//! running executor or an earlier mount can have put links there since.

use std::io;
use std::path::{Path, PathBuf};

use guards::Held;

/// The variable in which the agent names them, one a line. An agent of Apache Mesos names none.
pub const VARIABLE: &str = "MESOS_UNTRUSTED_DIRECTORIES";

/// Directories below which no link is followed.
pub struct Untrusted(Vec<PathBuf>);

impl Untrusted {
    /// Those that the agent has named.
    pub fn inherited() -> Untrusted {
        Untrusted(
            std::env::var(VARIABLE)
                .unwrap_or_default()
                .lines()
                .map(PathBuf::from)
                .collect(),
        )
    }

    /// A volume is mounted here.
    pub fn add(&mut self, directory: &str) {
        self.0.push(directory.into());
    }

    /// Whether a path is known to be in none of them.
    pub fn is_of_host(&self, path: &str) -> bool {
        !self.0.is_empty() && self.split(path).is_none()
    }

    /// The outermost one that a path is in, and the rest of the path.
    pub fn split<'a>(&self, path: &'a str) -> Option<(&Path, &'a Path)> {
        self.0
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
