//! Derives the ID of an archive's layer from its content. All functions block.
//!
//! Builders name their files freely, and images share the layers of the store. An ID that came
//! from a file's name could give one image the files of another.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use crate::remote::digest::{self, Hasher};
use crate::unpack::decompress::Compression;
use crate::unpack::install::Metadata;

/// The first bytes of xz and bzip2. `tar` decompresses those, and fails on a wrong checksum.
const LEFT_TO_TAR: [&[u8]; 2] = [b"\xfd7zXZ\0", b"BZh"];

/// A layer as the archive's index lists it.
#[derive(Clone, Default)]
pub struct SavedLayer {
    /// Of its file, for [`super::contents::Contents::find`].
    pub path: String,
    /// The digest that the image's configuration states for the uncompressed file.
    pub diff_id: Option<String>,
    /// Only in the oldest format, which has no separate configuration.
    pub metadata: Metadata,
}

impl SavedLayer {
    /// The digest of `file`. Fails if the archive shows that the file is damaged.
    pub fn id(&self, file: &Path) -> Result<String, String> {
        let named = named_digest(&self.path);
        let hasher = named.as_deref().map_or(Ok(Hasher::sha256()), Hasher::new)?;
        let found = hasher.read(file).map_err(|error| self.unreadable(&error))?;

        if !self.metadata.is_empty() {
            return Ok(self.id_with_metadata(&found));
        }
        if [&named, &self.diff_id].contains(&&Some(found.clone())) {
            return Ok(found);
        }

        // As for `docker load`, the configuration overrides a name that only resembles a digest.
        let (expected, actual) = match (&self.diff_id, named) {
            (Some(diff_id), _) => match self.uncompressed_digest(file, diff_id)? {
                Some(actual) if actual == *diff_id => return Ok(found),
                Some(actual) => (diff_id.clone(), actual),
                None => match blob_digest(&self.path) {
                    Some(named) => (named, found),
                    None => return Ok(found),
                },
            },
            (None, Some(named)) => (named, found),
            (None, None) => return Ok(found),
        };
        Err(format!(
            "Layer '{}' is damaged: the archive states '{expected}', but the file has another \
             digest: {actual}",
            self.path
        ))
    }

    /// The store keeps the metadata in the layer's directory, so the ID covers it too. It has no
    /// algorithm's name, which tells the store that the layer describes itself.
    fn id_with_metadata(&self, file_digest: &str) -> String {
        let mut parts = file_digest.to_owned();
        for (name, content) in &self.metadata {
            parts += &format!("\n{name} {}", digest::of(content));
        }
        digest::of(parts.as_bytes())
    }

    /// With the algorithm of `like`. `None` if only `tar` can decompress the file.
    fn uncompressed_digest(&self, file: &Path, like: &str) -> Result<Option<String>, String> {
        let failed = |error| self.unreadable(&error);
        let open = || File::open(file).map_err(failed);
        let mut start = Vec::new();
        open()?.take(8).read_to_end(&mut start).map_err(failed)?;

        let compression = match Compression::of(file) {
            None if LEFT_TO_TAR.iter().any(|magic| start.starts_with(magic)) => return Ok(None),
            found => found.unwrap_or(Compression::None),
        };
        let mut hasher = Hasher::new(like)?;
        compression.decode(open()?, &mut hasher).map_err(failed)?;
        Ok(Some(hasher.finish()))
    }

    fn unreadable(&self, error: &std::io::Error) -> String {
        format!(
            "Failed to read layer '{}': {}",
            self.path,
            stout::strerror(error)
        )
    }
}

/// The digest of a file in `blobs`, where the name is no mere suggestion.
pub fn blob_digest(path: &str) -> Option<String> {
    named_digest(path).filter(|_| path.starts_with("blobs/"))
}

/// The digest that a file's name suggests, as in `blobs/sha256/HEX` or `HEX.tar.gz`.
fn named_digest(path: &str) -> Option<String> {
    let name = path.rsplit(['/', ':']).next()?.split('.').next()?;
    let algorithm = match name.len() {
        64 => "sha256",
        128 => "sha512",
        _ => return None,
    };
    let is_hex = name.bytes().all(|letter| letter.is_ascii_hexdigit());
    is_hex.then(|| format!("{algorithm}:{name}"))
}
