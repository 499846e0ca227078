//! How executors are run, waited for and recovered.

use proto::json::Value;
use stout::Duration;
use stout::flags::{FlagsError, JsonObject};

/// The longest that agents may wait for executors after a restart; masters count on it.
pub const MAX_EXECUTOR_REREGISTRATION_TIMEOUT: Duration = Duration::from_secs(15);

stout::flags! {
    /// How executors are run, waited for and recovered.
    pub struct ExecutorFlags {
        /// The environment of executors, a JSON object with strings in it, instead
        /// of the one of this agent. For instance
        ///   {"PATH": "/bin:/usr/bin"}
        executor_environment_variables: Option<JsonObject>, Implemented, check only_strings;
        /// How many executors are started at a time; the others wait in
        /// TASK_STAGING. Those that need URIs or an image are counted apart. Four
        /// for each core when not given, and at least 16.
        max_concurrent_launches: Option<usize>, Implemented, check max_concurrent_launches;
        /// Maximum number of containers that fetch URIs from the same servers at a
        /// time; others are queued. 128 when not given.
        max_concurrent_fetches: Option<usize>, Implemented, check max_concurrent_fetches;
        /// Maximum number of image pulls from one registry at a time, and of `docker
        /// pull` commands for one image; others are queued. 8 when not given.
        max_concurrent_pulls: Option<usize>, Implemented, check max_concurrent_pulls;
        /// Maximum number of layers that one image pull downloads at a time. 4 when
        /// not given.
        max_concurrent_layer_downloads: Option<usize>, Implemented, check max_concurrent_layer_downloads;
        /// Maximum number of image layers that are unpacked at a time, and of root
        /// file systems that are copied; others are queued. 8 when not given.
        max_concurrent_unpacks: Option<usize>, Implemented, check max_concurrent_unpacks;
        /// How long a new executor has to register before its container is destroyed.
        /// Time in the queues of the `--max_concurrent_*` flags does not count.
        executor_registration_timeout: Duration = Duration::from_mins(1), Implemented;
        /// How long executors have to come back after a restart of the agent, at
        /// most 15secs. The agent registers with the master after that.
        executor_reregistration_timeout: Duration = Duration::from_secs(2), Implemented,
            check short_reregistration_timeout;
        /// How often executors of the driver are asked again to come back after a
        /// restart of the agent. Without it they are asked once, which is enough
        /// for executors with libraries since 1.1.2.
        executor_reregistration_retry_interval: Option<Duration>, Implemented;
        /// How long an executor has to end after it was asked to, unless its
        /// ExecutorInfo says otherwise.
        executor_shutdown_grace_period: Duration = Duration::from_secs(5), Implemented;
        /// Whether the command executor speaks HTTP to the agent.
        http_command_executor: bool = false, Implemented;
        /// Whether executors may reach the agent through a unix domain socket.
        http_executor_domain_sockets: bool = false, Implemented;
        /// Where that socket is, or `systemd:<name>` for one that systemd passes.
        /// Less than 108 characters; `agent.sock` in `--runtime_dir` when not
        /// given.
        domain_socket_location: Option<String>, Implemented, check fits_a_socket_address;
        /// How often the agent shows life on the streams of the calls
        /// LAUNCH_NESTED_CONTAINER_SESSION and ATTACH_CONTAINER_OUTPUT.
        http_heartbeat_interval: Duration = Duration::from_secs(30), Implemented;
        /// Whether tasks run as their own user rather than as the user of the
        /// agent.
        switch_user: bool = true, Implemented;
        /// What to do with executors of an earlier agent: `reconnect`, or
        /// `cleanup`, which kills them and exits.
        recover: String = "reconnect", Implemented;
        /// How long executors wait for an agent that is gone before they end. For
        /// frameworks that do not handle partitions, close to the
        /// `--agent_reregister_timeout` of the master; for others longer than they
        /// wait for a task.
        recovery_timeout: Duration = Duration::from_mins(15), Implemented;
        /// What may have changed about an agent that recovers: nothing (`equal`),
        /// or resources, attributes and the domain may have grown (`additive`).
        /// The master may still refuse other changes, as of the port.
        reconfiguration_policy: String = "equal", Implemented;
        /// Whether a checkpoint that cannot be opened is fatal, and the loss of all
        /// reservations while no task runs. Other damage is logged and costs only
        /// what stood in the file.
        strict: bool = true, Implemented;
        /// How many completed executors of a framework are remembered.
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
