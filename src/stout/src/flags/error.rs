//! What can be wrong with flags, in upstream's words.

/// Why flags were refused; printed as it is, then exit status 1.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FlagsError {
    /// No flag has that name or alias.
    #[error("Failed to load unknown flag '{name}'")]
    Unknown {
        /// As given.
        name: String,
    },
    /// As [`FlagsError::Unknown`], for the form with `no-`.
    #[error("Failed to load unknown flag '{name}' via 'no-{name}'")]
    UnknownNegated {
        /// Without `no-`.
        name: String,
    },
    /// Given twice, perhaps under another name.
    #[error("Flag '{name}' is already loaded via name '{loaded}'")]
    Duplicate {
        /// The second one.
        name: String,
        /// The first one.
        loaded: String,
    },
    /// `--no-name` for a flag that is not boolean.
    #[error("Failed to load non-boolean flag '{name}' via 'no-{name}'")]
    NegatedValue {
        /// Without `no-`.
        name: String,
    },
    /// `--name` without a value for a flag that is not boolean.
    #[error("Failed to load non-boolean flag '{name}': Missing value")]
    MissingValue {
        /// As given.
        name: String,
    },
    /// `--no-name=value`.
    #[error("Failed to load boolean flag '{name}' via 'no-{name}' with value '{value}'")]
    NegatedWithValue {
        /// Without `no-`.
        name: String,
        /// As given.
        value: String,
    },
    /// The value is not of the flag's type.
    #[error("Failed to load flag '{name}': Failed to load value '{value}': {error}")]
    Value {
        /// As given.
        name: String,
        /// As given, not the content of the file it names.
        value: String,
        /// What the type says.
        error: String,
    },
    /// A flag without default was not given.
    #[error("Flag '{name}' is required, but it was not provided")]
    Required {
        /// Its name.
        name: String,
    },
    /// A value of the right type that is not allowed, or a combination that is not; upstream's words.
    #[error("{0}")]
    Invalid(String),
    /// This build does not do what the flag asks for.
    #[error("Flag '{name}' is not supported by this build: only its default can be used")]
    Unsupported {
        /// As given.
        name: String,
    },
    /// This build does not do what this value asks for.
    #[error("Flag '{name}' does not support '{value}' in this build: {remedy}")]
    UnsupportedValue {
        /// The flag.
        name: String,
        /// Its value.
        value: String,
        /// What can be done.
        remedy: String,
    },
}

impl FlagsError {
    /// The flag that this is about, where it is one alone.
    pub fn flag(&self) -> Option<&str> {
        match self {
            Self::Unknown { name }
            | Self::UnknownNegated { name }
            | Self::Duplicate { name, .. }
            | Self::NegatedValue { name }
            | Self::MissingValue { name }
            | Self::NegatedWithValue { name, .. }
            | Self::Value { name, .. }
            | Self::Required { name }
            | Self::Unsupported { name }
            | Self::UnsupportedValue { name, .. } => Some(name),
            Self::Invalid(_) => None,
        }
    }
}
