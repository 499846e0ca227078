//! How executors are run, waited for and recovered.

use agent_core::config::MAX_EXECUTOR_REREGISTRATION_TIMEOUT;
use proto::json::Value;
use stout::Duration;
use stout::flags::{FlagsError, JsonObject};

stout::flags! {
    /// How executors are run, waited for and recovered.
    pub struct ExecutorFlags {
        /// Environment variables for executors, as a JSON object of strings. Executors do
        /// not inherit the agent's environment. Example:
        ///   {"PATH": "/bin:/usr/bin"}
        executor_environment_variables: Option<JsonObject>, Implemented, check only_strings;
        /// Maximum number of executors that start at a time; others are queued in
        /// TASK_STAGING. Launches with URIs or an image are counted separately. The
        /// default is 4 per core, and at least 16.
        max_concurrent_launches: Option<usize>, Implemented, check max_concurrent_launches, since Own;
        /// Maximum number of containers that fetch URIs from the same servers at a time;
        /// others are queued. The default is 128.
        max_concurrent_fetches: Option<usize>, Implemented, check max_concurrent_fetches, since Own;
        /// Maximum number of image pulls from one registry at a time, and of `docker
        /// pull` commands for one image; others are queued. The default is 8.
        max_concurrent_pulls: Option<usize>, Implemented, check max_concurrent_pulls, since Own;
        /// Maximum number of layers that one image pull downloads at a time. The default
        /// is 4.
        max_concurrent_layer_downloads: Option<usize>, Implemented, check max_concurrent_layer_downloads, since Own;
        /// Maximum number of image layers that are unpacked at a time, and of root file
        /// systems that are copied; others are queued. The default is 8.
        max_concurrent_unpacks: Option<usize>, Implemented, check max_concurrent_unpacks, since Own;
        /// Time that a new executor has to register before its container is destroyed.
        /// Time in the queues of the `--max_concurrent_*` flags does not count.
        executor_registration_timeout: Duration = Duration::from_mins(1), Implemented;
        /// Time that executors have to reregister after an agent restart; at most 15secs.
        /// If the flag is not set, the agent waits for 15secs, and the default only sets
        /// how often executors retry.
        /// The agent reregisters with the master then, or as soon as all are back.
        executor_reregistration_timeout: Duration = Duration::from_secs(2), Implemented,
            check short_reregistration_timeout;
        /// Interval at which a restarted agent repeats its request that v0 executors
        /// reconnect. By default it asks once, which is enough for executor libraries
        /// 1.1.2 and later.
        executor_reregistration_retry_interval: Option<Duration>, Implemented;
        /// Time that an executor has to shut down before it is killed. Its ExecutorInfo
        /// can override this.
        executor_shutdown_grace_period: Duration = Duration::from_secs(5), Implemented;
        /// Make the command executor use the v1 HTTP API instead of the v0 driver.
        http_command_executor: bool = false, Implemented;
        /// Let HTTP executors connect to the agent through a Unix domain socket.
        http_executor_domain_sockets: bool = false, Implemented, since Apache(10);
        /// Path of the socket for `--http_executor_domain_sockets`, shorter than 108
        /// characters, or `systemd:<name>` for socket activation. The default is
        /// `agent.sock` in `--runtime_dir`.
        domain_socket_location: Option<String>, Implemented, check fits_a_socket_address, since Apache(10);
        /// Interval between heartbeats on the streams of LAUNCH_NESTED_CONTAINER_SESSION
        /// and ATTACH_CONTAINER_OUTPUT.
        http_heartbeat_interval: Duration = Duration::from_secs(30), Implemented;
        /// Run tasks as the user that they specify. If false, they run as the agent's
        /// user.
        switch_user: bool = true, Implemented;
        /// What to do at startup with executors from the previous run: `reconnect`, or
        /// `cleanup`, which kills them and exits.
        recover: String = "reconnect", Implemented;
        /// Time that executors wait for a stopped agent to return before they exit. For
        /// frameworks that are not partition-aware, keep it close to the master's
        /// `--agent_reregister_timeout`. For others, make it longer than they wait for an
        /// unreachable task.
        recovery_timeout: Duration = Duration::from_mins(15), Implemented;
        /// Configuration changes allowed when the agent restarts: `equal` allows none,
        /// and `additive` allows adding resources, attributes and a fault domain. `safe`
        /// also allows changing or removing resources and attributes, provided that the
        /// agent's tasks, reservations and volumes still fit. After a reboot, an agent with
        /// persistent volumes accepts what `safe` allows, so that it keeps its ID.
        reconfiguration_policy: String = "equal", Implemented, extension super::extensions::reconfiguration_policy, since Apache(5);
        /// Refuse to start if a checkpoint cannot be opened, or if the reservations are
        /// lost and no task is running. Other damage is logged, and only the contents of
        /// the damaged file are lost.
        strict: bool = true, Implemented;
        /// Maximum number of completed executors per framework to keep in memory.
        max_completed_executors_per_framework: usize = 150usize, Implemented;
    }
}

