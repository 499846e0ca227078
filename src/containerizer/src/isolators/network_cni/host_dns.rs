//! The host's resolver configuration, for a container that cannot reach the host's loopback interface.

use std::net::IpAddr;

use crate::ContainerId;
use crate::error::Error;

/// The addresses on which systemd-resolved listens.
const STUBS: [[u8; 4]; 2] = [[127, 0, 0, 53], [127, 0, 0, 54]];
/// Lists the servers to which it forwards.
const UPLINK_FILE: &str = "/run/systemd/resolve/resolv.conf";

/// The content of the container's `/etc/resolv.conf`.
pub fn resolv_conf(id: &ContainerId) -> Result<Vec<u8>, Error> {
    let host = std::fs::read("/etc/resolv.conf").map_err(|error| match error.kind() {
        std::io::ErrorKind::NotFound => Error::system("Cannot find host's /etc/resolv.conf"),
        _ => Error::io("Failed to copy host's /etc/resolv.conf", &error),
    })?;
    if has_remote_server(&host) {
        return Ok(host);
    }
    if servers(&host).any(|server| STUBS.map(IpAddr::from).contains(&server))
        && let Ok(uplink) = std::fs::read(UPLINK_FILE)
        && has_remote_server(&uplink)
    {
        return Ok(uplink);
    }
    // The container may run a resolver of its own, or need none.
    tracing::warn!(
        "Container {id} cannot reach the host's name servers, because /etc/resolv.conf has none outside the loopback \
         interface: set --default_container_dns, or 'dns' in the CNI network"
    );
    Ok(host)
}

fn servers(file: &[u8]) -> impl Iterator<Item = IpAddr> {
    file.split(|byte| *byte == b'\n').filter_map(|line| {
        let rest = String::from_utf8_lossy(line.strip_prefix(b"nameserver")?);
        rest.split_whitespace()
            .next()?
            .split(['%', '#', ';'])
            .next()?
            .parse()
            .ok()
    })
}

fn has_remote_server(file: &[u8]) -> bool {
    servers(file).any(|server| !server.to_canonical().is_loopback() && !server.is_unspecified())
}
