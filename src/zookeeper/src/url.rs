//! `zk://user:password@host1:port1,host2:port2/path` (upstream: include/mesos/zookeeper/url.hpp, the beginnings of
//! src/master/contender/contender.cpp and src/master/detector/detector.cpp).

use std::fmt;

use stout::secrets;

use crate::client::Server;

/// What is wrong with a URL; the texts are upstream's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// Another scheme.
    #[error("Expecting 'zk://' at the beginning of the URL")]
    Scheme,
    /// Masters do not mix with what others keep at the top.
    #[error("Expecting a (chroot) path for ZooKeeper ('/' is not supported)")]
    Root,
    /// `file://` names a file that cannot be read.
    #[error("Failed to read from file at '{0}'")]
    File(String),
    /// `file://` names a file that is not text.
    #[error("Failed to read from file at '{0}': {1}")]
    Encoding(String, stout::text::Malformed),
    /// One of the servers has no host or no port.
    #[error("Failed to parse '{0}' among the ZooKeeper servers: expecting 'host:port'")]
    Server(String),
    /// Nothing is quoted, because any part could belong to the password.
    #[error("The ZooKeeper user or password seems to contain a slash ('/'), which begins the URL's path: use one without a slash")]
    SlashInPassword,
    /// The URL names no server.
    #[error("Expecting 'host:port' for at least one ZooKeeper server in the URL")]
    NoServer,
    /// Neither `zk://` nor `file://`.
    #[error("Failed to parse '{0}'{hint}", hint = scheme_hint(.0))]
    Other(String),
}

/// The mistake may be in the part of `shown` that is hidden.
pub(crate) fn scheme_hint(shown: &str) -> &'static str {
    const HINT: &str = ": expecting 'zk://' at the beginning of a ZooKeeper URL";
    if shown.contains(secrets::HIDDEN) { HINT } else { "" }
}

/// An ensemble, a path in it, and who we are there.
#[derive(Clone, PartialEq, Eq)]
pub struct Url {
    /// `user:password` for the `digest` scheme.
    pub credentials: Option<String>,
    /// `host1:port1,host2:port2`.
    pub servers: String,
    /// Begins with `/`.
    pub path: String,
}

/// The text of the file that `file://` names.
pub(crate) fn read_file(path: &str) -> Result<String, UrlError> {
    let bytes = std::fs::read(path).map_err(|_| UrlError::File(secrets::address(path)))?;
    stout::text::decode(&bytes).map_err(|error| UrlError::Encoding(secrets::address(path), error))
}

impl Url {
    /// Reads a `zk://` URL.
    pub fn parse(text: &str) -> Result<Url, UrlError> {
        let rest = text.trim().strip_prefix("zk://").ok_or(UrlError::Scheme)?;
        // The first slash begins the path, even one inside a password.
        let (authority, path) = match rest.find('/') {
            Some(at) => rest.split_at(at),
            None => (rest, "/"),
        };
        let (credentials, servers) = match authority.rsplit_once('@') {
            Some((credentials, servers)) => (Some(credentials.to_owned()), servers),
            None => (None, authority),
        };
        if has_slash_in_password(servers, path) {
            return Err(UrlError::SlashInPassword);
        }
        Ok(Url { credentials, servers: servers.to_owned(), path: path.to_owned() })
    }

    /// Reads what a user gives as the place of election: a `zk://` URL with a path, or a file that holds one.
    pub fn for_election(text: &str) -> Result<Url, UrlError> {
        if text.starts_with("zk://") {
            let url = Url::parse(text)?;
            if url.path == "/" {
                return Err(UrlError::Root);
            }
            return url.checked();
        }
        match text.strip_prefix("file://") {
            Some(path) => {
                let content = read_file(path)?;
                Url::for_election(content.trim())
            }
            None => Err(UrlError::Other(secrets::address(text))),
        }
    }

    /// Itself, when the list of its servers makes sense.
    pub fn checked(self) -> Result<Url, UrlError> {
        Server::parse_list(&self.servers).map(|_| self)
    }

    /// The node of the group: the path without the slash at its end.
    pub fn node(&self) -> &str {
        self.path.strip_suffix('/').unwrap_or(&self.path)
    }

