//! What must not be shown: passwords in URLs, and values of flags that are secrets themselves.
//!
//! | text | function |
//! |---|---|
//! | where the masters are: `zk://...` or `host:port`, also mistyped | [`address`] |
//! | a task's URI, whose query can be a signature | [`uri`] |
//! | the value of a flag | [`shown`] |
//! | a message that may quote known URLs, or parts of them | [`Redaction`] |
//! | a message with unknown URLs | [`hide`] |
//! | variables and parameters, as JSON or in protobuf's text format | [`settings()`] |
//!
//! People do not escape the `/`, `?` or `@` in their passwords, so a URL cannot be parsed first.
//! If a part may or may not belong to a password, it is hidden. But a download's URL that starts
//! with a valid host and port keeps them, because its client connects there.

mod settings;

use std::fmt;
use std::net::Ipv6Addr;
use std::ops::Range;

pub use settings::settings;

/// These name a file with secrets, or hold them.
pub const FLAGS: [&str; 6] = [
    "credential",
    "credentials",
    "docker_config",
    "executor_secret_key",
    "http_credentials",
    "jwt_secret_key",
];

/// What stands for a secret.
pub const HIDDEN: &str = "***";

/// A shorter end of a query says nothing about a signature, and would match harmless paths.
const SHORTEST_FILE_NAME: usize = 6;

/// The length of the `scheme://` at the start, or 0.
fn scheme_length(url: &str) -> usize {
    match url.split_once("://") {
        Some((scheme, _)) if !scheme.contains([':', '@']) => scheme.len() + "://".len(),
        _ => 0,
    }
}

/// Where the `user:password` of a download may be, or its part that is not a valid server.
fn login(url: &str) -> Option<Range<usize>> {
    let login = possible_login(url)?;
    let (scheme, rest) = url.split_at(login.start);
    let server = rest.split(['/', '?']).next().unwrap_or(rest);
    if !is_server(scheme, server) {
        return Some(login);
    }

    // In `http://DOMAIN/me:pw@host/a` a server follows, unlike in `http://host:81/pkg@1.2.tgz`.
    let has_second_server = rest.split_once('@')?.1.contains(['/', ':']);
    let is_scope = url[..login.end].ends_with('/');
    (has_second_server && !is_scope).then(|| login.start + server.len() + 1..login.end)
}

/// Whether the client of a download would connect to `server`.
fn is_server(scheme: &str, server: &str) -> bool {
    let host = match server.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => server,
    };

    let is_letter = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    let address = host.strip_prefix('[').and_then(|all| all.strip_suffix(']'));
    let is_host = !host.is_empty() && host.bytes().all(is_letter)
        || address.is_some_and(|address| address.parse::<Ipv6Addr>().is_ok());
    is_host && (crate::downloads::is_net(scheme) || scheme == "hdfs://")
}

/// Where a `user:password` may be: between the scheme and the last `@`.
fn possible_login(url: &str) -> Option<Range<usize>> {
    let (scheme, rest) = url.split_at(scheme_length(url));
    let (login, server) = rest.rsplit_once('@')?;
    let is_login = if scheme.is_empty() {
        is_mistyped_login(login, server)
    } else {
        !login.is_empty() && !ends_in_path(login)
    };
    is_login.then(|| scheme.len()..scheme.len() + login.len())
}

/// Without a scheme, an `@` also occurs in PIDs, lists of PIDs, paths and the digests of images.
fn is_mistyped_login(login: &str, server: &str) -> bool {
    let is_pid_list = login.starts_with("master@") && login.ends_with("master");
    let is_path = login.starts_with('/') && !login.starts_with("//");
    login.contains(':') && !is_pid_list && !is_path && !server.starts_with("sha256:")
}

/// Whether the text between the scheme and the last `@` is a server and the start of a path.
fn ends_in_path(text: &str) -> bool {
    let Some((server, path)) = text.find(['/', '?']).map(|end| text.split_at(end)) else {
        return false;
    };
    if server.contains('@') || path.contains(':') {
        return false;
    }

    // As in `/@scope/package`.
    let is_scope = path.ends_with('/');
    let is_ipv6_host = server.starts_with('[') && server.ends_with(']');
    // A port could be the start of a password.
    (is_ipv6_host || !server.contains(':'))
        && (is_scope || server.is_empty() || server.contains(['.', '[']))
}

/// Where the query starts, after its `?`. A local file has none.
fn query(uri: &str) -> Option<usize> {
    let (before, query) = uri.split_once('?')?;
    let is_remote = before.contains(':') && !uri.starts_with('/') && !uri.starts_with("file://");
    (is_remote && !query.is_empty()).then_some(before.len() + 1)
}

fn without_login(url: &str) -> String {
    without(url, login(url))
}

fn without(url: &str, login: Option<Range<usize>>) -> String {
    let mut shown = url.to_owned();
    if let Some(login) = login {
        shown.replace_range(login, HIDDEN);
    }
    shown
}

