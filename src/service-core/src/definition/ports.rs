//! `--port`, `--extra-port` and `--publish`: the agent's ports that a task needs.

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
    /// `None` stands for the number of that free port.
    pub container: Option<u16>,
    pub protocol: Protocol,
}

impl Published {
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        const EXPECTED: &str = "expected [AGENT_PORT:]PORT[/udp], such as 80, 31080:80 or any. \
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
        let container = match ports {
            "any" => None,
            _ => Some(number(container).ok_or(EXPECTED)?),
        };

        Ok(Self {
            host,
            container,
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
        match self.container {
            Some(container) => write!(f, "{container}/{}", self.protocol.name()),
            None => write!(f, "any/{}", self.protocol.name()),
        }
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

/// A value of `extra-port`. `None` stands for any port.
pub fn parse_extra_port(text: &str) -> Result<Option<u16>, &'static str> {
    match text {
        "any" => Ok(None),
        _ => number(text)
            .map(Some)
            .ok_or("expected any, or a number from 1 to 65535"),
    }
}

/// The value of `health-port`.
#[derive(Clone, Copy)]
pub enum CheckedPort {
    /// In the task's network.
    Number(u16),
    /// The port that the variable `PORT` with this number leads to.
    Position(usize),
}

impl CheckedPort {
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let parsed = match text.strip_prefix("PORT") {
            Some(position) => position.parse().ok().map(Self::Position),
            None => number(text).map(Self::Number),
        };
        parsed.ok_or("expected a number from 1 to 65535, or the name of a variable such as PORT1")
    }
}

/// The version of a service depends on this text.
impl fmt::Display for CheckedPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => write!(f, "{number}"),
            Self::Position(position) => write!(f, "PORT{position}"),
        }
    }
}

impl Definition {
    /// The ports that have the same number in the container. `None` stands for any port.
    pub fn own_ports(&self) -> impl Iterator<Item = Option<u16>> {
        self.port.into_iter().chain(self.extra_port.iter().copied())
    }

    /// Of the ports that `$PORT0`, `$PORT1` and so on lead to.
    pub fn protocols(&self) -> impl Iterator<Item = Protocol> {
        let published = self.publish.iter().map(|one| one.protocol);
        self.own_ports().map(|_| Protocol::Tcp).chain(published)
    }

    /// What an HTTP or TCP check connects to. `None` if the task has no such port.
    pub fn checked_port(&self) -> Option<CheckedPort> {
        match self.health_port {
            None => {
                let first = self.protocols().position(|one| one == Protocol::Tcp);
                first.map(CheckedPort::Position)
            }
            Some(CheckedPort::Position(position)) => {
                let is_tcp = self.protocols().nth(position) == Some(Protocol::Tcp);
                self.health_port.filter(|_| is_tcp)
            }
            number => number,
        }
    }

    /// One entry for each port of the agent, the own ports first. `None` stands for any port.
    pub fn port_requests(&self) -> Vec<Option<u16>> {
        let mut requests = Vec::from_iter(self.own_ports());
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
}
