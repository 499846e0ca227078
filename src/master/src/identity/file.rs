//! The file `REGISTRY_ID`. It is in the directory of the replica, so it is moved, copied and deleted with the log. LevelDB ignores it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::rules::RegistryId;

#[derive(Clone)]
pub struct IdFile {
    directory: PathBuf,
}

impl IdFile {
    pub fn new(directory: PathBuf) -> Self {
        Self { directory }
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    pub fn path(&self) -> PathBuf {
        self.directory.join("REGISTRY_ID")
    }

    /// An ID beside an empty replica is that of a deleted log, and is removed.
    pub fn load(&self, replica_is_empty: bool) -> io::Result<Option<RegistryId>> {
        let bytes = match fs::read(self.path()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            _ if replica_is_empty => return fs::remove_file(self.path()).map(|()| None),
            bytes => bytes?,
        };
        let text = stout::text::decode(&bytes)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        let id = RegistryId::try_from(text.trim().to_owned());
        id.map(Some)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }

    pub fn store(&self, id: RegistryId) -> io::Result<()> {
        launch::durable::write(&self.path(), format!("{id}\n").as_bytes(), 0o644)
    }
}
