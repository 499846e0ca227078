//! `network/ports`: containers on the network of the host may listen only on ports that they have. Others are reported, or
//! ended if the operator wants that.
//!
//! Only IPv4 sockets count. Containers with networks of their own (`network/cni`) may listen where they want.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/network/ports.cpp`.

use std::collections::HashMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};

use linux::cgroups::{Hierarchies, Hierarchy};
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo, ContainerLimitation};
use proto::mesos::task_status::Reason;
use proto::mesos::{ContainerInfo, Resource, value};
use resources::{Range, Ranges, Resources};
use tokio::sync::watch;

use crate::error::Error;
use crate::ContainerId;
use crate::host::cgroups;
use crate::config::{Config, PortSettings};
use crate::isolator::{Isolator, Limited, Recovered, Update};

#[derive(Debug, Default)]
struct Container {
    /// `None` for containers in others, which have what their root has, and until the agent says after a restart.
    allocated: Option<Ranges>,
    /// The ports that were wrong the last time.
    reported: Option<Ranges>,
    exceeded: watch::Sender<Option<ContainerLimitation>>,
}

#[derive(Debug)]
struct Shared {
    containers: Mutex<HashMap<ContainerId, Container>>,
    /// Wakes the watching thread when this isolator goes.
    ended: Condvar,
    settings: PortSettings,
    /// Which processes a container has.
    freezer: Hierarchy,
    cgroups_root: String,
}

impl Shared {
    fn containers(&self) -> MutexGuard<'_, HashMap<ContainerId, Container>> {
        self.containers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// `network/ports`.
#[derive(Debug)]
pub struct NetworkPorts(Arc<Shared>);

impl NetworkPorts {
    /// Needs the Linux launcher.
    pub fn new(config: &Config) -> Result<NetworkPorts, String> {
        let (settings, root) = (&config.cgroups, &config.cgroups.root);
        let freezer = Hierarchies::at(&settings.hierarchy).prepare(&settings.hierarchy, "freezer", root);
        let shared = Arc::new(Shared {
            containers: Mutex::default(),
            ended: Condvar::new(),
            settings: config.ports.clone(),
            freezer: freezer.map_err(|error| format!("Failed to prepare the freezer cgroup: {error}"))?,
            cgroups_root: root.clone(),
        });
        let watched = Arc::downgrade(&shared);
        let thread = std::thread::Builder::new().name("network/ports".to_owned());
        thread.spawn(move || watch_all(&watched)).map_err(|error| stout::strerror(&error))?;
        Ok(NetworkPorts(shared))
    }
}

impl Drop for NetworkPorts {
    fn drop(&mut self) {
        self.0.ended.notify_all();
    }
}

/// Until the isolator is gone.
fn watch_all(shared: &Weak<Shared>) {
    while let Some(shared) = shared.upgrade() {
        let waited = shared.ended.wait_timeout(shared.containers(), shared.settings.watch_interval);
        drop(waited);
        let ids: Vec<ContainerId> = shared.containers().keys().cloned().collect();
        let listening = match linux::network::listening_ports() {
            Ok(listening) => listening,
            Err(error) => {
                tracing::error!("Failed to query listening sockets: {}", stout::strerror(&error));
                continue;
            }
        };
        for id in ids {
            let ports = ports_of(&shared, &id, &listening);
            if !ports.is_empty() {
                check(&shared, &id, ports);
            }
        }
    }
}

/// The ports on which a container listens, of those that matter.
fn ports_of(shared: &Shared, id: &ContainerId, listening: &HashMap<u64, u16>) -> Ranges {
    let cgroup = shared.freezer.cgroup(cgroups::path(&shared.cgroups_root, id));
    // One that is gone listens nowhere.
    let processes = [Some(cgroup.clone()), cgroup.leaf()].into_iter().flatten().flat_map(|one| one.processes().unwrap_or_default());
    let sockets = |pid| linux::process::sockets(pid).unwrap_or_default();
    let ports = processes.into_iter().flat_map(sockets).filter_map(|inode| listening.get(&inode));
    let one = |port: &u16| Range { begin: u64::from(*port), end: u64::from(*port) };
    let matters = |range: &Range| shared.settings.isolated.as_ref().is_none_or(|all| all.contains(&Ranges::new([*range])));
    Ranges::new(ports.map(one).filter(matters))
}

/// Acts if the container has not all of `ports`.
fn check(shared: &Shared, id: &ContainerId, ports: Ranges) {
    let mut containers = shared.containers();
    let Some(root) = containers.get_mut(id.root()) else { return };
    let Some(allocated) = &root.allocated else { return };
    if allocated.contains(&ports) || root.reported.as_ref() == Some(&ports) {
        return;
    }
    let mut wrong = ports.clone();
    wrong.subtract(allocated);
    root.reported = Some(ports);
    let message = format!("Container {id} is listening on unallocated port(s): {wrong}");
    tracing::info!("{message}");
    if shared.settings.enforce {
        let resource = Resource {
            name: "ports".to_owned(),
            r#type: value::Type::Ranges as i32,
            ranges: Some(wrong.to_proto()),
            ..Resource::default()
        };
        let reason = Some(Reason::ContainerLimitation as i32);
        root.exceeded.send_replace(Some(ContainerLimitation { resources: vec![resource], message: Some(message), reason }));
    }
}

/// Whether a container has a network of its own.
fn has_own_network(info: Option<&ContainerInfo>) -> bool {
    info.is_some_and(|info| info.network_infos.iter().any(|network| network.name.is_some()))
}

impl Isolator for NetworkPorts {
    fn name(&self) -> &'static str {
        "network/ports"
    }

    fn stands_alone(&self) -> bool {
        false
    }

    fn recover(&self, known: &[Recovered<'_>], _: &[ContainerId]) -> Result<(), Error> {
        let on_host = |id: &ContainerId| known.iter().any(|one| one.id == id && !has_own_network(one.info));
        let ids = known.iter().filter(|one| on_host(one.id.root())).map(|one| one.id.clone());
        self.0.containers().extend(ids.map(|id| (id, Container::default())));
        Ok(())
    }

    fn prepare(&self, id: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        let mut containers = self.0.containers();
        let allocated = match &id.parent {
            Some(_) if !containers.contains_key(id.root()) => return Ok(ContainerLaunchInfo::default()),
            Some(_) => None,
            None if has_own_network(config.container_info.as_ref()) => return Ok(ContainerLaunchInfo::default()),
            None => Some(ports(&config.resources)),
        };
        containers.insert(id.clone(), Container { allocated, ..Container::default() });
        Ok(ContainerLaunchInfo::default())
    }

    fn watch(&self, id: &ContainerId) -> Limited {
        let exceeded = self.0.containers().get(id).map(|container| container.exceeded.subscribe());
        Box::pin(async move {
            if let Some(mut exceeded) = exceeded
                && let Ok(limitation) = exceeded.wait_for(Option::is_some).await
                && let Some(limitation) = limitation.clone()
            {
                return limitation;
            }
            std::future::pending().await
        })
    }

    fn update(&self, id: &ContainerId, update: &Update<'_>) -> Result<(), Error> {
        if let Some(container) = self.0.containers().get_mut(id).filter(|_| id.parent.is_none()) {
            container.allocated = Some(ports(update.resources));
        }
        Ok(())
    }

    fn cleanup(&self, id: &ContainerId) -> Result<(), Error> {
        self.0.containers().remove(id);
        Ok(())
    }
}

fn ports(resources: &[Resource]) -> Ranges {
    Resources::from_proto(resources).ports().unwrap_or_default()
}
