//! Logs what changes for each route, once HAProxy has it.

use std::collections::HashMap;
use std::net::SocketAddr;

use proxy_core::haproxy::Slots;
use proxy_core::routes::Route;
use proxy_core::selection::{Selection, Servers};
use stout::names::counted;

use crate::mesos::run::Log;

#[derive(Default)]
pub struct Report {
    /// With the servers that HAProxy cannot connect to.
    logged: HashMap<Route, (Selection, Servers)>,
}

impl Report {
    pub fn update(&mut self, routes: &[Route], selections: &[Selection], slots: &Slots) {
        let log = |route: &Route, text: &str| Log::default().line(&format!("{route}: {text}"));

        let mut previous = std::mem::take(&mut self.logged);
        for (index, (route, now)) in routes.iter().zip(selections).enumerate() {
            let (before, down_before) = previous.remove(route).unwrap_or_default();
            if before != *now {
                log(route, &change(&before.servers, now));
            }

            let down = slots.down(index);
            for server in down.difference(&down_before) {
                log(route, &format!("HAProxy cannot connect to {server}"));
            }
            for server in &(&down_before - &down) & &now.servers {
                log(route, &format!("HAProxy can connect to {server} again"));
            }
            self.logged.insert(route.clone(), (now.clone(), down));
        }
    }
}

fn change(before: &Servers, now: &Selection) -> String {
    let mut sentences = vec![counted(now.servers.len(), "server")];
    let differences = [
        ("Added", &now.servers - before),
        ("Removed", before - &now.servers),
    ];
    for (verb, servers) in differences {
        let servers: Vec<_> = servers.iter().map(SocketAddr::to_string).collect();
        if !servers.is_empty() {
            sentences.push(format!("{verb} {}", servers.join(", ")));
        }
    }
    sentences.extend(now.problem.as_ref().map(ToString::to_string));
    sentences.join(". ")
}
