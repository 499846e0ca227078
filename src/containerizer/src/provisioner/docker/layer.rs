//! Whether a layer in the store still has all its files, and its repair: cleaners of /tmp remove single old files.
//!
//! The number of entries is an extended attribute of the layer's directory, which a cleaner cannot remove by itself.

use std::ffi::CStr;
use std::io;
use std::path::{Path, PathBuf};

use guards::Held;
use linux::attributes;

use super::Backend;

fn attribute(backend: Backend) -> &'static CStr {
    match backend {
        Backend::Overlay => c"trusted.mesos.entries.overlay",
        Backend::Copy | Backend::Bind => c"trusted.mesos.entries",
    }
}

/// Reads directories only, and follows no link.
fn count(directory: PathBuf) -> io::Result<u64> {
    let (mut queue, mut entries) = (vec![directory], 0);
    while let Some(directory) = queue.pop() {
        for entry in std::fs::read_dir(directory)? {
            let entry = entry?;
            entries += 1;
            if entry.file_type()?.is_dir() {
                queue.push(entry.path());
            }
        }
    }
    Ok(entries)
}

/// Notes how many entries the layer has now. Blocks.
pub fn note_whole(layer: &Path, backend: Backend) {
    // On a file system without such attributes holes go unnoticed.
    let _ = count(layer.join(backend.layer_directory()))
        .and_then(|entries| attributes::write(layer, attribute(backend), entries));
}

/// A layer that Apache Mesos has pulled counts as whole when it is first seen. Blocks.
pub fn is_whole(layer: &Path, backend: Backend) -> bool {
    let Ok(found) = count(layer.join(backend.layer_directory())) else {
        return false;
    };
    let expected = attributes::read(layer, attribute(backend)).unwrap_or_else(|| {
        note_whole(layer, backend);
        found
    });
    // Layers that are not named by a digest describe themselves.
    let by_digest = layer
        .file_name()
        .is_some_and(|name| name.as_encoded_bytes().contains(&b':'));
    found >= expected && (by_digest || layer.join("json").exists())
}

/// Moves `name` from `staging` to `layers`. Of a layer that is there only what is missing moves: containers may be running
/// on the rest. Blocks.
pub fn fill_in(staging: &Path, layers: &Path, name: &str) -> io::Result<()> {
    let (staging, layers) = (Held::trusted(staging)?, Held::trusted(layers)?);
    let mut queue = vec![(PathBuf::new(), vec![name.into()])];
    while let Some((directory, names)) = queue.pop() {
        let (fresh, stored) = (staging.find(&directory)?, layers.find(&directory)?);
        for name in names {
            let (source, target) = (fresh.path().join(&name), stored.path().join(&name));
            // Another pull may bring the same layer at this moment.
            if target.symlink_metadata().is_err() {
                match std::fs::rename(&source, &target) {
                    Ok(()) => continue,
                    Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => {}
                    Err(error) => return Err(error),
                }
            }
            if source.symlink_metadata()?.is_dir() {
                let inside = fresh
                    .find(&name)?
                    .list()?
                    .map(|entry| Ok(entry?.file_name()));
                queue.push((directory.join(name), inside.collect::<io::Result<_>>()?));
            }
        }
    }
    Ok(())
}
