//! `--port` and `--publish`: the agent's ports that a task needs.

use std::fmt;

use super::{Definition, Spelling};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    Tcp,
    Udp,
}

impl Protocol {
    pub fn name(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
        }
    }
}

/// A port of the container, and the agent's port that leads to it.
#[derive(Clone, Copy)]
pub struct Published {
    /// `None` stands for any free port.
    pub host: Option<u16>,
    pub container: u16,
    pub protocol: Protocol,
}

impl Published {
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        const EXPECTED: &str = "expected [AGENT_PORT:]PORT[/udp], such as 80 or 31080:80. \
            Addresses and ranges are not supported";

        let (ports, protocol) = match text.split_once('/') {
            None => (text, Protocol::Tcp),
            Some((ports, "tcp")) => (ports, Protocol::Tcp),
            Some((ports, "udp")) => (ports, Protocol::Udp),
            Some(_) => return Err(EXPECTED),
        };
        let (host, container) = match ports.split_once(':') {
            Some((host, container)) => (Some(number(host).ok_or(EXPECTED)?), container),
            None => (None, ports),
        };

        Ok(Self {
            host,
            container: number(container).ok_or(EXPECTED)?,
            protocol,
        })
    }
}

/// The version of a service depends on this text.
impl fmt::Display for Published {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(host) = self.host {
            write!(f, "{host}:")?;
        }
        write!(f, "{}/{}", self.container, self.protocol.name())
    }
}

fn number(text: &str) -> Option<u16> {
    text.parse().ok().filter(|number| *number > 0)
}

/// The value of `port`.
pub fn parse_port(text: &str, spelling: Spelling) -> Result<u16, String> {
    if text.contains(':') {
        let [publish, port] = ["publish", "port"].map(|key| spelling.of(key));
        return Err(format!(
            "to map a port, use {publish}. Or use {port} alone, and listen on $PORT"
        ));
    }
    let hint = match spelling {
        Spelling::CommandLine => ". Put -- before the command",
        Spelling::File => "",
    };
    number(text).ok_or_else(|| format!("expected a number from 1 to 65535{hint}"))
}

impl Definition {
    /// One entry for each port of the agent, that of `--port` first. `None` stands for any port.
    pub fn port_requests(&self) -> Vec<Option<u16>> {
        let mut requests = Vec::from_iter(self.port);
        for published in &self.publish {
            // TCP and UDP can share a port.
            if published.host.is_none() || !requests.contains(&published.host) {
                requests.push(published.host);
            }
        }
        requests
    }

    pub fn fixed_ports(&self) -> Vec<u16> {
        self.port_requests().into_iter().flatten().collect()
    }

    /// The first published port that a health check can connect to.
    pub fn first_tcp_port(&self) -> Option<u16> {
        let mut published = self.publish.iter();
        let found = published.find(|one| one.protocol == Protocol::Tcp)?;
        Some(found.container)
    }
}
