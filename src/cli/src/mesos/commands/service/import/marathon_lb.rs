//! What marathon-lb serves for one port of an app, according to the app's labels.
//!
//! It serves the service port, and each virtual host on ports 80 and 443. No entry may serve more
//! than that, so a label whose effect is unknown here leaves its port without entries.

use std::collections::BTreeMap;
use std::fmt;

use super::draft::Draft;
use super::ports::Port;

const PREFIX: &str = "HAPROXY_";
/// The group that marathon-lb's usual installation serves to the public.
const PUBLIC_GROUP: &str = "external";
const HTTP_PORT: u32 = 80;
const HTTPS_PORT: u32 = 443;
const LOOPBACK: &str = "127.0.0.1";
/// The templates of the service port's frontend. Apps leave them empty to close that port.
const FRONTEND: [&str; 2] = ["FRONTEND_HEAD", "FRONTEND_BACKEND_GLUE"];

/// What becomes of a port's label.
#[derive(PartialEq, Eq)]
enum Fate {
    Converted,
    /// Clients notice nothing without it, or marathon-lb does not know it.
    Dropped,
    /// The entries work, but clients miss something.
    Missed,
    /// It can keep clients out or change their requests.
    PreventsRoutes,
}

fn fate(name: &str, value: &str) -> Fate {
    match name {
        "BIND_ADDR" | "ENABLED" | "GROUP" | "MODE" | "PATH" | "PORT" | "REDIRECT_TO_HTTPS"
        | "SSL_CERT" | "VHOST" => Fate::Converted,
        _ if FRONTEND.contains(&name) && value.trim().is_empty() => Fate::Converted,
        "STICKY" | "USE_HSTS" if !is_true(value) => Fate::Converted,
        "STICKY" | "USE_HSTS" | "HTTP_BACKEND_REDIR" | "HTTP_BACKEND_REVPROXY_PATH" => Fate::Missed,
        "BALANCE" | "BACKEND_WEIGHT" | "BACKEND_STICKY_OPTIONS" | "BACKEND_HSTS_OPTIONS" => {
            Fate::Dropped
        }
        _ if name.contains("HEALTHCHECK") => Fate::Dropped,
        "AUTH" | "BIND_OPTIONS" | "USERLIST_HEAD" => Fate::PreventsRoutes,
        // These are ACLs, rewrites, and templates in HAProxy's syntax.
        _ if name.contains("FRONTEND") || name.contains("BACKEND") => Fate::PreventsRoutes,
        _ => Fate::Dropped,
    }
}

/// marathon-lb takes every other word for false.
fn is_true(value: &str) -> bool {
    ["true", "t", "yes", "y"].contains(&value.to_lowercase().as_str())
}

/// What a route listens to.
#[derive(Clone, Default)]
pub struct Entry {
    /// `None` stands for all addresses.
    pub address: Option<String>,
    pub port: u32,
    pub host: Option<String>,
    pub path: Option<String>,
    pub certificate: Option<String>,
    pub redirects: bool,
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.as_deref().unwrap_or_default();
        match self.host.as_deref().filter(|host| *host != "*") {
            Some(host) => write!(f, "the route for {host}{path} on port {}", self.port),
            None => write!(f, "the route on port {}", self.port),
        }
    }
}

/// The labels of one port.
pub struct Labels<'a> {
    all: &'a BTreeMap<String, String>,
    index: usize,
}

impl<'a> Labels<'a> {
    pub fn of_port(all: &'a BTreeMap<String, String>, index: usize) -> Self {
        Self { all, index }
    }

    fn key(&self, name: &str) -> String {
        format!("{PREFIX}{}_{name}", self.index)
    }

