//! `--resource_provider_config_dir`: one JSON file for each provider.

use std::path::{Path, PathBuf};

use proto::json;
use proto::mesos::ResourceProviderInfo;

/// The directory.
pub struct Configs {
    directory: PathBuf,
}

impl Configs {
    /// The error is upstream's text.
    pub fn open(directory: &str) -> Result<Self, String> {
        match Path::new(directory).is_dir() {
            true => Ok(Self { directory: directory.into() }),
            false => Err(format!("Config directory '{directory}' does not exist")),
        }
    }

    /// All that can be read. The others are logged.
    pub fn load(&self) -> Vec<(PathBuf, ResourceProviderInfo)> {
        let entries = std::fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).filter(|path| !path.is_dir()).collect();
        files.sort();
        let read = |file: PathBuf| match read(&file) {
            Ok(info) => Some((file, info)),
            Err(error) => {
                tracing::error!("Failed to load resource provider config '{}': {error}", file.display());
                None
            }
        };
        files.into_iter().filter_map(read).collect()
    }

    /// A new name.
    pub fn file_for(&self, info: &ResourceProviderInfo) -> PathBuf {
        self.directory.join(format!("{}.{}.{}.json", info.r#type, info.name, uuid::Uuid::new_v4()))
    }

    /// Replaces a file whole.
    pub fn save(&self, file: &Path, info: &ResourceProviderInfo) -> Result<(), String> {
        let staging = self.directory.join(".staging");
        let temporary = staging.join(file.file_name().unwrap_or_default());
        let written = std::fs::create_dir_all(&staging)
            .and_then(|()| std::fs::write(&temporary, json::to_string(info)))
            .and_then(|()| std::fs::File::open(&temporary)?.sync_all())
            .and_then(|()| std::fs::rename(&temporary, file))
            .map(|()| sync_name(file));
        written.map_err(|error| format!("Failed to write config file '{}': {}", file.display(), stout::strerror(&error)))
    }
}

/// Makes a replacement or a removal survive a power cut. It has taken effect even if this fails.
pub fn sync_name(file: &Path) {
    if let Err(error) = containerizer::checkpoint::sync_name(file) {
        tracing::warn!("Failed to sync '{}': {}", file.display(), stout::strerror(&error));
    }
}

fn read(file: &Path) -> Result<ResourceProviderInfo, String> {
    let text = std::fs::read(file).map_err(|error| format!("Failed to read the config file: {}", stout::strerror(&error)))?;
    let text = stout::text::decode_lossy(&text);
    let info = stout::flags::json::message(text.as_bytes(), |remark| tracing::warn!("In '{}': {remark}", file.display()));
    let info: ResourceProviderInfo = info.map_err(|error| format!("Not a valid resource provider config: {error}"))?;
    super::validate(&info)?;
    Ok(info)
}
