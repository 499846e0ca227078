//! Reads the files of a Docker image through a container that never runs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::runtime::Handle;

use crate::concurrency::blocking::{self, Dependency};
use crate::docker::unstarted::{self, Unstarted};
use crate::docker::user::Image;
use crate::docker::{Settings, image_links};
use crate::error::Error;
use crate::host::gpu::contents::{Contents, Files};
use crate::host::gpu::volume::DriverFiles;

/// The unit of a tar archive.
const BLOCK: usize = 512;

/// Its methods block.
struct ImageFiles {
    container: Arc<Unstarted>,
    runtime: Handle,
    /// Where the last name of a path leads, if it exists. Most paths share their first names.
    followed: RefCell<BTreeMap<PathBuf, Option<PathBuf>>>,
}

/// What `archive` has of its first entry, if that is a regular file.
fn first_file(mut archive: &[u8]) -> Option<&[u8]> {
    loop {
        let (header, rest) = archive.split_first_chunk::<BLOCK>()?;
        let size = str::from_utf8(&header[124..136]).ok()?;
        let size = usize::from_str_radix(size.trim_matches([' ', '\0']), 8).ok()?;
        match header[156] {
            b'0' => return Some(rest.get(..size).unwrap_or(rest)),
            // Attributes of the next entry.
            b'x' => archive = rest.get(size.next_multiple_of(BLOCK)..)?,
            _ => return None,
        }
    }
}

impl ImageFiles {
    fn follow(&self, path: &Path) -> io::Result<Option<PathBuf>> {
        if let Some(real) = self.followed.borrow().get(path) {
            return Ok(real.clone());
        }

        let followed = image_links::follow(&self.container, path);
        let real = self.runtime.block_on(followed).map_err(io::Error::other)?;
        self.followed
            .borrow_mut()
            .insert(path.to_owned(), real.clone());
        Ok(real)
    }
}

impl Files for ImageFiles {
    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        let mut names = path.iter().filter(|name| *name != "/");
        names.try_fold(PathBuf::from("/"), |real, name| match real.parent() {
            parent if name == ".." => Ok(parent.unwrap_or(&real).to_owned()),
            _ => Ok(self.follow(&real.join(name))?.unwrap_or(real.join(name))),
        })
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(self.follow(path)?.is_some())
    }

    fn read(&self, path: &Path, limit: u64) -> io::Result<Option<Vec<u8>>> {
        let response = self.container.archive_up_to("GET", path, limit);
        let (head, body) = self.runtime.block_on(response).map_err(io::Error::other)?;

        let status = head.lines().next().unwrap_or_default();
        match status.split(' ').nth(1) {
            Some("200") => Ok(first_file(&body).map(<[u8]>::to_vec)),
            Some("404") => Ok(None),
            _ => Err(io::Error::other(format!("Docker responds with '{status}'"))),
        }
    }
}

/// As [`Contents::of`].
pub async fn contents(
    settings: &Arc<Settings>,
    image: &Image,
    driver: &DriverFiles,
    mounts: &[PathBuf],
) -> Result<Contents, Error> {
    let look = |container: Arc<Unstarted>| async move {
        let files = ImageFiles {
            container: Arc::clone(&container),
            runtime: Handle::current(),
            followed: RefCell::default(),
        };
        let (driver, mounts) = (driver.clone(), mounts.to_vec());
        let work = move || Contents::of(&files, &driver, &mounts);
        let contents = blocking::run_as("look", Dependency::Docker, work).await?;

        container.check_shown().await?;
        contents.map_err(|error| Error::program(error.to_string()))
    };

    let volumes = Vec::from_iter(image.volumes.iter().map(PathBuf::from));
    unstarted::look_into(settings, &image.id, &volumes, look).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(kind: u8, content: &[u8]) -> Vec<u8> {
        let mut entry = vec![0; BLOCK];
        entry[124..135].copy_from_slice(format!("{:011o}", content.len()).as_bytes());
        entry[156] = kind;
        entry.extend(content);
        entry.resize(entry.len().next_multiple_of(BLOCK), 0);
        entry
    }

    #[test]
    fn a_file_is_read_as_far_as_it_has_arrived() {
        let archive = [entry(b'x', b"attributes"), entry(b'0', b"content")].concat();
        assert_eq!(first_file(&archive), Some(&b"content"[..]));
        assert_eq!(first_file(&archive[..3 * BLOCK + 3]), Some(&b"con"[..]));
        assert_eq!(first_file(&archive[..2 * BLOCK + 3]), None);
    }

    #[test]
    fn a_directory_is_no_file() {
        let archive = [entry(b'5', b""), entry(b'0', b"content")].concat();
        assert_eq!(first_file(&archive), None);
    }
}
