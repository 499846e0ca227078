//! Reads what a Docker image has at one path, from the start of the tar archive that Docker sends.

use std::path::Path;
use std::sync::Arc;

use super::unstarted::{self, Unstarted};
use super::{Settings, image_volumes::Declared};
use crate::error::Error;

const BLOCK: usize = 512;
const DIRECTORY: u8 = b'5';
/// A header with further attributes of the next entry, such as a large user ID.
const PAX: u8 = b'x';

/// What Docker would copy into an anonymous volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content {
    Missing,
    Empty {
        uid: u32,
        gid: u32,
        mode: u32,
    },
    /// Directories count too, because a program can depend on them.
    Files,
}

/// `path` must have no symbolic links.
pub async fn read(
    settings: &Arc<Settings>,
    declared: &Declared,
    path: &Path,
) -> Result<Content, Error> {
    let look = |container: Arc<Unstarted>| async move {
        let (head, archive) = container.archive("GET", path).await?;
        let status = head.lines().next().unwrap_or_default();
        match status.split(' ').nth(1) {
            Some("200") => parse(&archive).ok_or(Error::program("Docker's archive is incomplete")),
            Some("404") => container.check_shown().await.map(|()| Content::Missing),
            _ => Err(Error::program(format!("Docker responds with '{status}'"))),
        }
    };
    let probe = unstarted::look_into(settings, &declared.image, &declared.paths, look);
    settings.links.content(&declared.image, path, probe).await
}

/// The first entry is that of the path itself. `None` if the archive is cut short or malformed.
fn parse(archive: &[u8]) -> Option<Content> {
    let (mut header, mut rest) = archive.split_at_checked(BLOCK)?;
    let mut records = &[][..];
    if header[156] == PAX {
        let size = octal(&header[124..136])? as usize;
        records = rest.get(..size)?;
        (header, rest) = rest
            .get(size.next_multiple_of(BLOCK)..)?
            .split_at_checked(BLOCK)?;
    }

    // A block of zeros ends an archive.
    if header[156] != DIRECTORY || rest.get(..BLOCK)?.iter().any(|byte| *byte != 0) {
        return Some(Content::Files);
    }

    let records = String::from_utf8_lossy(records);
    let record = |key: &str| {
        let mut lines = records.lines();
        lines.find_map(|line| line.split_once(' ')?.1.strip_prefix(key)?.parse().ok())
    };
    Some(Content::Empty {
        uid: record("uid=").or_else(|| octal(&header[108..116]))?,
        gid: record("gid=").or_else(|| octal(&header[116..124]))?,
        mode: octal(&header[100..108])? & 0o7777,
    })
}

fn octal(field: &[u8]) -> Option<u32> {
    let digits = str::from_utf8(field).ok()?.trim_matches(['\0', ' ']);
    u32::from_str_radix(digits, 8).ok()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::process::Command;

    use super::*;

    fn archive(directory: &Path, format: &str, uid: u32) -> Vec<u8> {
        let mut tar = Command::new("tar");
        tar.args([
            "-cf",
            "-",
            "--numeric-owner",
            "--group=70",
            "--format",
            format,
        ]);
        tar.arg(format!("--owner={uid}")).arg("-C").arg(directory);
        tar.arg(".").output().unwrap().stdout
    }

    #[test]
    fn only_a_whole_archive_of_one_directory_counts_as_empty() {
        let directory = tempfile::tempdir().unwrap();
        let (path, gid, mode) = (directory.path(), 70, 0o3770);
        std::fs::set_permissions(path, PermissionsExt::from_mode(mode)).unwrap();

        for (format, uid) in [("ustar", 999), ("pax", 999), ("pax", 1_000_680_000)] {
            let found = parse(&archive(path, format, uid));
            assert_eq!(found, Some(Content::Empty { uid, gid, mode }), "{format}");
        }
        let whole = archive(path, "ustar", 0);
        assert!((0..2 * BLOCK).all(|length| parse(&whole[..length]).is_none()));

        std::fs::create_dir(path.join("below")).unwrap();
        assert_eq!(parse(&archive(path, "pax", 0)), Some(Content::Files));
    }
}