fn only_strings(variables: &Option<JsonObject>) -> Result<(), String> {
    match variables {
        Some(variables) if !variables.0.values().all(|value| matches!(value, Value::String(_))) => {
            Err("`executor_environment_variables` must only contain string values".to_owned())
        }
        _ => Ok(()),
    }
}

impl ExecutorFlags {
    /// The limits of the containerizer's queues.
    pub fn queue_limits(&self) -> containerizer::QueueLimits {
        let defaults = containerizer::QueueLimits::default();
        containerizer::QueueLimits {
            fetches: self.max_concurrent_fetches.unwrap_or(defaults.fetches),
            pulls: self.max_concurrent_pulls.unwrap_or(defaults.pulls),
            layer_downloads: self.max_concurrent_layer_downloads.unwrap_or(defaults.layer_downloads),
            unpacks: self.max_concurrent_unpacks.unwrap_or(defaults.unpacks),
        }
    }
}

/// Defines a check for each flag, under the flag's name.
macro_rules! at_least_one {
    ($($flag:ident),*) => {$(
        fn $flag(most: &Option<usize>) -> Result<(), String> {
            if *most == Some(0) { Err(format!("Expected `--{}` to be at least 1", stringify!($flag))) } else { Ok(()) }
        }
    )*};
}

at_least_one!(max_concurrent_launches, max_concurrent_fetches, max_concurrent_pulls, max_concurrent_layer_downloads, max_concurrent_unpacks);

fn short_reregistration_timeout(timeout: &Duration) -> Result<(), String> {
    if *timeout > MAX_EXECUTOR_REREGISTRATION_TIMEOUT {
        return Err(format!(
            "Expected `--executor_reregistration_timeout` to be not more than {MAX_EXECUTOR_REREGISTRATION_TIMEOUT}"
        ));
    }
    Ok(())
}

fn fits_a_socket_address(location: &Option<String>) -> Result<(), String> {
    match location {
        Some(location) if location.len() >= 108 => {
            Err("Domain socket location cannot be longer than 108 characters.".to_owned())
        }
        _ => Ok(()),
    }
}

/// What to do with executors of an earlier agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recover {
    /// Take them back.
    Reconnect,
    /// Kill them and exit.
    Cleanup,
}

/// What may have changed about an agent that recovers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reconfiguration {
    /// Nothing.
    Equal,
    /// Resources, attributes and the domain may have grown.
    Additive,
    /// Resources and attributes in any way that tasks, reservations and volumes still fit.
    Safe,
}

impl ExecutorFlags {
    /// The value of `--recover`.
    pub fn recover(&self) -> Result<Recover, FlagsError> {
        match self.recover.as_str() {
            "reconnect" => Ok(Recover::Reconnect),
            "cleanup" => Ok(Recover::Cleanup),
            other => Err(FlagsError::Invalid(format!(
                "Unknown option for 'recover' flag {other}. Please run the agent with '--help' to see the valid options"
            ))),
        }
    }

    /// The value of `--reconfiguration_policy`.
    pub fn reconfiguration(&self) -> Result<Reconfiguration, FlagsError> {
        match self.reconfiguration_policy.as_str() {
            "equal" => Ok(Reconfiguration::Equal),
            "additive" => Ok(Reconfiguration::Additive),
            "safe" => Ok(Reconfiguration::Safe),
            other => Err(FlagsError::Invalid(format!(
                "Unknown option for 'reconfiguration_policy' flag {other}. \
                 Please run the agent with '--help' to see the valid options."
            ))),
        }
    }

    /// The variables of `--executor_environment_variables`.
    pub fn environment(&self) -> Option<Vec<(&str, &str)>> {
        let variables = self.executor_environment_variables.as_ref()?;
        let pairs = variables.0.iter().filter_map(|(name, value)| match value {
            Value::String(text) => Some((name.as_str(), text.as_str())),
            _ => None,
        });
        Some(pairs.collect())
    }
}
