//! The kernel's network tables, parsed by the `procfs` crate.

use std::collections::HashMap;
use std::io;

pub use procfs::net::DeviceStatus;
use procfs::net::TcpState;
use procfs::process::Process;

use crate::process::io_error;

/// The ports of the listening IPv4 TCP sockets in this process's network namespace, by inode.
pub fn listening_ports() -> io::Result<HashMap<u64, u16>> {
    let sockets = procfs::net::tcp().map_err(io_error)?.into_iter();
    Ok(sockets
        .filter(|socket| socket.state == TcpState::Listen)
        .map(|socket| (socket.inode, socket.local_address.port()))
        .collect())
}

/// The traffic counters of the interfaces in a process's network namespace.
pub fn interfaces(pid: i32) -> io::Result<Vec<DeviceStatus>> {
    let interfaces = Process::new(pid)
        .and_then(|process| process.dev_status())
        .map_err(io_error)?;
    Ok(interfaces.into_values().collect())
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    // upstream: NetworkPortsIsolatorUtilityTest.QueryProcessSockets
    #[test]
    fn a_process_has_the_port_of_its_listener_but_not_of_its_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let connection = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (listening, own) = (
            listening_ports().unwrap(),
            crate::process::sockets(std::process::id().cast_signed()).unwrap(),
        );
        let ports: Vec<u16> = own
            .iter()
            .filter_map(|inode| listening.get(inode).copied())
            .collect();
        assert!(ports.contains(&listener.local_addr().unwrap().port()));
        assert!(!ports.contains(&connection.local_addr().unwrap().port()));
    }

    #[test]
    fn the_loopback_interface_is_listed() {
        assert!(
            interfaces(std::process::id().cast_signed())
                .unwrap()
                .iter()
                .any(|interface| interface.name == "lo")
        );
    }
}
