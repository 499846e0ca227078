//! Where things are on disk.

use super::Host;
use stout::{Bytes, Duration};

stout::flags! {
    /// Where things are on disk, and how they get there.
    pub struct DirectoryFlags(host: Host) {
        /// The directory for sandboxes and for what is needed to recover, for
        /// instance `/var/lib/mesos/agent`. It has to outlive reboots.
        work_dir: String, Implemented;
        /// The directory for what has to outlive this process but not a reboot,
        /// for instance `/var/run/mesos`.
        runtime_dir: String = host.runtime_dir(), Implemented;
        /// The directory of the helper programs: containerizer, fetcher,
        /// executors. Where the default does not exist, that of this program.
        launcher_dir: String = crate::launcher_dir::DEFAULT, Implemented;
        /// What is put in front of relative URIs of executors.
        frameworks_home: String = "", Implemented;
        /// Where Hadoop is installed, to fetch from HDFS. When not given,
        /// `HADOOP_HOME` and `PATH` are searched.
        hadoop_home: Option<String>, Implemented;
        /// The directory of the fetcher cache, emptied at each start. Best on a
        /// volume of its own.
        fetcher_cache_dir: String = host.temp("mesos/fetch"), Implemented;
        /// How much the fetcher cache may hold.
        fetcher_cache_size: Bytes = Bytes::gigabytes(2), Implemented;
        /// How long a download from the network may run below one byte per second
        /// before it is given up.
        fetcher_stall_timeout: Duration = Duration::from_mins(1), Implemented;
        /// Where the sandbox is in containers that have a root file system of
        /// their own.
        sandbox_directory: String = "/mnt/mesos/sandbox", Implemented;
    }
}
