//! Room that is set aside on a file system, for the writes that must succeed when others have filled it.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use nix::fcntl::{FallocateFlags, fallocate};
use nix::sys::statvfs::fstatvfs;

/// What is given back at a time: little, since whoever filled the disk may take it.
const SLICE: u64 = 16 * 1024;

/// No reserve is more than this part of its file system.
const PART: u64 = 16;

/// A file without a name: nobody can remove it, and it goes with the process, which leaves room for the next start.
pub struct Reserve {
    directory: PathBuf,
    /// `None` on file systems that cannot set room aside.
    room: Option<Mutex<Room>>,
}

struct Room {
    file: File,
    wanted: u64,
    held: u64,
    in_use: bool,
}

/// Before Linux 3.11, and on file systems without `O_TMPFILE`, the file has a name for a moment.
fn unnamed_file(directory: &Path) -> std::io::Result<File> {
    use nix::libc::{EISDIR, EOPNOTSUPP, O_TMPFILE};
    let mut options = OpenOptions::new();
    options.write(true).mode(0o600);
    match options.clone().custom_flags(O_TMPFILE).open(directory) {
        Err(error) if matches!(error.raw_os_error(), Some(EISDIR | EOPNOTSUPP)) => {
            let path = directory.join(format!(".reserve-{}", std::process::id()));
            let file = options.create_new(true).open(&path)?;
            std::fs::remove_file(path).map(|()| file)
        }
        opened => opened,
    }
}

impl Room {
    fn open(directory: &Path, most: u64) -> std::io::Result<Self> {
        let file = unnamed_file(directory)?;
        let disk = fstatvfs(&file)?;
        let wanted = most.min(disk.blocks() * disk.fragment_size() / PART);
        let mut room = Self {
            file,
            wanted,
            held: 0,
            in_use: false,
        };
        room.grow_to(wanted.min(room.free() / 2))?;
        Ok(room)
    }

    fn free(&self) -> u64 {
        fstatvfs(&self.file).map_or(0, |disk| disk.blocks_available() * disk.fragment_size())
    }

    fn grow_to(&mut self, size: u64) -> nix::Result<()> {
        if size > self.held {
            fallocate(&self.file, FallocateFlags::empty(), 0, size.cast_signed())?;
            self.held = size;
        }
        Ok(())
    }
}

impl Reserve {
    /// Sets up to `most` bytes aside where `directory` is.
    pub fn new(directory: &Path, most: u64) -> Self {
        let room = Room::open(directory, most).inspect_err(|error| {
            tracing::info!(
                "No room is set aside for a full disk in '{}': {error}",
                directory.display()
            );
        });
        Self {
            directory: directory.to_owned(),
            room: room.ok().map(Mutex::new),
        }
    }

    /// Gives some back, after a write found the disk full; false if nothing is left.
    pub fn draw(&self) -> bool {
        let Some(room) = &self.room else { return false };
        let mut room = room.lock().unwrap_or_else(PoisonError::into_inner);
        let rest = room.held.saturating_sub(SLICE);
        if room.held == 0 || room.file.set_len(rest).is_err() {
            return false;
        }
        if !room.in_use {
            let (directory, held) = (self.directory.display(), room.held / 1024);
            tracing::error!(
                "No space left on device for '{directory}': writing into a reserve of {held}KB; make room there"
            );
        }
        (room.held, room.in_use) = (rest, true);
        true
    }

    /// Takes back what was drawn, if that leaves room for others; false while the disk is too full for that.
    pub fn refill(&self) -> bool {
        let Some(room) = &self.room else { return true };
        let mut room = room.lock().unwrap_or_else(PoisonError::into_inner);
        let (wanted, missing) = (room.wanted, room.wanted - room.held);
        if missing > 0
            && room.free() > missing + SLICE
            && room.grow_to(wanted).is_ok()
            && room.in_use
        {
            room.in_use = false;
            tracing::info!("There is room again for '{}'", self.directory.display());
        }
        !room.in_use
    }
}
