//! Where a daemon listens, and what it calls its host.

use std::net::{IpAddr, Ipv4Addr};

use libprocess::{Address, Config, ConfigError, descriptors};

use crate::plan::{ErrorKind, PlanError};

/// The address flags of a daemon.
#[derive(Debug, Clone, Copy)]
pub struct Listen<'a> {
    /// `--ip`.
    pub ip: Option<&'a str>,
    /// `--ip_discovery_command`, which wins.
    pub ip_discovery_command: Option<&'a str>,
    /// `--port`.
    pub port: u16,
    /// `--advertise_ip`.
    pub advertise_ip: Option<&'a str>,
    /// `--advertise_port`.
    pub advertise_port: Option<&'a str>,
    /// The process that is meant when a request names none.
    pub delegate: &'a str,
}

/// Why nobody knows where to listen.
#[derive(Debug, thiserror::Error)]
pub enum ListenError {
    /// A flag or a `LIBPROCESS_*` variable.
    #[error(transparent)]
    Value(#[from] ConfigError),
    /// The command of `--ip_discovery_command`.
    #[error("Failed to run '{0}': {1}")]
    Discovery(String, String),
}

impl Listen<'_> {
    /// What is wrong with the addresses, and with the environment if the daemon is to run on this machine. Runs no command.
    pub fn errors(&self, is_local: bool) -> Vec<PlanError> {
        let parse = |name: &str, value: &str| Config::from_vars([(format!("LIBPROCESS_{name}"), value.to_owned())]).err();
        let flags = [("IP", self.ip), ("ADVERTISE_IP", self.advertise_ip), ("ADVERTISE_PORT", self.advertise_port)];
        let of_flags = flags.into_iter().filter_map(|(name, value)| parse(name, value?)).map(|error| PlanError::flag(error.to_string()));
        let of_environment = is_local.then(Config::from_env).and_then(Result::err);
        of_environment.map(|error| PlanError::new(ErrorKind::Machine, error.to_string())).into_iter().chain(of_flags).collect()
    }

    /// The environment, overruled by the flags. Runs the discovery command and waits for it.
    pub fn config(&self) -> Result<Config, ListenError> {
        let mut config = Config::from_env()?;
        let parse = |name: &str, value: &str| Config::from_vars([(format!("LIBPROCESS_{name}"), value.to_owned())]);
        if let Some(command) = self.ip_discovery_command {
            config.ip = parse("IP", &discover(command)?)?.ip;
        } else if let Some(ip) = self.ip {
            config.ip = parse("IP", ip)?.ip;
        }
        if let Some(ip) = self.advertise_ip {
            config.advertise_ip = parse("ADVERTISE_IP", ip)?.advertise_ip;
        }
        if let Some(port) = self.advertise_port {
            config.advertise_port = parse("ADVERTISE_PORT", port)?.advertise_port;
        }
        config.port = self.port;
        config.delegate = Some(self.delegate.to_owned());
        config.in_order_of_arrival = true;
        Ok(config)
    }
}

/// What a command prints about this machine.
pub fn discover(command: &str) -> Result<String, ListenError> {
    let failed = |reason: String| ListenError::Discovery(command.to_owned(), reason);
    let mut shell = launch::program::command("sh");
    descriptors::as_given(&mut shell).args(["-c", command]);
    let output = launch::program::Call::from(shell).run().map_err(|error| failed(error.to_string()))?;
    if !output.status.success() {
        return Err(failed(output.status.to_string()));
    }
    Ok(output.text().trim().to_owned())
}

/// The host name to present: the given one, else what the address resolves to if that may be looked up, else the
/// address. An empty one (a variable that is not set, an empty file) is none.
pub fn hostname(given: Option<&str>, look_up: bool, ip: Ipv4Addr) -> String {
    let own = || if look_up { lookup(ip).unwrap_or_else(|| ip.to_string()) } else { ip.to_string() };
    match given {
        Some(name) if !name.trim().is_empty() => name.to_owned(),
        Some(_) => {
            let name = own();
            tracing::warn!("The host name in --hostname is empty: '{name}' is used, as without that flag");
            name
        }
        None => own(),
    }
}

/// The name of an address; `None` if nobody knows one.
pub fn lookup(ip: Ipv4Addr) -> Option<String> {
    dns_lookup::lookup_addr(&IpAddr::V4(ip)).ok()
}

/// Tells operators that a daemon has an address which nobody on other machines reaches.
pub fn warn_of_loopback(address: Address, daemon: &str, others: &str) {
    if address.ip.is_loopback() {
        let line = "*".repeat(50);
        tracing::warn!(
            multiline = true,
            "\n{line}\n{daemon} bound to loopback interface! Cannot communicate with remote {others}. You might want to set '--ip' flag \
             to a routable IP address.\n{line}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LISTEN: Listen<'_> =
        Listen { ip: Some("127.0.0.1"), ip_discovery_command: None, port: 5050, advertise_ip: None, advertise_port: None, delegate: "master" };

    #[test]
    fn what_the_command_prints_wins_over_the_address() {
        let config = Listen { ip_discovery_command: Some("echo 127.0.0.2"), ..LISTEN }.config().unwrap();
        assert_eq!(config.ip, Some(Ipv4Addr::new(127, 0, 0, 2)));
        assert_eq!(config.port, 5050);
    }

    #[test]
    fn a_command_that_fails_is_named() {
        let error = Listen { ip_discovery_command: Some("exit 3"), ..LISTEN }.config().unwrap_err();
        assert_eq!(error.to_string(), "Failed to run 'exit 3': exit status: 3");
    }

    #[test]
    fn an_address_is_its_own_name_when_names_are_not_looked_up() {
        assert_eq!(hostname(None, false, Ipv4Addr::LOCALHOST), "127.0.0.1");
        assert_eq!(hostname(Some("here"), true, Ipv4Addr::LOCALHOST), "here");
        assert_eq!(hostname(Some(""), false, Ipv4Addr::LOCALHOST), "127.0.0.1");
    }
}
