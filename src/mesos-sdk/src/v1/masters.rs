//! From what a user writes as the master to the endpoint that is tried next.

use std::collections::VecDeque;

use hyper::Uri;

use super::Error;

const PATH: &str = "/api/v1/scheduler";

/// The scheduler API of one master.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Endpoint {
    pub https: bool,
    /// An IPv6 address has its brackets.
    pub host: String,
    pub port: u16,
    pub path: String,
    /// The host name in the master's ZooKeeper record.
    pub advertised_name: Option<String>,
}

impl Endpoint {
    /// Reads an address, a URL or the `Location` of a redirect.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let (https, usual_port, rest) = match text.split_once("://") {
            Some(("http", rest)) => (false, 80, rest),
            Some(("https", rest)) => (true, 443, rest),
            Some(_) => return None,
            None => (
                false,
                5050,
                text.trim_start_matches("master@").trim_start_matches("//"),
            ),
        };
        let uri: Uri = format!("http://{rest}")
            .parse()
            .ok()
            .filter(|_| !rest.contains('@'))?;
        let host = uri.host().filter(|host| !host.is_empty())?;
        let port = if uri.authority()? == host {
            usual_port
        } else {
            uri.port_u16()?
        };
        let prefix = uri.path().trim_end_matches('/').trim_end_matches(PATH);
        Some(Self {
            https,
            host: host.to_owned(),
            port,
            path: format!("{prefix}{PATH}"),
            advertised_name: None,
        })
    }

    /// The path of the endpoint that redirects to the leader.
    pub fn redirect_path(&self) -> String {
        format!("{}/redirect", self.path.trim_end_matches(PATH))
    }

    pub fn authority(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }
}

/// Where the leader is looked for.
#[derive(Clone)]
pub(super) enum Masters {
    /// Tried in turn; those that do not lead redirect.
    Listed(VecDeque<Endpoint>),
    #[cfg(feature = "zookeeper")]
    Elected(
        zookeeper::MasterDetector,
        Option<Box<proto::mesos::MasterInfo>>,
    ),
}

/// A text with an `@` may have a password, and this crate cannot depend on `stout` to hide it.
fn quoted(text: &str, otherwise: &str) -> String {
    if text.contains('@') {
        otherwise.to_owned()
    } else {
        format!("'{text}'")
    }
}

async fn read_file(path: &str) -> Result<String, Error> {
    let failed = |cause: String| {
        let shown = quoted(path, "the master's file");
        Error::Invalid(format!("cannot read {shown}: {cause}"))
    };
    let read = tokio::fs::read(path).await;
    let bytes = read.map_err(|error| failed(error.to_string()))?;
    match encoding_rs::UTF_8.decode(&bytes) {
        (text, _, false) if !text.contains('\0') => Ok(text.into_owned()),
        _ => Err(failed("it is not text in UTF-8".to_owned())),
    }
}

impl Masters {
    pub async fn parse(text: &str) -> Result<Self, Error> {
        let text = match text.trim().strip_prefix("file://") {
            Some(path) => read_file(path).await?,
            None => text.to_owned(),
        };
        let text = text.trim();
        if text.starts_with("zk://") {
            #[cfg(not(feature = "zookeeper"))]
            return Err(super::missing_feature("zookeeper"));
            #[cfg(feature = "zookeeper")]
            return match zookeeper::MasterDetector::create(text, zookeeper::SESSION_TIMEOUT).await {
                Ok(detector) => Ok(Self::Elected(detector, None)),
                Err(error) => Err(Error::Invalid(error.to_string())),
            };
        }
        let listed: Option<_> = text.split(',').map(Endpoint::parse).collect();
        listed.map(Self::Listed).ok_or_else(|| {
            let shown = quoted(text, "the address");
            Error::Invalid(format!(
                "{shown} names no master: expected HOST:PORT or a URL without credentials, \
                 several of them with commas, zk://HOSTS/PATH or file:///PATH"
            ))
        })
    }

