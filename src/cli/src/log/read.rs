//! `mesos-log read`: shows what is at the positions of a log.

use std::io::Write as _;

use replicated_log::{ReadError, Replica};
use stout::Duration;
use stout::flags::Loaded;

use super::{Command, Directory};

stout::flags! {
    /// The flags of `mesos-log read`.
    pub struct ReadFlags {
        /// Prints this help message
        help: bool = false, Implemented;
        /// Directory of the replicated log.
        path: Option<String>, Implemented;
        /// First position to read. The default is the start of the log.
        from: Option<u64>, Implemented;
        /// Last position to read. The default is the end of the log.
        to: Option<u64>, Implemented;
        /// Timeout for the command, such as 500ms or 1secs.
        timeout: Option<Duration>, Implemented;
    }
}

impl Default for ReadFlags {
    fn default() -> Self {
        Self::defaults()
    }
}

impl Command for ReadFlags {
    fn wants_help(&self) -> bool {
        self.help
    }
}

pub fn run(flags: &Loaded<ReadFlags>) -> Result<(), String> {
    let path = super::path(flags, flags.path.as_ref())?;
    let replica = super::within(flags.timeout, "reading the replica", move || {
        let (directory, restored) = Directory::open(&path)?;
        drop(directory);
        Ok(Replica::new(restored))
    })?;
    let (from, to) = (flags.from.unwrap_or(replica.beginning()), flags.to.unwrap_or(replica.ending()));
    // Unlike a master, which reads only what is agreed on, this shows what is there.
    let refused = if to < from {
        Some(ReadError::Backwards)
    } else if from < replica.beginning() {
        Some(ReadError::Truncated)
    } else {
        (to > replica.ending()).then_some(ReadError::PastEnd)
    };
    if let Some(error) = refused {
        return Err(error.to_string());
    }
    let mut out = std::io::stdout().lock();
    for action in (from..=to).filter_map(|position| replica.action(position)) {
        let shown = format!("----------------------------------------------\n{}", proto::debug_string(action));
        out.write_all(shown.as_bytes()).map_err(|error| stout::strerror(&error))?;
    }
    Ok(())
}
