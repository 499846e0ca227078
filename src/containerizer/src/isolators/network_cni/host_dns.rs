//! The host's resolver configuration, for a container that cannot reach the host's loopback interface.

use std::fs::File;
use std::io::{self, Read};
use std::net::IpAddr;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::ContainerId;
use crate::error::Error;

/// The addresses on which systemd-resolved listens.
const STUBS: [[u8; 4]; 2] = [[127, 0, 0, 53], [127, 0, 0, 54]];
/// Lists the servers to which it forwards.
const UPLINK_FILE: &str = "/run/systemd/resolve/resolv.conf";

/// Beside a `resolv.conf` that is the host's: its content as the agent wrote it.
pub const ORIGINAL: &str = "resolv.conf.host";

/// The lines after this one are kept when the host's file changes.
const SETTINGS_MARKER: &str = "\n# Settings of the container's CNI networks\n";

/// Appends a network's `search`, `domain` and `options` lines to the host's file. Its search list replaces the host's.
pub fn with_settings(host: &[u8], settings: &[u8]) -> Vec<u8> {
    if settings.is_empty() {
        return host.to_vec();
    }
    let is_newline = |byte: &u8| *byte == b'\n';
    let is_search_list = |line: &[u8]| line.starts_with(b"search") || line.starts_with(b"domain");
    let has_search_list = settings.split(is_newline).any(is_search_list);
    let kept = host
        .split_inclusive(is_newline)
        .filter(|line| !(has_search_list && is_search_list(line)));
    kept.chain([SETTINGS_MARKER.as_bytes(), settings])
        .flatten()
        .copied()
        .collect()
}

/// The content of the container's `/etc/resolv.conf`.
pub fn resolv_conf(id: &ContainerId) -> Result<Vec<u8>, Error> {
    let host = std::fs::read("/etc/resolv.conf").map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => Error::system("Cannot find host's /etc/resolv.conf"),
        _ => Error::io("Failed to copy host's /etc/resolv.conf", &error),
    })?;
    if let Some(text) = with_remote_server(&host) {
        return Ok(text);
    }
    // The container may run a resolver of its own, or need none.
    tracing::warn!(
        "Container {id} cannot reach the host's name servers, because /etc/resolv.conf has none outside the loopback \
         interface: set --default_container_dns, or 'dns' in the CNI network"
    );
    Ok(host)
}

/// What running containers should have. `None` while the host has no server for them, as in the middle of an edit.
pub fn current() -> Option<Vec<u8>> {
    with_remote_server(&std::fs::read("/etc/resolv.conf").ok()?)
}

/// Updates the `resolv.conf` in a container's directory, unless the container has changed it. `NotFound` if it is not the host's.
pub fn update(directory: &Path, host: &[u8]) -> io::Result<()> {
    let original = std::fs::read(directory.join(ORIGINAL))?;
    let decoded = String::from_utf8_lossy(&original);
    let (_, settings) = decoded.rsplit_once(SETTINGS_MARKER).unwrap_or_default();
    let text: &[u8] = &with_settings(host, settings.as_bytes());
    if original == text {
        return Ok(());
    }
    // In place, because the file is mounted, and a cleanup may be removing the directory.
    let open = |name| {
        File::options()
            .read(true)
            .write(true)
            .open(directory.join(name))
    };
    let overwrite = |file: &File| {
        file.write_all_at(text, 0)
            .and_then(|()| file.set_len(text.len() as u64))
    };
    let file = open("resolv.conf")?;
    let mut found = Vec::new();
    (&file)
        .take(original.len().max(text.len()) as u64 + 1)
        .read_to_end(&mut found)?;
    if found != original && found != text {
        return Ok(());
    }
    overwrite(&file)?;
    overwrite(&open(ORIGINAL)?)
}

fn with_remote_server(host: &[u8]) -> Option<Vec<u8>> {
    if has_remote_server(host) {
        return Some(host.to_vec());
    }
    servers(host).find(|server| STUBS.map(IpAddr::from).contains(server))?;
    std::fs::read(UPLINK_FILE)
        .ok()
        .filter(|uplink| has_remote_server(uplink))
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
