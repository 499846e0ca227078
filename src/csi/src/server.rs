//! The plugins whose volumes containers use directly, each configured by a file. The agent runs them, or somebody else does.
//!
//! Upstream: src/slave/csi_server.cpp.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use containerizer::PluginVolumes;
use proto::mesos::csi::state::{VolumeState, volume_state::State};
use proto::mesos::volume::source::csi_volume::volume_capability::{AccessType, access_mode::Mode as Access};
use proto::mesos::{CsiPluginInfo, Volume, volume};
use tokio::runtime::Handle;
use tokio::sync::{OnceCell, watch};

use crate::volumes::Capability;
use crate::{Counts, Services, Site, Volumes, blocking, paths};

/// The ids of the plugins' containers begin with this.
const PREFIX: &str = "mesos-internal-csi-";

/// All plugins. What is asked of them waits until they can be started.
#[derive(Debug)]
pub struct Server {
    directory: PathBuf,
    runtime: Handle,
    site: watch::Sender<Option<Site>>,
    plugins: Mutex<HashMap<String, Arc<Known>>>,
}

#[derive(Debug, Default)]
struct Known {
    volumes: OnceCell<Volumes>,
    counts: Arc<Counts>,
}

impl Server {
    /// Whether the configuration directory exists.
    pub fn check(directory: &str) -> Result<(), String> {
        if !Path::new(directory).is_dir() {
            return Err(format!("The CSI plugin configuration directory '{directory}' does not exist"));
        }
        Ok(())
    }

    /// `directory` has the configurations. Must be called on a runtime; the error is upstream's text.
    pub fn new(directory: &str) -> Result<Self, String> {
        Self::check(directory)?;
        let (site, _) = watch::channel(None);
        Ok(Self { directory: directory.into(), runtime: Handle::current(), site, plugins: Mutex::default() })
    }