    /// The same ensemble and identity, further down.
    pub fn below(&self, name: &str) -> Url {
        Url { path: format!("{}/{name}", self.node()), ..self.clone() }
    }
}

/// Whether `servers` and the start of `path` are really parts of a password.
fn has_slash_in_password(servers: &str, path: &str) -> bool {
    let Some((_, rest)) = path.rsplit_once('@') else { return false };
    let after_login = rest.split('/').next().unwrap_or_default();

    // A znode's name may contain an `@`, and the start of a password may look like a port.
    Server::parse_list(servers).is_err() || Server::parse_list(after_login).is_ok()
}

/// Never shows the password.
impl fmt::Debug for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let login = self.credentials.as_ref().map(|login| format!("{login}@")).unwrap_or_default();
        f.write_str(&secrets::address(&format!("zk://{login}{}{}", self.servers, self.path)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // upstream: ZooKeeperURLTest.URL
    #[test]
    fn a_url_is_cut_into_credentials_servers_and_path() {
        let url = Url::parse("zk://host1:port1").unwrap();
        assert_eq!((url.credentials, url.servers.as_str(), url.path.as_str()), (None, "host1:port1", "/"));
        let url = Url::parse(" zk://jake:1@h1:2181,h2:2181/path/to/znode\n").unwrap();
        assert_eq!(url.credentials.as_deref(), Some("jake:1"));
        assert_eq!((url.servers.as_str(), url.path.as_str()), ("h1:2181,h2:2181", "/path/to/znode"));
        let url = Url::parse("zk://a:b@c@h:1/p/").unwrap();
        assert_eq!((url.credentials.as_deref(), url.servers.as_str(), url.node()), (Some("a:b@c"), "h:1", "/p"));
        assert_eq!(Url::parse("http://h/"), Err(UrlError::Scheme));
    }

    #[test]
    fn an_election_needs_a_path() {
        assert_eq!(Url::for_election("zk://h:1/"), Err(UrlError::Root));
        assert_eq!(Url::for_election("zk://h:1"), Err(UrlError::Root));
        assert_eq!(Url::for_election("h:1").unwrap_err().to_string(), "Failed to parse 'h:1'");
        assert_eq!(Url::for_election("file:///no/file").unwrap_err().to_string(), "Failed to read from file at '/no/file'");
        assert!(Url::for_election("zk://h:1/mesos").is_ok());
        assert!(Url::for_election("zk://h:1, i:1,/mesos").is_ok());
        assert_eq!(Url::for_election("zk://h:1,i/mesos"), Err(UrlError::Server("i".to_owned())));
        assert_eq!(Url::for_election("zk:///mesos"), Err(UrlError::NoServer));
    }

    #[test]
    fn a_password_is_not_shown() {
        assert_eq!(format!("{:?}", Url::parse("zk://u:secret@h:1/p").unwrap()), "zk://***@h:1/p");
    }

    #[test]
    fn the_error_of_a_mistyped_url_has_no_password() {
        for text in ["zk:/u:secret@h:1/p", "ZK://u:a secret@h:1/p", "file://zk://u:secret@h:1/p", "zk://u:secret.h:1/p", "zk://u:secret/p"] {
            let error = Url::for_election(text).unwrap_err().to_string();
            assert!(error.contains("***") && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn a_password_with_a_slash_is_refused_without_being_quoted() {
        for password in ["ab/cd", "/ab", "ab/", "12/ab", "a@b/c", "a,b/c/d@e"] {
            for place in ["h:1/mesos", "h:1,i:1"] {
                assert_eq!(Url::for_election(&format!("zk://u:{password}@{place}")), Err(UrlError::SlashInPassword), "{password}");
            }
        }
        assert_eq!(Url::for_election("zk://u:ab/cd@h/mesos"), Err(UrlError::SlashInPassword));
        assert_eq!(Url::for_election("zk://u:p@h:1/team@site/mesos").unwrap().path, "/team@site/mesos");
    }

    #[test]
    fn the_path_of_a_subgroup_has_one_slash() {
        assert_eq!(Url::parse("zk://h:1/p/").unwrap().below("log_replicas").path, "/p/log_replicas");
    }
}
