//! What a running HAProxy reports, and the commands that change its servers.
//!
//! ```text
//!   free ──a Move, which HAProxy applies later──► addressed ──ready──► enabled
//!     ▲                                                                 │ maint
//!     └───────── its last connection ends, or is closed ─── disabled ◄──┘
//! ```
//!
//! A slot is enabled only once HAProxy shows its new address. Releases since 2.9 would otherwise
//! send the first connections to the previous one.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::{frontend, route_of};
use crate::selection::{Selection, Servers};

/// The command whose response is a [`Slots`].
pub const SHOW_SLOTS: &str = "show stat -1 4 -1";
/// The command whose response [`close_frontends`] takes.
pub const SHOW_FRONTENDS: &str = "show stat -1 1 -1";
/// The command whose response is an [`Info`].
pub const SHOW_INFO: &str = "show info";

/// The servers of a running HAProxy, by the position of their route.
#[derive(Default)]
pub struct Slots(BTreeMap<usize, Vec<Slot>>);

struct Slot {
    /// As a command names it: `route1/slot2`.
    name: String,
    address: SocketAddr,
    is_enabled: bool,
    has_connections: bool,
    /// `None` until HAProxy is sure.
    check: Option<Check>,
}

/// Whether HAProxy can connect to a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    Passed,
    Refused,
    Unanswered,
}

/// The last result for each server. It outlasts a process, because a new one presumes that every
/// server works.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checks(pub BTreeMap<SocketAddr, Check>);

/// A new address for a free slot.
pub struct Move {
    route: usize,
    slot: String,
    address: SocketAddr,
}

pub struct Info {
    pub connections: u64,
    /// The lines of its log that HAProxy could not write.
    pub dropped_lines: u64,
}

impl Slots {
    /// `None` unless the text is a response to [`SHOW_SLOTS`].
    pub fn parse(response: &str) -> Option<Self> {
        let columns = ["pxname", "svname", "addr", "status", "scur", "last_chk"];
        let mut routes: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for [backend, name, address, status, connections, cause] in table(response, columns)? {
            let Some(route) = route_of(backend) else {
                continue;
            };
            // While the result is changing, a count follows it: `UP 1/3`.
            let check = match status.starts_with("DOWN") {
                true if cause.contains("refused") => Some(Check::Refused),
                true => Some(Check::Unanswered),
                false => (status == "UP").then_some(Check::Passed),
            };
            routes.entry(route).or_default().push(Slot {
                name: format!("{backend}/{name}"),
                address: address.parse().ok()?,
                is_enabled: !status.starts_with("MAINT"),
                has_connections: connections != "0",
                check,
            });
        }
        Some(Self(routes))
    }

    fn of_route(&self, route: usize) -> &[Slot] {
        self.0.get(&route).map_or(&[], Vec::as_slice)
    }

    fn all(&self) -> impl Iterator<Item = &Slot> {
        self.0.values().flatten()
    }

    /// The former servers that still have connections.
    pub fn lingering(&self) -> impl Iterator<Item = SocketAddr> {
        let slots = self.all().filter(|slot| slot.is_lingering());
        slots.map(|slot| slot.address)
    }

    /// The first step: a slot for each server that has none, as far as slots are free.
    pub fn moves(&self, selections: &[Selection]) -> Vec<Move> {
        let mut moves = Vec::new();
        for (route, selection) in selections.iter().enumerate() {
            let (slots, wanted) = (self.of_route(route), &selection.servers);
            let present: Servers = slots.iter().map(|slot| slot.address).collect();

            // Closing a replica's connections closes all of its slot, so no other may share it.
            let is_free = |slot: &&Slot| {
                !slot.is_enabled && !slot.has_connections && !wanted.contains(&slot.address)
            };
            let pairs = wanted
                .difference(&present)
                .zip(slots.iter().filter(is_free));
            moves.extend(pairs.map(|(address, slot)| Move {
                route,
                slot: slot.name.clone(),
                address: *address,
            }));
        }
        moves
    }

    pub fn shows(&self, change: &Move) -> bool {
        let mut slots = self.of_route(change.route).iter();
        slots.any(|slot| slot.name == change.slot && slot.address == change.address)
    }

    /// Whether each server has a slot.
    pub fn suffice_for(&self, selections: &[Selection]) -> bool {
        selections.iter().enumerate().all(|(route, selection)| {
            let slots = self.of_route(route).iter();
            (selection.servers).is_subset(&slots.map(|slot| slot.address).collect())
        })
    }

