//! Flushes pulled files to disk before they get their names in the store, so that a power cut leaves none of them empty.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::host::{Access, Host};

/// Above this many entries one `syncfs` is faster than an `fsync` for each, although it also waits for other programs' data.
const MAX_SINGLE_SYNCS: usize = 128;

/// Small layers are unpacked within this time, and so cause no early flush.
const WRITE_BACK_PAUSE: Duration = Duration::from_millis(250);

fn file_system(file: &File) -> io::Result<()> {
    Ok(nix::unistd::syncfs(file)?)
}

/// Flushes repeatedly, so that the disk works while layers are unpacked and little is left for [`tree`].
pub async fn write_back(host: Arc<dyn Host>, store_dir: PathBuf) -> Result<(), String> {
    loop {
        tokio::time::sleep(WRITE_BACK_PAUSE).await;
        let flush = |path: &Path| file_system(&File::open(path)?);
        // `tree` reports write errors.
        let _ = host.access(Access::Bulk, &store_dir, flush).await?;
    }
}

/// Flushes `root` and all below it. Follows no link. Blocks.
///
/// `root` must have been `opened` before the files were written, or another flush could consume a write error.
pub fn tree(root: &Path, opened: &File) -> io::Result<()> {
    let (mut paths, mut found) = (vec![root.to_owned()], Vec::new());
    while let Some(path) = paths.pop() {
        let kind = path.symlink_metadata()?.file_type();
        if kind.is_dir() {
            for entry in std::fs::read_dir(&path)? {
                paths.push(entry?.path());
            }
        }
        if kind.is_dir() || kind.is_file() {
            found.push(path);
        }
        if found.len() > MAX_SINGLE_SYNCS {
            return file_system(opened);
        }
    }
    match found
        .iter()
        .try_for_each(|path| File::open(path)?.sync_all())
    {
        // A file that the agent's user cannot read, or a file system that cannot sync directories.
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidInput
            ) =>
        {
            file_system(opened)
        }
        result => result,
    }
}
