//! Which servers there are: `host1:port1,host2:port2`, read as Apache Mesos reads it, and their addresses.
//!
//! Names are looked up for each reconnect, apart from the time that a connection may take, since a resolver whose first name server
//! is down needs 5 s for each. A name with several addresses stands for as many servers.

use std::fmt;
use std::hash::{BuildHasher as _, RandomState};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use crate::url::UrlError;

/// How long a name may take.
const LOOK_UP_LIMIT: Duration = Duration::from_secs(30);

/// How much longer than the first name the others may take.
const STRAGGLER_LIMIT: Duration = Duration::from_secs(5);

/// A server as a user names it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    host: String,
    port: u16,
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl Server {
    /// Whether its address can change.
    pub(super) fn is_named(&self) -> bool {
        self.host.parse::<IpAddr>().is_err()
    }

    fn parse(text: &str) -> Option<Server> {
        let (host, port) = text.rsplit_once(':')?;
        let (host, port) = (
            host.trim(),
            port.trim().parse().ok().filter(|port| *port != 0)?,
        );
        // An IPv6 address may stand in brackets.
        let host = host
            .strip_prefix('[')
            .and_then(|host| host.strip_suffix(']'))
            .unwrap_or(host);
        // With a login that lacks its `@`, a password would be looked up and logged as a host.
        let without_zone = host.split('%').next().unwrap_or(host);
        let has_login = host.contains(':') && without_zone.parse::<IpAddr>().is_err();
        let named = !host.is_empty() && !host.contains(char::is_whitespace) && !has_login;
        named.then(|| Server {
            host: host.to_owned(),
            port,
        })
    }

    /// Blanks and empty entries are skipped.
    pub fn parse_list(text: &str) -> Result<Vec<Server>, UrlError> {
        let refused = |entry: &str| UrlError::Server(stout::secrets::address(entry));
        // A password may have commas, so no single entry is quoted.
        if text.contains('@') {
            return Err(refused(text));
        }

        let entries = text
            .split(',')
            .map(str::trim)
            .filter(|entry| !entry.is_empty());
        let read = |entry: &str| Server::parse(entry).ok_or_else(|| refused(entry));
        let servers: Vec<Server> = entries.map(read).collect::<Result<_, _>>()?;
        if servers.is_empty() {
            Err(UrlError::NoServer)
        } else {
            Ok(servers)
        }
    }
}

/// An address, and the name that it was found by.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    pub server: Server,
    pub socket: SocketAddr,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.server.host.parse::<IpAddr>() {
            Ok(_) => write!(f, "{}", self.socket),
            Err(_) => write!(f, "{} ({})", self.server, self.socket.ip()),
        }
    }
}

/// The addresses of the servers in an order drawn anew, so that clients spread; and each name without one, with the cause.
pub async fn look_up(servers: &[Server]) -> (Vec<Address>, Vec<String>) {
    let mut names = JoinSet::new();
    for server in servers.iter().cloned() {
        names.spawn(async move {
            let found = addresses(&server).await;
            (server, found)
        });
    }
    let (mut addresses, mut failures): (Vec<Address>, Vec<String>) = Default::default();
    let mut open = servers.to_vec();
    let mut limit = Instant::now() + LOOK_UP_LIMIT;
    while let Ok(Some(Ok((server, found)))) = timeout_at(limit, names.join_next()).await {
        open.retain(|other| *other != server);
        match found {
            Ok(sockets) => {
                limit = limit.min(Instant::now() + STRAGGLER_LIMIT);
                let new = sockets
                    .into_iter()
                    .filter(|socket| !addresses.iter().any(|known| known.socket == *socket));
                addresses.extend(new.collect::<Vec<_>>().into_iter().map(|socket| Address {
                    server: server.clone(),
                    socket,
                }));
            }
            Err(cause) => failures.push(format!("{server}: {cause}")),
        }
    }
    failures.extend(
        open.iter()
            .map(|server| format!("{server}: the name servers do not answer in time")),
    );
    let random = RandomState::new();
    addresses.sort_by_cached_key(|address| random.hash_one(address.socket));
    (addresses, failures)
}

/// The system's resolver works on a thread of its own, for nobody can stop it.
async fn addresses(server: &Server) -> Result<Vec<SocketAddr>, String> {
    let Server { host, port } = server.clone();
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let (answer, answered) = oneshot::channel();
    let look_up = move || drop(answer.send((host, port).to_socket_addrs().map(Iterator::collect)));
    std::thread::Builder::new()
        .name("zookeeper-names".to_owned())
        .spawn(look_up)
        .map_err(|error| error.to_string())?;
    match answered.await {
        Ok(found) => found.map_err(|error| {
            let text = stout::strerror(&error);
            // What follows is the resolver's own word.
            let cause = text.strip_prefix("failed to lookup address information: ");
            cause.unwrap_or(&text).to_owned()
        }),
        Err(_) => Err("the lookup was aborted".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(text: &str) -> Result<Vec<String>, String> {
        let servers = Server::parse_list(text).map_err(|error| error.to_string())?;
        Ok(servers.iter().map(Server::to_string).collect())
    }

    #[test]
    fn blanks_and_empty_entries_are_skipped() {
        assert_eq!(
            list("h1:2181, h2:2182,"),
            Ok(vec!["h1:2181".to_owned(), "h2:2182".to_owned()])
        );
        assert_eq!(list(",h1:2181,,\th2:2182 , "), list("h1:2181,h2:2182"));
        assert_eq!(
            list("[::1]:2181,::1:2181"),
            Ok(vec!["::1:2181".to_owned(); 2])
        );
    }

    #[test]
    fn what_may_be_a_login_is_refused_without_its_password() {
        for bad in ["me:word", "me:word.h:1", "me:1,word@h:1"] {
            let error = list(bad).unwrap_err();
            assert!(error.contains("***") && !error.contains("word"), "{error}");
        }
    }

    #[test]
    fn who_has_no_host_and_port_is_refused_by_name() {
        for bad in ["h1", "h1:", ":2181", "h1:0", "h1:65536", "h1:2181 h2:2181"] {
            assert!(
                list(&format!("h0:2181,{bad}"))
                    .is_err_and(|error| error.contains(&format!("'{bad}'"))),
                "{bad}"
            );
        }
        for empty in ["", ",", " , "] {
            assert!(
                list(empty).is_err_and(|error| error.contains("host:port")),
                "{empty}"
            );
        }
    }

    #[tokio::test]
    async fn names_without_an_address_are_told_with_the_cause_and_the_others_serve() {
        let servers = Server::parse_list("127.0.0.1:1,no..host:2,127.0.0.1:1,localhost:3").unwrap();
        let (found, failures) = look_up(&servers).await;
        assert_eq!(
            found
                .iter()
                .filter(|address| address.socket.port() == 1)
                .count(),
            1,
            "{found:?}"
        );
        assert!(
            found
                .iter()
                .any(|address| address.to_string() == "localhost:3 (127.0.0.1)"),
            "{found:?}"
        );
        assert!(
            failures.len() == 1
                && failures[0].starts_with("no..host:2: ")
                && !failures[0].contains("lookup"),
            "{failures:?}"
        );
    }
}
