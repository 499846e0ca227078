//! Looks whether a volume has data. This blocks, and can hang with the volume's disk.

use std::fs;
use std::io;
use std::path::Path;

/// `mkfs` makes it at the root of a MOUNT disk.
const LOST_AND_FOUND: &str = "lost+found";
/// A larger tree counts as data, so that a look is short.
const MAX_DIRECTORIES: usize = 1000;

/// Whether there is anything but directories in `part` of `volume`. Directories alone are no data,
/// because the agent makes them for PARENT volumes and as mount points.
pub fn has_files(volume: &Path, part: &Path) -> io::Result<bool> {
    let top = volume.join(part);

    // A part can be missing from a volume, but a volume without its directory is not empty.
    if top != volume && volume.is_dir() && !top.try_exists()? {
        return Ok(false);
    }

    let mut unread = vec![top];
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
