//! Attaches a container to a network and detaches it, and keeps on disk what that takes:
//!
//! ```text
//! <root>/<container>/ns                              its network namespace, mounted
//! <root>/<container>/hosts, hostname, resolv.conf    its files in /etc
//! <root>/<container>/<network>/network.conf          what the (first) plugin was given
//! <root>/<container>/<network>/network.conflist      what all were given, if there are several
//! <root>/<container>/<network>/<interface>/network.info    what it answered
//! ```
//!
//! Upstream: `attach`, `detach` in `src/slave/containerizer/mesos/isolators/network/cni/cni.cpp`, `paths.cpp`.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use launch::cni::{self, Action, Call};
use linux::mounts;
use proto::json::Value;
use proto::mesos::NetworkInfo;
use proto::mesos::internal::slave::cni::spec;

use super::lost_namespace::{EmptyNamespace, Failures};
use super::networks::{self, Configuration, Networks};
use super::unmapped::Unmapped;
use super::{Network, chain, survivors, version};
use crate::concurrency::queues::Job;
use crate::error::Error;
use crate::files::checkpoint;
use crate::host::program;
use crate::ContainerId;

const CONFIGURATION: &str = "network.conf";
const LIST: &str = "network.conflist";
const RESULT: &str = "network.info";

/// The directory of one container with networks of its own.
#[derive(Debug)]
pub struct Attachment<'a> {
    pub networks: &'a Networks,
    pub failures: &'a Failures,
    pub unmapped: &'a Unmapped,
    pub id: &'a ContainerId,
    pub directory: PathBuf,
    /// The file of its [record](super::record).
    pub record: PathBuf,
}

pub struct DetachFailure {
    pub error: Error,
    may_map_ports: bool,
}

struct PluginFailure {
    error: Error,
    /// The plugin exited with an error. One that was killed or timed out may have done its work.
    is_refusal: bool,
}

impl From<Error> for PluginFailure {
    fn from(error: Error) -> Self {
        Self { error, is_refusal: false }
    }
}

fn with(what: String) -> impl FnOnce(std::io::Error) -> Error {
    move |error| Error::io(what, &error)
}

