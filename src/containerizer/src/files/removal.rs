//! Removes the data of volumes, and nothing that is mounted inside them.

use std::io::{self, ErrorKind};
use std::path::Path;

use linux::mounts;

use crate::files::sandbox;
use crate::placement::access;

/// Removes a directory and its content. Mounts on it or below it are detached first. A missing directory is no error. Blocks.
pub fn remove_directory(path: &Path) -> io::Result<()> {
    let (parent, name) = path
        .parent()
        .zip(path.file_name())
        .ok_or(ErrorKind::InvalidInput)?;
    unless_missing(parent.canonicalize().and_then(|parent| {
        let path = parent.join(name);
        detach_all(|target| target.starts_with(&path))?;
        std::fs::remove_dir_all(path)
    }))
}

/// As [`remove_directory`], but keeps the directory and what is mounted on it. The users that a pod
/// has let write there lose that right, because the disk's next volume has the same directory.
pub fn empty_directory(path: &Path) -> io::Result<()> {
    unless_missing(path.canonicalize().and_then(|path| {
        detach_all(|target| target.starts_with(&path) && target != path)?;
        match guards::Held::trusted(&path).and_then(|held| held.forget_writers()) {
            // An agent that may not change the list has added nothing to it.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {}
            forgotten => forgotten?,
        }
        std::fs::read_dir(&path)?.try_for_each(|entry| {
            let entry = entry?;
            unless_missing(if entry.file_type()?.is_dir() {
                std::fs::remove_dir_all(entry.path())
            } else {
                std::fs::remove_file(entry.path())
            })
        })?;
        // The files are gone, so a disk that stays closed does not fail the deletion.
        let _ = guards::Held::trusted(&path).and_then(|held| access::undo_closing(&held));
        Ok(())
    }))
}

pub(crate) fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

/// The mount table decides on success: one unmount can propagate to several entries, and covered mounts cannot be reached.
fn detach_all(is_inside: impl Fn(&Path) -> bool) -> io::Result<()> {
    let detached = sandbox::detach(&is_inside);
    let table = mounts::table().map_err(io::Error::other)?;
    let inside = table.iter().filter(|mount| is_inside(&mount.target));
    let mut visible = inside.filter_map(|mount| mounts::around(&table, &mount.target));
    let Some(mount) = visible.find(|mount| is_inside(&mount.target)) else {
        return Ok(());
    };
    let cause = detached.map_or_else(
        |error| stout::strerror(&error),
        |()| "it is mounted again".to_owned(),
    );
    Err(io::Error::new(
        ErrorKind::ResourceBusy,
        format!("cannot unmount '{}': {cause}", mount.target.display()),
    ))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn what_is_mounted_in_a_volume_keeps_its_files() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().join("root");
        let (share, volume) = (root.join("share"), root.join("volume"));
        fs::create_dir_all(&share).unwrap();
        fs::write(share.join("file"), "").unwrap();
        for (remove, stays) in [
            (empty_directory as fn(&Path) -> _, true),
            (remove_directory, false),
        ] {
            fs::create_dir_all(volume.join("a/b")).unwrap();
            if mounts::bind(&share, &volume.join("a/b"), false).is_err() {
                eprintln!("SKIPPED: mounting is not allowed here");
            }
            remove(&volume).unwrap();
            assert!(share.join("file").exists());
            assert!(!volume.join("a").exists());
            assert_eq!(volume.exists(), stays);
            remove(&volume).unwrap();
        }
    }
}
