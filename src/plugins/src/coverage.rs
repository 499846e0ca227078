//! Whether a mandatory hook still implements the methods that check launches. Only calls reveal that.

use std::collections::{BTreeMap, BTreeSet};

use crate::Daemon;

const OF_MASTER: &[&str] = &["DecorateLaunchResources", "DecorateLaunchLabels"];
const OF_AGENT: &[&str] = &[
    "DecorateRunTaskLabels",
    "DecorateExecutorEnvironment",
    "DecorateDockerLaunch",
    "PostFetch",
];

/// The methods whose failure can fail a launch.
pub(crate) fn launch_methods() -> impl Iterator<Item = &'static str> {
    OF_MASTER.iter().chain(OF_AGENT).copied()
}

#[derive(Debug, Default)]
pub(crate) struct Coverage {
    /// By any process since the daemon started.
    implemented: BTreeSet<&'static str>,
    /// With the generation that lacked it.
    missing: BTreeMap<&'static str, u64>,
}

impl Coverage {
    pub(crate) fn record(&mut self, method: &'static str, generation: u64, implemented: bool) {
        if implemented {
            self.implemented.insert(method);
            self.missing.remove(method);
        } else {
            self.missing.insert(method, generation);
        }
    }

    /// What the process of `generation` lacks, as a text that follows the module's name.
    pub(crate) fn gap(&self, daemon: Daemon, generation: u64, required: &[&str]) -> Option<String> {
        const REMEDY: &str = "name its methods in the parameter 'plugin_required_methods'";
        let is_missing = |method: &&str| self.missing.get(*method) == Some(&generation);
        if !required.is_empty() {
            let method = required.iter().copied().find(is_missing)?;
            return Some(format!(
                "does not implement the required method {method}, so launches fail"
            ));
        }
        let seen: Vec<_> = launch_methods()
            .filter(|method| self.implemented.contains(method))
            .collect();
        if let Some(method) = seen.iter().copied().find(is_missing) {
            return Some(format!(
                "is mandatory, but no longer implements {method}; {REMEDY}"
            ));
        }
        let called = if daemon == Daemon::Master {
            OF_MASTER
        } else {
            OF_AGENT
        };
        (seen.is_empty() && called.iter().all(is_missing))
            .then(|| format!("is mandatory, but checks no launch on this daemon; {REMEDY}"))
    }
}
