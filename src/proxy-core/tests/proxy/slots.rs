//! Runs the commands against a model of HAProxy's slots, which changes an address late.

use std::net::SocketAddr;
use std::slice;

use proxy_core::haproxy::{Check, Checks, Features, Slots, configuration};
use proxy_core::routes::File;
use proxy_core::selection::{Selection, Servers};

use crate::Random;
use crate::master::route;

const TITLES: &str = "# pxname,svname,scur,status,last_chk,addr,\n";

struct Slot {
    address: SocketAddr,
    next_address: Option<SocketAddr>,
    is_enabled: bool,
    has_clients: bool,
}

struct Backend(Vec<Slot>);

impl Backend {
    fn start(servers: &Servers) -> Self {
        let file = File {
            include: None,
            status: None,
            trusted_proxies: Vec::new(),
            routes: vec![route("")],
        };
        let features = Features {
            has_idle_close: true,
        };
        let (text, _) = configuration(&file, slice::from_ref(servers), features, "");
        let slot = |line: &str| {
            Some(Slot {
                address: line
                    .strip_prefix("    server ")?
                    .split(' ')
                    .nth(1)?
                    .parse()
                    .unwrap(),
                next_address: None,
                is_enabled: !line.ends_with("disabled"),
                has_clients: false,
            })
        };
        Self(text.lines().filter_map(slot).collect())
    }

    fn response(&self) -> String {
        let mut text = format!("{TITLES}own,name,0,UP,\"a, b\",,\n");
        for (slot, number) in self.0.iter().zip(1..) {
            let status = if slot.is_enabled { "UP" } else { "MAINT" };
            let (clients, address) = (u8::from(slot.has_clients), slot.address);
            text += &format!("route1,slot{number},{clients},{status},\"a, b\",{address},\n");
        }
        text + "\n"
    }

    fn slots(&self) -> Slots {
        Slots::parse(&self.response()).unwrap()
    }

    fn run(&mut self, command: &str) {
        let (verb, rest) = command.split_once(" server route1/slot").unwrap();
        let words: Vec<_> = rest.split(' ').collect();
        let slot = &mut self.0[words[0].parse::<usize>().unwrap() - 1];
        match (verb, &words[1..]) {
            ("set", ["addr", ip, "port", port]) if !slot.is_enabled && !slot.has_clients => {
                slot.next_address = format!("{ip}:{port}").parse().ok();
            }
            ("set", ["state", state @ ("ready" | "maint")]) => slot.is_enabled = *state == "ready",
            ("shutdown sessions", []) => slot.has_clients = false,
            _ => panic!("{command}"),
        }
    }

    fn change_some_addresses(&mut self, random: &mut Random) {
        for slot in self.0.iter_mut().filter(|_| random.below(2) == 0) {
            slot.address = slot.next_address.take().unwrap_or(slot.address);
        }
    }

    fn addresses(&self, is_included: impl Fn(&Slot) -> bool) -> Servers {
        let slots = self.0.iter().filter(|slot| is_included(slot));
        slots.map(|slot| slot.address).collect()
    }
}

fn some_servers(random: &mut Random) -> Servers {
    let ports = Vec::from_iter((0..random.below(12)).map(|_| 31000 + random.below(30) as u16));
    Servers::from_iter(ports.into_iter().map(|port| ([10, 0, 0, 1], port).into()))
}

#[test]
fn no_step_enables_an_old_address_empties_a_route_or_closes_other_connections() {
    let (mut restarts, mut updates) = (0, 0);
    for seed in 0..30 {
        let (mut random, mut backend) = (Random::new(seed), Backend::start(&Servers::new()));
        for _ in 0..20 {
            for slot in &mut backend.0 {
                slot.has_clients = (slot.is_enabled || slot.has_clients) && random.below(2) == 0;
            }
            let before = backend.addresses(|slot| slot.is_enabled);
            let with_clients = backend.addresses(|slot| slot.has_clients);
            let plan = [Selection {
                servers: some_servers(&mut random),
                replaced: some_servers(&mut random),
                ..Selection::default()
            }];
            let wanted = &plan[0].servers;

            let moves = backend.slots().moves(&plan);
            moves.iter().for_each(|one| backend.run(&one.command()));
            let mut slots = backend.slots();
            while !moves.iter().all(|one| slots.shows(one)) {
                backend.change_some_addresses(&mut random);
                slots = backend.slots();
            }
            if !slots.suffice_for(&plan) {
                let needed = &(&before | &with_clients) | wanted;
                assert!(needed.len() > backend.0.len(), "seed {seed}");
                backend = Backend::start(wanted);
                restarts += 1;
                continue;
            }

            for command in slots.switches(&plan) {
                backend.run(&command);
                let now = backend.addresses(|slot| slot.is_enabled);
                assert!(now.is_superset(&before) || now.is_superset(wanted));
                assert!(now.is_subset(&(&before | wanted)), "seed {seed}");
            }
            assert_eq!(backend.addresses(|slot| slot.is_enabled), *wanted);

            let closures = backend.slots().closures(&plan);
            closures.iter().for_each(|command| backend.run(command));
            let kept = &with_clients - &(&plan[0].replaced - wanted);
            assert_eq!(backend.addresses(|slot| slot.has_clients), kept);
            updates += 1;
        }
    }
    assert!(restarts > 0 && updates > restarts);
}

#[test]
fn a_route_without_servers_has_few_slots() {
    assert_eq!(Backend::start(&Servers::new()).0.len(), 4);
}

#[test]
fn a_server_counts_as_down_until_a_new_process_has_checked_it() {
    let mut checks = Checks::default();
    for (status, cause, expected) in [
        ("UP 1/3", "", None),
        ("DOWN", "Connection refused", Some(Check::Refused)),
        ("UP 1/3", "", Some(Check::Refused)),
        ("UP", "", Some(Check::Passed)),
        ("DOWN", "", Some(Check::Unanswered)),
        ("MAINT", "", None),
    ] {
        let response = format!("{TITLES}route1,slot1,0,{status},{cause},[::1]:80,\n\n");
        checks = checks.after(&Slots::parse(&response).unwrap());
        assert_eq!(checks.of("[::1]:80".parse().unwrap()), expected, "{status}");
    }
}

#[test]
fn an_error_or_a_cut_response_is_no_list_of_slots() {
    let whole = Backend::start(&Servers::new()).response();
    for text in ["", "Permission denied\n\n", &whole[..whole.len() - 1]] {
        assert!(Slots::parse(text).is_none(), "{text}");
    }
}
