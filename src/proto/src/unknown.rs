//! What decoding drops because the schema lacks it.

use std::fmt;

use crate::descriptor::MessageDescriptor;

/// A field number that a message type lacks or uses with another wire type, or a number that an enum lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownField {
    pub(crate) message: MessageDescriptor,
    pub(crate) number: u32,
    pub(crate) enum_value: Option<i32>,
}

impl fmt::Display for UnknownField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (message, number) = (self.message.full_name(), self.number);
        let field = self.message.fields().find(|field| field.number() == number);
        match self.enum_value.zip(field) {
            Some((value, field)) => write!(f, "value {value} of {message}.{}", field.name()),
            None => write!(f, "field {number} of {message}"),
        }
    }
}

/// A set that keeps its first [`Self::CAPACITY`] members. An empty one allocates nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnknownFields(Vec<UnknownField>);

impl UnknownFields {
    /// Peers choose the numbers, so memory and log lines need a bound.
    pub const CAPACITY: usize = 64;

    /// Returns whether the field was added.
    #[cold]
    pub fn insert(&mut self, field: UnknownField) -> bool {
        let is_added = self.0.len() < Self::CAPACITY && !self.0.contains(&field);
        self.0.extend(is_added.then_some(field));
        is_added
    }

    /// The members, in order of insertion.
    pub fn as_slice(&self) -> &[UnknownField] {
        &self.0
    }
}
