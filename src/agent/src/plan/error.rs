//! Why an agent cannot start with its flags.

use containerizer::{ConfigError, ConfigErrorKind};
use stout::flags::FlagsError;

/// What has to change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// A flag is invalid or contradicts another, on any machine.
    Flag,
    /// Apache Mesos supports the value, and this build does not.
    Unsupported,
    /// A module cannot be loaded, or refuses its parameters.
    Module,
    /// A file or directory that a flag names is missing or invalid.
    File,
    /// The machine lacks a privilege, a kernel feature, a device or a program.
    Machine,
}

/// One reason. Where Apache Mesos has the same check, the message is the same.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct PlanError {
    kind: ErrorKind,
    message: String,
}

impl PlanError {
    /// What has to change.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    pub(super) fn new(kind: ErrorKind, message: impl Into<String>) -> PlanError {
        PlanError {
            kind,
            message: message.into(),
        }
    }

    pub(super) fn flag(message: impl Into<String>) -> PlanError {
        PlanError::new(ErrorKind::Flag, message)
    }

    pub(super) fn module(message: impl Into<String>) -> PlanError {
        PlanError::new(ErrorKind::Module, message)
    }

    pub(super) fn file(message: impl Into<String>) -> PlanError {
        PlanError::new(ErrorKind::File, message)
    }

    /// The same, as an error of either containerizer.
    pub(super) fn of_containerizer(self) -> PlanError {
        PlanError::new(
            self.kind,
            format!("Failed to create a containerizer: {self}"),
        )
    }

    /// The same, as an error of the Mesos containerizer.
    pub(super) fn of_mesos(self) -> PlanError {
        PlanError::new(
            self.kind,
            format!("Could not create MesosContainerizer: {self}"),
        )
        .of_containerizer()
    }

    /// The same, as an error of one isolator.
    pub(super) fn of_isolator(self, name: &str) -> PlanError {
        PlanError::new(
            self.kind,
            format!("Failed to create isolator '{name}': {self}"),
        )
        .of_mesos()
    }
}

impl From<FlagsError> for PlanError {
    fn from(error: FlagsError) -> PlanError {
        let is_unsupported = matches!(
            error,
            FlagsError::Unsupported { .. } | FlagsError::UnsupportedValue { .. }
        );
        PlanError::new(
            if is_unsupported {
                ErrorKind::Unsupported
            } else {
                ErrorKind::Flag
            },
            error.to_string(),
        )
    }
}

impl From<PlanError> for FlagsError {
    fn from(error: PlanError) -> FlagsError {
        FlagsError::Invalid(error.message)
    }
}

impl From<ConfigError> for PlanError {
    fn from(error: ConfigError) -> PlanError {
        match error.kind {
            ConfigErrorKind::Flag => PlanError::flag(error.to_string()).of_containerizer(),
            ConfigErrorKind::Machine => {
                PlanError::new(ErrorKind::Machine, error.to_string()).of_containerizer()
            }
            ConfigErrorKind::Unsupported => {
                PlanError::new(ErrorKind::Unsupported, error.to_string())
            }
        }
    }
}

/// Collects errors in order, so that planning continues after the first.
#[derive(Debug, Default)]
pub(super) struct Errors(Vec<PlanError>);

impl Errors {
    /// Records the error, or returns the value.
    pub fn keep<T>(&mut self, result: Result<T, impl Into<PlanError>>) -> Option<T> {
        result.map_err(|error| self.push(error)).ok()
    }

    pub fn push(&mut self, error: impl Into<PlanError>) {
        self.0.push(error.into());
    }

    pub fn extend(&mut self, errors: impl IntoIterator<Item = impl Into<PlanError>>) {
        self.0.extend(errors.into_iter().map(Into::into));
    }

    pub fn add(&mut self, kind: ErrorKind, messages: impl IntoIterator<Item = String>) {
        self.extend(
            messages
                .into_iter()
                .map(|message| PlanError::new(kind, message)),
        );
    }

    pub fn take(&mut self) -> Vec<PlanError> {
        std::mem::take(&mut self.0)
    }
}
