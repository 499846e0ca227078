//! Networks of containers.

use proto::mesos::internal::ContainerDnsInfo;
use proto::mesos::internal::container_dns_info::{docker_info, mesos_info};
use std::collections::BTreeSet;
use stout::flags::TextMessage;
use stout::{Bytes, Duration};

stout::flags! {
    /// Networks of containers: CNI, ports, port mapping, DNS.
    pub struct NetworkFlags {
        /// Colon-separated list of directories that contain CNI plugins.
        network_cni_plugins_dir: Option<String>, Implemented;
        /// Directory with one JSON configuration file per CNI network.
        network_cni_config_dir: Option<String>, Implemented, extension super::extensions::network_cni_config_dir;
        /// Keep the CNI state of containers across reboots.
        network_cni_root_dir_persist: bool = false, Implemented;
        /// Collect network statistics for containers on CNI networks.
        network_cni_metrics: bool = true, Implemented, since Apache(7);
        /// Attach a Docker task to the CNI network that its `network_infos` name, as `eth1`,
        /// and report that address. If false, the name is ignored, as in Apache Mesos. If
        /// unset, it is ignored with a warning.
        docker_cni: Option<bool>, Implemented, since Own;
        /// Default DNS settings of containers, as JSON or a JSON file (protobuf message
        /// `ContainerDNSInfo`). Example:
        ///   {"mesos": [{"network_mode": "CNI", "network_name": "net1",
        ///    "dns": {"nameservers": ["8.8.8.8"]}}]}
        default_container_dns: Option<TextMessage<ContainerDnsInfo>>, Implemented, check unambiguous_dns;
        /// How often the isolator `network/ports` checks for containers that listen on
        /// ports not allocated to them.
        container_ports_watch_interval: Duration = Duration::from_secs(30), Implemented, shown_when_given true, since Apache(5);
        /// Make the isolator `network/ports` check only the ports that the agent offers.
        check_agent_port_range_only: bool = false, Implemented, shown_when_given true, since Apache(5);
        /// Make the isolator `network/ports` kill containers that listen on ports not
        /// allocated to them, instead of only logging them.
        enforce_container_ports: bool = false, Implemented, shown_when_given true, since Apache(7);
        /// Range of ports that the isolator `network/ports` checks, such as `[0-35000]`.
        container_ports_isolated_range: Option<String>, Implemented, since Apache(8);
        /// Number of ephemeral ports per container, for `network/port_mapping`. Must be a
        /// power of 2.
        ephemeral_ports_per_container: u16 = 1024u16, WithoutEffect("only the isolator network/port_mapping reads it, which is not built in"), shown_when_given true;
        /// Public network interface, for `network/port_mapping`. Detected by default.
        eth0_name: Option<String>, WithoutEffect("only the isolator network/port_mapping reads it, which is not built in");
        /// Loopback interface, for `network/port_mapping`. Detected by default.
        lo_name: Option<String>, WithoutEffect("only the isolator network/port_mapping reads it, which is not built in");
        /// Maximum outbound bytes per second per container, for `network/port_mapping`.
        egress_rate_limit_per_container: Option<Bytes>, WithoutEffect("only the isolator network/port_mapping reads it, which is not built in");
        /// Give each container's outbound traffic its own flow, for
        /// `network/port_mapping`.
        egress_unique_flow_per_container: bool = false, WithoutEffect("only the isolator network/port_mapping reads it, which is not built in"), shown_when_given true;
        /// Queueing discipline to which `network/port_mapping` attaches its flow
        /// classifier.
        egress_flow_classifier_parent: String = "root", WithoutEffect("only the isolator network/port_mapping reads it, which is not built in"), shown_when_given true;
        /// Report a summary of socket statistics, for `network/port_mapping`.
        network_enable_socket_statistics_summary: bool = false, WithoutEffect("only the isolator network/port_mapping reads it, which is not built in"), shown_when_given true;
        /// Report detailed socket statistics, for `network/port_mapping`.
        network_enable_socket_statistics_details: bool = false, WithoutEffect("only the isolator network/port_mapping reads it, which is not built in"), shown_when_given true;
        /// Report SNMP counters, for `network/port_mapping`.
        network_enable_snmp_statistics: bool = false, WithoutEffect("only the isolator network/port_mapping reads it, which is not built in"), shown_when_given true;
    }
}

const UNKNOWN_MODE: &str = "UNKNOWN network mode configured in `--default_container_dns`";
const HOST_MODE: &str = "Configuring DNS for HOST network with `--default_container_dns` is not yet supported";

fn unambiguous_dns(dns: &Option<TextMessage<ContainerDnsInfo>>) -> Result<(), String> {
    let Some(dns) = dns else { return Ok(()) };
    unambiguous_cni_dns(dns)?;
    unambiguous_docker_dns(dns)
}

/// At most one entry for each name, and one without a name.
fn once<'a>(seen: &mut BTreeSet<Option<&'a str>>, name: Option<&'a str>, network: &str) -> Result<(), String> {
    if seen.insert(name) {
        return Ok(());
    }
    let in_flag = format!("for {network} network in `--default_container_dns` is not allowed");
    Err(match name {
        Some(name) => format!("Multiple DNS configuration with the same network name '{name}' {in_flag}"),
        None => format!("Multiple DNS configuration without network name {in_flag}"),
    })
}

fn unambiguous_cni_dns(dns: &ContainerDnsInfo) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for info in &dns.mesos {
        match info.network_mode() {
            mesos_info::NetworkMode::Unknown => return Err(UNKNOWN_MODE.to_owned()),
            mesos_info::NetworkMode::Host => return Err(HOST_MODE.to_owned()),
            mesos_info::NetworkMode::Cni => once(&mut seen, info.network_name.as_deref(), "CNI")?,
        }
    }
    Ok(())
}

fn unambiguous_docker_dns(dns: &ContainerDnsInfo) -> Result<(), String> {
    let (mut bridges, mut seen) = (0, BTreeSet::new());
    for info in &dns.docker {
        match info.network_mode() {
            docker_info::NetworkMode::Unknown => return Err(UNKNOWN_MODE.to_owned()),
            docker_info::NetworkMode::Host => return Err(HOST_MODE.to_owned()),
            docker_info::NetworkMode::Bridge => bridges += 1,
            docker_info::NetworkMode::User => once(&mut seen, info.network_name.as_deref(), "user-defined CNM")?,
        }
        if bridges > 1 {
            return Err("Multiple DNS configuration for Docker default bridge network in `--default_container_dns` \
                        is not allowed"
                .to_owned());
        }
    }
    Ok(())
}
