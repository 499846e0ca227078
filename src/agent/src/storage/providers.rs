//! Which resource providers an agent has seen, in a LevelDB database.
//!
//! Upstream: `Slave::initializeResourceProviderManager`, src/resource_provider/registrar.cpp.

use std::path::{Path, PathBuf};

use agent_core::write_queue::WriteError;
use prost::Message as _;
use proto::mesos::resource_provider::registry::Registry;

/// The name of the one variable.
const NAME: &str = "RESOURCE_PROVIDER_REGISTRAR";

/// The database of the agent whose checkpoints are in `slave`.
pub fn directory(slave: &Path) -> PathBuf {
    slave.join("resource_provider_registry")
}

/// Replaces the registry of the agent whose checkpoints are in `slave`.
pub fn write(slave: &Path, registry: &Registry) -> Result<(), WriteError> {
    super::save_synced(&super::copy_of(directory(slave)), registry)?;
    state_store::state::store(&directory(slave), NAME, registry.encode_to_vec().into())
        .map_err(|error| super::without_errno(slave, error.to_string()))
}

/// The registry; empty if there is none. Nobody else may use it meanwhile.
pub fn read(slave: &Path) -> Result<Registry, String> {
    let path = directory(slave);
    let failed = |error: String| format!("Failed to read resource providers from '{}': {error}", path.display());
    if !path.exists() {
        return Ok(Registry::default());
    }
    let value = state_store::state::fetch(&path, NAME).map_err(|error| failed(error.to_string()))?;
    value.map_or(Ok(Registry::default()), |value| proto::decode(value).map_err(|error| failed(error.to_string())))
}

#[cfg(test)]
mod tests {
    use proto::mesos::resource_provider::registry::ResourceProvider;

    use super::*;

    #[test]
    fn a_registry_is_read_as_it_was_written_last() {
        let temporary = tempfile::tempdir().unwrap();
        let slave = temporary.path().to_owned();
        assert_eq!(read(&slave).unwrap(), Registry::default());
        for name in ["a", "b"] {
            let provider = ResourceProvider { name: Some(name.to_owned()), ..ResourceProvider::default() };
            let registry = Registry { resource_providers: vec![provider], ..Registry::default() };
            write(&slave, &registry).unwrap();
            assert_eq!(read(&slave).unwrap(), registry);
        }
    }
}
