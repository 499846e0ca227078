//! The prefixes that Apache Mesos gives the errors of a containerizer.

use containerizer::{ConfigError, ConfigErrorKind};
pub use daemon::plan::{ErrorKind, Errors, PlanError};

/// Says which part refused.
pub(super) trait Origin {
    /// The same, as an error of either containerizer.
    fn of_containerizer(self) -> PlanError;

    /// The same, as an error of the Mesos containerizer.
    fn of_mesos(self) -> PlanError;

    /// The same, as an error of one isolator.
    fn of_isolator(self, name: &str) -> PlanError;
}

impl Origin for PlanError {
    fn of_containerizer(self) -> PlanError {
        PlanError::new(
            self.kind(),
            format!("Failed to create a containerizer: {self}"),
        )
    }

    fn of_mesos(self) -> PlanError {
        PlanError::new(
            self.kind(),
            format!("Could not create MesosContainerizer: {self}"),
        )
        .of_containerizer()
    }

    fn of_isolator(self, name: &str) -> PlanError {
        PlanError::new(
            self.kind(),
            format!("Failed to create isolator '{name}': {self}"),
        )
        .of_mesos()
    }
}

pub(super) fn of_config(error: ConfigError) -> PlanError {
    match error.kind {
        ConfigErrorKind::Flag => PlanError::flag(error.to_string()).of_containerizer(),
        ConfigErrorKind::Machine => {
            PlanError::new(ErrorKind::Machine, error.to_string()).of_containerizer()
        }
        ConfigErrorKind::Unsupported => PlanError::new(ErrorKind::Unsupported, error.to_string()),
    }
}
