//! The releases in which flags and isolators were added.

use std::fmt;

/// A minor release. Ours come after all of Apache's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Release {
    /// `Apache(7)` is Apache Mesos 1.7, as of its last patch release.
    Apache(u32),
    /// `Own(11)` is Mesos in Rust 0.11.
    Own(u32),
}

impl Release {
    /// The oldest release from which a migration is supported. Declarations do not distinguish earlier ones.
    pub const OLDEST: Release = Release::Apache(4);
    /// The release that Mesos in Rust replaces.
    pub const CURRENT: Release = Release::Apache(11);
    /// The oldest release of ours from which a running cluster upgrades, and to which it rolls back.
    pub const OLDEST_OWN: Release = Release::Own(10);

    /// Apache's release with a version such as `1.7` or `1.7.3`. Versions before 1.0 count as 1.0.
    pub fn of(version: &str) -> Option<Release> {
        let version = crate::Version::parse(version).ok()?;
        match version.major {
            0 => Some(Release::Apache(0)),
            1 => Some(Release::Apache(version.minor)),
            _ => None,
        }
    }

    /// Whether it is a release of Mesos in Rust.
    pub fn is_own(self) -> bool {
        matches!(self, Release::Own(_))
    }

    /// With the product's name: `Mesos 1.7`.
    pub fn name(self) -> String {
        format!(
            "Mesos {}{self}",
            if self.is_own() { "in Rust " } else { "" }
        )
    }
}

impl fmt::Display for Release {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Release::Apache(minor) => write!(formatter, "1.{minor}"),
            Release::Own(minor) => write!(formatter, "0.{minor}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_their_minor_number() {
        assert!(Release::of("1.10.0") > Release::of("1.9.0"));
        assert_eq!(Release::of("1.7"), Release::of("1.7.3-rc1"));
        assert!(Release::of("0.28.2").is_some_and(|release| release < Release::OLDEST));
        assert_eq!(Release::of("latest"), None);
        assert!(Release::OLDEST_OWN > Release::CURRENT);
    }
}
