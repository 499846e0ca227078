//! The text that the proxy exchanges with HAProxy 2.2 to 3.2.
//!
//! Each route has a backend with spare *slots*: disabled servers, which a command can give an
//! address. A new configuration needs a new process. With slots, a deployment needs none.

mod configuration;
mod slots;
mod traffic;

pub use self::configuration::{
    Features, IDLE_CLOSE_TEST, SOCKET_VARIABLE, certificate_file, configuration, preamble,
};
pub use self::slots::{Check, Checks, Info, Move, SHOW_FRONTENDS, SHOW_INFO, SHOW_SLOTS, Slots};
pub use self::slots::{close_frontends, close_port};
pub use self::traffic::Exchange;

use std::net::SocketAddr;

fn backend(route: usize) -> String {
    format!("route{}", route + 1)
}

/// `None` for a backend of the operator's.
fn route_of(backend_name: &str) -> Option<usize> {
    let number: usize = backend_name.strip_prefix("route")?.parse().ok()?;
    (number.checked_sub(1)).filter(|route| backend(*route) == backend_name)
}

fn frontend(address: SocketAddr) -> String {
    format!("listen_{}", address_text(address))
}

/// HAProxy takes what follows the last colon as the port, also for IPv6.
fn address_text(address: SocketAddr) -> String {
    format!("{}:{}", address.ip(), address.port())
}
