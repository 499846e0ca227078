//! `network/cni`: containers that name networks get a network namespace, a host name and files in `/etc` of their own,
//! and programs of the operator attach them. All others are in the network of the host; those with an image see its names.
//!
//! Containers in others share the network of these unless they name networks themselves.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/network/cni/cni.cpp`.

mod attachment;
mod chain;
pub mod docker;
mod etc_mounts;
mod host_dns;
mod lost_namespace;
mod names;
mod networks;
mod orphans;
mod record;
mod survivors;
mod unmapped;
mod version;

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use guards::Guard;
use launch::cni;
use linux::mounts;
use proto::mesos::internal::ContainerDnsInfo;
use proto::mesos::internal::slave::cni::spec;
use linux::network::DeviceStatus;
use proto::mesos::network_info::{IpAddress, Protocol};
use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerLaunchInfo};
use proto::mesos::{ContainerInfo, ContainerStatus, Environment, NetworkInfo, ResourceStatistics, container_info};
use resources::Ranges;

use crate::error::Error;
use crate::files::{checkpoint, paths, runtime_dir};
use crate::ContainerId;
use crate::config::{Config, NetworkSettings};
use crate::isolator::{Dependency, Isolator, Operation, Processes, Recovered, Service, launched_with};
use crate::host::program::Call;
use attachment::Attachment;
use etc_mounts::EtcMounts;
use networks::Networks;

pub(crate) const NAME: &str = "network/cni";
/// Below the runtime directory, or the work directory with `--network_cni_root_dir_persist`.
const ROOT: &str = "isolators/network/cni";

/// A network that a container is in, or will be.
#[derive(Debug, Clone, Default)]
struct Network {
    name: String,
    /// In the container.
    interface: String,
    /// As the framework asked for it.
    asked: NetworkInfo,
    /// Once the container is attached.
    result: Option<spec::NetworkInfo>,
}

#[derive(Debug, Clone, Default)]
struct Container {
    /// Empty on the network of the host.
    networks: Vec<Network>,
    rootfs: Option<String>,
    hostname: Option<String>,
    /// Whether the networks are those of a container around it.
    shares: bool,
}

/// What containers can be attached to, and where that is written down.
#[derive(Debug)]
struct Attachable {
    networks: Networks,
    root: PathBuf,
    records: PathBuf,
    backlog: orphans::Backlog,
    failures: lost_namespace::Failures,
    unmapped: unmapped::Unmapped,
}

impl Attachable {
    fn attachment<'a>(&'a self, id: &'a ContainerId) -> Attachment<'a> {
        Attachment {
            networks: &self.networks,
            failures: &self.failures,
            unmapped: &self.unmapped,
            id,
            directory: self.root.join(id.to_string()),
            record: self.records.join(id.to_string()),
        }
    }

    /// Restores the directories that a reboot has removed. A record that cannot be used now is kept for the next start.
    fn restore(&self) {
        for entry in std::fs::read_dir(&self.records).into_iter().flatten().flatten() {
            if let Err(error) = self.attachment(&ContainerId::parse(&entry.file_name().to_string_lossy())).restore() {
                tracing::error!("Failed to restore CNI state from '{}': {}", entry.path().display(), stout::strerror(&error));
            }
        }
    }

    fn release(&self, id: &ContainerId, networks: &[Network]) -> Result<(), Error> {
        let released = self.attachment(id).release(networks);
        self.backlog.remove(id);
        released
    }
}

/// `network/cni`.
#[derive(Debug)]
pub struct NetworkCni {
    /// `None` if the operator named no networks.
    attachable: Option<Arc<Attachable>>,
    dns: ContainerDnsInfo,
    host_ports: Ranges,
    metrics: bool,
    helper: PathBuf,
    runtime_dir: PathBuf,
    etc_mounts: Arc<EtcMounts>,
    /// Those that have anything that is not the host's.
    containers: Mutex<HashMap<ContainerId, Container>>,
}

