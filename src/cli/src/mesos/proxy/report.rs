//! Logs what changes for each route, once HAProxy has it.

use std::collections::HashMap;
use std::net::SocketAddr;

use proxy_core::haproxy::Checks;
use proxy_core::routes::Route;
use proxy_core::selection::{Selection, Servers};
use proxy_core::status::connection_failure;
use stout::names::counted;

use crate::mesos::run::Log;

#[derive(Default)]
pub struct Report {
    /// With the servers that HAProxy cannot connect to.
    logged: HashMap<Route, (Selection, Servers)>,
}

impl Report {
    pub fn update(&mut self, routes: &[(Route, Selection)], checks: &Checks) {
        let log = |route: &Route, text: &str| Log::default().line(&format!("{route}: {text}"));

        let mut previous = std::mem::take(&mut self.logged);
        for (route, now) in routes {
            let (before, down_before) = previous.remove(route).unwrap_or_default();
            if (&before.servers, &before.problem) != (&now.servers, &now.problem) {
                log(route, &change(&before.servers, now));
            }

            for server in now.replaced.difference(&before.replaced) {
                let text = "is unreachable and has been replaced. Closing its connections";
                log(route, &format!("{server} {text}"));
            }

            let mut down = Servers::new();
            for &server in &now.servers {
                let Some(cause) = connection_failure(server, checks) else {
                    continue;
                };
                down.insert(server);
                if !down_before.contains(&server) {
                    log(
                        route,
                        &format!("HAProxy cannot connect to {server}. {cause}"),
                    );
                }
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
