//! The networks that an agent knows: one file each in `--network_cni_config_dir`. Files may come and go while the agent
//! runs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use launch::cni;
use proto::json::Value;
use proto::mesos::internal::slave::cni::spec::NetworkConfig;

use super::chain;

/// How many skipped files a task's status names. The log has all.
const MAX_CAUSES: usize = 10;

/// The fields of a network's configuration.
pub type Configuration = BTreeMap<String, Value>;

/// See the module's documentation.
#[derive(Debug)]
pub struct Networks {
    /// `--network_cni_plugins_dir`
    pub plugins: String,
    directory: PathBuf,
    files: Mutex<BTreeMap<String, PathBuf>>,
}

impl Networks {
    /// Fails if the directory cannot be read. A file that is of no use is logged.
    pub fn new(plugins: String, directory: PathBuf) -> Result<Networks, String> {
        let files = Mutex::new(load(&directory, &plugins)?);
        Ok(Networks { plugins, directory, files })
    }

    /// As it is in the network's file now.
    pub fn configuration(&self, name: &str) -> Result<Configuration, String> {
        let files = || self.files.lock().unwrap_or_else(PoisonError::into_inner);
        let known = files().get(name).cloned();
        if let Some(path) = known {
            match read(&path, name) {
                Ok(configuration) => return Ok(configuration),
                Err(error) => tracing::warn!(
                    "Removing the network '{name}' from cache due to failure to validate the configuration: {error}"
                ),
            }
        }
        let loaded = load(&self.directory, &self.plugins).map_err(|error| {
            format!("Encountered error while loading CNI config during a cache-miss for CNI network '{name}': {error}")
        })?;
        files().clone_from(&loaded);
        let path = loaded.get(name).ok_or_else(|| self.explain_unknown(name))?;
        read(path, name)
    }

    /// Names the skipped files that define the network, or that may because their `name` cannot be read.
    fn explain_unknown(&self, name: &str) -> String {
        let cause = |path: PathBuf| match parse(&path) {
            Err(error) => Some(error),
            Ok(fields) if matches!(cni::text(&fields, "name"), Ok(Some(other)) if other != name) => None,
            Ok(_) => check(&path, &self.plugins).err().map(|error| format!("Skipped '{}': {error}", path.display())),
        };
        let causes = list(&self.directory).unwrap_or_default().into_iter().filter_map(cause).take(MAX_CAUSES);
        std::iter::once(unknown(name)).chain(causes).collect::<Vec<_>>().join(". ")
    }
}

/// What is said about a network without a configuration.
pub fn unknown(name: &str) -> String {
    format!("Unknown CNI network '{name}'")
}

fn parse(path: &Path) -> Result<Configuration, String> {
    let failed = |what: &str, error: String| format!("Failed to {what} CNI network configuration file: '{}': {error}", path.display());
    let text = std::fs::read(path).map_err(|error| failed("read", stout::strerror(&error)))?;
    match stout::flags::json::parse_secret(&stout::text::decode_lossy(&text)).map_err(|error| failed("parse", error))? {
        Value::Object(fields) => Ok(fields),
        _ => Err(failed("parse", "Unexpected JSON type parsed".to_owned())),
    }
}

/// Reads the configuration of the network `name`.
pub fn read(path: &Path, name: &str) -> Result<Configuration, String> {
    let fields = parse(path)?;
    match cni::text(&fields, "name") {
        Ok(Some(found)) if found == name => Ok(fields),
        Ok(Some(found)) => {
            Err(format!("The current CNI configuration network('{found}') does not match the network name: '{name}'"))
        }
        _ => Err("Cannot determine the 'name' of the CNI network for this configuration".to_owned()),
    }
}

/// The files in the directory, in the order of names.
pub fn list(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let entries = std::fs::read_dir(directory).map_err(|error| {
        let path = directory.display();
        format!("Unable to list the CNI network configuration directory '{path}': {}", stout::strerror(&error))
    })?;
    let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).filter(|path| !path.is_dir()).collect();
    paths.sort_unstable();
    Ok(paths)
}

/// The file of each network; the first one counts, in the order of names.
fn load(directory: &Path, plugins: &str) -> Result<BTreeMap<String, PathBuf>, String> {
    let mut files = BTreeMap::new();
    for path in list(directory)? {
        let shown = path.display();
        match check(&path, plugins) {
            Ok(name) if files.contains_key(&name) => tracing::error!(
                "Multiple network configuration for a CNI network is not allowed. Skipping configuration file '{shown}' since \
                 network {name} already exists"
            ),
            Ok(name) => {
                files.insert(name, path);
            }
            Err(error) => tracing::error!("Skipping CNI network configuration file '{shown}': {error}"),
        }
    }
    Ok(files)
}

/// The name of the network, if its configuration is complete and its plugins are there.
fn check(path: &Path, plugins: &str) -> Result<String, String> {
    chain::plugins(&parse(path)?)?.into_iter().try_fold(String::new(), |_, plugin| check_plugin(plugin, plugins))
}

fn check_plugin(mut plugin: Configuration, plugins: &str) -> Result<String, String> {
    // `"ipam": {}` is the way to say that a network has no addresses.
    plugin.retain(|_, value| !matches!(value, Value::Object(members) if members.is_empty()));
    let configuration: NetworkConfig = cni::parse(chain::input(&plugin, "").as_bytes())?;
    let addresses = configuration.ipam.as_ref().map(|ipam| ("IPAM", &ipam.r#type));
    for (kind, plugin) in [("CNI", &configuration.r#type)].into_iter().chain(addresses) {
        cni::find(plugin, plugins).ok_or_else(|| format!("failed to find {kind} plugin '{plugin}' used by this network"))?;
    }
    Ok(configuration.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_in_latin_1_does_not_hide_a_network() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), b"{\"name\":\"a\",\"comment\":\"caf\xe9\"}").unwrap();
        assert!(read(file.path(), "a").unwrap().contains_key("comment"));
        let directory = tempfile::tempdir().unwrap();
        std::fs::copy(file.path(), directory.path().join("a.conf")).unwrap();
        assert!(cni::is_docker_network("a", directory.path().to_str().unwrap()));
    }

    // upstream: CniIsolatorTest.ROOT_DynamicAddDelofCniConfig
    #[test]
    fn networks_come_and_go_with_their_files() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path().to_owned();
        let networks = Networks::new("/bin".to_owned(), directory.clone()).unwrap();
        assert_eq!(networks.configuration("a").unwrap_err(), "Unknown CNI network 'a'");
        std::fs::write(directory.join("2"), r#"{"name":"a","type":"sh","x":2}"#).unwrap();
        assert!(networks.configuration("a").unwrap().contains_key("x"));
        std::fs::write(directory.join("1"), r#"{"name":"b","type":"no-such-plugin"}"#).unwrap();
        assert!(networks.configuration("b").unwrap_err().contains("/1': failed to find CNI plugin 'no-such-plugin'"));
        std::fs::remove_file(directory.join("2")).unwrap();
        assert_eq!(networks.configuration("a").unwrap_err(), "Unknown CNI network 'a'");
    }
}
