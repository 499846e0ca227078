//! Where agents are remembered.

use stout::Duration;
use stout::flags::FlagsError;

stout::flags! {
    /// Where agents are remembered, and for how long.
    pub struct RegistryFlags {
        /// Storage for the registry: `replicated_log`, or `in_memory`, which is lost when
        /// the master exits.
        registry: String = "replicated_log", Implemented;
        /// Directory for the replicated log, such as `/var/lib/mesos/master`. It must
        /// persist across reboots. Required unless `--registry=in_memory`.
        work_dir: Option<String>, Implemented;
        /// Number of masters that must acknowledge a write to the replicated log. Must be
        /// a majority of the masters. Required with `--zk`.
        quorum: Option<i32>, Implemented;
        /// Obsolete strict mode of the registry. Must be false.
        registry_strict: bool = false, Implemented, check not_strict;
        /// Timeout for reading the registry, after which the master exits.
        registry_fetch_timeout: Duration = Duration::from_secs(60), Implemented;
        /// Timeout for writing the registry, after which the master exits.
        registry_store_timeout: Duration = Duration::from_secs(20), Implemented;
        /// Initialize the replicated log of a new cluster automatically. If false, run
        /// `mesos-log initialize` for each master first.
        log_auto_initialize: bool = true, Implemented;
        /// Interval between removals of unreachable and gone agents from the registry.
        /// See `--registry_max_agent_age` and `--registry_max_agent_count`.
        registry_gc_interval: Duration = Duration::from_mins(15), Implemented;
        /// Maximum time to keep an unreachable or gone agent in the registry.
        registry_max_agent_age: Duration = Duration::from_weeks(2), Implemented;
        /// Maximum number of unreachable or gone agents to keep in the registry.
        registry_max_agent_count: usize = 102_400usize, Implemented;
    }
}

fn not_strict(strict: &bool) -> Result<(), String> {
    if *strict {
        return Err("Support for '--registry_strict' has been disabled and will be removed in a future version of Mesos"
            .to_owned());
    }
    Ok(())
}

/// Where the registry is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Registry {
    /// Nowhere: it ends with the master.
    InMemory,
    /// In the replicated log below this directory, of which `quorum` replicas have to agree.
    ReplicatedLog { work_dir: String, quorum: usize },
}

impl RegistryFlags {
    /// The storage that was chosen, or why it cannot be had; `zk` when masters elect a leader in ZooKeeper.
    pub fn storage(&self, zk: bool) -> Result<Registry, FlagsError> {
        match (self.registry.as_str(), &self.work_dir) {
            ("in_memory", _) => Ok(Registry::InMemory),
            // `log_storage` is the old name, which upstream still takes.
            ("replicated_log" | "log_storage", None) => {
                Err(FlagsError::Invalid("--work_dir needed for replicated log based registry".to_owned()))
            }
            ("replicated_log" | "log_storage", Some(work_dir)) => {
                Ok(Registry::ReplicatedLog { work_dir: work_dir.clone(), quorum: self.log_quorum(zk)? })
            }
            (other, _) => {
                Err(FlagsError::Invalid(format!("'{other}' is not a supported option for registry persistence")))
            }
        }
    }

    /// A master without others agrees with itself, whatever `--quorum` says.
    fn log_quorum(&self, zk: bool) -> Result<usize, FlagsError> {
        if !zk {
            return Ok(1);
        }
        let Some(quorum) = self.quorum else {
            return Err(FlagsError::Invalid(
                "Need to specify --quorum for replicated log based registry when using ZooKeeper. It is a majority of the \
                 masters: 1 for one master, 2 for three, 3 for five. With the packages, write it to /etc/mesos-master/quorum"
                    .to_owned(),
            ));
        };
        let invalid = || FlagsError::Invalid(format!("Invalid value '{quorum}' for --quorum: Must be greater than zero"));
        usize::try_from(quorum).ok().filter(|quorum| *quorum > 0).ok_or_else(invalid)
    }
}
