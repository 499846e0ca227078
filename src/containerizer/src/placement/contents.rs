//! Looks whether a volume has data. This blocks, and can hang with the volume's disk.

use std::fs;
use std::io;
use std::path::Path;

/// `mkfs` makes it at the root of a MOUNT disk.
const LOST_AND_FOUND: &str = "lost+found";
/// A larger tree counts as data, so that a look is short.
const MAX_DIRECTORIES: usize = 1000;

/// Whether there is anything but directories in `volume`. Directories alone are no data, because
/// the agent makes them for PARENT volumes and as mount points.
pub fn has_files(volume: &Path) -> io::Result<bool> {
    let mut unread = vec![volume.to_owned()];
    let mut seen = 0;
    while let Some(directory) = unread.pop() {
        for entry in fs::read_dir(&directory)? {
            let entry = entry?;
            if directory == volume && entry.file_name() == LOST_AND_FOUND {
                continue;
            }

            seen += 1;
            if !entry.file_type()?.is_dir() || seen > MAX_DIRECTORIES {
                return Ok(true);
            }
            unread.push(entry.path());
        }
    }
    Ok(false)
}
