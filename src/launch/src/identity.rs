//! The numbers of a user and its groups.
//!
//! A lookup by name can fail or hang with a directory service. So a program that knows the numbers
//! of a task passes them to the helpers of its launch and its checks in [`VARIABLE`]. It still
//! passes the name too, which the helpers of other releases look up.

use std::ffi::CString;

use nix::errno::Errno;
use nix::unistd::{Gid, Uid, User, geteuid, getgrouplist, setgid, setgroups, setuid};

/// `UID:GID:GROUP,GROUP:NAME`
pub const VARIABLE: &str = "MESOS_USER_IDS";

/// A user with its groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The user ID.
    pub uid: u32,
    /// The primary group.
    pub gid: u32,
    /// The supplementary groups.
    pub groups: Vec<u32>,
}

/// Why a user cannot be found or assumed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No database has this name.
    #[error("Failed to get the uid of user '{0}': not found")]
    NotFound(String),
    /// The lookup failed.
    #[error("Failed to get the uid of user '{}': {}", .0, .1.desc())]
    User(String, Errno),
    /// The lookup of the groups failed.
    #[error("Failed to get the supplementary gids of user '{}': {}", .0, .1.desc())]
    Groups(String, Errno),
    /// The kernel refused to set what the text names.
    #[error("Failed to set {}: {}", .0, .1.desc())]
    Refused(String, Errno),
}

impl Identity {
    /// Asks the host's user database, which can block. The groups of this process's own user are
    /// left out, because nobody switches to that user.
    pub fn look_up(name: &str) -> Result<Identity, Error> {
        let user = User::from_name(name).map_err(|errno| Error::User(name.to_owned(), errno))?;
        let user = user.ok_or_else(|| Error::NotFound(name.to_owned()))?;

        let mut groups = Vec::new();
        if user.uid != geteuid() {
            groups = CString::new(name)
                .map_err(|_| Errno::EINVAL)
                .and_then(|name| getgrouplist(&name, user.gid))
                .map_err(|errno| Error::Groups(name.to_owned(), errno))?;
        }
        Ok(Identity {
            uid: user.uid.as_raw(),
            gid: user.gid.as_raw(),
            groups: groups.into_iter().map(Gid::as_raw).collect(),
        })
    }

    /// For helpers: the numbers that the parent has passed for this user, or else a lookup.
    pub fn find(name: &str) -> Result<Identity, Error> {
        Identity::passed(name).map_or_else(|| Identity::look_up(name), Ok)
    }

    /// The numbers that the parent has passed for this user.
    pub fn passed(name: &str) -> Option<Identity> {
        Identity::decode(&std::env::var(VARIABLE).ok()?, name)
    }

    /// The real IDs of a running process.
    pub fn of_process(pid: i32) -> Option<Identity> {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        let row = |name| {
            let row = status.lines().find_map(|line| line.strip_prefix(name))?;
            numbers(row.split_whitespace())
        };
        Some(Identity {
            uid: *row("Uid:")?.first()?,
            gid: *row("Gid:")?.first()?,
            groups: row("Groups:")?,
        })
    }

    /// The name and the value of the variable for [`Identity::find`].
    pub fn variable(&self, name: &str) -> (String, String) {
        let groups = Vec::from_iter(self.groups.iter().map(u32::to_string)).join(",");
        let value = format!("{}:{}:{groups}:{name}", self.uid, self.gid);
        (VARIABLE.to_owned(), value)
    }

    fn decode(text: &str, name: &str) -> Option<Identity> {
        let mut fields = text.splitn(4, ':');
        let identity = Identity {
            uid: fields.next()?.parse().ok()?,
            gid: fields.next()?.parse().ok()?,
            groups: numbers(fields.next()?.split_terminator(','))?,
        };
        (fields.next()? == name).then_some(identity)
    }

    /// Whether this process is that user already.
    pub fn is_current(&self) -> bool {
        self.uid == geteuid().as_raw()
    }

    /// Becomes this user for good. The user ID changes last, so a process that shows it in
    /// [`Identity::of_process`] has its groups too.
    pub fn assume(&self) -> Result<(), Error> {
        let refused = |what: String| move |errno| Error::Refused(what, errno);
        let groups = Vec::from_iter(self.groups.iter().copied().map(Gid::from_raw));

        setgid(Gid::from_raw(self.gid)).map_err(refused(format!("gid to {}", self.gid)))?;
        setgroups(&groups).map_err(refused("supplementary gids".to_owned()))?;
        setuid(Uid::from_raw(self.uid)).map_err(refused(format!("uid to {}", self.uid)))
    }
}

fn numbers<'a>(words: impl Iterator<Item = &'a str>) -> Option<Vec<u32>> {
    words.map(|word| word.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_user_is_refused_in_upstreams_words() {
        assert_eq!(
            Identity::find("no-such-user-here").unwrap_err().to_string(),
            "Failed to get the uid of user 'no-such-user-here': not found"
        );
    }

    #[test]
    fn a_process_and_its_users_name_give_the_same_user() {
        let name = User::from_uid(geteuid()).unwrap().unwrap().name;
        assert!(Identity::look_up(&name).unwrap().is_current());

        let own = Identity::of_process(nix::unistd::getpid().as_raw()).unwrap();
        assert!(own.is_current());
        assert_eq!(own.gid, nix::unistd::getgid().as_raw());
    }

    #[test]
    fn passed_numbers_count_only_whole_and_for_their_user() {
        for groups in [vec![], vec![7], vec![7, u32::MAX]] {
            let (uid, gid) = (20001, 100);
            let identity = Identity { uid, gid, groups };
            let (_, text) = identity.variable("a:nn");

            assert_eq!(Identity::decode(&text, "a:nn"), Some(identity));
            assert_eq!(Identity::decode(&text, "root"), None);
            for end in 0..text.len() {
                assert_eq!(Identity::decode(&text[..end], "a:nn"), None);
            }
        }
        for text in ["::: ann", ":1::ann", "-1:1::ann", "1:1:x:ann", "1:1:,:ann"] {
            assert_eq!(Identity::decode(text, "ann"), None, "{text}");
        }
    }
}
