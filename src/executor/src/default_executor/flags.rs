//! The flags of `mesos-default-executor`.

use stout::flags::{LoggingFlags, StandardFlags};

stout::flags! {
    /// What the agent tells the default executor.
    pub struct HelperFlags {
        /// Directory of the Mesos helper programs. The agent always passes it, but this
        /// executor does not use it.
        launcher_dir: String = "/usr/local/libexec/mesos", Implemented;
    }
}

stout::flag_groups! {
    /// All flags of `mesos-default-executor`.
    pub struct DefaultExecutorFlags {
        /// `--help` and `--version`.
        standard: StandardFlags = StandardFlags::defaults();
        /// About log lines.
        logging: LoggingFlags = LoggingFlags::defaults();
        /// About helper programs.
        helper: HelperFlags = HelperFlags::defaults();
    }
}

impl AsRef<StandardFlags> for DefaultExecutorFlags {
    fn as_ref(&self) -> &StandardFlags {
        &self.standard
    }
}

impl AsRef<LoggingFlags> for DefaultExecutorFlags {
    fn as_ref(&self) -> &LoggingFlags {
        &self.logging
    }
}
