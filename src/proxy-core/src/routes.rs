//! The operator's file: which port, and for HTTP which host name and path, leads to which service.

mod values;

use std::fmt;
use std::net::SocketAddr;

use serde::Deserialize;
use toml::Spanned;

use self::values::StatusAddress;
pub use self::values::{Host, Listen, Network, PathPrefix, PortChoice, Redirect};

#[derive(Debug, thiserror::Error)]
#[error("line {line}: {text}")]
pub struct Mistake {
    pub line: usize,
    pub text: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    /// The path of the operator's own sections for HAProxy.
    pub include: Option<String>,
    /// Where the proxy answers requests for its status and its metrics.
    pub status: Option<SocketAddr>,
    /// The clients whose `X-Forwarded-*` headers are believed, besides 127.0.0.1.
    pub trusted_proxies: Vec<Network>,
    pub routes: Vec<Route>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Route {
    pub listen: Listen,
    /// Makes it a route for HTTP.
    pub host: Option<Host>,
    #[serde(default)]
    pub path: PathPrefix,
    /// The path of a PEM file. Makes it a route for HTTPS.
    pub certificate: Option<String>,
    /// The path of a PEM file, unless the certificate's file has the key.
    pub private_key: Option<String>,
    #[serde(default)]
    pub redirect_to_https: Redirect,
    pub role: String,
    pub service: String,
    #[serde(default)]
    pub port: PortChoice,
    /// A name or an ID.
    pub framework: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Document {
    include: Option<String>,
    status: Option<Spanned<StatusAddress>>,
    #[serde(default)]
    trusted_proxies: Vec<Network>,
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
        mistake(offset, explained(error.message()))
    })?;

    // After a failed checkout, a reload would otherwise close every port.
    if document.route.is_empty() {
        return Err(mistake(0, "the file has no [[route]]".to_owned()));
    }

    for (index, spanned) in document.route.iter().enumerate() {
        let (route, offset) = (spanned.get_ref(), spanned.span().start);
        if let Some(text) = route.mistake() {
            return Err(mistake(offset, text));
        }

        let conflict = |at: usize, other: usize, rule: &str| {
            let (port, line) = (route.listen.0.port(), line(other));
            let text = format!("the route at line {line} also uses port {port}. {rule}");
            Err(mistake(at, text))
        };
        for earlier in &document.route[..index] {
            if let Some(rule) = route.conflict_with(earlier.get_ref()) {
                return conflict(offset, earlier.span().start, rule);
            }
        }
        if let Some(status) = &document.status
            && overlap(status.get_ref().0, route.listen.0)
        {
            return conflict(status.span().start, offset, "Give 'status' its own port");
        }
    }

    Ok(File {
        include: document.include,
        status: document.status.map(|status| status.into_inner().0),
        trusted_proxies: document.trusted_proxies,
        routes: Vec::from_iter(document.route.into_iter().map(Spanned::into_inner)),
    })
}

/// In TOML, a key that is appended to the file belongs to the last route.
fn explained(message: &str) -> String {
    let is_unknown = |key: &&str| message.starts_with(&format!("unknown field `{key}`"));
    let mut own_keys = ["include", "status", "trusted-proxies"].into_iter();
    match own_keys.find(is_unknown) {
        Some(key) => format!("'{key}' must come before the first [[route]]"),
        None => message.replace(" field `", " key `"),
    }
}

/// Whether one socket would keep the other from being opened.
pub fn overlap(one: SocketAddr, other: SocketAddr) -> bool {
    let is_wide = one.ip().is_unspecified() || other.ip().is_unspecified();
    one == other || one.port() == other.port() && is_wide
}

impl Route {
    fn mistake(&self) -> Option<String> {
        let values = [
            ("role", Some(&self.role)),
            ("service", Some(&self.service)),
            ("framework", self.framework.as_ref()),
            ("certificate", self.certificate.as_ref()),
            ("private-key", self.private_key.as_ref()),
        ];
        let is_empty = |value: Option<&String>| value.is_some_and(String::is_empty);
        if let Some((key, _)) = values.into_iter().find(|(_, value)| is_empty(*value)) {
            return Some(format!("the route's '{key}' is empty"));
        }

        let (has_tls, redirects) = (self.has_tls(), self.redirect_to_https.0.is_some());
        let for_http = [
            ("path", !self.path.is_root()),
            ("certificate", has_tls),
            ("redirect-to-https", redirects),
        ];
        if self.host.is_none()
            && let Some((key, _)) = for_http.into_iter().find(|(_, is_set)| *is_set)
        {
            return Some(format!("'{key}' needs a 'host', which can be \"*\""));
        }
        if self.private_key.is_some() && !has_tls {
            return Some("'private-key' needs a 'certificate'".to_owned());
        }
        let text = "'redirect-to-https' belongs to the route for HTTP, which has no 'certificate'";
        (has_tls && redirects).then(|| text.to_owned())
    }

    pub fn has_tls(&self) -> bool {
        self.certificate.is_some()
    }

    /// The rule that forbids having both routes.
    pub fn conflict_with(&self, other: &Route) -> Option<&'static str> {
        if self.listen != other.listen {
            let overlaps = overlap(self.listen.0, other.listen.0);
            return overlaps.then_some("Give both the same 'listen', or each its own address");
        }

        let is_same_host = self.host == other.host;
        if self.host.is_none() || other.host.is_none() || is_same_host && self.path == other.path {
            return Some("Routes that share a port must each have another 'host' or 'path'");
        }
        if self.has_tls() != other.has_tls() {
            return Some("Either all routes of a port have a 'certificate', or none");
        }
        let is_same_certificate =
            self.certificate == other.certificate && self.private_key == other.private_key;
        (is_same_host && !is_same_certificate)
            .then_some("The routes of one 'host' need the same 'certificate' and 'private-key'")
    }
}

/// As the log names it: `web (shop.example.com:8080/api)`.
impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (service, address, path) = (&self.service, self.listen.0, &self.path);
        match (&self.host, address.ip().is_unspecified()) {
            (Some(host), true) => write!(f, "{service} ({host}:{}{path})", address.port()),
            (Some(host), false) => write!(f, "{service} ({host}{path} on {address})"),
            (None, true) => write!(f, "{service} (port {})", address.port()),
            (None, false) => write!(f, "{service} ({address})"),
        }
    }
}