/// Where a password starts if the `@` after it is missing: at the first port that is no number.
fn odd_port(address: &str) -> Option<usize> {
    let mut start = scheme_length(address);
    for server in address[start..].split('/').next()?.split([',', ';', ' ']) {
        if let Some((host, port)) = server.split_once(':')
            && !port.trim().bytes().all(|byte| byte.is_ascii_digit())
            && !is_ipv6(server.trim().trim_start_matches("master@"))
        {
            return Some(start + host.len() + 1);
        }
        start += server.len() + 1;
    }
    None
}

fn is_ipv6(server: &str) -> bool {
    let host = server.rsplit_once(':').map_or(server, |(host, _)| host);
    let without_zone = host.split('%').next().unwrap_or(host);
    server.starts_with('[') || without_zone.parse::<Ipv6Addr>().is_ok()
}

/// The address of masters or of ZooKeeper without its login, however it is mistyped.
pub fn address(given: &str) -> String {
    match odd_port(given).filter(|_| possible_login(given).is_none()) {
        Some(start) => format!("{}{HIDDEN}", &given[..start]),
        None => without(given, possible_login(given)),
    }
}

/// A URI without its login and its query, or without the content that it carries.
pub fn uri(given: &str) -> String {
    if let Some(shown) = crate::downloads::without_content(given) {
        return shown;
    }
    match (login(given), query(given)) {
        (None, _) if scheme_length(given) > 0 && odd_port(given).is_some() => address(given),
        // The `@` is in a password or in a query, so either side of it can be secret.
        (Some(login), Some(query)) if query <= login.end => {
            format!("{}{HIDDEN}", &given[..login.start])
        }
        (_, Some(query)) => format!("{}{HIDDEN}", without_login(&given[..query])),
        (_, None) => without_login(given),
    }
}

/// A text without the `user:password` of its URLs. A URL ends at a blank or a quote, so prefer a
/// [`Redaction`] if the URLs are known.
pub fn hide(text: &str) -> String {
    let is_end = |letter: char| letter.is_whitespace() || "'\"".contains(letter);
    let hide_word = |word: &str| {
        let Some(end) = word.find("://") else {
            return word.to_owned();
        };
        let before = word[..end].trim_end_matches(|letter: char| letter.is_ascii_alphanumeric());
        format!("{before}{}", without_login(&word[before.len()..]))
    };
    text.split_inclusive(is_end).map(hide_word).collect()
}

/// Removes the logins and queries of known URLs from messages, also from those of other programs.
#[derive(Clone, Default)]
pub struct Redaction {
    /// Each secret text and its replacement. The longest is first, because one may contain another.
    replacements: Vec<(String, String)>,
}

/// Never shows the secrets.
impl fmt::Debug for Redaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Redaction").finish_non_exhaustive()
    }
}

impl Redaction {
    /// Texts without a login or a query are skipped.
    pub fn of(urls: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let mut redaction = Self::default();
        for url in urls {
            redaction.add_url(url.as_ref().trim());
        }
        redaction
    }

    /// Also replaces `secret` by `shown`.
    pub fn add(&mut self, secret: &str, shown: &str) {
        if secret != shown && !secret.is_empty() {
            let is_longer = |(other, _): &(String, String)| other.len() >= secret.len();
            let place = self.replacements.partition_point(is_longer);
            let replacement = (secret.to_owned(), shown.to_owned());
            self.replacements.insert(place, replacement);
        }
    }

    fn add_url(&mut self, url: &str) {
        self.add(url, &uri(url));
        if let Some(login) = login(url).map(|range| &url[range]) {
            // Hadoop quotes the authority without the path.
            self.add(&format!("{login}@"), &format!("{HIDDEN}@"));
            // A parser takes a password's first slash for the start of the path.
            let start = login.split('/').next().unwrap_or(login);
            if scheme_length(url) > 0 && start.contains(':') && !start.ends_with(':') {
                self.add(start, HIDDEN);
            }
        }
        if let Some(query) = query(url).map(|start| &url[start..]) {
            // A downloaded file is named after all that follows the last slash.
            self.add(&format!("?{query}"), &format!("?{HIDDEN}"));
            if let Some((_, name)) = query.rsplit_once('/')
                && name.len() >= SHORTEST_FILE_NAME
            {
                self.add(&format!("/{name}"), &format!("/{HIDDEN}"));
            }
        }
    }

    /// The message as people may see it.
    pub fn apply(&self, message: &str) -> String {
        let replace =
            |text: String, (secret, shown): &(String, String)| text.replace(secret, shown);
        self.replacements.iter().fold(message.to_owned(), replace)
    }
}

/// The path of a file with secrets, unless somebody gave the content in its place.
pub fn path(given: &str) -> &str {
    let is_content = !given.starts_with('/')
        && !given.starts_with("file://")
        && given.contains(['{', '"', ' ', '\n']);
    if is_content { HIDDEN } else { given }
}

/// The value of a flag as people may see it.
pub fn shown(flag: &str, value: &str) -> String {
    match flag {
        _ if FLAGS.contains(&flag) => path(value).to_owned(),
        "master" | "zk" | "servers" | "docker_registry" | "docker_registry_mirror" => {
            address(value)
        }
        "default_container_info" | "executor_environment_variables" | "modules" => settings(value),
        _ if value.trim_start().starts_with("zk://") => address(value),
        _ => hide(value),
    }
}

#[cfg(test)]
mod tests;
