//! Where the master listens, and what it calls itself.

use proto::mesos::DomainInfo;
use stout::flags::JsonMessage;

stout::flags! {
    /// Where the master listens, and what it calls itself.
    pub struct AddressFlags {
        /// IPv4 address to listen on. Cannot be used with `--ip_discovery_command`.
        ip: Option<String>, Implemented;
        /// TCP port to listen on.
        port: u16 = 5050u16, Implemented;
        /// IP address that peers use to reach this daemon, if it differs from the
        /// listening address, as with NAT.
        advertise_ip: Option<String>, Implemented;
        /// Port that peers use to reach this daemon, if it differs from `--port`. Used
        /// with `--advertise_ip`.
        advertise_port: Option<String>, Implemented;
        /// Shell command that prints the IPv4 address to listen on. Cannot be used with
        /// `--ip`.
        ip_discovery_command: Option<stout::flags::Lines>, Implemented;
        /// Host name to advertise. By default it is looked up from the advertised IP
        /// address; with `--no-hostname_lookup` that address is used instead.
        hostname: Option<String>, Implemented, extension daemon::extensions::hostname;
        /// Look up the host name if `--hostname` is not set. If false, advertise the IP
        /// address as the host name.
        hostname_lookup: bool = true, Implemented;
        /// Fault domain of this master, as JSON or a JSON file. All masters of a cluster
        /// must be in one region. Example:
        ///   {"fault_domain": {"region": {"name": "eu"}, "zone": {"name": "eu-1"}}}
        domain: Option<JsonMessage<DomainInfo>>, Implemented, check has_fault_domain;
    }
}

impl AddressFlags {
    /// Where the master listens, and what it advertises.
    pub fn listen(&self) -> daemon::Listen<'_> {
        daemon::Listen {
            ip: self.ip.as_deref(),
            ip_discovery_command: self.ip_discovery_command.as_deref(),
            port: self.port,
            advertise_ip: self.advertise_ip.as_deref(),
            advertise_port: self.advertise_port.as_deref(),
            delegate: "master",
        }
    }
}

fn has_fault_domain(domain: &Option<JsonMessage<DomainInfo>>) -> Result<(), String> {
    match domain {
        Some(domain) if domain.fault_domain.is_none() => Err("`domain` must define `fault_domain`".to_owned()),
        _ => Ok(()),
    }
}
