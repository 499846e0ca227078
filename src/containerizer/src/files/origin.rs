//! Which agent launched a container. Only one agent at a time can have an address in a network namespace.

use std::fmt;
use std::path::Path;

use proto::mesos::slave::ContainerLaunchInfo;

use crate::files::{checkpoint, paths};

/// The variable in which every release gives executors their agent's address.
pub const ENDPOINT: &str = "MESOS_AGENT_ENDPOINT";

/// Written as `10.0.0.1:5051 net:[4026531840]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    address: String,
    namespace: String,
}

impl Origin {
    /// This agent, which has `address`.
    pub fn here(address: String) -> Option<Origin> {
        Origin::seen_from("self", address)
    }

    /// The agent that has `address` in the network namespace of a process.
    pub fn seen_from(process: impl fmt::Display, address: String) -> Option<Origin> {
        let namespace = std::fs::read_link(format!("/proc/{process}/ns/net")).ok()?;
        Some(Origin {
            address,
            namespace: namespace.to_str()?.to_owned(),
        })
    }

    /// From the runtime directory of a top-level container. Apache Mesos and releases up to 0.4.0 do not write it, so theirs is
    /// right only for a running executor on the agent's network. Blocks.
    pub fn read(directory: &Path) -> Option<Origin> {
        if let Some(text) = checkpoint::read_text(&directory.join(paths::ORIGIN)).ok()? {
            let (address, namespace) = text.trim().split_once(' ')?;
            return Some(Origin {
                address: address.to_owned(),
                namespace: namespace.to_owned(),
            });
        }
        let info: ContainerLaunchInfo =
            checkpoint::read_message(&directory.join(paths::LAUNCH_INFO)).ok()??;
        let endpoint = info
            .environment?
            .variables
            .into_iter()
            .rfind(|one| one.name == ENDPOINT)?;
        let (runtime_dir, id) = (
            directory.ancestors().nth(2)?,
            directory.file_name()?.to_str()?,
        );
        Origin::seen_from(
            crate::files::runtime_dir::running_pid(runtime_dir, id)?,
            endpoint.value?,
        )
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.address, self.namespace)
    }
}
