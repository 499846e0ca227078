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
        max_concurrent_launches: Option<usize>, Implemented, check at_least_one;
        /// How long a new executor has to register, from its turn to start, before
        /// its container is destroyed.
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

fn at_least_one(most: &Option<usize>) -> Result<(), String> {
    if *most == Some(0) { Err("Expected `--max_concurrent_launches` to be at least 1".to_owned()) } else { Ok(()) }
}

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
