//! The configuration of the core, which is complete once the agent has an address.

use std::path::Path;

use agent_core::Config;
use agent_core::config::{ReconfigurationPolicy, Recover, default_capabilities};
use agent_core::ids::Pid;
use containerizer::Machine;
use daemon::ListenError;
use libprocess::{Address, ConfigError};
use proto::mesos::{Attribute, Resource, SlaveInfo};

use super::error::PlanError;
use crate::flags::{self, AgentFlags, Reconfiguration};
use crate::shell::PROCESS_ID;
use crate::{launcher_dir, native_library};

/// The values for the core that had to be checked.
#[derive(Debug, Clone)]
pub struct CorePlan {
    /// Absolute.
    pub(crate) work_dir: String,
    pub(super) resources: Vec<Resource>,
    pub(super) attributes: Vec<Attribute>,
    pub(super) oversubscribed: Vec<Resource>,
    pub(super) ip6: Option<String>,
    pub(super) recover: flags::Recover,
    pub(super) policy: Reconfiguration,
    pub(super) isolators: Vec<&'static str>,
}

/// `--work_dir` as an absolute path, if it exists or can be created.
pub(super) fn work_dir(flags: &AgentFlags, machine: &Machine) -> Result<String, PlanError> {
    let given = &flags.directories.work_dir;
    let failed = |why: String| {
        PlanError::file(format!(
            "Failed to create agent work directory '{given}': {why}"
        ))
    };
    let path = std::path::absolute(given).map_err(|error| failed(stout::strerror(&error)))?;
    match machine
        .is_local()
        .then(|| daemon::plan::cannot_make(&path))
        .flatten()
    {
        Some(why) => Err(failed(why)),
        None => Ok(path.to_string_lossy().trim_end_matches('/').to_owned()),
    }
}

/// `--ip6` in its canonical form.
pub(super) fn ip6(flags: &AgentFlags) -> Result<Option<String>, PlanError> {
    flags
        .address
        .ip6
        .as_deref()
        .map_or(Ok(None), parse_ip6)
        .map_err(|error| PlanError::flag(error.to_string()))
}

fn parse_ip6(text: &str) -> Result<Option<String>, ConfigError> {
    let parsed = libprocess::Config::from_vars([("LIBPROCESS_IP6".to_owned(), text.to_owned())])?;
    Ok(parsed.ip6.map(|ip| ip.to_string()))
}

pub(super) fn discover_ip6(command: &str) -> Result<Option<String>, ListenError> {
    Ok(parse_ip6(&daemon::discover(command)?)?)
}

fn helper(launcher_dir: &Path, name: &str) -> Result<String, String> {
    let real = launcher_dir
        .join(name)
        .canonicalize()
        .map_err(|error| stout::strerror(&error))?;
    Ok(real.to_string_lossy().into_owned())
}

impl CorePlan {
    /// The directories of the PATH disks.
    pub fn path_disks(&self) -> impl Iterator<Item = &str> {
        super::resources::path_disks(&self.resources)
    }