    /// The second step: the commands after which the slots with wanted addresses are the servers.
    pub fn switches(&self, selections: &[Selection]) -> Vec<String> {
        let mut commands = Vec::new();
        for (route, selection) in selections.iter().enumerate() {
            let (slots, wanted) = (self.of_route(route), &selection.servers);
            let enabled = || slots.iter().filter(|slot| slot.is_enabled);

            // Additions come first, so that a route is not empty in between.
            let mut present: Servers = enabled().map(|slot| slot.address).collect();
            for slot in slots {
                if wanted.contains(&slot.address) && present.insert(slot.address) {
                    commands.push(format!("set server {} state ready", slot.name));
                }
            }

            let stale = enabled().filter(|slot| !wanted.contains(&slot.address));
            commands.extend(stale.map(|slot| format!("set server {} state maint", slot.name)));
        }
        commands
    }

    /// The third step: the commands that close the connections of replaced replicas.
    pub fn closures(&self, selections: &[Selection]) -> Vec<String> {
        let of_route = |(route, selection): (usize, &Selection)| {
            let lingering = self.of_route(route).iter().filter(|one| one.is_lingering());
            let replaced = lingering.filter(|slot| selection.replaced.contains(&slot.address));
            Vec::from_iter(replaced.map(|slot| format!("shutdown sessions server {}", slot.name)))
        };
        selections.iter().enumerate().flat_map(of_route).collect()
    }

    /// For a process that has been replaced. It can live for days, and so can many others.
    pub fn stop_checks(&self) -> Vec<String> {
        // Nothing would notice a recovery. If a server is dead, HAProxy tries another.
        let enabled = self.all().filter(|slot| slot.is_enabled);
        let presumed = enabled.map(|slot| format!("set server {} health up", slot.name));
        let stop = |slot: &Slot| format!("disable health {}", slot.name);
        // The result comes last, so that no check can change it.
        self.all().map(stop).chain(presumed).collect()
    }
}

impl Slot {
    fn is_lingering(&self) -> bool {
        !self.is_enabled && self.has_connections
    }
}

impl Move {
    pub fn command(&self) -> String {
        let (ip, port) = (self.address.ip(), self.address.port());
        format!("set server {} addr {ip} port {port}", self.slot)
    }
}

impl Checks {
    pub fn of(&self, server: SocketAddr) -> Option<Check> {
        self.0.get(&server).copied()
    }

    pub fn is_down(&self, server: SocketAddr) -> bool {
        self.of(server).is_some_and(|check| check != Check::Passed)
    }

    /// The results once the current process has reported these slots.
    pub fn after(&self, slots: &Slots) -> Self {
        let result = |slot: &Slot| {
            let check = match (self.of(slot.address), slot.check) {
                // HAProxy shows no cause while the server is recovering.
                (Some(Check::Refused), Some(Check::Unanswered)) => Check::Refused,
                (earlier, now) => now.or(earlier)?,
            };
            Some((slot.address, check))
        };
        let enabled = slots.all().filter(|slot| slot.is_enabled);
        Self(enabled.filter_map(result).collect())
    }
}

impl Info {
    pub fn parse(response: &str) -> Option<Self> {
        let number = |name| {
            let mut lines = response.lines();
            lines.find_map(|line| line.strip_prefix(name))?.parse().ok()
        };
        Some(Self {
            connections: number("CurrConns: ")?,
            dropped_lines: number("DroppedLogs: ")?,
        })
    }
}

/// The commands after which a process accepts no connection, and ends each kept one with its next
/// response. A signal would do the same, but its servers could then no longer be changed.
pub fn close_frontends(response: &str) -> Option<Vec<String>> {
    let rows = table(response, ["pxname"])?.into_iter();
    Some(Vec::from_iter(
        rows.map(|[name]| format!("shutdown frontend {name}")),
    ))
}

/// The commands that free a port. Some releases keep the socket of a frontend that is shut down,
/// so it is first made to stop listening. That would also affect a successor that shares it.
pub fn close_port(address: SocketAddr) -> [String; 2] {
    ["disable", "shutdown"].map(|verb| format!("{verb} frontend {}", frontend(address)))
}

/// The named columns of HAProxy's CSV. Releases differ in the others.
fn table<'a, const N: usize>(response: &'a str, columns: [&str; N]) -> Option<Vec<[&'a str; N]>> {
    // An empty line ends a complete response.
    let mut lines = response.strip_suffix("\n\n")?.lines();
    let titles = cells(lines.next()?.strip_prefix("# ")?);
    let mut positions = [0; N];
    for (position, column) in positions.iter_mut().zip(columns) {
        *position = titles.iter().position(|title| *title == column)?;
    }

    let row = |line| {
        let cells = cells(line);
        let is_complete = positions.iter().all(|position| *position < cells.len());
        is_complete.then(|| positions.map(|position| cells[position]))
    };
    lines.map(row).collect()
}

/// A cell with a comma is in quotes.
fn cells(line: &str) -> Vec<&str> {
    let mut is_quoted = false;
    let is_separator = |letter| {
        is_quoted ^= letter == '"';
        letter == ',' && !is_quoted
    };
    line.split(is_separator).collect()
}
