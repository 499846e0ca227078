//! Runs the commands against a model of HAProxy's slots.

use std::net::SocketAddr;

use proxy_core::haproxy::{Slots, configuration};
use proxy_core::selection::Servers;

use crate::Random;
use crate::master::route;

/// Each slot's address, and whether it is enabled.
struct Backend(Vec<(SocketAddr, bool)>);

impl Backend {
    fn start(servers: &Servers) -> Self {
        let text = configuration(&[route("")], std::slice::from_ref(servers));
        let slot = |line: &str| {
            let address = line.strip_prefix("    server ")?.split(' ').nth(1)?;
            Some((address.parse().unwrap(), !line.ends_with("disabled")))
        };
        Self(text.lines().filter_map(slot).collect())
    }

    fn response(&self) -> String {
        let titles = "be_name srv_name srv_addr srv_op_state srv_admin_state srv_port";
        let mut text = format!("1\n# {titles}\nown name - 0 32 80\n");
        for ((address, is_enabled), number) in self.0.iter().zip(1..) {
            let states = if *is_enabled { "2 4" } else { "0 5" };
            let (ip, port) = (address.ip(), address.port());
            text += &format!("route1 slot{number} {ip} {states} {port}\n");
        }
        text + "\n"
    }

    fn run(&mut self, command: &str) {
        let command = command.strip_prefix("set server route1/slot").unwrap();
        let words: Vec<_> = command.split(' ').collect();
        let slot = &mut self.0[words[0].parse::<usize>().unwrap() - 1];
        match words[1..] {
            ["addr", ip, "port", port] if !slot.1 => {
                slot.0 = format!("{ip}:{port}").parse().unwrap();
            }
            ["state", state @ ("ready" | "maint")] => slot.1 = state == "ready",
            _ => panic!("{command}"),
        }
    }

    fn servers(&self) -> Servers {
        let enabled = self.0.iter().filter(|slot| slot.1);
        enabled.map(|slot| slot.0).collect()
    }
}

#[test]
fn commands_lead_to_the_wanted_servers_and_never_empty_a_route_in_between() {
    let mut restarts = 0;
    for seed in 0..50 {
        let (mut random, mut backend) = (Random::new(seed), Backend::start(&Servers::new()));
        for _ in 0..20 {
            let ports = Vec::from_iter((0..random.below(40)).map(|_| random.below(60) as u16));
            let address = |port: &u16| SocketAddr::from(([10, 0, 0, 1], 31000 + port));
            let (before, wanted) = (
                backend.servers(),
                Servers::from_iter(ports.iter().map(address)),
            );

            let slots = Slots::parse(&backend.response()).unwrap();
            let Some(commands) = slots.commands(std::slice::from_ref(&wanted)) else {
                assert!((&before | &wanted).len() > backend.0.len(), "seed {seed}");
                backend = Backend::start(&wanted);
                restarts += 1;
                continue;
            };
            for command in commands {
                backend.run(&command);
                let now = backend.servers();
                assert!(now.is_superset(&before) || now.is_superset(&wanted));
            }
            assert_eq!(backend.servers(), wanted, "seed {seed}");
        }
    }
    assert!(restarts > 0);
}

#[test]
fn an_error_or_a_cut_line_is_no_list_of_slots() {
    let whole = Backend::start(&Servers::new()).response();
    for text in ["", "Permission denied\n\n", &whole[..whole.len() - 6]] {
        assert!(Slots::parse(text).is_none(), "{text}");
    }
}
