//! What a container with addresses of its own finds in `/etc/hosts` and `/etc/resolv.conf`.
//!
//! Upstream: `formatResolverConfig` in `src/slave/containerizer/mesos/isolators/network/cni/spec.cpp`.

use launch::cni;
use proto::mesos::internal::ContainerDnsInfo;
use proto::mesos::internal::container_dns_info::MesosInfo;
use proto::mesos::internal::container_dns_info::mesos_info::NetworkMode;
use proto::mesos::internal::slave::cni::spec::Dns;

use super::Network;

/// The container's name leads to its first address.
pub fn hosts(hostname: &str, networks: &[Network]) -> Result<String, String> {
    let mut hosts = "127.0.0.1 localhost\n".to_owned();
    let own = networks.iter().find_map(|network| network.result.as_ref()?.ip4.as_ref());
    if let Some(own) = own {
        let address = cni::address(&own.ip)
            .map_err(|error| format!("Unable to parse the IP address {} for the container: {error}", own.ip))?;
        hosts.push_str(&format!("{address} {hostname}\n"));
    } else if let Some(own) = networks.iter().find_map(|network| network.result.as_ref()?.ip6.as_ref()) {
        hosts.push_str(&format!("{} {hostname}\n", own.ip.split('/').next().unwrap_or_default()));
    }
    Ok(hosts)
}

/// Each network's own resolvers, or else those that the agent was told (`--default_container_dns`). A network without
/// name servers still has its own search list, domain and options.
pub fn resolvers(networks: &[Network], configured: &ContainerDnsInfo) -> Dns {
    let mut all = Dns::default();
    for network in networks {
        let own = network.result.as_ref().and_then(|result| result.dns.as_ref());
        let by_name = |name: Option<&str>| {
            let is_it = |info: &&MesosInfo| info.network_mode() == NetworkMode::Cni && info.network_name.as_deref() == name;
            configured.mesos.iter().find(is_it).map(|info| &info.dns)
        };
        let mut dns = own.cloned().unwrap_or_default();
        if dns.nameservers.is_empty()
            && let Some(default) = by_name(Some(&network.name)).or_else(|| by_name(None))
        {
            dns.nameservers.clone_from(&default.nameservers);
            if dns.search.is_empty() && dns.domain().is_empty() {
                dns.search.clone_from(&default.search);
                dns.domain.clone_from(&default.domain);
            }
            dns.options = [default.options.clone(), dns.options].concat();
        }
        all.nameservers.extend(dns.nameservers.iter().cloned());
        all.search.extend(dns.search.iter().cloned());
        all.options.extend(dns.options.iter().cloned());
        all.domain = dns.domain.filter(|domain| !domain.is_empty()).or(all.domain);
    }
    all
}

/// As a file.
pub fn resolv_conf(dns: &Dns) -> String {
    let mut text = String::new();
    if let Some(domain) = &dns.domain {
        text.push_str(&format!("domain {domain}\n"));
    }
    for (name, values) in [("search", &dns.search), ("options", &dns.options)] {
        if !values.is_empty() {
            text.push_str(&format!("{name} {}\n", values.join(" ")));
        }
    }
    dns.nameservers.iter().for_each(|server| text.push_str(&format!("nameserver {server}\n")));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network(name: &str, result: &str) -> Network {
        Network { name: name.to_owned(), result: Some(cni::parse_result(result).unwrap()), ..Network::default() }
    }

    #[test]
    fn the_name_of_a_container_leads_to_its_first_address() {
        let networks = [network("a", "{}"), network("b", r#"{"ip4":{"ip":"10.0.0.2/8"}}"#), network("c", r#"{"ip4":{"ip":"10.0.0.3/8"}}"#)];
        assert_eq!(hosts("web", &networks).unwrap(), "127.0.0.1 localhost\n10.0.0.2 web\n");
        assert_eq!(hosts("web", &networks[..1]).unwrap(), "127.0.0.1 localhost\n");
    }

    // upstream: CniIsolatorTest.ROOT_VerifyResolverConfig
    #[test]
    fn resolvers_are_those_of_the_network_or_those_for_it_or_those_for_all() {
        let configured = r#"{"mesos":[
            {"network_mode":"CNI","dns":{"nameservers":["9.9.9.9"],"domain":"all"}},
            {"network_mode":"CNI","network_name":"a","dns":{"nameservers":["8.8.8.8"],"search":["x","y"],"options":["ndots:2"]}}]}"#;
        let configured: ContainerDnsInfo = proto::json::from_str(configured.as_bytes()).unwrap();
        let own = r#"{"dns":{"nameservers":["1.1.1.1","2.2.2.2"]}}"#;
        let text = |networks: &[Network]| resolv_conf(&resolvers(networks, &configured));
        assert_eq!(text(&[network("a", own)]), "nameserver 1.1.1.1\nnameserver 2.2.2.2\n");
        assert_eq!(text(&[network("a", r#"{"dns":{}}"#)]), "search x y\noptions ndots:2\nnameserver 8.8.8.8\n");
        assert_eq!(text(&[network("b", "{}"), network("c", own)]), "domain all\nnameserver 9.9.9.9\nnameserver 1.1.1.1\nnameserver 2.2.2.2\n");
        assert_eq!(resolvers(&[network("a", "{}")], &ContainerDnsInfo::default()), Dns::default());
    }
}