    /// The masters that the user named; none with ZooKeeper.
    pub fn listed(&self) -> Vec<Endpoint> {
        match self {
            Self::Listed(all) => all.iter().cloned().collect(),
            #[cfg(feature = "zookeeper")]
            Self::Elected(..) => Vec::new(),
        }
    }

    pub fn want_tls(&self) -> bool {
        matches!(self, Self::Listed(all) if all.iter().any(|one| one.https))
    }

    /// `by_name`: certificates have host names, which not every network resolves.
    #[cfg_attr(not(feature = "zookeeper"), allow(unused_variables))]
    pub async fn next(&mut self, by_name: bool) -> Result<Endpoint, Error> {
        match self {
            Self::Listed(all) => {
                let first = all[0].clone();
                all.rotate_left(1);
                Ok(first)
            }
            #[cfg(feature = "zookeeper")]
            Self::Elected(detector, leader) => {
                let detected =
                    tokio::time::timeout(zookeeper::SESSION_TIMEOUT, detector.detect(None)).await;
                let detected = detected
                    .unwrap_or(Ok(None))
                    .map_err(|error| Error::Invalid(error.to_string()))?;
                *leader = detected.map(Box::new);
                let address = leader.as_ref().map(|leader| match &leader.hostname {
                    Some(name) if by_name => format!("{name}:{}", leader.port),
                    _ => leader.pid().to_owned(),
                });
                let mut endpoint =
                    address
                        .as_deref()
                        .and_then(Endpoint::parse)
                        .ok_or_else(|| {
                            super::disconnected("ZooKeeper is unreachable or names no leader")
                        })?;
                endpoint.advertised_name =
                    leader.as_ref().and_then(|leader| leader.hostname.clone());
                Ok(endpoint)
            }
        }
    }

    /// Completes when another master is known to lead. Losing ZooKeeper alone is no reason to leave a master.
    pub async fn replaced(&mut self) {
        #[cfg(feature = "zookeeper")]
        if let Self::Elected(detector, leader) = self {
            let mut seen = leader.as_deref().cloned();
            while let Ok(detected) = detector.detect(seen.as_ref()).await {
                if detected.is_some() && detected.as_ref() != leader.as_deref() {
                    return;
                }
                seen = detected;
            }
        }
        std::future::pending().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FORMS: [(&str, &str); 7] = [
        ("m", "m:5050"),
        (" master@10.0.0.1:1\r\n", "10.0.0.1:1"),
        ("[::1]:1", "[::1]:1"),
        ("http://m:1/", "m:1"),
        ("http://m:1/#/agents", "m:1"),
        ("https://m/mesos", "m:443/mesos"),
        ("//m:1/master/api/v1/scheduler", "m:1/master"),
    ];

    #[test]
    fn usual_forms_of_an_address_are_read() {
        for (text, wanted) in FORMS {
            let endpoint = Endpoint::parse(text).unwrap();
            assert_eq!(
                endpoint.authority() + &endpoint.path,
                format!("{wanted}{PATH}")
            );
        }
    }

    #[test]
    fn an_address_with_any_one_character_more_is_refused_or_usable() {
        for (text, _) in FORMS {
            for (at, letter) in
                (0..=text.len()).flat_map(|at| ('\0'..='ÿ').map(move |letter| (at, letter)))
            {
                let text = format!("{}{letter}{}", &text[..at], &text[at..]);
                if let Some(endpoint) = Endpoint::parse(&text) {
                    let request =
                        hyper::Request::post(&endpoint.path).header("Host", endpoint.authority());
                    assert!(request.body(()).is_ok(), "{text:?}");
                }
            }
        }
    }

    #[tokio::test]
    async fn what_is_no_address_is_refused_without_showing_a_password() {
        for text in [
            "",
            ":1",
            "m:x",
            "m:70000",
            "a,,b",
            "ftp://m",
            "http://me:hunter2@m:1",
            "zk:/me:hunter2@m:1/mesos",
        ] {
            let error = Masters::parse(text).await.err().unwrap().to_string();
            assert!(
                error.contains("names no master") && !error.contains("hunter2"),
                "{error}"
            );
        }
    }
}
