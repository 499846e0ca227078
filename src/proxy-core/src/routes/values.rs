//! The values of the file's keys. Those that reach HAProxy's configuration have no character to
//! which its syntax gives a meaning.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::num::NonZero;

use serde::Deserialize;

/// A larger value is probably a port's number, which would match no replica.
const POSITIONS: usize = 64;
const LONGEST_HOST: usize = 253;
const LONGEST_PATH: usize = 512;
const HTTPS_PORT: u16 = 443;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(try_from = "Scalar")]
pub struct Listen(pub SocketAddr);

#[derive(Deserialize)]
#[serde(try_from = "Scalar")]
pub(super) struct StatusAddress(pub SocketAddr);

/// In lower case. The most specific kind sorts first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(try_from = "String")]
pub enum Host {
    Name(String),
    /// Each name that has one label before this domain, as in a certificate.
    Wildcard(String),
    Any,
}

/// Whole segments without a final slash, so it is empty for `/`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(try_from = "String")]
pub struct PathPrefix(String);

/// The port for HTTPS to which clients are sent, if any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(try_from = "toml::Value")]
pub struct Redirect(pub Option<u16>);

/// An address, with the length of its network's prefix if that is given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Network(IpAddr, Option<u8>);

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

impl From<Scalar> for String {
    fn from(scalar: Scalar) -> Self {
        match scalar {
            Scalar::Number(number) => number.to_string(),
            Scalar::Text(text) => text,
        }
    }
}

impl Scalar {
    /// `ip` is for a port that stands alone.
    fn into_address(self, ip: Ipv4Addr) -> Option<SocketAddr> {
        let text = String::from(self);
        let on_default = |port: NonZero<u16>| (ip, port.get()).into();
        let address = text.parse().map(on_default).or_else(|_| text.parse());
        address.ok().filter(|one: &SocketAddr| one.port() != 0)
    }
}

impl TryFrom<Scalar> for Listen {
    type Error = &'static str;

    fn try_from(scalar: Scalar) -> Result<Self, Self::Error> {
        let address = scalar.into_address(Ipv4Addr::UNSPECIFIED).map(Self);
        address.ok_or("'listen' must be a port from 1 to 65535, or \"IP:PORT\"")
    }
}

impl TryFrom<Scalar> for StatusAddress {
    type Error = &'static str;

    fn try_from(scalar: Scalar) -> Result<Self, Self::Error> {
        // The status names tasks and their addresses, and a proxy's machine faces the public.
        let address = scalar.into_address(Ipv4Addr::LOCALHOST).map(Self);
        address.ok_or("'status' must be a port from 1 to 65535, or \"IP:PORT\"")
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
        let name = |text: &str| {
            let is_valid = text.len() <= LONGEST_HOST && text.split('.').all(is_label);
            is_valid.then(|| text.to_ascii_lowercase())
        };

        let host = match text.strip_prefix("*.") {
            Some(domain) => name(domain).map(Self::Wildcard),
            None if text == "*" => Some(Self::Any),
            None => name(&text).map(Self::Name),
        };
        host.ok_or("'host' must be one host name, \"*.DOMAIN\" or \"*\", without a port or a path")
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => f.write_str(name),
            Self::Wildcard(domain) => write!(f, "*.{domain}"),
            Self::Any => f.write_str("*"),
        }
    }
}

impl PathPrefix {
    pub fn is_root(&self) -> bool {
        self.0.is_empty()
    }
}

impl TryFrom<String> for PathPrefix {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~%@+:=".contains(&byte);
        let is_segment =
            |segment: &str| !matches!(segment, "" | "." | "..") && segment.bytes().all(is_allowed);

        let prefix = text.strip_suffix('/').unwrap_or(&text);
        let is_valid = text.starts_with('/') && prefix.split('/').skip(1).all(is_segment);
        match is_valid && text.len() <= LONGEST_PATH {
            true => Ok(Self(prefix.to_owned())),
            false => Err("'path' must be a prefix such as \"/api\", without a pattern or a query"),
        }
    }
}

impl fmt::Display for PathPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Redirect {
    /// What follows the host name in the new URL.
    pub(crate) fn port_suffix(self) -> Option<String> {
        self.0.map(|port| match port {
            HTTPS_PORT => String::new(),
            port => format!(":{port}"),
        })
    }
}

impl TryFrom<toml::Value> for Redirect {
    type Error = &'static str;

    fn try_from(value: toml::Value) -> Result<Self, Self::Error> {
        match value {
            toml::Value::Boolean(is_on) => Ok(Self(is_on.then_some(HTTPS_PORT))),
            toml::Value::Integer(port @ 1..=65535) => Ok(Self(Some(port as u16))),
            _ => Err("'redirect-to-https' must be true, false, or the port for HTTPS"),
        }
    }
}

impl TryFrom<String> for Network {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let parsed = || {
            let Some((address, length)) = text.split_once('/') else {
                return Some(Self(text.parse().ok()?, None));
            };
            let (address, length): (IpAddr, u8) = (address.parse().ok()?, length.parse().ok()?);
            let longest = if address.is_ipv4() { 32 } else { 128 };
            (length <= longest).then_some(Self(address, Some(length)))
        };
        parsed().ok_or("'trusted-proxies' must list IP addresses, or networks like \"10.0.0.0/24\"")
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.1 {
            Some(length) => write!(f, "{}/{length}", self.0),
            None => write!(f, "{}", self.0),
        }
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