/// The directories of plugins and of configurations; `None` if neither flag is set.
pub fn directories(settings: &NetworkSettings) -> Result<Option<(String, String)>, String> {
    let NetworkSettings { plugins_dir, config_dir, .. } = settings;
    if plugins_dir.is_none() && config_dir.is_none() {
        return Ok(None);
    }
    let given = |value: &Option<String>, flag: &str| {
        value.clone().filter(|value| !value.is_empty()).ok_or_else(|| format!("Missing required '--{flag}' flag"))
    };
    Ok(Some((given(plugins_dir, "network_cni_plugins_dir")?, given(config_dir, "network_cni_config_dir")?)))
}

/// [`directories`], if this machine can attach containers to networks. Changes nothing.
pub fn usable_directories(settings: &NetworkSettings) -> Result<Option<(String, String)>, String> {
    let Some((plugins, directory)) = directories(settings)? else { return Ok(None) };
    if !Path::new(&directory).exists() {
        return Err(format!("The CNI network configuration directory '{directory}' does not exist"));
    }
    networks::list(Path::new(&directory)).map_err(|error| format!("Unable to load CNI config: {error}"))?;
    if !nix::unistd::geteuid().is_root() {
        return Err("The 'network/cni' isolator requires root permissions".to_owned());
    }
    if !["mnt", "net", "uts"].iter().all(|name| Path::new("/proc/self/ns").join(name).exists()) {
        return Err("The 'network/cni' isolator requires network, mount and UTS namespace support".to_owned());
    }
    Ok(Some((plugins, directory)))
}

/// Where network namespaces are mounted. `root` is the relative path for one containerizer.
fn root_directory(config: &Config, root: &str) -> PathBuf {
    let base = if config.networks.persist { &config.work_dir } else { &config.runtime_dir };
    base.join(root)
}

fn attachable(config: &Config, root: &str, records: &str) -> Result<Option<Arc<Attachable>>, String> {
    let Some((plugins, directory)) = usable_directories(&config.networks)? else { return Ok(None) };
    let networks = Networks::new(plugins, directory.into()).map_err(|error| format!("Unable to load CNI config: {error}"))?;
    let root = root_directory(config, root);
    let made = std::fs::create_dir_all(&root).and_then(|()| mounts::share(&root)).and_then(|()| root.canonicalize());
    let root = made.map_err(|error| {
        let root = root.display();
        format!("Failed to create CNI network information root directory at '{root}': {}", stout::strerror(&error))
    })?;
    Ok(Some(Arc::new(Attachable {
        networks,
        root,
        records: config.work_dir.join(records),
        backlog: Default::default(),
        failures: Default::default(),
        unmapped: Default::default(),
    })))
}

/// A mapping takes a port from whoever listens there, the agent included.
fn check_ports(host_ports: &Ranges, network: &networks::Configuration, asked: &NetworkInfo) -> Result<(), Error> {
    let offered = |port: u64| host_ports.iter().any(|range| (range.begin..=range.end).contains(&port));
    match asked.port_mappings.iter().map(|mapping| mapping.host_port).find(|port| !offered(u64::from(*port))) {
        Some(port) if Guard::HostPorts.is_on() && chain::plugins(network)?.iter().any(chain::maps_ports) => {
            Err(Error::refused(Guard::HostPorts.refusal(format!("Host port {port} is not among the agent's ports"))))
        }
        _ => Ok(()),
    }
}

/// Whether a container joins the networks of its parent.
fn shares_networks(id: &ContainerId, config: &ContainerConfig) -> bool {
    let names_none = config.container_info.as_ref().is_none_or(|info| info.network_infos.is_empty());
    id.parent.is_some() && (names_none || config.container_class() == ContainerClass::Debug)
}

/// The container whose networks `id` is in.
fn owner<'a>(containers: &HashMap<ContainerId, Container>, id: &'a ContainerId) -> &'a ContainerId {
    match &id.parent {
        Some(parent) if containers.get(id).is_none_or(|container| container.shares) => owner(containers, parent),
        _ => id,
    }
}

