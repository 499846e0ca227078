//! Where the agent listens, and what it calls itself.

stout::flags! {
    /// Where the agent listens, and what it calls itself.
    pub struct AddressFlags {
        /// IPv4 address to listen on. Cannot be used with `--ip_discovery_command`.
        ip: Option<String>, Implemented;
        /// IPv6 address reported to frameworks for containers on the host network. The
        /// agent does not listen on it. Cannot be used with `--ip6_discovery_command`.
        ip6: Option<String>, Implemented;
        /// TCP port to listen on.
        port: u16 = 5051u16, Implemented;
        /// IP address that peers use to reach this daemon, if it differs from the
        /// listening address, as with NAT.
        advertise_ip: Option<String>, Implemented;
        /// Port that peers use to reach this daemon, if it differs from `--port`. Used
        /// with `--advertise_ip`.
        advertise_port: Option<String>, Implemented;
        /// Shell command that prints the IPv4 address to listen on. Cannot be used with
        /// `--ip`.
        ip_discovery_command: Option<stout::flags::Lines>, Implemented;
        /// Shell command that prints the IPv6 address to report for containers on the
        /// host network. Cannot be used with `--ip6`.
        ip6_discovery_command: Option<stout::flags::Lines>, Implemented;
        /// Host name to advertise. By default it is looked up from the advertised IP
        /// address; with `--no-hostname_lookup` that address is used instead.
        hostname: Option<String>, Implemented, extension daemon::extensions::hostname;
        /// Look up the host name if `--hostname` is not set. If false, advertise the IP
        /// address as the host name.
        hostname_lookup: bool = true, Implemented;
    }
}
