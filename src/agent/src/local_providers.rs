//! Resource providers that the agent itself runs, each configured by a file or a call of an operator.
//!
//! Upstream: src/resource_provider/{daemon,local}.cpp.

mod configs;
mod connection;
pub mod profiles;
mod records;
mod storage;
mod tally;
mod validation;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, MutexGuard, PoisonError};

use agent_core::ids::SlaveId;
use containerizer::Containerizer;
use proto::mesos::ResourceProviderInfo;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

pub(crate) use configs::Configs;
pub use profiles::Profiles;
pub use validation::validate;

use crate::shell::Handle;
use tally::Tally;

/// Why a change is refused.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// Without it there is nowhere to keep a configuration.
    #[error("Missing required flag --resource_provider_config_dir")]
    NoDirectory,
    #[error("{0}")]
    Other(String),
}

/// What the providers work with.
#[derive(Clone)]
pub struct Surroundings {
    /// The agent that they subscribe to.
    pub handle: Handle,
    pub containerizer: Containerizer,
    /// `--work_dir`, absolute.
    pub work_dir: PathBuf,
    /// `--switch_user`
    pub switch_user: bool,
    /// `--disk_profile_adaptor`
    pub profiles: Profiles,
}

impl Surroundings {
    /// The agent's id, when it has one and knows the containers from before a restart.
    pub async fn agent_id(&self) -> Option<SlaveId> {
        let mut states = self.handle.watch();
        let ready = states.wait_for(|snapshot| snapshot.slave_id.is_some() && snapshot.containers_recovered).await;
        ready.ok()?.slave_id.clone()
    }

    /// Where plugins run.
    pub fn site(&self, id: &SlaveId) -> csi::Site {
        csi::Site {
            containerizer: self.containerizer.clone(),
            work_dir: self.work_dir.clone(),
            agent_id: id.as_str().to_owned(),
            switch_user: self.switch_user,
        }
    }
}

struct Configured {
    file: PathBuf,
    info: ResourceProviderInfo,
    running: Option<Running>,
}

/// Ends with this.
struct Running(JoinHandle<()>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// What metrics tell, by type and name.
type Tallies = std::sync::Mutex<BTreeMap<(String, String), Arc<Tally>>>;

/// By type and name.
type Known = BTreeMap<(String, String), Configured>;

/// The configured providers. They run as soon as the agent has an id.
pub struct LocalProviders {
    configs: Option<Configs>,
    surroundings: Surroundings,
    /// Changes are made one after the other.
    known: Mutex<Known>,
    tallies: Tallies,
}

fn key(info: &ResourceProviderInfo) -> (String, String) {
    (info.r#type.clone(), info.name.clone())
}

/// The ids of all containers of a provider begin with this.
fn container_prefix(kind: &str, name: &str) -> String {
    format!("{}-{name}--", kind.replace('.', "-"))
}

impl LocalProviders {
    /// Reads the configurations in `directory`, which must be there, and starts what they say.
    pub fn start(directory: Option<&str>, surroundings: Surroundings) -> Result<Arc<Self>, String> {
        let configs = directory.map(Configs::open).transpose()?;
        let mut known = Known::new();
        for (file, info) in configs.iter().flat_map(Configs::load) {
            if known.contains_key(&key(&info)) {
                tracing::error!("Failed to load '{}': there is another resource provider of its type and name", file.display());
            } else {
                known.insert(key(&info), Configured { file, info, running: None });
            }
        }
        let this = Arc::new(Self { configs, surroundings, known: Mutex::new(known), tallies: Tallies::default() });
        let starting = this.clone();
        tokio::spawn(async move {
            if starting.surroundings.agent_id().await.is_some() {
                starting.known.lock().await.values_mut().for_each(|configured| starting.run(configured));
            }
        });
        Ok(this)
    }

    /// In place of what may run; nothing before the agent has an id.
    fn run(&self, configured: &mut Configured) {
        configured.running = None;
        let snapshot = self.surroundings.handle.state();
        if let (Some(id), true) = (&snapshot.slave_id, snapshot.containers_recovered) {
            let tally = Arc::<Tally>::default();
            self.tallies().insert(key(&configured.info), tally.clone());
            let serving = storage::serve(self.surroundings.clone(), configured.info.clone(), id.clone(), tally);
            configured.running = Some(Running(tokio::spawn(serving)));
        }
    }

    fn tallies(&self) -> MutexGuard<'_, BTreeMap<(String, String), Arc<Tally>>> {
        self.tallies.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What metrics tell of all that run.
    pub fn metrics(&self) -> Vec<(String, u64)> {
        let of_one = |((kind, name), tally): (&(String, String), &Arc<Tally>)| {
            let named = |(end, value): (String, u64)| (format!("resource_providers/{kind}.{name}/{end}"), value);
            tally.values().into_iter().map(named).collect::<Vec<_>>()
        };
        self.tallies().iter().flat_map(of_one).collect()
    }

    fn configs(&self) -> Result<&Configs, ConfigError> {
        self.configs.as_ref().ok_or(ConfigError::NoDirectory)
    }

    /// Whether it was added, or is there already just so.
    pub async fn add(&self, info: ResourceProviderInfo) -> Result<bool, ConfigError> {
        let configs = self.configs()?;
        let mut known = self.known.lock().await;
        if let Some(present) = known.get(&key(&info)) {
            return Ok(present.info == info);
        }
        let file = configs.file_for(&info);
        configs.save(&file, &info).map_err(ConfigError::Other)?;
        let mut configured = Configured { file, info, running: None };
        self.run(&mut configured);
        known.insert(key(&configured.info), configured);
        Ok(true)
    }

    /// Whether there is such a provider.
    pub async fn update(&self, info: ResourceProviderInfo) -> Result<bool, ConfigError> {
        let configs = self.configs()?;
        let mut known = self.known.lock().await;
        let Some(configured) = known.get_mut(&key(&info)) else { return Ok(false) };
        if configured.info != info {
            configs.save(&configured.file, &info).map_err(ConfigError::Other)?;
            configured.info = info;
            self.run(configured);
        }
        Ok(true)
    }

    /// Ends a provider and its containers. One that is unknown is gone.
    pub async fn remove(&self, kind: &str, name: &str) -> Result<(), ConfigError> {
        self.configs()?;
        let mut known = self.known.lock().await;
        let key = (kind.to_owned(), name.to_owned());
        let Some(configured) = known.get_mut(&key) else { return Ok(()) };
        configured.running = None;
        self.tallies().remove(&key);
        let prefix = container_prefix(kind, name);
        let containerizer = &self.surroundings.containerizer;
        for id in containerizer.ids().into_iter().filter(|id| id.starts_with(&prefix)) {
            csi::end_container(containerizer, &containerizer::ContainerId::parse(&id)).await.map_err(ConfigError::Other)?;
        }
        let removed = std::fs::remove_file(&configured.file);
        match removed.map(|()| configs::sync_name(&configured.file)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                let file = configured.file.display();
                return Err(ConfigError::Other(format!("Failed to remove config file '{file}': {}", stout::strerror(&error))));
            }
            Ok(()) | Err(_) => {}
        }
        known.remove(&key);
        Ok(())
    }
}