impl NetworkCni {
    /// Fails if the operator named networks and something for them is missing.
    pub fn new(config: &Config) -> Result<NetworkCni, String> {
        Ok(NetworkCni {
            attachable: attachable(config, ROOT, record::DIRECTORY)?,
            dns: config.networks.dns.clone(),
            host_ports: config.networks.host_ports.clone(),
            metrics: config.networks.metrics,
            helper: config.launcher_dir.join("mesos-containerizer"),
            runtime_dir: config.runtime_dir.clone(),
            etc_mounts: EtcMounts::start(config.networks.config_dir.is_some())?,
            containers: Mutex::default(),
        })
    }

    fn containers(&self) -> MutexGuard<'_, HashMap<ContainerId, Container>> {
        self.containers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn attachment<'a>(&'a self, id: &'a ContainerId) -> Result<Attachment<'a>, Error> {
        Ok(self.attachable.as_ref().ok_or_else(|| Error::system("There are no CNI networks"))?.attachment(id))
    }

    /// The networks that a container names.
    fn named(&self, info: &ContainerInfo) -> Result<Vec<Network>, Error> {
        if info.r#type() != container_info::Type::Mesos {
            return Err(Error::refused("Can only prepare CNI networks for a MESOS container"));
        }
        let mut found: Vec<Network> = Vec::new();
        for asked in &info.network_infos {
            let Some(name) = &asked.name else { continue };
            match self.attachable.as_deref() {
                Some(Attachable { networks, .. }) => check_ports(&self.host_ports, &networks.configuration(name)?, asked)?,
                None => return Err(Error::refused(format!("{}: the agent has no --network_cni_config_dir", networks::unknown(name)))),
            };
            if found.iter().any(|network| network.name == *name) {
                return Err(Error::refused(format!("Attempted to join CNI network '{name}' multiple times")));
            }
            let interface = format!("eth{}", found.len());
            found.push(Network { name: name.clone(), interface, asked: asked.clone(), result: None });
        }
        Ok(found)
    }

    /// Attaches a container to its networks, all of which are tried.
    fn attach(&self, id: &ContainerId, container: &mut Container, pid: i32) -> Result<(), Error> {
        let attachment = self.attachment(id)?;
        attachment.hold_namespace(pid)?;
        let mut errors = Vec::new();
        for network in &mut container.networks {
            self.attachable.iter().for_each(|attachable| attachable.backlog.wait(id, &network.name));
            match attachment.attach(network) {
                Ok(result) => network.result = Some(result),
                Err(error) => errors.push(error),
            }
        }
        if !errors.is_empty() {
            return Err(Error::joined("\n", errors));
        }
        self.containers().insert(id.clone(), container.clone());
        let hostname = container.hostname.as_ref().unwrap_or(&id.value);
        let write = |name: &str, text: &[u8]| {
            let _umask = crate::files::umask::Scope::usual();
            let path = attachment.directory.join(name);
            let failed = |error| Error::io(format!("Failed to write the '{name}' file at '{}'", path.display()), &error);
            std::fs::write(&path, text).map_err(failed)
        };
        write("hostname", hostname.as_bytes())?;
        write("hosts", names::hosts(hostname, &container.networks)?.as_bytes())?;
        let dns = names::resolvers(&container.networks, &self.dns);
        let mut text = names::resolv_conf(&dns).into_bytes();
        if dns.nameservers.is_empty() {
            text = host_dns::with_settings(&host_dns::resolv_conf(id)?, &text);
            write(host_dns::ORIGINAL, &text)?;
        }
        write("resolv.conf", &text)?;
        let name = format!("--hostname={hostname}");
        self.set_up(container, pid, &attachment.directory, &[&name, "--bind_host_files"])
    }

    /// Shows a container the files of `directory` as those in its `/etc`; without resolvers, a copy of the host's.
    fn set_up(&self, container: &Container, pid: i32, directory: &Path, more: &[&str]) -> Result<(), Error> {
        let mut command = launch::program::binary(&self.helper);
        command.arg("network-cni-setup").arg(format!("--pid={pid}")).args(more);
        if let Some(rootfs) = &container.rootfs {
            command.arg(format!("--rootfs={rootfs}"));
        }
        for (flag, name) in [("etc_hosts_path", "hosts"), ("etc_hostname_path", "hostname"), ("etc_resolv_conf", "resolv.conf")] {
            let path = directory.join(name);
            if name == "resolv.conf" && !path.exists() {
                let copied = std::fs::copy("/etc/resolv.conf", &path);
                copied.map_err(|error| Error::io("Failed to copy host's /etc/resolv.conf", &error))?;
            } else if !path.exists() {
                continue;
            }
            command.arg(format!("--{flag}={}", path.display()));
        }
        let output = Call::from(command).run();
        let output = output.map_err(|error| Error::wrap("Failed to execute the setup helper subprocess", error))?;
        if output.status.success() {
            return Ok(());
        }
        Err(Error::program(format!("Failed to setup hostname and network files: {}", output.stderr)))
    }
}

