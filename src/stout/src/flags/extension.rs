//! Values that work here, and that Apache Mesos 1.11.0 rejects or reads differently.

/// What a parser reports about such a value. `mesos-preflight` prints it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Extension {
    /// The consequence and the remedy, to follow the words "Apache Mesos". It quotes no secret.
    pub text: String,
    /// False if Apache Mesos starts, and only some tasks would notice.
    pub prevents_rollback: bool,
}

impl Extension {
    /// One that does not prevent a rollback.
    pub fn warning(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            prevents_rollback: false,
        }
    }

    /// For a file that is in UTF-16 or has a byte-order mark.
    pub fn encoding(path: &str) -> Self {
        format!("cannot read '{path}'; save it as UTF-8 without a byte-order mark").into()
    }
}

impl<T: Into<String>> From<T> for Extension {
    fn from(text: T) -> Self {
        Self {
            text: text.into(),
            prevents_rollback: true,
        }
    }
}
