//! What others may do with the files of this process, and with those of containers.
//!
//! The agent's own directories are never writable for everybody, whatever umask it was started with. They can always be
//! traversed, because tasks of all users must reach their sandboxes; the umask still decides who can list them and read their
//! files. Containers get the original umask.

use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::sync::OnceLock;

use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::{Mode, umask};

const USUAL: Mode = Mode::S_IWGRP.union(Mode::S_IWOTH);
const TRAVERSE: Mode = Mode::S_IXGRP.union(Mode::S_IXOTH);

/// The umask with which this program was started, once it has another one.
static GIVEN: OnceLock<Mode> = OnceLock::new();

fn of_agent(given: Mode) -> Mode {
    (given | USUAL) - TRAVERSE
}

/// Sets the agent's own umask. To be called once, before there are threads.
pub fn adjust() {
    let given = umask(USUAL);
    umask(of_agent(given));
    let _ = GIVEN.set(given);
}

/// The mode of a directory that other users cannot traverse, if the given umask explains it. Earlier agents created such.
fn closed_mode(directory: &Path) -> Option<u32> {
    let given = GIVEN.get().filter(|given| given.contains(Mode::S_IXOTH))?;
    let mode = directory.metadata().ok()?.mode();
    (mode & 0o777 == 0o755 & !given.bits()).then_some(mode)
}

/// Makes such a directory traversable. It must be the agent's own.
pub(crate) fn repair(directory: &Path) -> std::io::Result<()> {
    let Some(mode) = closed_mode(directory) else {
        return Ok(());
    };
    std::fs::set_permissions(directory, Permissions::from_mode(mode | TRAVERSE.bits()))
}

/// Reports such directories in a flag's path, which the operator may have closed on purpose.
pub(crate) fn warn_if_closed(flag: &str, path: &Path) {
    for closed in path
        .ancestors()
        .filter(|directory| closed_mode(directory).is_some())
    {
        tracing::warn!(
            "Tasks of other users cannot reach their files in --{flag}: run chmod go+x '{}'",
            closed.display()
        );
    }
}

/// Another umask for this thread and the processes that it starts, until this is dropped.
pub struct Scope(Option<Mode>);

impl Scope {
    /// The umask that the agent was started with.
    pub(crate) fn given() -> Self {
        Self::enter(|given| given)
    }

    /// For a directory with files whose modes the agent does not choose: a strict umask closes it.
    pub fn private() -> Self {
        Self::enter(|given| given | USUAL)
    }

    /// For what a container's user must be able to read. It must be inside a closed directory.
    pub(crate) fn usual() -> Self {
        Self::enter(|_| USUAL)
    }

    fn enter(wanted: fn(Mode) -> Mode) -> Self {
        let different = GIVEN
            .get()
            .filter(|given| wanted(**given) != of_agent(**given));
        // Other threads keep theirs: from here on this one has a umask of its own.
        let own = different.filter(|_| unshare(CloneFlags::CLONE_FS).is_ok());
        Self(own.map(|given| umask(wanted(*given))))
    }
}

impl Drop for Scope {
    fn drop(&mut self) {
        if let Some(before) = self.0 {
            umask(before);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn of_a_child() -> String {
        let output = Command::new("sh").args(["-c", "umask"]).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    }

    #[test]
    fn only_containers_get_the_umask_that_the_agent_was_given() {
        // A thread with a umask of its own, so that other tests do not notice.
        let seen = std::thread::spawn(|| {
            unshare(CloneFlags::CLONE_FS).unwrap();
            umask(Mode::empty());
            adjust();
            let inside = {
                let _given = Scope::given();
                of_a_child()
            };
            (inside, of_a_child())
        });
        assert_eq!(
            seen.join().unwrap(),
            ("0000\n".to_owned(), "0022\n".to_owned())
        );
    }
}
