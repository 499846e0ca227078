//! `--docker_cni`: gives a Docker task a second interface on a CNI network, once Docker has started its container.
//!
//! Directories and [records](super::record) are those of Mesos containers, under other names: an older agent would take them for
//! orphans and detach running tasks. A directory has two more files:
//!
//! ```text
//! <root>/<container>/.request      the task's NetworkInfo, from before the executor starts
//! <root>/<container>/.addresses    one per line, once it is attached. The executor waits for this file
//! ```
//!
//! Only the request depends on the flag, so an agent without it still completes and releases attachments.

use std::collections::{BTreeSet, HashMap};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use proto::mesos::NetworkInfo;

use super::{Attachable, Network, attachment, orphans};
use crate::concurrency::blocking::{self, Dependency, Service};
use crate::concurrency::queues::Job;
use crate::files::checkpoint;
use crate::{Config, ConfigError, ConfigErrorKind, ContainerId, Error, Machine};

pub(crate) const ROOT: &str = "isolators/network/docker_cni";
const RECORDS: &str = "isolators/network/docker_cni_records";
/// A network's name cannot start with a dot.
const REQUEST: &str = ".request";
const ADDRESSES: &str = ".addresses";
const INTERFACE: &str = "eth1";

/// Held while a container is being attached, so that no DEL overtakes its ADD.
type Turn = Arc<tokio::sync::Mutex<()>>;

/// Checks what `--docker_cni` needs. Changes nothing.
pub fn check(config: &Config, machine: &Machine) -> Result<(), ConfigError> {
    if config.networks.docker != Some(true) {
        return Ok(());
    }
    if config.docker.is_none() || !matches!(super::directories(&config.networks), Ok(Some(_))) {
        let text = "--docker_cni needs 'docker' in --containerizers, --network_cni_plugins_dir and --network_cni_config_dir";
        return Err(ConfigError::new(ConfigErrorKind::Flag, text.to_owned()));
    }
    if machine.is_local()
        && let Err(error) = super::usable_directories(&config.networks)
    {
        return Err(ConfigError::new(
            ConfigErrorKind::Machine,
            format!("--docker_cni: {error}"),
        ));
    }
    Ok(())
}

/// The CNI attachments of Docker tasks.
#[derive(Debug)]
pub struct DockerNetworks {
    attachable: Arc<Attachable>,
    /// Those with a directory, until their release begins.
    containers: Mutex<HashMap<ContainerId, Turn>>,
}

impl DockerNetworks {
    /// `None` if there is nothing to attach or release.
    pub fn new(config: &Config) -> Result<Option<Arc<DockerNetworks>>, String> {
        let used = [
            config.runtime_dir.join(ROOT),
            config.work_dir.join(ROOT),
            config.work_dir.join(RECORDS),
        ];
        if config.networks.docker != Some(true) && used.iter().all(|path| ids_in(path).is_empty()) {
            return Ok(None);
        }
        let Some(attachable) = super::attachable(config, ROOT, RECORDS)? else {
            tracing::warn!(
                "The CNI addresses of Docker tasks cannot be released without --network_cni_plugins_dir and --network_cni_config_dir"
            );
            return Ok(None);
        };
        Ok(Some(Arc::new(DockerNetworks {
            attachable,
            containers: Mutex::default(),
        })))
    }

    fn containers(&self) -> MutexGuard<'_, HashMap<ContainerId, Turn>> {
        self.containers
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that the container is to be attached. Returns the file that its executor waits for. Blocks.
    pub fn request(
        &self,
        config: &Config,
        id: &ContainerId,
        asked: &NetworkInfo,
    ) -> Result<PathBuf, Error> {
        let network = self.attachable.networks.configuration(asked.name())?;
        super::check_ports(&config.networks.host_ports, &network, asked)?;
        self.containers().insert(id.clone(), Turn::default());
        let directory = self.attachable.attachment(id).directory;
        checkpoint::write_message(&directory.join(REQUEST), asked)
            .map_err(|error| Error::io("Failed to checkpoint the CNI network", &error))?;
        Ok(directory.join(ADDRESSES))
    }

    /// Attaches the container if that is requested and not done. `started` yields its process, unless that has exited.
    pub async fn attach(
        &self,
        id: &ContainerId,
        started: impl Future<Output = Result<Option<i32>, String>>,
    ) -> Result<(), Error> {
        let Some(turn) = self.containers().get(id).cloned() else {
            return Ok(());
        };
        let turn = turn.lock_owned().await;
        let directory = self.attachable.attachment(id).directory;
        let Some(network) = blocking::run(Dependency::Local, move || pending(&directory)).await??
        else {
            return Ok(());
        };
        let networks = std::slice::from_ref(&network);
        orphans::wait_for_surviving_plugins(&self.attachable, id, networks).await;
        let Some(pid) = started.await? else {
            return Ok(());
        };
        let (attachable, id) = (Arc::clone(&self.attachable), id.clone());
        let dependency = orphans::dependency(networks);
        // At once, because the process ID may be reused while the call is queued.
        let hold = move || {
            hold_namespace(&attachable, &id, pid).map(|held| held.then_some((attachable, id, turn)))
        };
        let Some((attachable, id, turn)) = blocking::run(Dependency::Local, hold).await?? else {
            return Ok(());
        };
        blocking::run_as("docker", dependency, move || {
            let _turn = turn;
            add(&attachable, &id, &network)
        })
        .await?
    }

