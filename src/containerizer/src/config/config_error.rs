//! Why a containerizer cannot be created with a configuration.

/// What has to change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigErrorKind {
    /// A flag is invalid or contradicts another, on any machine.
    Flag,
    /// Apache Mesos supports the value, and this build does not.
    Unsupported,
    /// The machine lacks a privilege, a kernel feature, a device or a file.
    Machine,
}

/// One reason. Where Apache Mesos has the same check, the message is the same.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ConfigError {
    /// What has to change.
    pub kind: ConfigErrorKind,
    message: String,
}

impl ConfigError {
    pub(crate) fn new(kind: ConfigErrorKind, message: String) -> ConfigError {
        ConfigError { kind, message }
    }

    /// An error of the Mesos containerizer.
    pub(crate) fn of_mesos(kind: ConfigErrorKind, cause: &str) -> ConfigError {
        ConfigError::new(
            kind,
            format!("Could not create MesosContainerizer: {cause}"),
        )
    }

    /// An error of one isolator.
    pub(crate) fn of_isolator(kind: ConfigErrorKind, name: &str, cause: &str) -> ConfigError {
        ConfigError::of_mesos(
            kind,
            &format!("Failed to create isolator '{name}': {cause}"),
        )
    }
}
