//! Which program a daemon is. Apache Mesos 1.11.0, clusterd and this build all report the version 1.11.0.

use std::fmt;

use client::model::{Flags, Version};
use client::{Failure, Server};
use daemon::forks::{self, Fork};
use libprocess::http::HeaderMap;
use stout::Release;

/// Every release of this build has this page, and no other Mesos does. It needs no credentials.
const OWN_PAGE: &str = "/help/metrics/prometheus";

/// The releases whose `mesos_build_info` has no label `release`.
const BEFORE_THE_LABEL: &str = "0.3.0 or earlier";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Build {
    Ours {
        /// Filled in from [`release`].
        release: Option<String>,
        commit: Option<String>,
    },
    Apache(String),
    Fork(Fork, String),
    /// Only `/flags` tells them apart, and it cannot be read.
    ApacheOrFork(String),
    Unknown,
}

impl Build {
    /// The name in JSON output.
    pub fn id(&self) -> &'static str {
        match self {
            Self::Ours { .. } => "rust",
            Self::Apache(_) | Self::Fork(Fork::Mesos112, _) => "apache",
            Self::Fork(Fork::Clusterd, _) => "clusterd",
            Self::Fork(Fork::Criteo, _) => "criteo",
            Self::Fork(Fork::Dcos, _) => "dcos",
            Self::ApacheOrFork(_) => "apache_or_fork",
            Self::Unknown => "unknown",
        }
    }

    /// The version of a build that is known to be another than this one.
    pub fn other_version(&self) -> Option<&str> {
        match self {
            Self::Apache(version) | Self::Fork(_, version) | Self::ApacheOrFork(version) => {
                Some(version)
            }
            Self::Ours { .. } | Self::Unknown => None,
        }
    }

    pub fn other_release(&self) -> Option<Release> {
        self.other_version().and_then(Release::of)
    }
}

impl fmt::Display for Build {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ours {
                release: Some(release),
                ..
            } => write!(formatter, "Mesos in Rust {release}"),
            Self::Ours {
                commit: Some(commit),
                ..
            } => write!(formatter, "Mesos in Rust (commit {commit:.7})"),
            Self::Ours { .. } => formatter.write_str("Mesos in Rust"),
            Self::Apache(version) | Self::Fork(Fork::Mesos112, version) => {
                write!(formatter, "Apache Mesos {version}")
            }
            Self::Fork(fork, version) => write!(formatter, "{fork} (Mesos {version})"),
            Self::ApacheOrFork(version) => write!(formatter, "Apache Mesos {version} or a fork"),
            Self::Unknown => formatter.write_str("unknown"),
        }
    }
}

/// `flags` are the daemon's, if they can be read.
pub async fn identify(server: &Server, flags: Option<&Flags>) -> Build {
    let Ok(Version {
        version, git_sha, ..
    }) = server.version().await
    else {
        return Build::Unknown;
    };
    let page = server.probe(OWN_PAGE, HeaderMap::new()).await;
    let is_ours = match page.map(|response| response.status.as_u16()) {
        _ if version != stout::MESOS_VERSION => false,
        Ok(200) => true,
        Ok(400 | 404) => false,
        // `--firewall_rules` can disable the page.
        _ => return Build::Unknown,
    };
    match flags.map(|flags| forks::identify(&version, flags)) {
        _ if is_ours => Build::Ours {
            release: None,
            commit: git_sha,
        },
        Some(Some(fork)) => Build::Fork(fork, version),
        Some(None) => Build::Apache(version),
        None => Build::ApacheOrFork(version),
    }
}

/// The release number of a daemon of this build. `None` if its metrics do not name one.
pub async fn release(server: Server) -> Result<Option<String>, Failure> {
    let metrics = server.read("/metrics/prometheus").await?;
    Ok(release_label(&String::from_utf8_lossy(&metrics)).map(str::to_owned))
}

/// The problem with a running daemon of this build that reports `release`, if that is too old.
pub fn refusal_of(release: &str) -> Option<String> {
    let minor = release.strip_prefix("0.")?.split('.').next()?;
    let oldest = Release::OLDEST_OWN;
    (Release::Own(minor.parse().ok()?) < oldest).then(|| {
        format!(
            "Mesos in Rust {release} is running, but this release takes over only from {oldest}.0 \
             or later: upgrade the cluster to {oldest}.0 first, by the manual of that release"
        )
    })
}

fn release_label(metrics: &str) -> Option<&str> {
    let labels = metrics
        .lines()
        .find_map(|line| line.strip_prefix("mesos_build_info{"))?;
    match labels.split_once("release=\"") {
        Some((_, rest)) => rest.split('"').next(),
        None => Some(BEFORE_THE_LABEL),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_build_info_names_the_release() {
        let earlier = "other{release=\"x\"} 1\nmesos_build_info{version=\"1.11.0\"} 1\n";
        assert_eq!(release_label(earlier), Some(BEFORE_THE_LABEL));
        assert_eq!(release_label("other{release=\"0.4.0\"} 1\n"), None);
        assert_eq!(
            release_label("mesos_build_info{release=\"0.4.0\",revision=\"\"} 1\n"),
            Some("0.4.0")
        );
    }

    #[test]
    fn only_a_release_before_0_10_is_refused() {
        for release in ["0.9.0", "0.9.12", "0.4.0rc1", BEFORE_THE_LABEL] {
            assert!(refusal_of(release).is_some(), "{release}");
        }
        for release in [
            "0.10.0",
            "0.10.0rc1",
            "0.11.0",
            "0.100.0",
            "1.0.0",
            "",
            "main",
        ] {
            assert_eq!(refusal_of(release), None, "{release}");
        }
    }
}
