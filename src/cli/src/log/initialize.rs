//! `mesos-log initialize`: lets the replica of an empty directory vote, so that a first log can begin.

use std::path::Path;

use proto::mesos::internal::log::metadata::Status;
use replicated_log::Replica;
use stout::Duration;
use stout::flags::Loaded;

use super::{Command, Directory};

stout::flags! {
    /// The flags of `mesos-log initialize`.
    pub struct InitializeFlags {
        /// Prints this help message
        help: bool = false, Implemented;
        /// Directory of the replicated log.
        path: Option<String>, Implemented;
        /// Timeout for the command, such as 500ms or 1secs.
        timeout: Option<Duration>, Implemented;
    }
}

impl Default for InitializeFlags {
    fn default() -> Self {
        Self::defaults()
    }
}

impl Command for InitializeFlags {
    fn wants_help(&self) -> bool {
        self.help
    }
}

pub fn run(flags: &Loaded<InitializeFlags>) -> Result<(), String> {
    let path = super::path(flags, flags.path.as_ref())?;
    super::within(flags.timeout, "getting replica status", move || initialize(&path))
}

/// Fails if there is a log already.
pub fn initialize(path: &Path) -> Result<(), String> {
    let (directory, restored) = Directory::open(path)?;
    let mut replica = Replica::new(restored);
    if replica.status() != Status::Empty {
        return Err("The log is not empty".to_owned());
    }
    directory.store(replica.set_status(Status::Voting))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_log_is_initialized_once() {
        let temporary = tempfile::tempdir().unwrap();
        let path = temporary.path().join("log");
        assert_eq!(initialize(&path), Ok(()));
        assert_eq!(initialize(&path), Err("The log is not empty".to_owned()));
        let (directory, restored) = Directory::open(&path).expect("opens");
        assert_eq!(Replica::new(restored).status(), Status::Voting);
        drop(directory);
    }
}
