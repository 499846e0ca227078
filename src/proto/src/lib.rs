//! The Mesos protobuf schema in Rust (upstream: include/mesos/**/*.proto, src/**/*.proto).
//!
//! * [`mesos`], [`docker`], [`oci`], [`appc`], [`csi`]: prost structs generated from `include/mesos`.
//! * [`decode`]: bytes to message, refusing what upstream refuses (a missing required field) and accepting
//!   what upstream accepts (strings that are not UTF-8, which are repaired).
//! * [`json`]: Mesos's JSON mapping, printing and parsing (upstream: 3rdparty/stout/include/stout/protobuf.hpp).
//! * [`evolve`]: conversion between v0 and v1 types (upstream: src/internal/{evolve,devolve}.cpp).
//! * [`message_set!`]: the messages that a process understands, or sends, as one type.
//! * [`descriptor`]: the schema as tables, which the above read.
//! * [`recordio`]: the framing of streams of messages. [`number`]: numbers in text, as it and flags read them.
//! * [`offered`]: takes a task's resources out of an offer, for schedulers.
//! * [`debug_string`]: protobuf's text format.
//! * [`Writer`]: messages written field by field.
//! * [`canonical`] and [`Fields`]: messages that are kept and read as their bytes.
//!
//! Not here: transport, validation beyond required fields, compact in-memory types.

mod canonical;
pub mod descriptor;
#[cfg(any(feature = "whole-schema", not(feature = "scheduler-schema")))]
pub mod evolve;
mod fields;
pub mod json;
mod message_set;
mod name_index;
pub mod number;
pub mod offered;
pub mod recordio;
mod required;
mod task_state;
mod text_format;
mod unknown;
mod wire;
mod writer;

pub use canonical::{canonical, canonical_reporting};
pub use fields::Fields;
pub use message_set::Member;
pub use required::{DecodeError, decode, decode_as, decode_reporting, initialization_error};
pub use text_format::debug_string;
pub use unknown::{UnknownField, UnknownFields};
pub use writer::Writer;

/// The number of each field: `mesos.Task.name` is `numbers::mesos::task::NAME`.
#[allow(missing_docs)]
pub mod numbers {
    include!(concat!(env!("OUT_DIR"), "/numbers.rs"));
}

#[allow(clippy::all, rust_2018_idioms, missing_docs)]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/schema.rs"));
}
pub use generated::*;

/// The protobuf full name of a message type, as it stands in a libprocess message name
/// (`mesos.internal.RegisterSlaveMessage`).
pub fn full_name<M: prost::Name>() -> String {
    M::full_name()
}

/// Whether `name` is [`full_name`] of a type that is not nested in another. Makes no text.
pub fn is_name_of<M: prost::Name>(name: &str) -> bool {
    name.strip_prefix(M::PACKAGE).and_then(|rest| rest.strip_prefix('.')) == Some(M::NAME)
}
