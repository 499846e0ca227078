//! The files with which HAProxy starts.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;

use super::{address_text, backend, frontend};
use crate::routes::{File, Host, Route};
use crate::selection::Servers;

/// The variable from which HAProxy takes the path of its socket for commands.
pub const SOCKET_VARIABLE: &str = "MESOS_PROXY_SOCKET";
/// A configuration that only a release with [`Features::has_idle_close`] accepts.
pub const IDLE_CLOSE_TEST: &str = "\
frontend test
    bind 127.0.0.1:1
    mode http
    option idle-close-on-response
";

/// HAProxy reserves a descriptor for the check of each slot.
const SPARE_SLOTS: usize = 4;
/// A CA's request for this must not be redirected to a port that lacks its certificate.
const CHALLENGE_PATH: &str = "/.well-known/acme-challenge/";

#[derive(Clone, Copy)]
pub struct Features {
    /// Releases since 2.4 close idle connections at a reload unless they are told not to. That
    /// fails the requests that are on their way.
    pub has_idle_close: bool,
}

/// The routes of one address, each with its position in the file.
type Sharing<'a> = [(usize, &'a Route)];

/// What precedes the operator's own sections, which may override it.
///
/// Without `noreuseport`, a second proxy on the same port would silently get half of the clients.
pub fn preamble(features: Features) -> String {
    let text = r#"global
    stats socket "unix@${MESOS_PROXY_SOCKET}" mode 600 level admin expose-fd listeners
    noreuseport

defaults
    option tcpka
    timeout connect 5s
    timeout client 1m
    timeout server 1m
    timeout http-request 1m
    timeout tunnel 24h
"#;
    text.to_owned() + idle_close(features)
}

/// Where HAProxy expects the certificate and key of the route at this position.
pub fn certificate_file(directory: &str, route: usize) -> String {
    format!("{directory}/{}.pem", backend(route))
}

/// The sections of the routes, and the paths and contents of the lists that they name.
/// `servers` has one set for each route.
pub fn configuration(
    file: &File,
    servers: &[Servers],
    features: Features,
    directory: &str,
) -> (String, Vec<(String, String)>) {
    let mut listeners: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (index, route) in file.routes.iter().enumerate() {
        let sharing = listeners.entry(route.listen.0).or_default();
        sharing.push((index, route));
    }

    let (mut text, mut lists) = (String::new(), Vec::new());
    for (address, mut routes) in listeners {
        // The first rule that matches decides: the most specific host, then the longest path.
        routes.sort_by_key(|(_, route)| (&route.host, Reverse(&route.path)));
        let (index, first) = routes[0];

        write_bind(&mut text, address);
        if first.has_tls() {
            let path = format!("{directory}/{}.list", backend(index));
            let _ = write!(text, " ssl crt-list {path} alpn http/1.1");
            lists.push((path, certificate_list(directory, &routes)));
        }
        text.push('\n');

        let mode = mode(first);
        let _ = writeln!(text, "    mode {mode}");
        if file.status.is_some() {
            // The metrics are counted from these lines.
            text.push_str("    log stderr len 512 format raw local0\n");
            let _ = writeln!(text, "    option {mode}log\n    no option dontlog-normal");
        }
        if first.host.is_some() {
            text.push_str(idle_close(features));
            write_forwarded_headers(&mut text, file, first);
            write_rules(&mut text, &routes);
        } else {
            // HAProxy 3 warns of it in a frontend for TCP.
            text.push_str(&idle_close(features).replace("option", "no option"));
            let _ = writeln!(text, "    default_backend {}\n", backend(index));
        }
    }

    for (index, (route, servers)) in file.routes.iter().zip(servers).enumerate() {
        write_backend(&mut text, index, route, servers);
    }
    text.push_str("backend unknown_host\n    mode http\n    http-request deny deny_status 404\n");
    (text, lists)
}

fn idle_close(features: Features) -> &'static str {
    match features.has_idle_close {
        true => "    option idle-close-on-response\n",
        false => "",
    }
}

fn mode(route: &Route) -> &'static str {
    if route.host.is_some() { "http" } else { "tcp" }
}

fn write_bind(text: &mut String, address: SocketAddr) {
    // Linux sets this option by itself, and the next process inherits only a socket whose options
    // are those in its configuration.
    let is_v6_only = address.is_ipv6() && !address.ip().is_unspecified();
    let option = if is_v6_only { " v6only" } else { "" };
    let (name, address) = (frontend(address), address_text(address));
    let _ = write!(text, "frontend {name}\n    bind {address}{option}");
}