    /// Starts all plugins that are configured now, each independently.
    pub async fn start(self: Arc<Self>, site: Site) {
        self.site.send_replace(Some(site));
        for info in self.configurations().await {
            let this = Arc::clone(&self);
            tokio::spawn(async move {
                match this.plugin(&info.r#type).await {
                    Ok(_) => tracing::info!("Initialized the CSI plugin '{}'", info.r#type),
                    Err(error) => tracing::error!("Failed to initialize the CSI plugin '{}': {error}", info.r#type),
                }
            });
        }
    }

    async fn configurations(&self) -> Vec<CsiPluginInfo> {
        blocking::with(&self.directory, |directory| configurations(&directory)).await
    }

    /// What metrics tell of all plugins.
    pub fn metrics(&self) -> Vec<(String, u64)> {
        let plugins = self.plugins.lock().unwrap_or_else(PoisonError::into_inner);
        let of_one = |(name, known): (&String, &Arc<Known>)| known.counts.values().map(|(end, value)| (format!("csi_plugins/{name}/{end}"), value));
        plugins.iter().flat_map(of_one).collect()
    }

    /// A plugin by its type. One that was not there, or failed, is looked for again.
    async fn plugin(&self, name: &str) -> Result<Volumes, String> {
        let failed = |error: String| format!("Failed to initialize CSI plugin '{name}': {error}");
        let configuration = || async {
            let info = self.configurations().await.into_iter().find(|info| info.r#type == name);
            info.ok_or_else(|| format!("No valid CSI plugin configurations found in '{}'", self.directory.display()))
        };
        // Tasks choose the name: only configured ones are remembered.
        if !self.plugins.lock().unwrap_or_else(PoisonError::into_inner).contains_key(name) {
            configuration().await.map_err(failed)?;
        }
        let place = self.plugins.lock().unwrap_or_else(PoisonError::into_inner).entry(name.to_owned()).or_default().clone();
        let start = || async {
            let site = self.site.subscribe().wait_for(Option::is_some).await.map(|site| site.clone());
            let site = site.ok().flatten().ok_or("the agent is ending")?;
            let info = configuration().await?;
            let services = Services::start(&site, &info, PREFIX, &place.counts).await.map_err(|error| error.to_string())?;
            Volumes::recover(services, &paths::root(&site.work_dir), &info).await.map_err(|error| error.to_string())
        };
        let started = place.volumes.get_or_try_init(start).await;
        started.cloned().map_err(failed)
    }
}

/// All that can be read, one for each type.
fn configurations(directory: &Path) -> Vec<CsiPluginInfo> {
    let mut files: Vec<PathBuf> = std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    files.sort();
    let mut found: Vec<CsiPluginInfo> = Vec::new();
    for file in files.into_iter().filter(|file| !file.is_dir()) {
        let read = std::fs::read(&file).map_err(|error| stout::strerror(&error));
        let read = read.map(|bytes| stout::text::decode_lossy(&bytes));
        let warn = |remark| tracing::warn!("In '{}': {remark}", file.display());
        match read.and_then(|text| stout::flags::json::message::<CsiPluginInfo>(text.as_bytes(), warn)) {
            Ok(info) if found.iter().any(|other| other.r#type == info.r#type) => {
                tracing::error!("Skipping '{}': the CSI plugin '{}' is configured already", file.display(), info.r#type);
            }
            Ok(info) => found.push(info),
            Err(error) => tracing::error!("Failed to read the CSI plugin configuration '{}': {error}", file.display()),
        }
    }
    found
}

fn asked(volume: &Volume) -> Option<(&str, &volume::source::csi_volume::StaticProvisioning)> {
    let asked = volume.source.as_ref()?.csi_volume.as_ref()?;
    Some((&asked.plugin_name, asked.static_provisioning.as_ref()?))
}

/// Later tasks share the plugin's mount, so a reader must not make it read-only for them. The reader's own bind mount is.
fn is_published_read_only(is_reader: bool, capability: &Capability) -> bool {
    // A read-only mount does not prevent writes to a device.
    let is_device = matches!(capability.access_type, Some(AccessType::Block(_)));

    match capability.access_mode.mode() {
        Access::SingleNodeReaderOnly | Access::MultiNodeReaderOnly => true,
        // Only one machine may mount it writable, and that must be the writer's.
        Access::MultiNodeSingleWriter => is_reader,
        Access::Unknown | Access::SingleNodeWriter | Access::MultiNodeMultiWriter => is_reader && is_device,
    }
}

/// Whether the mount is read-only although its capability lets readers and writers share it.
fn is_read_only_by_accident(mounted: &VolumeState) -> bool {
    let capability = mounted.volume_capability.as_ref();
    mounted.readonly && capability.is_some_and(|one| !is_published_read_only(true, one))
}

/// What a task that asks for `volume` does not get, because the volume was mounted for another task.
fn differences(volume: &Volume, there: &volume::source::csi_volume::StaticProvisioning, mounted: &VolumeState) -> Vec<String> {
    let (asked, used) = (&there.volume_context, &mounted.volume_context);
    // The values may be credentials.
    let keys: BTreeSet<&String> = asked.keys().chain(used.keys()).filter(|key| asked.get(*key) != used.get(*key)).collect();

    let mut found = Vec::new();
    if !keys.is_empty() {
        found.push(format!(
            "is already mounted with other values of {keys:?} in its volume_context, and this task gets that mount. \
             Give different volumes different IDs"
        ));
    }
    if mounted.readonly && volume.mode() == volume::Mode::Rw {
        found.push("is already mounted read-only, and stays so until all its tasks on this agent have ended".to_owned());
    }
    found
}

impl PluginVolumes for Server {
    fn publish(&self, volume: &Volume) -> Result<PathBuf, String> {
        let (plugin, there) = asked(volume).ok_or("it is not a CSI volume")?;
        let is_reader = volume.mode() == volume::Mode::Ro;
        let mut state = VolumeState {
            volume_capability: Some(there.volume_capability.clone()),
            volume_context: there.volume_context.clone(),
            node_stage_secrets: there.node_stage_secrets.clone(),
            node_publish_secrets: there.node_publish_secrets.clone(),
            readonly: is_published_read_only(is_reader, &there.volume_capability),
            pre_provisioned: true,
            ..VolumeState::default()
        };
        state.set_state(State::NodeReady);
        self.runtime.block_on(async {
            let volumes = self.plugin(plugin).await?;
            let published = volumes.publish_given(&there.volume_id, state, is_reader).await;
            let path = published.map_err(|error| {
                format!("Failed to publish a volume of CSI plugin '{plugin}': {error}")
            })?;

            // The plugin's refusal may have passed, but the readers' mount cannot be replaced.
            let mounted = volumes.state(&there.volume_id).await;
            if !is_reader && mounted.as_ref().is_some_and(is_read_only_by_accident) {
                return Err(format!(
                    "The volume '{}' of CSI plugin '{plugin}' is mounted read-only for other \
                     tasks on this agent. To write, use another agent, or end those tasks first",
                    there.volume_id
                ));
            }
            Ok(path)
        })
    }

    fn warnings(&self, volume: &Volume) -> Vec<String> {
        let Some((plugin, there)) = asked(volume) else { return Vec::new() };
        let mounted = self.runtime.block_on(async { self.plugin(plugin).await.ok()?.state(&there.volume_id).await });

        let found = mounted.map(|mounted| differences(volume, there, &mounted)).unwrap_or_default();
        found.into_iter().map(|text| format!("The volume '{}' of the CSI plugin '{plugin}' {text}", there.volume_id)).collect()
    }

    fn unpublish(&self, plugin: &str, volume: &str) -> Result<(), String> {
        let started = self.plugins.lock().unwrap_or_else(PoisonError::into_inner).contains_key(plugin);
        let root = self.site.borrow().as_ref().map(|site| paths::root(&site.work_dir));
        let ever_ran = root.is_none_or(|root| root.join(plugin).exists());
        if !started && !ever_ran {
            return Ok(());
        }
        self.runtime.block_on(async { self.plugin(plugin).await?.unpublish(volume).await.map_err(|error| error.to_string()) })
    }
}
