//! `--volume`: a directory of the agent's machine, or a persistent volume.

use std::fmt;

use resources::unmounted::SANDBOX_ENTRIES;

use super::{Definition, values};

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// An absolute path on the agent's machine.
    Host(String),
    /// A persistence ID.
    Persistent(String),
}

/// In sorted order, a directory comes before the paths below it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mount {
    /// An absolute path in the container, or a plain name in the sandbox.
    pub path: String,
    pub source: Source,
    pub is_read_only: bool,
}

impl Mount {
    pub fn parse(text: &str) -> Result<Self, String> {
        let (source, path, is_read_only) = match text.split(':').collect::<Vec<_>>()[..] {
            [source, path] | [source, path, "rw"] => (source, path, false),
            [source, path, "ro"] => (source, path, true),
            _ => return Err("expected VOLUME:PATH or /DIRECTORY:PATH[:ro]".to_owned()),
        };

        let source = parse_source(source)?;
        if is_read_only && matches!(source, Source::Persistent(_)) {
            return Err(
                "a persistent volume cannot be read-only, because the sandbox has it too".into(),
            );
        }
        Ok(Self {
            path: parse_path(path)?,
            source,
            is_read_only,
        })
    }

    pub fn persistence_id(&self) -> Option<&str> {
        match &self.source {
            Source::Persistent(id) => Some(id),
            Source::Host(_) => None,
        }
    }

    pub fn is_in_sandbox(&self) -> bool {
        !self.path.starts_with('/')
    }
}

/// The version of a service depends on this text.
impl fmt::Display for Mount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Source::Host(source) | Source::Persistent(source)) = &self.source;
        let mode = if self.is_read_only { "ro" } else { "rw" };
        write!(f, "{source}:{}:{mode}", self.path)
    }
}

fn parse_source(text: &str) -> Result<Source, String> {
    if text.starts_with('/') {
        return Ok(Source::Host(normalized(text)?));
    }
    values::name(text).map(Source::Persistent).map_err(|_| {
        "expected the name of a volume, or an absolute path on the agent. \
         Local files are not uploaded"
            .to_owned()
    })
}

fn parse_path(text: &str) -> Result<String, String> {
    if text.starts_with('/') {
        let path = normalized(text)?;
        if path == "/" {
            return Err("a volume cannot replace the root directory".to_owned());
        }
        return Ok(path);
    }

    if SANDBOX_ENTRIES.contains(&text) {
        return Err(format!("the sandbox needs the name '{text}' for itself"));
    }
    // Apache Mesos skips a persistent volume whose path has a slash.
    values::name(text).map_err(|_| {
        "expected an absolute path in the container, or a plain name such as 'data'".to_owned()
    })
}

/// Gives all spellings of a path one form, so that a repeated path is found.
pub(super) fn normalized(path: &str) -> Result<String, &'static str> {
    let names = path.split('/').filter(|name| !matches!(*name, "" | "."));
    let names: Vec<_> = names.collect();
    if names.contains(&"..") || path.contains(char::is_control) {
        return Err("a path must not have '..' or control characters");
    }
    Ok(format!("/{}", names.join("/")))
}

impl Definition {
    pub fn persistence_ids(&self) -> impl Iterator<Item = &str> {
        self.volume.iter().filter_map(Mount::persistence_id)
    }

    /// Whether each replica belongs to one host, because its persistent volume is there.
    pub fn is_pinned(&self) -> bool {
        self.persistence_ids().next().is_some()
    }
}
