//! The features of forks that no flag shows. Whether a cluster uses them cannot be seen, so they are warnings.

use std::collections::BTreeMap;
use std::fmt;

use super::Fork;

/// The program that a note is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Daemon {
    /// `mesos-master`.
    Master,
    /// `mesos-agent`.
    Agent,
}

/// A feature that this build lacks. Its `Display` is the fork, the feature and the remedy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Note {
    /// The build that added it.
    pub fork: Fork,
    daemon: Daemon,
    /// The feature is off unless all of these flags are set.
    needs: &'static [&'static str],
    /// What the fork does, as the rest of a sentence.
    pub feature: &'static str,
    /// What this build does, and what to do.
    pub remedy: &'static str,
}

impl fmt::Display for Note {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}. {}", self.fork, self.feature, self.remedy)
    }
}

const NOTES: &[Note] = &[
    Note {
        fork: Fork::Clusterd,
        daemon: Daemon::Agent,
        needs: &["network_cni_config_dir", "network_cni_plugins_dir"],
        feature: "attaches Docker tasks to CNI networks",
        remedy: "So does Mesos in Rust, with --docker_cni=true. Running tasks keep their network, but new ones that need it fail \
                 between the installation of the package and the agent's restart",
    },
    Note {
        fork: Fork::Clusterd,
        daemon: Daemon::Agent,
        needs: &[],
        feature: "has the agent calls READ_LOG and UPDATE_CONTAINER_MEMORY_LIMIT in its latest builds",
        remedy: "Mesos in Rust rejects them: use `mesos task logs` or READ_FILE, and relaunch a task to change its memory limit",
    },
    Note {
        fork: Fork::Clusterd,
        daemon: Daemon::Master,
        needs: &[],
        feature: "has the operator call READ_LOG in its latest builds",
        remedy: "Mesos in Rust rejects it: use READ_FILE with the path /master/log",
    },
    Note {
        fork: Fork::Mesos112,
        daemon: Daemon::Agent,
        needs: &[],
        feature: "filters /containers by framework_id and executor_id",
        remedy: "Mesos in Rust ignores these parameters: filter the response in the client",
    },
    Note {
        fork: Fork::Mesos112,
        daemon: Daemon::Agent,
        needs: &[],
        feature: "reports kernel memory, network rates and ephemeral ports (fields 46 to 55 of ResourceStatistics)",
        remedy: "Mesos in Rust does not: remove mem_kmem_*, net_*_limit, net_*_burst_size, net_rate_statistics and \
                 net_ephemeral_ports from dashboards and alerts",
    },
    Note {
        fork: Fork::Mesos112,
        daemon: Daemon::Agent,
        needs: &[],
        feature: "has its own layout of cgroups v2, and records GPUs in device_manager/device.state",
        remedy: "Mesos in Rust takes over such containers, but does not create them: on cgroups v2, drain the agent before a rollback",
    },
    Note {
        fork: Fork::Dcos,
        daemon: Daemon::Master,
        needs: &[],
        feature: "withholds reservations with the label framework_id or marathon_framework_id from other frameworks",
        remedy: "Mesos in Rust offers them to the whole role: give each framework that reserves resources its own role first",
    },
];

/// What a daemon of `fork` with these flags has, and this build lacks.
pub fn notes(fork: Fork, daemon: Daemon, flags: &BTreeMap<String, String>) -> Vec<Note> {
    let contains = |other| fork == other || (fork, other) == (Fork::Clusterd, Fork::Mesos112);
    let is_set = |name: &&str| flags.get(*name).is_some_and(|value| !value.is_empty());
    let applies = |note: &&Note| {
        contains(note.fork) && note.daemon == daemon && note.needs.iter().all(is_set)
    };
    NOTES.iter().filter(applies).copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusterd_has_the_notes_of_mesos_112() {
        let of = |fork| notes(fork, Daemon::Agent, &BTreeMap::new());
        let (clusterd, apache) = (of(Fork::Clusterd), of(Fork::Mesos112));
        assert!(!apache.is_empty() && clusterd.len() > apache.len());
        assert!(apache.iter().all(|note| clusterd.contains(note)));
    }

    #[test]
    fn cni_for_docker_is_named_only_where_it_is_configured() {
        let names_cni = |names: &[&str]| {
            let set = |name: &&str| ((*name).to_owned(), "/x".to_owned());
            let found = notes(
                Fork::Clusterd,
                Daemon::Agent,
                &names.iter().map(set).collect(),
            );
            found.iter().any(|note| note.feature.contains("CNI"))
        };
        assert!(!names_cni(&["network_cni_config_dir"]));
        assert!(names_cni(&[
            "network_cni_config_dir",
            "network_cni_plugins_dir"
        ]));
    }
}