/// A client gets the certificate of the route for the name that it asks for, or else the first.
fn certificate_list(directory: &str, routes: &Sharing<'_>) -> String {
    let mut hosts = routes.to_vec();
    hosts.dedup_by_key(|(_, route)| &route.host);
    hosts.sort_by_key(|(index, route)| (route.host != Some(Host::Any), *index));

    let mut text = String::new();
    for (index, route) in hosts {
        let file = certificate_file(directory, index);
        let _ = match &route.host {
            // Without a filter, it would claim the names in it, which other routes may have.
            Some(Host::Any) | None => writeln!(text, "{file} any.invalid"),
            Some(host) => writeln!(text, "{file} {host}"),
        };
    }
    text
}

/// An operator's own listener for HTTPS has named the real client. It connects from 127.0.0.1, or
/// from the route's address if that is not 127.0.0.1.
fn write_forwarded_headers(text: &mut String, file: &File, route: &Route) {
    text.push_str("    acl trusted src 127.0.0.1\n");
    if !route.listen.0.ip().is_unspecified() {
        let _ = writeln!(text, "    acl trusted src {}", route.listen.0.ip());
    }
    for network in &file.trusted_proxies {
        let _ = writeln!(text, "    acl trusted src {network}");
    }

    let scheme = if route.has_tls() { "https" } else { "http" };
    let is_given = "{ req.hdr(x-forwarded-proto) -m found }";
    // Web frameworks that believe one of these headers believe them all. The proxy sets no port,
    // because its own need not be the public one, which `Host` has.
    for header in [
        "Forwarded",
        "X-Forwarded-For",
        "X-Forwarded-Host",
        "X-Forwarded-Port",
    ] {
        let _ = writeln!(text, "    http-request del-header {header} unless trusted");
    }
    text.push_str("    option forwardfor except 127.0.0.1\n");
    let _ = writeln!(
        text,
        "    http-request set-header X-Forwarded-Proto {scheme} unless trusted {is_given}"
    );
}

fn write_rules(text: &mut String, routes: &Sharing<'_>) {
    // Without its port, and without the dot that ends a fully qualified name.
    let name = "req.fhdr(host),lower,regsub(:[0-9]*$,),rtrim(.)";
    let _ = writeln!(text, "    http-request set-var(txn.host) {name}");

    for (index, route) in routes {
        let _ = write!(text, "    use_backend {} if", backend(*index));
        let _ = match &route.host {
            Some(Host::Name(name)) => write!(text, " {{ var(txn.host) -m str {name} }}"),
            Some(Host::Wildcard(domain)) => {
                write!(text, " {{ var(txn.host),field(2,.,0) -m str {domain} }}")
            }
            Some(Host::Any) | None => write!(text, " TRUE"),
        };
        if !route.path.is_root() {
            let _ = write!(text, " {{ path,concat(/) -m beg {}/ }}", route.path);
        }
        text.push('\n');
    }
    text.push_str("    default_backend unknown_host\n\n");
}

fn write_backend(text: &mut String, index: usize, route: &Route, servers: &Servers) {
    let _ = writeln!(text, "backend {}\n    mode {}", backend(index), mode(route));
    if route.host.is_some() {
        // A connection that is kept open would still lead to the previous task of its slot.
        text.push_str("    option http-server-close\n");
    }
    if let Some(port) = route.redirect_to_https.port_suffix() {
        // Unlike 301, this code makes a client repeat a POST as a POST.
        let redirect = format!("redirect prefix https://%[var(txn.host)]{port} code 308");
        let is_secure = "{ req.hdr(x-forwarded-proto,1) -i -m str https }";
        let is_challenge = format!("{{ path -m beg {CHALLENGE_PATH} }}");
        let _ = writeln!(
            text,
            "    http-request {redirect} unless {is_secure} || {is_challenge}"
        );
    }
    text.push_str("    balance roundrobin\n    retries 3\n    option redispatch 1\n");

    let mut addresses = servers.iter();
    for slot in 1..=2 * servers.len() + SPARE_SLOTS {
        let _ = match addresses.next() {
            Some(one) => writeln!(text, "    server slot{slot} {} check", address_text(*one)),
            None => writeln!(text, "    server slot{slot} 127.0.0.1:1 check disabled"),
        };
    }
    text.push('\n');
}