/// The addresses in a network, as frameworks are told.
fn describe(network: &Network) -> Result<Option<NetworkInfo>, Error> {
    let Some(result) = &network.result else { return Ok(None) };
    let mut ip_addresses = Vec::new();
    if let Some(ip4) = &result.ip4 {
        let address = cni::address(&ip4.ip);
        let address = address.map_err(|error| Error::wrap(format!("Unable to parse the IP address {} for the container", ip4.ip), error))?;
        ip_addresses.push(IpAddress { protocol: Some(Protocol::IPv4 as i32), ip_address: Some(address.to_string()) });
    }
    if let Some(ip6) = &result.ip6 {
        ip_addresses.push(IpAddress { protocol: Some(Protocol::IPv6 as i32), ip_address: ip6.ip.split('/').next().map(str::to_owned) });
    }
    Ok(Some(NetworkInfo { ip_addresses, ..network.asked.clone() }))
}

/// Adds up the counters of some interfaces.
fn traffic(all: &[DeviceStatus], interfaces: &BTreeSet<&str>) -> ResourceStatistics {
    let chosen = || all.iter().filter(|one| interfaces.contains(one.name.as_str()));
    let sum = |counter: fn(&DeviceStatus) -> u64| Some(chosen().map(counter).fold(0, u64::wrapping_add));
    ResourceStatistics {
        net_rx_packets: sum(|one| one.recv_packets),
        net_rx_bytes: sum(|one| one.recv_bytes),
        net_rx_errors: sum(|one| one.recv_errs),
        net_rx_dropped: sum(|one| one.recv_drop),
        net_tx_packets: sum(|one| one.sent_packets),
        net_tx_bytes: sum(|one| one.sent_bytes),
        net_tx_errors: sum(|one| one.sent_errs),
        net_tx_dropped: sum(|one| one.sent_drop),
        ..ResourceStatistics::default()
    }
}

