//! The checkpoints of a storage resource provider, where agents of Apache Mesos have them.
//!
//! Upstream: `getResourceProviderPath` and its kin in src/slave/paths.cpp.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use agent_core::ids::{SlaveId, Uuid};
use containerizer::checkpoint;
use csi::durable;
use proto::mesos::resource_provider::ResourceProviderState;
use proto::mesos::{ResourceProviderId, ResourceProviderInfo};

/// What a provider wrote down.
#[derive(Clone)]
pub struct Records {
    directory: PathBuf,
}

impl Records {
    /// Of one provider; nothing is read or made yet.
    pub fn new(work_dir: &Path, slave: &SlaveId, info: &ResourceProviderInfo) -> Self {
        let meta = agent_core::paths::meta(&work_dir.to_string_lossy());
        let slave = PathBuf::from(agent_core::paths::slave(&meta, slave));
        Self { directory: slave.join("resource_providers").join(&info.r#type).join(&info.name) }
    }

    /// The id that the provider was given in an earlier life.
    pub fn id(&self) -> Option<ResourceProviderId> {
        let directory = self.directory.join("latest").read_link().ok()?;
        Some(ResourceProviderId { value: directory.file_name()?.to_str()?.to_owned() })
    }

    /// Makes this the id for later lives.
    pub fn remember(&self, id: &ResourceProviderId) -> Result<(), String> {
        if self.id().as_ref() == Some(id) {
            return Ok(());
        }
        let (directory, link) = (self.directory.join(&id.value), self.directory.join("latest"));
        // There may be none, or one that leads nowhere.
        let _ = std::fs::remove_file(&link);
        let made = std::fs::create_dir_all(&directory).and_then(|()| symlink(&directory, &link)).and_then(|()| checkpoint::sync_name(&link));
        made.map_err(|error| format!("Failed to create '{}': {}", directory.display(), stout::strerror(&error)))
    }

    fn state(&self, id: &ResourceProviderId) -> PathBuf {
        self.directory.join(&id.value).join("resource_provider.state")
    }

    /// Empty if nothing was written.
    pub fn read(&self, id: &ResourceProviderId) -> Result<ResourceProviderState, String> {
        let path = self.state(id);
        durable::read(&path).map(Option::unwrap_or_default).map_err(|error| {
            // Without it volumes that hold data would be offered as empty disks.
            let remedy = "the provider offers nothing until the file is restored, or removed to give up its reservations and persistent volumes";
            checkpoint::report_damage(&path, &error, remedy);
            format!("Failed to read resource provider state from '{}': {error}", path.display())
        })
    }

    /// Replaces what was written; waits while the disk is full.
    pub async fn write(&self, id: &ResourceProviderId, state: &ResourceProviderState) {
        durable::write_when_possible(&self.state(id), state).await;
    }

    /// What an agent of Apache Mesos wrote about an operation that is forgotten.
    pub fn forget(&self, id: &ResourceProviderId, operation: &[u8]) {
        if let Some(operation) = Uuid::from_bytes(operation) {
            let _ = std::fs::remove_dir_all(self.directory.join(&id.value).join("operations").join(operation.to_string()));
        }
    }
}
