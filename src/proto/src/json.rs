//! Mesos's JSON: text as upstream's rapidjson writer prints it, the protobuf mapping in both directions, and
//! the `JSON::Value` that endpoints parse.
//!
//! Upstream: 3rdparty/stout/include/stout/{json,jsonify,protobuf}.hpp.

mod direct;
mod number;
mod parse;
mod print;
mod value;
mod writer;

pub use direct::to_wire as text_to_wire_without_tree;
pub use number::write_double;
pub use parse::{ParseError, ParseErrorKind, from_str, from_value, message_to_wire, text_to_wire};
pub use print::{Protobuf, Sorted, V1, V1Encoded, print_wire, to_string};
pub use value::{Number, Value, parse as parse_value};
pub use writer::{Array, Json, Object, array, object, write_object, write_string};