impl Isolator for NetworkCni {
    fn name(&self) -> &'static str {
        NAME
    }

    fn stands_alone(&self) -> bool {
        false
    }

    fn dependency(&self, id: &ContainerId, operation: Operation<'_>) -> Dependency {
        let containers = self.containers();
        let Some(container) = containers.get(id) else { return Dependency::Local };
        let own = container.networks.iter().filter(|_| !container.shares).map(|network| network.name.as_str());
        let service = match (operation, Service::named(self.name(), "network", own)) {
            (Operation::Isolate | Operation::Cleanup, Some(plugins)) => plugins,
            // Only the helper that sets up `/etc`.
            (Operation::Isolate, None) => Service::of(self.name()),
            _ => return Dependency::Local,
        };
        Dependency::Isolator(Service { starts_programs: true, ..service })
    }

    fn recover(&self, known: &[Recovered<'_>], orphans: &[ContainerId]) -> Result<(), Error> {
        let Some(attachable) = &self.attachable else { return Ok(()) };
        attachable.restore();
        let (root, mut unknown) = (&attachable.root, Vec::new());
        let entries = std::fs::read_dir(root).map_err(|error| {
            let root = root.display();
            Error::io(format!("Unable to list CNI network information root directory '{root}'"), &error)
        })?;
        for entry in entries.flatten() {
            let Ok(name) = entry.file_name().into_string() else { continue };
            let id = ContainerId::parse(&name);
            let found = known.iter().find(|container| *container.id == id);
            let asked = found.and_then(|container| container.info).map_or(&[][..], |info| &info.network_infos);
            let networks = attachment::recover(&entry.path(), asked);
            let is_attached = attachment::holds_namespace(&entry.path());
            if !is_attached {
                attachable.backlog.add(&id, &networks);
            }
            // An older agent has reused the ID of a stale record, for a container without networks of its own.
            let is_stale = !is_attached && launched_with(&self.runtime_dir, &id).is_some_and(|config| shares_networks(&id, &config));
            // An unknown nested container is not a leftover: a wait for its stored termination must not wait for its DEL.
            if is_stale || id.parent.is_some() && found.is_none() && !orphans.contains(&id) {
                tracing::info!("Removing unknown orphaned container {id}");
                unknown.push((id, networks));
            } else {
                if found.is_some() {
                    attachable.attachment(&id).adopt();
                }
                self.containers().insert(id, Container { networks, ..Container::default() });
            }
        }
        for Recovered { id, .. } in known {
            let owner = owner(&self.containers(), id);
            if self.containers().contains_key(owner)
                && let Ok(Some(pid)) = checkpoint::read_number(&runtime_dir::of(&self.runtime_dir, id).join(paths::PID))
            {
                self.etc_mounts.watch(id, pid, attachable.attachment(owner).directory);
            }
        }
        orphans::release(attachable, unknown);
        Ok(())
    }

    fn leftovers(&self) -> Result<Vec<ContainerId>, Error> {
        Ok(self.containers().keys().cloned().collect())
    }

    fn prepare(&self, id: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        // A caller of the API may reuse an ID, and the pending DEL would detach its new container.
        if self.attachment(id).is_ok_and(|earlier| earlier.directory.exists()) {
            return Err(Error::refused(format!("An earlier container {id} is still being detached from its CNI networks")));
        }
        let info = config.container_info.as_ref();
        let session = config.container_class() == ContainerClass::Debug;
        let shares = shares_networks(id, config);
        let container = if shares {
            let containers = self.containers();
            let around = containers.get(owner(&containers, id));
            let networks = around.map_or_else(Vec::new, |around| around.networks.clone());
            Container { networks, rootfs: config.rootfs.clone(), hostname: None, shares }
        } else {
            let networks = info.map_or(Ok(Vec::new()), |info| self.named(info))?;
            Container { networks, rootfs: config.rootfs.clone(), hostname: info.and_then(|info| info.hostname.clone()), shares }
        };
        let on_host = container.networks.is_empty();
        if !session && !on_host || on_host && container.rootfs.is_some() {
            self.containers().insert(id.clone(), container);
        }
        if on_host {
            return Ok(ContainerLaunchInfo::default());
        }
        // An address of the host is not one of the container.
        let variable = proto::mesos::environment::Variable {
            name: "LIBPROCESS_IP".to_owned(),
            value: Some("0.0.0.0".to_owned()),
            ..Default::default()
        };
        let environment = Some(Environment { variables: vec![variable] });
        let own = vec![libc::CLONE_NEWNET, libc::CLONE_NEWUTS];
        let (mut clone_namespaces, enter_namespaces) = if shares { (Vec::new(), own) } else { (own, Vec::new()) };
        if !session {
            clone_namespaces.push(libc::CLONE_NEWNS);
        }
        Ok(ContainerLaunchInfo { environment, clone_namespaces, enter_namespaces, ..ContainerLaunchInfo::default() })
    }

    fn isolate(&self, id: &ContainerId, pid: i32) -> Result<(), Error> {
        let Some(mut container) = self.containers().get(id).cloned() else { return Ok(()) };
        if container.networks.is_empty() {
            return self.set_up(&container, pid, Path::new("/etc"), &["--bind_readonly"]);
        }
        let owner = owner(&self.containers(), id).clone();
        let directory = self.attachment(&owner)?.directory;
        if container.shares {
            self.set_up(&container, pid, &directory, &["--bind_host_files"])?;
        } else {
            self.attach(id, &mut container, pid)?;
        }
        self.etc_mounts.watch(id, pid, directory);
        Ok(())
    }

    fn usage(&self, id: &ContainerId, pid: i32, _: &Processes) -> Result<ResourceStatistics, Error> {
        let container = self.containers().get(id).filter(|container| self.metrics && !container.shares && !container.networks.is_empty()).cloned();
        let Some(container) = container else { return Ok(ResourceStatistics::default()) };
        let interfaces = container.networks.iter().map(|network| network.interface.as_str()).collect();
        let table = linux::network::interfaces(pid).map_err(Error::from)?;
        Ok(traffic(&table, &interfaces))
    }

    fn status(&self, id: &ContainerId) -> Result<ContainerStatus, Error> {
        let containers = self.containers();
        let Some(container) = containers.get(owner(&containers, id)) else { return Ok(ContainerStatus::default()) };
        let network_infos = container.networks.iter().filter_map(|network| describe(network).transpose());
        Ok(ContainerStatus { network_infos: network_infos.collect::<Result<_, _>>()?, ..ContainerStatus::default() })
    }

    fn failed_to_map_ports(&self, id: &ContainerId) -> bool {
        let Some(attachable) = &self.attachable else { return false };
        self.containers().get(id).is_some_and(|container| {
            let all = container.networks.iter();
            all.filter(|network| !network.asked.port_mappings.is_empty())
                .map(|network| attachable.unmapped.contains(id, &network.name))
                .reduce(|earlier, failed| earlier && failed)
                // The mappings of an orphan are unknown.
                .unwrap_or(false)
        })
    }

    fn retries_cleanup(&self) -> bool {
        true
    }

    fn cleanup(&self, id: &ContainerId) -> Result<(), Error> {
        self.etc_mounts.forget(id);
        let Some(container) = self.containers().get(id).cloned() else { return Ok(()) };
        if let Some(attachable) = self.attachable.as_ref().filter(|_| !container.shares) {
            match attachable.attachment(id).surviving_plugin(&container.networks) {
                Some(_) => orphans::release(attachable, vec![(id.clone(), container.networks)]),
                None => attachable.release(id, &container.networks)?,
            }
        }
        self.containers().remove(id);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use procfs::FromBufRead;
    use procfs::net::InterfaceDeviceStatus;

    use super::*;

    #[test]
    fn traffic_is_that_of_the_containers_interfaces_together() {
        let table = "Inter-|   Receive\n face |bytes packets errs drop fifo frame compressed multicast|bytes\n    \
                     lo: 9 9 9 9 9 9 9 9 9 9 9 9 9 9 9 9\n  eth0: 1 2 3 4 0 0 0 0 5 6 7 8 0 0 0 0\n  eth1: 10 20 30 40 0 0 0 0 50 60 70 80 0 0 0 0\n";
        let table: Vec<_> = InterfaceDeviceStatus::from_buf_read(table.as_bytes()).unwrap().0.into_values().collect();
        let found = traffic(&table, &BTreeSet::from(["eth0", "eth1"]));
        let received = [found.net_rx_bytes(), found.net_rx_packets(), found.net_rx_errors(), found.net_rx_dropped()];
        let sent = [found.net_tx_bytes(), found.net_tx_packets(), found.net_tx_errors(), found.net_tx_dropped()];
        assert_eq!((received, sent), ([11, 22, 33, 44], [55, 66, 77, 88]));
    }

    #[test]
    fn a_container_is_in_the_networks_of_the_nearest_one_that_has_its_own() {
        let id = ContainerId::parse;
        let shares = Container { shares: true, ..Container::default() };
        let containers = HashMap::from([(id("a"), Container::default()), (id("a.b"), Container::default()), (id("a.b.c"), shares)]);
        assert_eq!(*owner(&containers, &id("a.b.c")), id("a.b"));
        assert_eq!(*owner(&containers, &id("a.b.new")), id("a.b"));
        assert_eq!(*owner(&containers, &id("a.new")), id("a"));
        assert_eq!(*owner(&containers, &id("new")), id("new"));
    }
}
