//! HAProxy's configuration, and the commands that change its servers while it runs.
//!
//! Each route has a backend with spare *slots*: disabled servers, which a command can give an
//! address. A new configuration needs a new process, and the old one then closes its clients' idle
//! connections. With slots, a deployment needs none.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;

use crate::routes::Route;
use crate::selection::Servers;

/// The variable from which HAProxy takes the path of its socket for commands.
pub const SOCKET_VARIABLE: &str = "MESOS_PROXY_SOCKET";
/// The command whose response is a [`Slots`].
pub const SHOW_SLOTS: &str = "show servers state";

const FEWEST_SLOTS: usize = 32;
/// The bit of `srv_admin_state` that `state maint` and `disabled` set.
const IN_MAINTENANCE: u32 = 1;
/// The `srv_op_state` of a server that fails HAProxy's check.
const STOPPED: &str = "0";

/// What precedes the operator's own sections, which may override it.
///
/// Without `noreuseport`, a second proxy on the same port would silently get half of the clients.
pub const PREAMBLE: &str = r#"global
    stats socket "unix@${MESOS_PROXY_SOCKET}" mode 600 level admin expose-fd listeners
    noreuseport

defaults
    option tcpka
    timeout connect 5s
    timeout client 1m
    timeout client-fin 1m
    timeout server 1m
    timeout http-request 1m
    timeout tunnel 24h
"#;

/// The sections of the routes. `servers` has one set for each.
pub fn configuration(routes: &[Route], servers: &[Servers]) -> String {
    let mut listeners: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (index, route) in routes.iter().enumerate() {
        let sharing = listeners.entry(route.listen.0).or_default();
        sharing.push((index, route));
    }

    let mut text = String::new();
    for (address, routes) in listeners {
        write_frontend(&mut text, address, &routes);
    }
    for (index, (route, servers)) in routes.iter().zip(servers).enumerate() {
        write_backend(&mut text, index, route, servers);
    }
    text + "backend unknown_host\n    mode http\n    http-request deny deny_status 404\n"
}

fn backend(index: usize) -> String {
    format!("route{}", index + 1)
}

/// HAProxy takes what follows the last colon as the port, also for IPv6.
fn address_text(address: SocketAddr) -> String {
    format!("{}:{}", address.ip(), address.port())
}

/// `routes` are one route for TCP, or any number for HTTP.
fn write_frontend(text: &mut String, address: SocketAddr, routes: &[(usize, &Route)]) {
    // Linux sets this option by itself, and the next process inherits only a socket whose options
    // are those in its configuration.
    let is_v6_only = address.is_ipv6() && !address.ip().is_unspecified();
    let option = if is_v6_only { " v6only" } else { "" };
    let address = address_text(address);
    let _ = writeln!(
        text,
        "frontend listen_{address}\n    bind {address}{option}"
    );

    if let [(index, Route { host: None, .. })] = routes {
        let backend = backend(*index);
        let _ = writeln!(text, "    mode tcp\n    default_backend {backend}\n");
        return;
    }

    // The operator's listener for HTTPS has already named the real client.
    text.push_str("    mode http\n    option forwardfor except 127.0.0.1\n");
    for (index, route) in routes {
        if let Some(host) = &route.host {
            let condition = format!("req.fhdr(host),field(1,:) -i -m str {host}");
            let backend = backend(*index);
            let _ = writeln!(text, "    use_backend {backend} if {{ {condition} }}");
        }
    }
    text.push_str("    default_backend unknown_host\n\n");
}

fn write_backend(text: &mut String, index: usize, route: &Route, servers: &Servers) {
    let _ = writeln!(text, "backend {}", backend(index));
    text.push_str(match route.host {
        // A connection that is kept open would still lead to the previous task of its slot.
        Some(_) => "    mode http\n    option http-server-close\n",
        None => "    mode tcp\n",
    });
    text.push_str("    balance roundrobin\n    retries 3\n    option redispatch 1\n");

    let mut addresses = servers.iter();
    for slot in 1..=FEWEST_SLOTS.max(2 * servers.len()) {
        let _ = match addresses.next() {
            Some(one) => writeln!(text, "    server slot{slot} {} check", address_text(*one)),
            None => writeln!(text, "    server slot{slot} 127.0.0.1:1 check disabled"),
        };
    }
    text.push('\n');
}

/// The servers of a running HAProxy, by backend.
pub struct Slots(BTreeMap<String, Vec<Slot>>);

struct Slot {
    name: String,
    /// `None` if the slot is free.
    address: Option<SocketAddr>,
    is_down: bool,
}

impl Slots {
    /// `None` unless the text is a response to [`SHOW_SLOTS`].
    pub fn parse(response: &str) -> Option<Self> {
        let mut lines = response.lines().skip(1);
        let titles: Vec<_> = lines.next()?.strip_prefix("# ")?.split(' ').collect();

        let mut backends: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for line in lines.filter(|line| !line.is_empty()) {
            let cells: Vec<_> = line.split(' ').collect();
            let cell = |title| {
                let column = titles.iter().position(|one| *one == title)?;
                cells.get(column).copied()
            };

            let is_free = cell("srv_admin_state")?.parse::<u32>().ok()? & IN_MAINTENANCE != 0;
            // The operator's own servers need not have an IP address.
            let (ip, port) = (cell("srv_addr")?.parse(), cell("srv_port")?.parse());
            let address = ip.ok().zip(port.ok()).filter(|_| !is_free);
            let slots = backends.entry(cell("be_name")?.to_owned()).or_default();
            slots.push(Slot {
                name: cell("srv_name")?.to_owned(),
                address: address.map(|(ip, port)| SocketAddr::new(ip, port)),
                is_down: cell("srv_op_state")? == STOPPED,
            });
        }
        Some(Self(backends))
    }

    fn of_route(&self, index: usize) -> &[Slot] {
        self.0.get(&backend(index)).map_or(&[], Vec::as_slice)
    }

    /// The servers of a route that HAProxy cannot connect to.
    pub fn down(&self, index: usize) -> Servers {
        let down = self.of_route(index).iter().filter(|slot| slot.is_down);
        down.filter_map(|slot| slot.address).collect()
    }

    /// The commands after which each route has its servers. `None` if a route lacks slots.
    pub fn commands(&self, servers: &[Servers]) -> Option<Vec<String>> {
        let mut commands = Vec::new();
        for (index, wanted) in servers.iter().enumerate() {
            let (backend, slots) = (backend(index), self.of_route(index));
            let set =
                |slot: &Slot, what: &str| format!("set server {backend}/{} {what}", slot.name);

            // Additions come first, so that a route is not empty in between.
            let present: Servers = slots.iter().filter_map(|slot| slot.address).collect();
            let mut free = slots.iter().filter(|slot| slot.address.is_none());
            for new in wanted.difference(&present) {
                let slot = free.next()?;
                commands.push(set(slot, &format!("addr {} port {}", new.ip(), new.port())));
                commands.push(set(slot, "state ready"));
            }

            let is_stale = |slot: &&Slot| slot.address.is_some_and(|one| !wanted.contains(&one));
            let stale = slots.iter().filter(is_stale);
            commands.extend(stale.map(|slot| set(slot, "state maint")));
        }
        Some(commands)
    }
}
