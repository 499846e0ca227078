//! Why a daemon cannot start with its flags.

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
    /// The machine lacks a privilege, a kernel feature, a device or a program, or has an invalid environment.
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
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> PlanError {
        PlanError {
            kind,
            message: message.into(),
        }
    }

    pub fn flag(message: impl Into<String>) -> PlanError {
        PlanError::new(ErrorKind::Flag, message)
    }

    pub fn module(message: impl Into<String>) -> PlanError {
        PlanError::new(ErrorKind::Module, message)
    }

    pub fn file(message: impl Into<String>) -> PlanError {
        PlanError::new(ErrorKind::File, message)
    }

    /// What has to change.
    pub fn kind(&self) -> ErrorKind {
        self.kind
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

/// Collects errors in order, so that planning continues after the first.
#[derive(Debug, Default)]
pub struct Errors(Vec<PlanError>);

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

/// Each message once.
pub(crate) fn messages(errors: &[impl ToString]) -> Vec<String> {
    let mut messages = Vec::new();
    for message in errors.iter().map(ToString::to_string) {
        if !messages.contains(&message) {
            messages.push(message);
        }
    }
    messages
}

/// All errors in one text. The first is what Apache Mesos would have said, so it is alone on its line.
pub fn together(errors: &[PlanError]) -> String {
    messages(errors).join("\nAlso: ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_error_is_reported_once() {
        assert_eq!(
            together(&["a", "b", "a"].map(PlanError::flag)),
            "a\nAlso: b"
        );
    }
}
