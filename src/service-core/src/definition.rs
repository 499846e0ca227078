//! What to run: the typed description of a task or a service.
//!
//! [`keys`] has the name, rule and default of each option. The command line, a service [`mod@file`]
//! and the import give their values to a [`Builder`], which validates the whole. [`version`]
//! decides whether two definitions describe the same replica.

mod builder;
pub mod config_files;
pub(crate) mod constraints;
pub mod docker_options;
pub mod file;
pub mod keys;
mod mounts;
mod ports;
mod replicas;
pub mod schedule;
mod secrets;
pub mod task_labels;
#[cfg(test)]
mod tests;
pub mod uris;
mod validation;
pub mod values;
pub mod version;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::tz::TimeZone;
use outcomes::fit::{Constraint, Only, Usable};

pub use self::builder::{Builder, Given, Invalid, Spelling};
pub use self::config_files::ConfigFile;
pub use self::docker_options::DockerOption;
pub use self::mounts::{Mount, Source};
pub use self::ports::{CheckedPort, Protocol, Published};
pub use self::replicas::Replicas;
pub use self::schedule::Schedule;
pub use self::secrets::Secret;
use crate::capacity::Size;

/// By name.
pub type Definitions = BTreeMap<String, Definition>;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Containerizer {
    #[default]
    Mesos,
    Docker,
}

#[derive(Clone, PartialEq, Eq)]
pub enum HealthCheck {
    /// With a shell command.
    Command(String),
    /// With a path.
    Http(String),
    Tcp,
}

/// Each field has the meaning of the [key](keys::KEYS) with its name. Only a [`Builder`] fills in
/// the defaults. It is not `Debug`, because variables can hold passwords.
#[derive(Clone, Default)]
pub struct Definition {
    pub name: String,
    /// `None` for a task that runs once.
    pub replicas: Option<Replicas>,
    pub unique: BTreeSet<String>,
    pub surge: Option<u16>,
    pub time_limit: Option<Duration>,
    pub start_timeout: Option<Duration>,
    pub schedule: Option<Schedule>,
    /// `None` for UTC.
    pub time_zone: Option<TimeZone>,
    pub command: Vec<String>,
    pub image: Option<String>,
    pub containerizer: Containerizer,
    pub args: bool,
    pub pull: bool,
    pub no_pull: bool,
    pub image_user: bool,
    pub privileged: bool,
    pub docker_option: Vec<DockerOption>,
    pub uri: Vec<String>,
    pub config_file: Vec<ConfigFile>,
    pub cpus: f64,
    /// In megabytes.
    pub mem: f64,
    /// In megabytes.
    pub disk: Option<f64>,
    pub gpus: Option<u16>,
    pub on: Vec<Constraint>,
    pub grace_period: Option<Duration>,
    pub env: BTreeMap<String, String>,
    pub env_secret: BTreeMap<String, Secret>,
    pub label: BTreeMap<String, String>,
    pub volume: Vec<Mount>,
    /// `Some(None)` stands for any port.
    pub port: Option<Option<u16>>,
    /// `None` stands for any port.
    pub extra_port: Vec<Option<u16>>,
    pub network: Option<String>,
    pub publish: Vec<Published>,
    pub discovery: bool,
    pub endpoint_env: bool,
    pub role: String,
    pub unreserved: bool,
    pub reserved: bool,
    pub user: Option<String>,
    pub health: Option<HealthCheck>,
    pub health_port: Option<CheckedPort>,
    pub health_https: bool,
    pub health_accept_redirect: bool,
    pub health_interval: Duration,
    pub health_timeout: Duration,
    pub health_start_period: Duration,
    pub health_retries: u32,
}

impl Definition {
    /// How many extra replicas an update may run.
    pub fn surge(&self) -> usize {
        self.surge.unwrap_or(1).into()
    }

    /// The user that Docker is given in place of the image's.
    pub fn docker_user(&self) -> Option<&str> {
        let is_passed = self.containerizer == Containerizer::Docker && !self.image_user;
        self.user.as_deref().filter(|_| is_passed)
    }

    pub fn has_health_check(&self) -> bool {
        self.health.is_some()
    }

    pub fn size(&self) -> Size {
        let gpus = self.gpus.map_or(0.0, f64::from);
        [self.cpus, self.mem, self.disk.unwrap_or(0.0), gpus]
    }

    /// The container's own network. `None` if it uses the agent's.
    pub fn network(&self) -> Option<&str> {
        let needs_bridge = self.containerizer == Containerizer::Docker && !self.publish.is_empty();
        let default = needs_bridge.then_some("bridge");
        let network = self.network.as_deref().or(default);
        network.filter(|name| *name != "host")
    }

    /// The host names among the values of `on`.
    pub fn hosts(&self) -> BTreeSet<&str> {
        self.on.iter().filter_map(Constraint::hostname).collect()
    }

    pub fn usable(&self) -> Usable<'_> {
        let reserved = self.reserved.then_some(Only::Reserved);
        Usable {
            role: &self.role,
            only: self.unreserved.then_some(Only::Unreserved).or(reserved),
        }
    }

    /// The program to execute, unless it is the image's entrypoint.
    pub fn program(&self) -> Option<&str> {
        let first = self.command.first()?;
        let is_argument = self.args || self.image.is_some() && first.starts_with('-');
        (!is_argument).then_some(first)
    }

    pub fn has_latest_image(&self) -> bool {
        self.image.as_deref().is_some_and(values::is_latest)
    }

    /// The name of a task that was given none: that of its program, or else of its image.
    fn derived_name(&self) -> String {
        let mut sources = self.program().into_iter().chain(self.image.as_deref());
        let derived = sources.find_map(|path| {
            let file = path.rsplit('/').next()?;
            values::name(file.split([':', '@']).next()?).ok()
        });
        derived.unwrap_or_else(|| "task".to_owned())
    }
}
