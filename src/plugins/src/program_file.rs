//! Decides whether a file is a program, without executing it, and notices when it is replaced.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::time::Duration;

use nix::unistd::{AccessFlags, access};

/// How often a program's file is compared with the one that was started.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Why a file cannot be run as a plug-in. The texts follow the file's name.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("cannot be read: {}", stout::strerror(.0))]
    Unreadable(#[from] io::Error),
    #[error("is not a regular file")]
    NotRegular,
    #[error("is a shared library (modules in C++ cannot be loaded)")]
    SharedLibrary,
    #[error("is not executable: set its execute permission")]
    NotExecutable,
    #[error("starts with a byte-order mark (BOM): save it as UTF-8 without one")]
    ByteOrderMark,
    #[error("has Windows line endings (CRLF): save it with Unix line endings")]
    CarriageReturn,
    #[error("is neither an ELF executable nor a script that starts with '#!'")]
    UnknownFormat,
}

/// Checks that `path` is an executable or a script.
pub(crate) fn check(path: &Path) -> Result<(), FileError> {
    if has_library_name(path) {
        return Err(FileError::SharedLibrary);
    }
    // Before it is opened: opening a FIFO would block.
    if !std::fs::metadata(path)?.is_file() {
        return Err(FileError::NotRegular);
    }
    let file = File::open(path)?;
    let mut head = Vec::new();
    (&file).take(256).read_to_end(&mut head)?;
    let first_line = head.split(|byte| *byte == b'\n').next().unwrap_or_default();
    match first_line {
        [0x7f, b'E', b'L', b'F', ..] => match Elf::new(&file, &head).is_program() {
            Some(true) => {}
            Some(false) => return Err(FileError::SharedLibrary),
            None => return Err(FileError::UnknownFormat),
        },
        [0xef, 0xbb, 0xbf, ..] | [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
            return Err(FileError::ByteOrderMark);
        }
        [b'#', b'!', .., b'\r'] => return Err(FileError::CarriageReturn),
        [b'#', b'!', ..] => {}
        _ => return Err(FileError::UnknownFormat),
    }
    access(path, AccessFlags::X_OK).map_err(|_| FileError::NotExecutable)
}

/// `libx.so` and `libx.so.1`, whether or not the file exists.
fn has_library_name(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.')
        .ends_with(".so")
}

struct Elf<'a> {
    file: &'a File,
    /// The size of an address in bytes.
    word: u64,
    big_endian: bool,
}

impl<'a> Elf<'a> {
    const ET_EXEC: u64 = 2;
    const ET_DYN: u64 = 3;
    const PT_DYNAMIC: u64 = 2;
    const PT_INTERP: u64 = 3;
    const DT_SONAME: u64 = 14;
    const DT_FLAGS_1: u64 = 0x6fff_fffb;
    const DF_1_PIE: u64 = 0x0800_0000;
    const MAX_DYNAMIC_ENTRIES: u64 = 4096;

    fn new(file: &'a File, head: &[u8]) -> Self {
        Self {
            file,
            word: if head.get(4) == Some(&1) { 4 } else { 8 },
            big_endian: head.get(5) == Some(&2),
        }
    }

    fn number(&self, base: u64, offset: u64, size: u64) -> Option<u64> {
        let mut buffer = [0; 8];
        let bytes = &mut buffer[..size as usize];
        self.file
            .read_exact_at(bytes, base.checked_add(offset)?)
            .ok()?;
        if self.big_endian {
            bytes.reverse();
        }
        Some(u64::from_le_bytes(buffer))
    }

    /// `None` for a damaged file. Libraries and position-independent executables have the same type. Current linkers
    /// flag the latter; with older ones they have an interpreter and no library name.
    fn is_program(&self) -> Option<bool> {
        match self.number(0, 16, 2)? {
            Self::ET_EXEC => return Some(true),
            Self::ET_DYN => {}
            _ => return None,
        }
        let word = self.word;
        let table = self.number(24, word, word)?;
        let (size, count) = (self.number(30, 3 * word, 2)?, self.number(32, 3 * word, 2)?);
        let (mut interpreter, mut dynamic) = (false, None);
        for header in (0..count).map(|index| index * size) {
            match self.number(table, header, 4)? {
                Self::PT_INTERP => interpreter = true,
                Self::PT_DYNAMIC => dynamic = Some(self.number(table, header + word, word)?),
                _ => {}
            }
        }
        let Some(dynamic) = dynamic else {
            return Some(interpreter);
        };
        let mut library_name = false;
        for entry in (0..Self::MAX_DYNAMIC_ENTRIES).map(|index| index * 2 * word) {
            match self.number(dynamic, entry, word)? {
                0 => break,
                Self::DT_SONAME => library_name = true,
                Self::DT_FLAGS_1
                    if self.number(dynamic, entry + word, word)? & Self::DF_1_PIE != 0 =>
                {
                    return Some(true);
                }
                _ => {}
            }
        }
        Some(interpreter && !library_name)
    }
}