    fn get(&self, name: &str) -> Option<&'a str> {
        let value = self.all.get(&self.key(name))?.trim();
        (!value.is_empty()).then_some(value)
    }

    /// Without one, only a marathon-lb with `--group '*'` serves the port. The port's own label
    /// counts even if it is empty, which is how apps hide a port.
    pub fn group(&self) -> Option<&'a str> {
        let of_app = || self.all.get(&format!("{PREFIX}GROUP"));
        let group = self.all.get(&self.key("GROUP")).or_else(of_app)?;
        (!group.is_empty()).then_some(group)
    }

    /// The port's groups, unless they include the public one.
    pub fn inner_group(&self) -> Option<&'a str> {
        let is_public = |groups: &&str| groups.split(',').any(|one| one == PUBLIC_GROUP);
        self.group().filter(|groups| !is_public(groups))
    }

    /// Clients lose something only if marathon-lb has served the port.
    pub fn report(&self, setting: &str, reason: &str, draft: &mut Draft) {
        match self.group().is_some() && !draft.is_suspended() {
            true => draft.lose(setting, reason),
            false => draft.warn(format!("{setting}: {reason}")),
        }
    }

    pub fn entries(&self, port: &Port, draft: &mut Draft) -> Vec<Entry> {
        let index = self.index;
        let enabled = self.all.get(&self.key("ENABLED"));
        if enabled.is_some_and(|value| !is_true(value)) {
            return Vec::new();
        }
        if !self.check_all(draft) {
            self.warn_of_open_path(draft);
            return Vec::new();
        }
        if port.is_only_udp {
            if port.service_port > 0 {
                draft.warn(format!(
                    "'mesos proxy' does not serve UDP, so port {index} gets no route"
                ));
            }
            return Vec::new();
        }

        let is_http = self.is_http(port, &draft.ports);
        let mut entries = Vec::from_iter(self.service_port(port, is_http, draft));
        entries.extend(self.virtual_hosts(is_http, draft));

        if enabled.is_none() && !entries.is_empty() && self.enables_other_port() {
            draft.warn(format!(
                "if marathon-lb has --strict-mode, port {index} was closed. Then omit its routes"
            ));
        }
        entries
    }

    fn is_http(&self, port: &Port, all: &[Port]) -> bool {
        // A port without a check can borrow another's, whose protocol then overrides the mode.
        let lender = self.get("BACKEND_HEALTHCHECK_PORT_INDEX");
        let lender = lender.and_then(|text| all.iter().find(|one| text.parse() == Ok(one.index)));
        let borrowed = lender.and_then(|one| one.check.as_ref());
        if port.check.is_none() && borrowed.is_some_and(|protocol| protocol.contains("HTTP")) {
            return true;
        }
        match self.get("MODE") {
            Some(mode) => mode.eq_ignore_ascii_case("http"),
            None => port.check.as_deref() == Some("HTTP") || self.get("VHOST").is_some(),
        }
    }

    fn enables_other_port(&self) -> bool {
        let mut all = self.all.iter();
        all.any(|(key, value)| {
            key.starts_with(PREFIX) && key.ends_with("_ENABLED") && is_true(value)
        })
    }

    /// Reports the labels that no entry states. Returns whether the port may have entries.
    fn check_all(&self, draft: &mut Draft) -> bool {
        let (prefix, mut allows_routes) = (self.key(""), true);
        for (key, value) in self.all {
            let Some(name) = key.strip_prefix(&prefix) else {
                continue;
            };
            match fate(name, value) {
                Fate::Converted => {}
                Fate::Dropped => warn_of_label(key, draft),
                Fate::Missed => self.report(key, "'mesos proxy' has no such setting", draft),
                Fate::PreventsRoutes => {
                    let reason = "'mesos proxy' has no such setting, so the port gets no route";
                    self.report(key, reason, draft);
                    allows_routes = false;
                }
            }
        }
        allows_routes
    }

    /// Call it if the virtual hosts get no route. Another app of theirs may be the same program.
    fn warn_of_open_path(&self, draft: &mut Draft) {
        if let (Some(hosts), Some(path)) = (self.get("VHOST"), self.get("PATH")) {
            draft.warn(format!(
                "any other route for {hosts} now also gets {path}, without this app's restrictions"
            ));
        }
    }

    fn service_port(&self, port: &Port, is_http: bool, draft: &mut Draft) -> Option<Entry> {
        if (FRONTEND.iter()).any(|name| self.all.contains_key(&self.key(name))) {
            return None;
        }
        let Ok(number) = self.get("PORT").map_or(Ok(port.service_port), str::parse) else {
            self.report(&self.key("PORT"), "it is no port's number", draft);
            return None;
        };
        if number == 0 {
            if self.group().is_some() {
                draft.warn(format!(
                    "Marathon has chosen a service port for port {}. To get its route, \
                     export the app from Marathon",
                    self.index
                ));
            }
            return None;
        }

        // Further words are options for HAProxy, such as a check of the clients' certificates.
        let certificate = self.get("SSL_CERT");
        if certificate.is_some_and(|path| !is_http || path.contains(char::is_whitespace)) {
            let reason = "'mesos proxy' takes one certificate, and only for HTTP, \
                so the service port gets no route";
            self.report(&self.key("SSL_CERT"), reason, draft);
            return None;
        }

        let mut address = self.get("BIND_ADDR").filter(|address| *address != "*");
        if self.group().is_none() {
            address = Some(LOOPBACK);
            draft.warn(format!(
                "port {} is in no group of marathon-lb, so its route listens only on {LOOPBACK}",
                self.index
            ));
        }
        Some(Entry {
            address: address.map(str::to_owned),
            port: number,
            host: is_http.then(|| "*".to_owned()),
            certificate: certificate.map(str::to_owned),
            ..Entry::default()
        })
    }

    /// `BIND_ADDR` and `SSL_CERT` do not apply to these.
    fn virtual_hosts(&self, is_http: bool, draft: &mut Draft) -> Vec<Entry> {
        let Some(hosts) = self.get("VHOST") else {
            return Vec::new();
        };
        let key = self.key("VHOST");
        if self.group().is_none() || !is_http {
            let cause = if is_http {
                "without a group"
            } else {
                "in the mode tcp"
            };
            draft.warn(format!(
                "{key} gets no route: marathon-lb does not serve it {cause}"
            ));
            return Vec::new();
        }

        let paths = self.paths(draft);
        let redirects =
            (self.all.get(&self.key("REDIRECT_TO_HTTPS"))).is_some_and(|on| is_true(on));
        let mut entries = Vec::new();
        let hosts = hosts.split(',').map(|host| host.trim().to_lowercase());
        for host in hosts.filter(|host| !host.is_empty() && !paths.is_empty()) {
            // For the proxy it would be a wildcard.
            if host.contains('*') {
                draft.warn(format!(
                    "{host} gets no route: marathon-lb has no wildcards"
                ));
                continue;
            }

            let certificate = format!("{host}.pem");
            draft.warn(format!(
                "for HTTPS, save the certificate and its key as {certificate} beside the routes"
            ));
            for path in &paths {
                let plain = Entry {
                    port: HTTP_PORT,
                    host: Some(host.clone()),
                    path: path.map(str::to_owned),
                    redirects,
                    ..Entry::default()
                };
                let secure = Entry {
                    port: HTTPS_PORT,
                    certificate: Some(certificate.clone()),
                    redirects: false,
                    ..plain.clone()
                };
                entries.extend([plain, secure]);
            }
        }
        entries
    }

    /// The prefixes that the virtual hosts serve. `None` stands for all paths.
    fn paths(&self, draft: &mut Draft) -> Vec<Option<&'a str>> {
        let Some(text) = self.get("PATH") else {
            return vec![None];
        };
        let key = self.key("PATH");
        let words = text.split_whitespace().filter(|word| *word != "-i");
        let paths: Vec<_> = words.collect();
        if paths.is_empty() || !paths.iter().all(|path| path.starts_with('/')) {
            let reason = "a route takes only a prefix, so the virtual hosts get no route";
            self.report(&key, reason, draft);
            self.warn_of_open_path(draft);
            return Vec::new();
        }
        draft.warn(format!(
            "{key} now matches whole segments in their exact case, so /a serves /a/b, but not /ab"
        ));
        paths.into_iter().map(Some).collect()
    }
}

fn warn_of_label(key: &str, draft: &mut Draft) {
    draft.warn(format!("'mesos proxy' has nothing like the label {key}"));
}

/// Warns of the labels that belong to none of the service's ports, and of marathon-lb itself.
pub fn warn_of_app(has_routes: bool, draft: &mut Draft) {
    let labels = draft.labels.keys().filter(|key| key.starts_with(PREFIX));
    let labels: Vec<_> = labels.cloned().collect();
    for key in &labels {
        let name = &key[PREFIX.len()..];
        let mut ports = draft.ports.iter();
        if name != "GROUP" && !ports.any(|port| name.starts_with(&format!("{}_", port.index))) {
            warn_of_label(key, draft);
        }
    }

    if has_routes {
        draft.warn("marathon-lb will not find this service. See its routes in the file");
    } else if !labels.is_empty() {
        draft.warn("marathon-lb will not find this service. Write its routes by hand");
    }
}
