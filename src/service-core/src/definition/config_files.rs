//! `--config-file`: small text files that travel inside the task.
//!
//! Each becomes a `data:` URI, which our fetcher writes into the sandbox. The fetcher of any other
//! agent fails the launch, so no task starts without its files.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use proto::mesos::v1::command_info::Uri;
use resources::unmounted::SANDBOX_ENTRIES;
use stout::downloads::INLINE_PREFIX;

use super::mounts::normalized;

/// The agent passes all URIs to its fetcher in one variable, which Linux limits to 128 KiB.
pub const MAX_BYTES: usize = 64 << 10;
pub const MAX_FILES: usize = 32;

/// Returns the text of a source, or why there is none.
pub type Reader<'a> = &'a dyn Fn(&str) -> Result<String, String>;

/// It is not `Debug`, so that no log has the content.
#[derive(Clone)]
pub struct ConfigFile {
    /// As the user wrote it. It is no part of the version.
    pub source: String,
    /// An absolute path in the container, or a plain name in the sandbox.
    pub path: String,
    pub content: String,
}

impl ConfigFile {
    /// The [`super::Builder`] adds the content.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let parts = text.rsplit_once(':');
        let Some((source, path)) = parts.filter(|(source, _)| !source.is_empty()) else {
            return Err("expected FILE:PATH, such as config/app.ini:/etc/app.ini");
        };
        if matches!(path, "ro" | "rw") && source.contains(':') {
            return Err("expected FILE:PATH, without a mode");
        }
        Ok(Self {
            source: source.to_owned(),
            path: parse_path(path)?,
            content: String::new(),
        })
    }

    pub fn is_in_sandbox(&self) -> bool {
        !self.path.starts_with('/')
    }

    /// Where the sandbox has the file at this position. An absolute path is mounted from there.
    pub fn sandbox_name(&self, position: usize) -> String {
        match self.is_in_sandbox() {
            true => self.path.clone(),
            false => format!(".config-file-{position}"),
        }
    }

    pub fn download(&self, position: usize) -> Uri {
        Uri {
            value: format!("{INLINE_PREFIX}{}", BASE64_STANDARD.encode(&self.content)),
            extract: Some(false),
            output_file: Some(self.sandbox_name(position)),
            ..Uri::default()
        }
    }
}

fn parse_path(text: &str) -> Result<String, &'static str> {
    if text.ends_with('/') {
        return Err("PATH must end with the file's name");
    }
    if text.starts_with('/') {
        let path = normalized(text)?;
        return (path != "/").then_some(path).ok_or("PATH must name a file");
    }

    let is_ours = [".config-file-", ".volume-"]
        .iter()
        .any(|prefix| text.starts_with(prefix));
    if is_ours || SANDBOX_ENTRIES.contains(&text) {
        return Err("the sandbox needs that name for itself");
    }
    // A name such as `.env` is common.
    match super::values::name(text.strip_prefix('.').unwrap_or(text)) {
        Ok(_) => Ok(text.to_owned()),
        Err(_) => Err("PATH must be absolute, or a plain name in the sandbox such as app.ini"),
    }
}

/// Fills in the contents after the first `known`, and gives the files one order for the version.
pub(super) fn read_all(
    files: &mut [ConfigFile],
    known: usize,
    read: Reader<'_>,
) -> Result<(), String> {
    if files.len() > MAX_FILES {
        return Err(format!("a task can have at most {MAX_FILES} files"));
    }

    let mut bytes = 0;
    for (position, file) in files.iter_mut().enumerate() {
        if position >= known {
            let text = read(&file.source).map_err(|why| format!("{}: {why}", file.source))?;
            // Otherwise a standby with another checkout would have another version.
            file.content = text.replace("\r\n", "\n");
        }
        bytes += file.content.len();
        if bytes > MAX_BYTES {
            return Err(format!("{}: {TOO_LARGE}", file.source));
        }
    }
    files.sort_by(|left, right| left.path.cmp(&right.path));
    Ok(())
}

pub const TOO_LARGE: &str =
    "the files of a task may have 64 KiB in all. Put larger ones into the image, or use 'uri'";
