//! The operator's file: which port, and for HTTP which host name, leads to which service.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZero;

use serde::Deserialize;
use toml::Spanned;

/// A larger value is probably a port's number, which would match no replica.
const POSITIONS: usize = 64;
const LONGEST_HOST: usize = 253;

#[derive(Debug, thiserror::Error)]
#[error("line {line}: {text}")]
pub struct Mistake {
    pub line: usize,
    pub text: String,
}

#[derive(Debug)]
pub struct File {
    /// The path of the operator's own sections for HAProxy.
    pub include: Option<String>,
    pub routes: Vec<Route>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Route {
    pub listen: Listen,
    /// Makes it a route for HTTP.
    pub host: Option<Host>,
    pub role: String,
    pub service: String,
    #[serde(default)]
    pub port: PortChoice,
    /// A name or an ID.
    pub framework: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(try_from = "Scalar")]
pub struct Listen(pub SocketAddr);

/// A host name in lower case. It has no character that HAProxy's syntax gives a meaning.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize)]
#[serde(try_from = "String")]
pub struct Host(String);

/// One of a task's ports.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize)]
#[serde(try_from = "Scalar")]
pub enum PortChoice {
    Position(usize),
    Name(String),
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a whole number or a string")]
enum Scalar {
    Number(i64),
    Text(String),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    include: Option<String>,
    #[serde(default)]
    route: Vec<Spanned<Route>>,
}

pub fn parse(text: &str) -> Result<File, Mistake> {
    let line = |offset| text.bytes().take(offset).filter(|b| *b == b'\n').count() + 1;
    let mistake = |offset, text| Mistake {
        line: line(offset),
        text,
    };

    let document: Document = toml::from_str(text).map_err(|error| {
        let offset = error.span().map_or(0, |span| span.start);
        mistake(offset, error.message().replace(" field `", " key `"))
    })?;

    // After a failed checkout, a reload would otherwise close every port.
    if document.route.is_empty() {
        return Err(mistake(0, "the file has no [[route]]".to_owned()));
    }

    for (index, spanned) in document.route.iter().enumerate() {
        let (route, offset) = (spanned.get_ref(), spanned.span().start);
        if let Some(key) = route.empty_key() {
            return Err(mistake(offset, format!("the route's '{key}' is empty")));
        }

        for earlier in &document.route[..index] {
            if let Some(rule) = route.conflict_with(earlier.get_ref()) {
                let (port, line) = (route.listen.0.port(), line(earlier.span().start));
                let text = format!("the route at line {line} also uses port {port}. {rule}");
                return Err(mistake(offset, text));
            }
        }
    }

    Ok(File {
        include: document.include,
        routes: Vec::from_iter(document.route.into_iter().map(Spanned::into_inner)),
    })
}

impl Route {
    fn empty_key(&self) -> Option<&'static str> {
        let values = [
            ("role", Some(&self.role)),
            ("service", Some(&self.service)),
            ("framework", self.framework.as_ref()),
        ];
        let is_empty = |value: Option<&String>| value.is_some_and(String::is_empty);
        let empty = values.into_iter().find(|(_, value)| is_empty(*value));
        empty.map(|(key, _)| key)
    }

    /// The rule that forbids having both routes.
    fn conflict_with(&self, other: &Route) -> Option<&'static str> {
        let (own, others) = (self.listen.0, other.listen.0);
        if own.port() != others.port() {
            return None;
        }
        if own != others {
            let overlaps = own.ip().is_unspecified() || others.ip().is_unspecified();
            return overlaps.then_some("Give both the same 'listen', or each its own address");
        }
        let are_distinct = self.host.is_some() && other.host.is_some() && self.host != other.host;
        (!are_distinct).then_some("Routes that share a port must each have another 'host'")
    }
}

/// As the log names it: `web (shop.example.com:8080)`.
impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (service, address) = (&self.service, self.listen.0);
        match (&self.host, address.ip().is_unspecified()) {
            (Some(host), true) => write!(f, "{service} ({host}:{})", address.port()),
            (Some(host), false) => write!(f, "{service} ({host} on {address})"),
            (None, true) => write!(f, "{service} (port {})", address.port()),
            (None, false) => write!(f, "{service} ({address})"),
        }
    }
}

impl From<Scalar> for String {
    fn from(scalar: Scalar) -> Self {
        match scalar {
            Scalar::Number(number) => number.to_string(),
            Scalar::Text(text) => text,
        }
    }
}

impl TryFrom<Scalar> for Listen {
    type Error = &'static str;

    fn try_from(scalar: Scalar) -> Result<Self, Self::Error> {
        let text = String::from(scalar);
        let on_all = |port: NonZero<u16>| (Ipv4Addr::UNSPECIFIED, port.get()).into();
        let address = text.parse().map(on_all).or_else(|_| text.parse());
        match address.ok().filter(|one: &SocketAddr| one.port() != 0) {
            Some(address) => Ok(Self(address)),
            None => Err("'listen' must be a port from 1 to 65535, or \"IP:PORT\""),
        }
    }
}

impl TryFrom<String> for Host {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        // HAProxy would take a leading hyphen for an option.
        let is_label = |label: &str| {
            !label.is_empty() && !label.starts_with('-') && label.bytes().all(is_allowed)
        };
        match text.len() <= LONGEST_HOST && text.split('.').all(is_label) {
            true => Ok(Self(text.to_ascii_lowercase())),
            false => Err("'host' must be one host name, without a port, a path or a wildcard"),
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Default for PortChoice {
    fn default() -> Self {
        Self::Position(0)
    }
}

impl TryFrom<Scalar> for PortChoice {
    type Error = &'static str;

    fn try_from(scalar: Scalar) -> Result<Self, Self::Error> {
        let text = String::from(scalar);
        match text.parse() {
            Ok(POSITIONS..) => Err("'port' is a position from 0, or a name such as \"8000/tcp\""),
            Ok(position) => Ok(Self::Position(position)),
            Err(_) if !text.is_empty() && !text.starts_with('-') => Ok(Self::Name(text)),
            Err(_) => Err("'port' must be a name, or a position from 0"),
        }
    }
}

impl fmt::Display for PortChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Position(position) => write!(f, "at position {position}"),
            Self::Name(name) => write!(f, "named '{name}'"),
        }
    }
}
