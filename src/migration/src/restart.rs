//! Which tasks a restart of their agent would end. `mesos-preflight` and `mesos migrate plan` share this rule.
//!
//! Each caller fills in the [`Facts`] that it can see. The default of a fact is the harmless case.

use std::time::Duration;

/// An upgrade's restart can take this long on a busy machine.
const RESTART_TIME: Duration = Duration::from_secs(60);

/// What is known about one task, its executor and the agent that is to recover it.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    /// Its framework has no `checkpoint`.
    pub lacks_checkpoint: bool,
    /// It is in TASK_STAGING.
    pub is_staging: bool,
    /// How long its executor waits for an agent.
    pub recovery_timeout: Option<Duration>,
    /// The new agent has `--recover=cleanup`.
    pub cleans_up: bool,
    /// The new agent's `--work_dir` has no checkpoints of the task's agent.
    pub is_outside_work_dir: bool,
    /// The task's containerizer, if the new agent lacks it.
    pub missing_containerizer: Option<&'static str>,
    /// Its executor uses the HTTP API and has no token, and the new agent requires one.
    pub lacks_token: bool,
    /// Its executor uses the HTTP API, and the new agent's key has not signed its token.
    pub has_token_of_other_key: bool,
    /// Its executor is in a PID namespace that ends with the agent.
    pub is_in_agents_container: bool,
    /// The systemd unit that kills its executor together with the agent.
    pub killing_unit: Option<String>,
}

/// Why a task would end.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    NoCheckpoint,
    Cleanup,
    OtherWorkDir,
    MissingContainerizer(&'static str),
    NoToken,
    OtherKey,
    AgentsContainer,
    Unit(String),
    ShortRecoveryTimeout(Duration),
    Staging,
}

/// The most serious reason why a restart would end the task, if there is one.
pub fn cause(facts: &Facts) -> Option<Cause> {
    let short_timeout = facts
        .recovery_timeout
        .filter(|timeout| *timeout < RESTART_TIME);
    let causes = [
        // No change of the agent saves such a task, so the other causes do not matter.
        facts.lacks_checkpoint.then_some(Cause::NoCheckpoint),
        facts.cleans_up.then_some(Cause::Cleanup),
        facts.is_outside_work_dir.then_some(Cause::OtherWorkDir),
        facts.missing_containerizer.map(Cause::MissingContainerizer),
        facts.lacks_token.then_some(Cause::NoToken),
        facts.has_token_of_other_key.then_some(Cause::OtherKey),
        facts
            .is_in_agents_container
            .then_some(Cause::AgentsContainer),
        facts.killing_unit.clone().map(Cause::Unit),
        short_timeout.map(Cause::ShortRecoveryTimeout),
        facts.is_staging.then_some(Cause::Staging),
    ];
    causes.into_iter().flatten().next()
}

/// A value of `--recovery_timeout`.
pub fn parse_timeout(text: &str) -> Option<Duration> {
    Some(stout::Duration::parse(text).ok()?.to_std())
}

impl Cause {
    /// The name in JSON output.
    pub fn id(&self) -> &'static str {
        match self {
            Self::NoCheckpoint => "no_checkpoint",
            Self::Cleanup => "recover_cleanup",
            Self::OtherWorkDir => "other_work_dir",
            Self::MissingContainerizer(_) => "missing_containerizer",
            Self::NoToken => "executor_authentication",
            Self::OtherKey => "executor_key",
            Self::AgentsContainer => "agent_in_container",
            Self::Unit(_) => "systemd_kill_mode",
            Self::ShortRecoveryTimeout(_) => "short_recovery_timeout",
            Self::Staging => "staging",
        }
    }

    /// Whether it depends on timing.
    fn is_uncertain(&self) -> bool {
        matches!(self, Self::ShortRecoveryTimeout(_) | Self::Staging)
    }

    /// Whether a task would certainly end although its framework relies on its survival.
    pub fn is_problem(&self) -> bool {
        *self != Self::NoCheckpoint && !self.is_uncertain()
    }

    /// A sentence about `tasks`, such as "2 tasks", without the final period.
    pub fn describe(&self, tasks: &str) -> String {
        let reason = match self {
            Self::NoCheckpoint => "the framework does not set checkpoint".to_owned(),
            Self::Cleanup => "--recover=cleanup shuts down all executors. Remove that flag".to_owned(),
            Self::OtherWorkDir => "--work_dir does not hold the running agent's checkpoints. Keep its --work_dir".to_owned(),
            Self::MissingContainerizer(name) => format!("--containerizers lacks '{name}'. Add it"),
            Self::NoToken => {
                "the executor has no token for --authenticate_http_executors. Drain the agent before you set that flag".to_owned()
            }
            Self::OtherKey => "another --jwt_secret_key has signed the executor's token. \
                Restore that key, or drain the agent first"
                .to_owned(),
            Self::AgentsContainer => "the executor runs in the agent's container, and ends with it. Drain the agent".to_owned(),
            Self::Unit(unit) => format!("systemd kills the executor when {unit} stops. Set KillMode=process in that unit"),
            Self::ShortRecoveryTimeout(timeout) => {
                format!("the executor waits only {timeout:?} for the agent (--recovery_timeout). Restart it faster, or drain it")
            }
            Self::Staging => "a launch that has not reached its executor is dropped. Wait until the task runs".to_owned(),
        };
        let verb = if self.is_uncertain() {
            "may end"
        } else {
            "ends"
        };
        format!("a restart {verb} {tasks}: {reason}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_running_task_with_checkpoint_survives() {
        let recovery_timeout = parse_timeout("15mins");
        assert_eq!(
            cause(&Facts {
                recovery_timeout,
                ..Facts::default()
            }),
            None
        );
    }

    #[test]
    fn a_task_without_checkpoint_is_an_expected_loss_whatever_else_applies() {
        let found = cause(&Facts {
            lacks_checkpoint: true,
            cleans_up: true,
            ..Facts::default()
        });
        assert_eq!(found, Some(Cause::NoCheckpoint));
        assert!(!Cause::NoCheckpoint.is_problem());
    }

    #[test]
    fn a_certain_loss_hides_a_possible_one() {
        let staging = Facts {
            is_staging: true,
            ..Facts::default()
        };
        assert!(cause(&staging).is_some_and(|cause| !cause.is_problem()));
        let killing_unit = Some("agent.service".to_owned());
        assert!(
            cause(&Facts {
                killing_unit,
                ..staging
            })
            .is_some_and(|cause| cause.is_problem())
        );
    }

    #[test]
    fn an_executor_that_does_not_wait_for_its_agent_may_end() {
        let found = cause(&Facts {
            recovery_timeout: parse_timeout("0ns"),
            ..Facts::default()
        });
        assert_eq!(found, Some(Cause::ShortRecoveryTimeout(Duration::ZERO)));
    }
}