    /// Detaches a container that has ended, in the background.
    pub fn release(&self, id: &ContainerId) {
        let Some(turn) = self.containers().remove(id) else {
            return;
        };
        let (attachable, id) = (Arc::clone(&self.attachable), id.clone());
        // Listed at once, so that its mapped ports count as held when its end is reported.
        let plugins = Dependency::Isolator(Service::of(super::NAME));
        let listed = Job::shared().unfinished().add(id.clone(), plugins);
        tokio::spawn(Job::shared().run(async move {
            let _listed = listed;
            drop(turn.lock().await);
            let release = move || {
                let networks = attachment::recover(&attachable.attachment(&id).directory, &[]);
                orphans::release(&attachable, vec![(id, networks)]);
            };
            blocking::run(Dependency::Local, release).await
        }));
    }

    /// Finds the attachments of earlier runs. Of those that nobody claims, it releases the ones without a process. Blocks.
    pub fn recover(&self, is_claimed: impl Fn(&str) -> bool) {
        self.attachable.restore();
        let in_use = std::cell::LazyCell::new(namespaces_in_use);
        for id in ids_in(&self.attachable.root) {
            self.containers().insert(id.clone(), Turn::default());
            let directory = self.attachable.attachment(&id).directory;
            let is_held = attachment::holds_namespace(&directory);
            if !is_held {
                self.attachable
                    .backlog
                    .add(&id, &attachment::recover(&directory, &[]));
            }
            let is_empty = || {
                in_use
                    .as_ref()
                    .zip(inode(directory.join("ns")))
                    .is_some_and(|(all, own)| !all.contains(&own))
            };
            if !is_claimed(&id.value) && (!is_held || is_empty()) {
                self.release(&id);
            }
        }
    }
}

fn ids_in(directory: &Path) -> Vec<ContainerId> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .map(|entry| ContainerId::parse(&entry.file_name().to_string_lossy()))
        .collect()
}

fn inode(path: impl AsRef<Path>) -> Option<u64> {
    Some(std::fs::metadata(path).ok()?.ino())
}

fn namespace_of(pid: i32) -> Option<u64> {
    inode(format!("/proc/{pid}/ns/net"))
}

fn namespaces_in_use() -> Option<BTreeSet<u64>> {
    Some(
        linux::process::pids()
            .ok()?
            .into_iter()
            .filter_map(namespace_of)
            .collect(),
    )
}

/// The network that the container in this directory still waits for.
fn pending(directory: &Path) -> Result<Option<Network>, String> {
    // If in doubt, the task may be running.
    if directory.join(ADDRESSES).try_exists().unwrap_or(true) {
        return Ok(None);
    }
    let asked = checkpoint::read_message::<NetworkInfo>(&directory.join(REQUEST))
        .map_err(|error| error.to_string())?;
    Ok(asked.map(|asked| Network {
        name: asked.name().to_owned(),
        interface: INTERFACE.to_owned(),
        asked,
        ..Network::default()
    }))
}

/// Returns false if the process has exited, which its executor reports.
fn hold_namespace(attachable: &Attachable, id: &ContainerId, pid: i32) -> Result<bool, Error> {
    let attachment = attachable.attachment(id);
    if attachment::holds_namespace(&attachment.directory) {
        return Ok(true);
    }
    if namespace_of(pid) == inode("/proc/self/ns/net") {
        return Err(Error::refused(
            "The container is in the network namespace of the agent",
        ));
    }
    match attachment.hold_namespace(pid) {
        Err(_) if namespace_of(pid).is_none() => Ok(false),
        held => held.map(|()| true),
    }
}

fn add(attachable: &Attachable, id: &ContainerId, network: &Network) -> Result<(), Error> {
    let attachment = attachable.attachment(id);
    // An earlier agent may have been interrupted, and plugins refuse a second ADD.
    attachment
        .detach(network)
        .map_err(|failure| failure.error)?;
    attachable.backlog.wait(id, &network.name);
    let result = attachment.attach(network)?;
    let addresses = result
        .ip4
        .iter()
        .chain(&result.ip6)
        .filter_map(|one| one.ip.split('/').next());
    let text = Vec::from_iter(addresses).join("\n");
    checkpoint::write(&attachment.directory.join(ADDRESSES), text.as_bytes())
        .map_err(|error| Error::io("Failed to checkpoint the CNI addresses", &error))
}