/// Identifies one version of a file. Symbolic links are followed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Version {
    inode: u64,
    size: u64,
    modified: (i64, i64),
}

impl Version {
    pub(crate) async fn of(path: &Path) -> Option<Self> {
        let file = tokio::fs::metadata(path).await.ok()?;
        Some(Self {
            inode: file.ino(),
            size: file.size(),
            modified: (file.mtime(), file.mtime_nsec()),
        })
    }
}

/// [`check`] on a thread that may block.
pub(crate) async fn check_async(path: &Path) -> Result<(), FileError> {
    let path = path.to_owned();
    tokio::task::spawn_blocking(move || check(&path))
        .await
        .map_err(io::Error::other)?
}

/// Completes when `path` is a program other than `started`, and is no longer being written.
pub(crate) async fn replaced(path: &Path, started: Option<Version>) {
    let (mut previous, mut reported) = (started, started);
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let current = Version::of(path).await;
        if current != started && current == previous {
            match check_async(path).await {
                Ok(()) => return,
                Err(error) if reported != current => {
                    tracing::warn!(
                        "Ignoring the change of plug-in program '{}': it {error}",
                        path.display()
                    );
                    reported = current;
                }
                Err(_) => {}
            }
        }
        previous = current;
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn checked(name: &str, content: &[u8], mode: u32) -> Result<(), FileError> {
        let temporary = tempfile::tempdir().unwrap();
        let path = temporary.path().join(name);
        std::fs::write(&path, content).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
        check(&path)
    }

    /// The C library of this process. It is executable and has an interpreter.
    fn c_library() -> Vec<u8> {
        let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
        let path = maps
            .split_whitespace()
            .find(|word| word.contains("/libc.so") || word.contains("/libc-"));
        std::fs::read(path.unwrap()).unwrap()
    }

    #[test]
    fn executables_and_scripts_are_programs() {
        check(&std::env::current_exe().unwrap()).unwrap();
        check(Path::new("/bin/sh")).unwrap();
        checked("a.socket.py", b"#!/bin/sh\n", 0o755).unwrap();
    }

    #[test]
    fn a_shared_library_is_refused_under_any_name() {
        assert!(matches!(
            checked("library", &c_library(), 0o755),
            Err(FileError::SharedLibrary)
        ));
        assert!(matches!(
            check(Path::new("/nowhere/libx.so.1.2")),
            Err(FileError::SharedLibrary)
        ));
    }

    #[test]
    fn the_cause_is_named_for_a_script_that_cannot_run() {
        assert!(matches!(
            checked("bom", b"\xef\xbb\xbf#!/bin/sh\n", 0o755),
            Err(FileError::ByteOrderMark)
        ));
        assert!(matches!(
            checked("crlf", b"#!/bin/sh\r\ntrue\r\n", 0o755),
            Err(FileError::CarriageReturn)
        ));
        assert!(matches!(
            checked("mode", b"#!/bin/sh\n", 0o644),
            Err(FileError::NotExecutable)
        ));
        assert!(matches!(
            checked("text", b"print(1)\n", 0o755),
            Err(FileError::UnknownFormat)
        ));
        assert!(matches!(check(Path::new("/")), Err(FileError::NotRegular)));
    }

    #[test]
    fn a_damaged_header_causes_no_panic() {
        let head = &c_library()[..1024];
        for at in 4..128 {
            let mut damaged = head.to_vec();
            damaged[at..at + 8].fill(0xff);
            assert!(checked("damaged", &damaged, 0o644).is_err());
            assert!(checked("damaged", &head[..at], 0o644).is_err());
        }
    }
}
