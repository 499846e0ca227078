//! Where things are on disk.

use super::Host;
use stout::{Bytes, Duration};

stout::flags! {
    /// Where things are on disk, and how they get there.
    pub struct DirectoryFlags(host: Host) {
        /// Directory for sandboxes and checkpoints, such as `/var/lib/mesos/agent`. It
        /// must persist across reboots.
        work_dir: String, Implemented;
        /// Directory for state that must survive an agent restart but not a reboot, such
        /// as `/var/run/mesos`.
        runtime_dir: String = host.runtime_dir(), Implemented;
        /// Directory of the helper programs: containerizer, fetcher and executors. If the
        /// default does not exist, the agent's own directory or its `../libexec/mesos` is used.
        launcher_dir: String = crate::launcher_dir::DEFAULT, Implemented, extension super::extensions::launcher_dir;
        /// Directory prepended to relative executor URIs.
        frameworks_home: String = "", Implemented;
        /// Hadoop installation directory, for fetching from HDFS. By default,
        /// `HADOOP_HOME` and `PATH` are searched.
        hadoop_home: Option<String>, Implemented;
        /// Directory of the fetcher cache, which agents can share. Each uses a subdirectory
        /// of its own, and deletes it at its next start. A separate volume is recommended.
        fetcher_cache_dir: String = host.temp("mesos/fetch"), Implemented;
        /// Maximum size of the fetcher cache.
        fetcher_cache_size: Bytes = Bytes::gigabytes(2), Implemented;
        /// Time after which a download slower than one byte per second is aborted.
        fetcher_stall_timeout: Duration = Duration::from_mins(1), Implemented;
        /// Path at which the sandbox is mounted in containers that have an image.
        sandbox_directory: String = "/mnt/mesos/sandbox", Implemented;
    }
}
