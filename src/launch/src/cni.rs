//! Programs that attach containers to networks, by versions 0.1 to 1.1 of the Container Network Interface: the network's
//! configuration comes in on standard input, the addresses or an error go out on standard output.
//!
//! The agent runs them, and [`port_mapper`], which is one itself, runs others.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/network/cni/spec.cpp`, and the calls of plugins in `cni.cpp`.

mod conntrack;
mod nat_chain;
pub mod port_mapper;
pub mod result;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use nix::unistd::{AccessFlags, access};
use proto::json::Value;
use proto::mesos::internal::slave::cni::spec::NetworkInfo;

use crate::environment::DEFAULT_PATH;
use crate::program::{self, Output};

/// The key of a configuration's `args` below which plugins find what Mesos knows.
pub const MESOS_ARGS: &str = "org.apache.mesos";

/// What a plugin is told to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Attach the container.
    Add,
    /// Detach it, and free its addresses.
    Del,
    /// List the versions that it supports.
    Version,
}

impl Action {
    fn name(self) -> &'static str {
        match self {
            Action::Add => "ADD",
            Action::Del => "DEL",
            Action::Version => "VERSION",
        }
    }
}

/// One call of a plugin.
#[derive(Debug, Clone, Copy)]
pub struct Call<'a> {
    /// What to do.
    pub action: Action,
    /// The container's id.
    pub container: &'a str,
    /// Its network namespace, as a file. It may be gone when the container is detached.
    pub namespace: Option<&'a Path>,
    /// The interface in the container.
    pub interface: &'a str,
    /// Where plugins find each other: directories with colons between.
    pub directories: &'a str,
    /// Further arguments, as plugins hand them to each other.
    pub arguments: Option<&'a str>,
}

/// The program of a plugin, in one of several directories with colons between.
pub fn find(name: &str, directories: &str) -> Option<PathBuf> {
    let paths = stout::strings::tokenize(directories, ":").into_iter().map(|directory| Path::new(directory).join(name));
    paths.into_iter().find(|path| path.is_file() && access(path, AccessFlags::X_OK).is_ok())
}

/// Whether one of several directories, with colons between, configures the network `name` without `"ignoredByDockerTasks": true`.
pub fn is_docker_network(name: &str, directories: &str) -> bool {
    let defines = |path: PathBuf| {
        let content = stout::text::decode_lossy(&std::fs::read(path).ok()?);
        let Value::Object(fields) = proto::json::parse_value(content.as_bytes()).ok()? else { return None };
        let ignored = matches!(fields.get("ignoredByDockerTasks"), Some(Value::Boolean(true)));
        Some(text(&fields, "name") == Ok(Some(name)) && !ignored)
    };
    let entries = directories.split(':').filter_map(|directory| std::fs::read_dir(directory).ok()).flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| path.is_file()).any(|path| defines(path) == Some(true))
}

/// Runs a plugin with a network's configuration as its input and waits for its end.
pub fn run(plugin: &Path, call: &Call<'_>, configuration: &str) -> Result<Output, program::Error> {
    program::Call::from(command(plugin, call)).input(configuration).run()
}

/// The command for a call. It inherits only `PATH`, since plugins look for `iptables`.
pub fn command(plugin: &Path, call: &Call<'_>) -> std::process::Command {
    let path = std::env::var_os("PATH").unwrap_or_else(|| DEFAULT_PATH.into());
    let mut command = program::command(plugin);
    command.env_clear().env("PATH", path);
    command.env("CNI_COMMAND", call.action.name()).env("CNI_CONTAINERID", call.container);
    command.env("CNI_PATH", call.directories).env("CNI_IFNAME", call.interface);
    if let Some(namespace) = call.namespace {
        command.env("CNI_NETNS", namespace);
    }
    if let Some(arguments) = call.arguments {
        command.env("CNI_ARGS", arguments);
    }
    command
}

/// What a plugin says about a container that it attached.
pub fn parse_result(text: &str) -> Result<NetworkInfo, String> {
    result::parse(text)
}

/// Reads a message of the interface; the errors are upstream's.
pub fn parse<M: prost::Message + prost::Name + Default>(text: &[u8]) -> Result<M, String> {
    let value = proto::json::parse_value(text).map_err(|error| format!("JSON parse failed: {error}"))?;
    proto::json::from_value(&value).map_err(|error| format!("Protobuf parse failed: {error}"))
}

/// The address without the length of its network's prefix.
pub fn address(cidr: &str) -> Result<std::net::Ipv4Addr, String> {
    let (address, prefix) = cidr.split_once('/').unwrap_or((cidr, "32"));
    let valid = prefix.parse::<u8>().is_ok_and(|length| length <= 32);
    address.parse().ok().filter(|_| valid).ok_or_else(|| format!("'{cidr}' is not an address with a prefix"))
}

/// A field of a JSON object that must be an object itself, if it is there.
pub fn object<'a>(of: &'a BTreeMap<String, Value>, name: &str) -> Result<Option<&'a BTreeMap<String, Value>>, String> {
    match of.get(name) {
        None => Ok(None),
        Some(Value::Object(fields)) => Ok(Some(fields)),
        Some(_) => Err("Found JSON value of wrong type".to_owned()),
    }
}

/// A field of a JSON object that must be a text, if it is there.
pub fn text<'a>(of: &'a BTreeMap<String, Value>, name: &str) -> Result<Option<&'a str>, String> {
    match of.get(name) {
        None => Ok(None),
        Some(Value::String(text)) => Ok(Some(text)),
        Some(_) => Err("Found JSON value of wrong type".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plugin_is_looked_for_in_all_directories() {
        assert_eq!(find("sh", "/no/such/directory:/bin"), Some("/bin/sh".into()));
        assert_eq!(find("sh", "/no/such/directory"), None);
        assert_eq!(find("passwd", "/etc"), None, "is not a program");
    }

    #[test]
    fn a_plugin_has_the_variables_of_its_call_alone() {
        let call = Call {
            action: Action::Del,
            container: "c",
            namespace: None,
            interface: "eth0",
            directories: "/bin",
            arguments: None,
        };
        let ended = run(Path::new("/usr/bin/env"), &call, "{}").unwrap();
        let printed = ended.text();
        let mut names: Vec<&str> = printed.lines().filter_map(|line| Some(line.split_once('=')?.0)).collect();
        names.sort_unstable();
        assert_eq!(names, ["CNI_COMMAND", "CNI_CONTAINERID", "CNI_IFNAME", "CNI_PATH", "PATH"]);
        assert!(ended.status.success() && printed.contains("CNI_COMMAND=DEL\n"));
    }

    #[test]
    fn an_address_is_given_with_its_prefix() {
        assert_eq!(address("10.1.2.3/24").unwrap().to_string(), "10.1.2.3");
        assert!(address("10.1.2.3/33").is_err() && address("fd00::1/64").is_err());
    }

    #[test]
    fn a_result_may_say_more_than_mesos_understands() {
        let result = parse_result(r#"{"cniVersion":"0.2.0","ip4":{"ip":"10.0.0.2/16","x":1},"dns":{}}"#).unwrap();
        assert_eq!(result.ip4.unwrap().ip, "10.0.0.2/16");
        assert!(parse_result(r#"{"ip4":{}}"#).unwrap_err().starts_with("Protobuf parse failed: "));
        assert!(parse_result("no").unwrap_err().starts_with("JSON parse failed: "));
    }
}