impl Attachment<'_> {
    pub fn namespace(&self) -> PathBuf {
        self.directory.join("ns")
    }

    /// Keeps the network namespace of a process, so that it is there when the container is detached.
    pub fn hold_namespace(&self, pid: i32) -> Result<(), Error> {
        let directory = self.directory.display();
        let _umask = crate::files::umask::Scope::private();
        std::fs::create_dir_all(&self.directory).map_err(with(format!("Failed to create the container directory at '{directory}'")))?;
        let (source, target) = (PathBuf::from(format!("/proc/{pid}/ns/net")), self.namespace());
        std::fs::File::create(&target).map_err(with("Failed to create the bind mount point".to_owned()))?;
        mounts::bind(&source, &target, false).map_err(with(format!(
            "Failed to mount the network namespace handle from '{}' to '{}'",
            source.display(),
            target.display()
        )))
    }

    /// Exists from just before the network's ADD.
    pub fn configuration_file(&self, name: &str) -> PathBuf {
        self.directory.join(name).join(CONFIGURATION)
    }

    /// Stores what the plugins of a network are given. An agent of Apache Mesos would call the first plugin alone.
    pub fn write_plugins(&self, name: &str, plugins: &[Configuration]) -> std::io::Result<()> {
        let list = (plugins.len() > 1).then(|| chain::list(name, plugins));
        for (file, configuration) in [(LIST, list.as_ref()), (CONFIGURATION, plugins.first())] {
            let Some(configuration) = configuration else { continue };
            checkpoint::write(&self.directory.join(name).join(file), chain::input(configuration, "").as_bytes())?;
        }
        Ok(())
    }

    /// The process ID of a plugin that still runs for this container.
    pub fn surviving_plugin(&self, networks: &[Network]) -> Option<i32> {
        networks.iter().find_map(|network| survivors::find(&self.configuration_file(&network.name)))
    }

    /// The configurations of the network's plugins, as its file is now.
    fn configurations(&self, Network { name, asked, .. }: &Network) -> Result<Vec<Configuration>, Error> {
        let network = self.networks.configuration(name).and_then(|network| version::select(network, self.networks));
        let plugins = network.and_then(|network| chain::plugins(&network)).map_err(|error| {
            Error::wrap(format!("Could not get valid CNI configuration for network '{name}'"), error)
        })?;
        plugins.into_iter().map(|plugin| Self::configuration(plugin, name, asked)).collect()
    }

    /// The configuration for the plugin, with what it is to know about the container.
    fn configuration(mut configuration: Configuration, name: &str, asked: &NetworkInfo) -> Result<Configuration, Error> {
        chain::add_port_mappings(&mut configuration, &asked.port_mappings);
        let arguments = cni::object(&configuration, "args");
        let arguments = arguments.map_err(|e| Error::wrap(format!("Invalid 'args' found in the configuration of CNI network '{name}'"), e))?;
        let mut arguments = arguments.cloned().unwrap_or_default();
        if arguments.contains_key(cni::MESOS_ARGS) {
            return Err(Error::refused("'org.apache.mesos' in 'args' should not be set in CNI network configuration file. It is reserved by Mesos"));
        }
        let info = proto::json::parse_value(proto::json::to_string(asked).as_bytes())?;
        let mesos = Value::Object([("network_info".to_owned(), info)].into());
        arguments.insert(cni::MESOS_ARGS.to_owned(), mesos);
        configuration.insert("args".to_owned(), Value::Object(arguments));
        Ok(configuration)
    }

    fn plugin(&self, configuration: &Configuration, name: &str, purpose: &str) -> Result<PathBuf, Error> {
        let kind = cni::text(configuration, "type").ok().flatten();
        let kind = kind.ok_or_else(|| Error::program(format!("Could not find the CNI plugin to use for network '{name}'")))?;
        let found = cni::find(kind, &self.networks.plugins);
        found.ok_or_else(|| Error::program(format!("Unable to find the plugin {kind} required to {purpose} network '{name}'")))
    }

    fn run(
        &self,
        plugin: &Path,
        action: Action,
        network: &Network,
        configuration: &str,
    ) -> Result<String, PluginFailure> {
        let run_in = |namespace: Option<&Path>| self.run_in(namespace, plugin, action, network, configuration);
        if holds_namespace(&self.directory) {
            return run_in(Some(&self.namespace()));
        }
        if action == Action::Del {
            let empty = EmptyNamespace::new().map_err(Error::from);
            match empty.and_then(|empty| run_in(Some(&empty.path())).map_err(|one| one.error)) {
                Ok(output) => return Ok(output),
                Err(error) => tracing::info!("Repeating DEL without a network namespace, because it failed with an empty one: {error}"),
            }
        }
        run_in(None)
    }

    fn run_in(
        &self,
        namespace: Option<&Path>,
        plugin: &Path,
        action: Action,
        network: &Network,
        configuration: &str,
    ) -> Result<String, PluginFailure> {
        let call = Call {
            action,
            container: &self.id.to_string(),
            namespace,
            interface: &network.interface,
            directories: &self.networks.plugins,
            arguments: None,
        };
        let shown = plugin.display();
        let mut command = cni::command(plugin, &call);
        survivors::mark(&mut command, &self.configuration_file(&network.name));
        let ended = program::Call::from(command).input(configuration).run();
        let ended = ended.map_err(|error| Error::wrap(format!("Failed to execute the CNI plugin '{shown}'"), error))?;
        if ended.status.success() {
            return Ok(ended.text());
        }
        let (what, name) = (if action == Action::Add { "attach" } else { "detach" }, &network.name);
        let signal = if ended.status.code().is_none() { format!("it {}, ", ended.ending()) } else { String::new() };
        let to = if action == Action::Add { "to" } else { "from" };
        let error = Error::program(format!(
            "The CNI plugin '{shown}' failed to {what} container {} {to} CNI network '{name}': {signal}stdout='{}', stderr='{}'",
            self.id, ended.excerpt(), ended.stderr
        ));
        Err(PluginFailure { error, is_refusal: ended.status.code().is_some() })
    }

    /// Gives the container an interface in a network.
    pub fn attach(&self, network: &Network) -> Result<spec::NetworkInfo, Error> {
        let mut may_map_ports = false;
        let result = self.add(network, &mut may_map_ports);
        if result.is_err() && !may_map_ports {
            self.unmapped.add(self.id, &network.name);
        }
        result
    }

    fn add(&self, network: &Network, may_map_ports: &mut bool) -> Result<spec::NetworkInfo, Error> {
        let name = &network.name;
        let configurations = self.configurations(network)?;
        let directory = self.directory.join(name);
        let interface = directory.join(&network.interface);
        std::fs::create_dir_all(&interface).map_err(with(format!(
            "Failed to create interface directory for the interface '{}' of the network '{name}'",
            network.interface
        )))?;
        let plugins = configurations.iter().map(|one| self.plugin(one, name, &format!("attach {} to", self.id)));
        let plugins = plugins.collect::<Result<Vec<_>, _>>()?;
        // From here on the container must be detached again.
        self.write_plugins(name, &configurations).map_err(with(format!("Failed to checkpoint the CNI network configuration '{name}'")))?;
        self.save_record()?;
        let (mut output, mut result) = (String::new(), spec::NetworkInfo::default());
        for (plugin, configuration) in plugins.iter().zip(&configurations) {
            tracing::info!("Invoking CNI plugin '{}' to attach container {} to network '{name}'", plugin.display(), self.id);
            let input = chain::input(configuration, &output);
            let added = self.run(plugin, Action::Add, network, &input);
            let is_refused = added.as_ref().is_err_and(|failure| failure.is_refusal);
            *may_map_ports |= chain::maps_ports(configuration) && !is_refused;

            output = added.map_err(|failure| failure.error)?;
            result = cni::parse_result(&output)
                .map_err(|error| Error::wrap(format!("Failed to parse the output of the CNI plugin '{}'", plugin.display()), error))?;
            checkpoint::write(&interface.join(RESULT), output.as_bytes())
                .map_err(with(format!("Failed to checkpoint the output of CNI plugin '{output}'")))?;
        }
        if result.ip4.is_none() && result.ip6.is_none() {
            tracing::warn!("CNI network '{name}' gave container {} no address", self.id);
        }
        Ok(result)
    }

    /// Detaches the container from all its networks, and then forgets it. Can be repeated after a failure.
    pub fn release(&self, networks: &[Network]) -> Result<(), Error> {
        let failures: Vec<DetachFailure> = networks.iter().filter_map(|network| self.detach(network).err()).collect();
        // No mapping survives a reboot.
        if !failures.iter().any(|failure| failure.may_map_ports) || !holds_namespace(&self.directory) {
            Job::current().unfinished().release_ports(self.id);
        }
        let errors: Vec<Error> = failures.into_iter().map(|failure| failure.error).collect();
        if errors.is_empty() { self.remove() } else { Err(Error::joined("\n", errors)) }
    }

    /// Undoes `attach`, with the configuration that it was done with. A container that was not attached is no error.
    pub fn detach(&self, network: &Network) -> Result<(), DetachFailure> {
        let name = &network.name;
        let directory = self.directory.join(name);
        let path = directory.join(CONFIGURATION);
        let interface = directory.join(&network.interface);
        if !path.exists() || !interface.exists() {
            return Ok(());
        }
        let configurations = read_plugins(&self.directory, name).or_else(|error| {
            checkpoint::report_damage(&plugins_file(&directory), &error, "the container is detached by the network's present configuration");
            self.configurations(network).map_err(|error| DetachFailure { error, may_map_ports: true })
        })?;
        let result = std::fs::read_to_string(interface.join(RESULT)).unwrap_or_default();
        let detach = |configuration: &Configuration| {
            let plugin = self.plugin(configuration, name, &format!("detach {} from", self.id))?;
            tracing::info!("Invoking CNI plugin '{}' to detach container {} from network '{name}'", plugin.display(), self.id);
            let previous = if cni::result::is_at_least(configuration, [0, 4]) { result.as_str() } else { "" };
            self.run(&plugin, Action::Del, network, &chain::input(configuration, previous))
                .map_err(|failure| failure.error)
        };
        // All are called: the first one frees the address.
        let results: Vec<_> = configurations.iter().rev().map(detach).collect();
        let is_address_free = results.last().is_some_and(Result::is_ok);
        let mut outcomes = configurations.iter().rev().zip(&results);
        let may_map_ports = outcomes.clone().any(|(plugin, result)| result.as_ref().is_err_and(|error| chain::keeps_mappings(plugin, &error.to_string())));
        let may_map_ports = may_map_ports && !self.unmapped.contains(self.id, name);
        let holds_address = !is_address_free || outcomes.any(|(plugin, result)| result.is_err() && plugin.contains_key("ipam"));
        let errors: Vec<Error> = results.into_iter().filter_map(Result::err).collect();
        if !errors.is_empty() {
            if is_address_free {
                // A new container may have it before the retry, and a plugin such as `firewall` would remove that one's rules.
                let _ = std::fs::remove_file(interface.join(RESULT));
            }
            let error = Error::joined("\n", errors);
            if holds_namespace(&self.directory) || self.failures.allows_retry(&interface, holds_address) {
                return Err(DetachFailure { error, may_map_ports });
            }
            let address = if holds_address { "may stay leased" } else { "is free" };
            tracing::warn!("Giving up on detaching container {}, whose network namespace is gone; its address {address}: {error}", self.id);
        }
        self.failures.forget(&interface);
        match std::fs::remove_dir_all(&interface) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                let error = with(format!("Failed to remove interface directory '{}'", interface.display()))(error);
                Err(DetachFailure { error, may_map_ports })
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Lets go of the namespace and forgets the container, which must be detached from all networks.
    fn remove(&self) -> Result<(), Error> {
        if holds_namespace(&self.directory) {
            let namespace = self.namespace();
            let what = || format!("Failed to unmount the network namespace handle '{}'", namespace.display());
            mounts::detach(&namespace).map_err(|error| with(what())(error))?;
        }
        self.remove_record();
        self.unmapped.forget(self.id);
        match std::fs::remove_dir_all(&self.directory) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(with(format!("Failed to remove the container directory '{}'", self.directory.display()))(error))
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

/// Whether a container's directory still holds its network namespace. After a reboot it does not.
pub fn holds_namespace(directory: &Path) -> bool {
    let device = |path: &Path| std::fs::metadata(path).map(|found| found.dev()).ok();
    let held = device(&directory.join("ns"));
    held.is_some() && held == device(Path::new("/proc/self/ns/net"))
}

fn plugins_file(network: &Path) -> PathBuf {
    Some(network.join(LIST)).filter(|list| list.exists()).unwrap_or_else(|| network.join(CONFIGURATION))
}

/// What the plugins of a network were given, from a container's directory.
pub fn read_plugins(directory: &Path, name: &str) -> Result<Vec<Configuration>, String> {
    chain::plugins(&networks::read(&plugins_file(&directory.join(name)), name)?)
}

fn directories(path: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    let names = entries.filter(|entry| entry.path().is_dir()).filter_map(|entry| entry.file_name().into_string().ok());
    names.collect()
}

/// Each network and interface in a container's directory.
pub fn interfaces(directory: &Path) -> BTreeSet<(String, String)> {
    let networks = directories(directory).into_iter().flat_map(|name| {
        let interfaces = directories(&directory.join(&name));
        interfaces.into_iter().map(move |interface| (name.clone(), interface))
    });
    networks.collect()
}

/// The networks that a container is still attached to, by its directory; `asked` are those that it was launched with.
pub fn recover(directory: &Path, asked: &[NetworkInfo]) -> Vec<Network> {
    let mut networks: Vec<Network> = interfaces(directory)
        .into_iter()
        .map(|(name, interface)| {
            let path = directory.join(&name).join(&interface).join(RESULT);
            let result = std::fs::read_to_string(&path).map_err(|error| stout::strerror(&error));
            let result = result.and_then(|text| cni::parse_result(&text));
            if let Err(error) = &result
                && (path.exists() || holds_namespace(directory))
            {
                tracing::warn!("The checkpointed CNI plugin output '{}' cannot be used: {error}", path.display());
            }
            let asked = asked.iter().find(|info| info.name.as_deref() == Some(&name)).cloned();
            let asked = asked.unwrap_or_else(|| NetworkInfo { name: Some(name.clone()), ..NetworkInfo::default() });
            Network { name, interface, asked, result: result.ok() }
        })
        .collect();
    networks.sort_by(|a, b| a.interface.cmp(&b.interface));
    networks
}