    /// The configuration of an agent at `address` on this machine. Looks up its host name, and runs `--ip6_discovery_command`.
    pub fn config(&self, flags: &AgentFlags, address: Address) -> Result<Config, ListenError> {
        let info = SlaveInfo {
            hostname: daemon::hostname(
                flags.address.hostname.as_deref(),
                flags.address.hostname_lookup,
                address.ip,
            ),
            port: Some(i32::from(address.port)),
            resources: self.resources.clone(),
            attributes: self.attributes.clone(),
            checkpoint: Some(true),
            domain: flags
                .resources
                .domain
                .as_ref()
                .map(|domain| domain.0.clone()),
            ..SlaveInfo::default()
        };
        let mut seed = [0; 32];
        for half in seed.as_chunks_mut::<16>().0 {
            *half = uuid::Uuid::new_v4().into_bytes();
        }
        let pid = Pid::new(format!("{PROCESS_ID}@{address}"));
        let mut config = Config::new(pid, info, self.work_dir.clone(), seed);
        config.secrets = daemon::hardening::secrets();
        config.capabilities = flags
            .resources
            .agent_features
            .as_ref()
            .map_or_else(default_capabilities, |features| {
                features.capabilities.clone()
            });
        let launcher_dir = launcher_dir::find(flags);
        config.launcher_dir = launcher_dir.to_string_lossy().into_owned();
        config.command_executor = helper(&launcher_dir, "mesos-executor");
        config.default_executor = helper(&launcher_dir, "mesos-default-executor");
        config.sandbox_directory = flags.directories.sandbox_directory.clone();
        config.cgroups_enable_cfs = flags.cgroups.cgroups_enable_cfs;
        config.libprocess_ip = flags
            .address
            .ip
            .clone()
            .or_else(|| std::env::var("LIBPROCESS_IP").ok());
        config.native_library = native_library::find();
        config.ip6 = match &flags.address.ip6_discovery_command {
            Some(command) => discover_ip6(command)?,
            None if self.ip6.is_some() => self.ip6.clone(),
            None => libprocess::Config::from_env()?.ip6.map(|ip| ip.to_string()),
        };
        // As in Apache Mesos, the validation of a task's limits searches the text of the flag.
        config.isolators.clone_from(&self.isolators);
        config.default_container_info = flags
            .containerizer
            .default_container_info
            .as_ref()
            .map(|info| (**info).clone());
        config.oversubscribed_resources = self.oversubscribed.clone();
        config.recover = match self.recover {
            flags::Recover::Reconnect => Recover::Reconnect,
            flags::Recover::Cleanup => Recover::Cleanup,
        };
        config.reconfiguration_policy = match self.policy {
            Reconfiguration::Equal => ReconfigurationPolicy::Equal,
            Reconfiguration::Additive => ReconfigurationPolicy::Additive,
            Reconfiguration::Safe => ReconfigurationPolicy::Safe,
        };
        copy_flags(flags, &mut config);
        Ok(config)
    }
}

/// The flags that the core uses as they are.
fn copy_flags(flags: &AgentFlags, config: &mut Config) {
    config.authentication =
        flags
            .registration
            .credential
            .is_some()
            .then_some(agent_core::config::Authentication {
                timeout_min: flags.registration.authentication_timeout_min,
                timeout_max: flags.registration.authentication_timeout_max,
                backoff_factor: flags.registration.authentication_backoff_factor,
            });
    config.registration_backoff_factor = flags.registration.registration_backoff_factor;

    let executors = &flags.executors;
    config.executor_environment_variables = executors.environment().map(|pairs| {
        pairs
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect()
    });
    config.http_command_executor = executors.http_command_executor;
    config.switch_user = executors.switch_user;
    config.strict = executors.strict;
    let by_cores = std::thread::available_parallelism().map_or(0, |cores| 4 * cores.get());
    config.max_concurrent_launches = executors
        .max_concurrent_launches
        .unwrap_or(by_cores.max(config.max_concurrent_launches));
    config.executor_registration_timeout = executors.executor_registration_timeout;
    config.time_to_settle = agent_core::config::TIME_TO_SETTLE;
    config.executor_reregistration_timeout = executors.executor_reregistration_timeout;
    config.authenticates_executors = flags.security.authenticate_http_executors;
    config.subscription_backoff_max = executors.executor_reregistration_timeout;
    config.executor_reregistration_retry_interval =
        executors.executor_reregistration_retry_interval;
    config.executor_shutdown_grace_period = executors.executor_shutdown_grace_period;
    config.recovery_timeout = executors.recovery_timeout;
    config.max_completed_executors_per_framework = executors.max_completed_executors_per_framework;
    config.gc_delay = flags.garbage.gc_delay;
    config.gc_disk_headroom = flags.garbage.gc_disk_headroom;
    config.disk_watch_interval = flags.garbage.disk_watch_interval;
}
