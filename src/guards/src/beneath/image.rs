//! Paths as a container sees them.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};

/// Where a container's `path` is on the host. Links in an image lead to places in the image.
pub fn within(rootfs: &Path, path: &Path) -> Result<PathBuf, String> {
    let mut found = PathBuf::new();
    let mut rest: VecDeque<OsString> = path.iter().map(OsString::from).collect();
    let mut links = 0;
    while let Some(part) = rest.pop_front() {
        match Path::new(&part).components().next() {
            Some(Component::Normal(_)) => {}
            Some(Component::ParentDir) => {
                found.pop();
                continue;
            }
            _ => continue,
        }
        let next = found.join(&part);
        let Ok(target) = std::fs::read_link(rootfs.join(&next)) else {
            found = next;
            continue;
        };
        links += 1;
        if links > 40 {
            return Err(format!(
                "Too many links at '{}' in the container's image",
                path.display()
            ));
        }
        if target.is_absolute() {
            found = PathBuf::new();
        }
        target
            .iter()
            .rev()
            .for_each(|part| rest.push_front(part.to_owned()));
    }
    Ok(rootfs.join(found))
}
