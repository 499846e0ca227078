//! Decoding as upstream's C++ does it: a message that lacks a required field is refused, a `string` that is
//! not UTF-8 is accepted (and repaired with U+FFFD, since Rust strings must be UTF-8). In a proto2 message, an enum
//! number that the schema does not name is an unknown field: the field keeps its earlier value, or stays unset.
//! So is a field with another wire type than the schema's.
//!
//! Differences that remain: required fields of a singular message that occurs several times on the wire are
//! checked per occurrence, not after merging; unknown fields are not kept.

use bytes::Bytes;
use prost::{Message, Name};

use crate::descriptor::{FieldDescriptor, Kind, Label, MessageDescriptor};
use crate::unknown::{UnknownField, UnknownFields};
use crate::wire::{self, MAX_DEPTH, Malformed, Payload, Reader};

/// Why bytes are not the message they should be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes are not protobuf, or nested deeper than 100 levels.
    #[error("malformed protobuf for '{0}'")]
    Malformed(String),
    /// Paths of the missing required fields, separated by `, `, as protobuf's `InitializationErrorString`.
    #[error("missing required fields: {0}")]
    MissingRequired(String),
    /// The schema does not have this type.
    #[error("unknown message type '{0}'")]
    UnknownType(String),
}

/// Decodes a message, refusing one that lacks required fields.
pub fn decode<M: Message + Name + Default>(bytes: impl Into<Bytes>) -> Result<M, DecodeError> {
    decode_as::<M>(&M::full_name(), bytes.into())
}

/// [`decode`], which also sets `unknown` if it drops anything.
pub fn decode_reporting<M: Message + Name + Default>(bytes: Bytes, unknown: &mut UnknownFields) -> Result<M, DecodeError> {
    check_and_decode(&M::full_name(), bytes, unknown)
}

/// Decodes bytes that are checked as the type `full_name`, into the Rust type `M`. The two differ only when
/// converting between v0 and v1.
pub fn decode_as<M: Message + Default>(full_name: &str, bytes: Bytes) -> Result<M, DecodeError> {
    check_and_decode(full_name, bytes, &mut UnknownFields::default())
}

fn check_and_decode<M: Message + Default>(full_name: &str, bytes: Bytes, unknown: &mut UnknownFields) -> Result<M, DecodeError> {
    let descriptor = MessageDescriptor::find(full_name).ok_or_else(|| DecodeError::UnknownType(full_name.to_owned()))?;
    let malformed = || DecodeError::Malformed(full_name.to_owned());
    let mut check = Check::default();
    if !crate::canonical::is_canonical(descriptor, &bytes) {
        check.message(descriptor, &bytes, 0).map_err(|_| malformed())?;
        *unknown = check.unknown;
    }
    if check.incomplete {
        return Err(DecodeError::MissingRequired(initialization_error(descriptor, &bytes)?));
    }
    let bytes = if check.invalid_utf8 || check.unknown_enum || check.other_wire_type {
        let mut repaired = Vec::with_capacity(bytes.len() + 16);
        repair(descriptor, &bytes, &mut repaired, 0).map_err(|_| malformed())?;
        Bytes::from(repaired)
    } else {
        bytes
    };
    // From a slice: fields of type `bytes` are copied, and do not keep the whole message in memory.
    M::decode(&*bytes).map_err(|_| malformed())
}

/// The paths of the required fields that `bytes` lack, as protobuf's `InitializationErrorString` lists them;
/// empty when the message is complete.
pub fn initialization_error(descriptor: MessageDescriptor, bytes: &[u8]) -> Result<String, DecodeError> {
    let mut check = Check { names: true, ..Check::default() };
    check
        .message(descriptor, bytes, 0)
        .map_err(|_| DecodeError::Malformed(descriptor.full_name().to_owned()))?;
    Ok(check.missing.join(", "))
}

#[derive(Default)]
struct Check {
    /// Whether a required field is missing.
    incomplete: bool,
    /// Whether `missing` and `path` are kept, which costs more than all the rest. Submessages are then gone through in the
    /// order of their numbers, as protobuf lists them, not in that of the wire.
    names: bool,
    missing: Vec<String>,
    path: String,
    invalid_utf8: bool,
    unknown_enum: bool,
    other_wire_type: bool,
    unknown: UnknownFields,
}

/// A hostile message must not make us list millions of missing fields.
const MOST_MISSING: usize = 64;

impl Check {
    fn message(&mut self, descriptor: MessageDescriptor, bytes: &[u8], depth: u32) -> Result<(), Malformed> {
        if depth > MAX_DEPTH {
            return Err(Malformed);
        }
        let mut seen = 0u64;
        let mut reader = Reader::new(bytes);
        let mut nested = false;
        while let Some((number, payload)) = reader.field()? {
            let unknown = |enum_value| UnknownField { message: descriptor, number, enum_value };
            let Some(ordinal) = descriptor.ordinal_of(number) else {
                self.unknown.insert(unknown(None));
                continue;
            };
            let field = descriptor.field_at(ordinal);
            if !field.accepts(&payload) {
                self.other_wire_type = true;
                self.unknown.insert(unknown(None));
                continue;
            }
            match (field.kind(), payload) {
                (Kind::Message, Payload::Bytes(inner)) => {
                    nested = true;
                    if let (Some(child), false) = (field.message(), self.names) {
                        self.message(child, inner, depth + 1)?;
                    }
                }
                (Kind::String, Payload::Bytes(text)) => self.invalid_utf8 |= !text.is_ascii() && std::str::from_utf8(text).is_err(),
                (Kind::Enum, Payload::Varint(value)) if !known(descriptor, field, value) => {
                    self.unknown_enum = true;
                    self.unknown.insert(unknown(Some(value as i32)));
                    continue;
                }
                (Kind::Enum, Payload::Bytes(packed)) => {
                    let report = |value| _ = self.unknown.insert(unknown(Some(value)));
                    self.unknown_enum |= known_packed(descriptor, field, packed, report)? != packed;
                }
                _ => {}
            }
            seen |= 1 << ordinal;
        }
        let missing = descriptor.required() & !seen;
        if missing != 0 {
            self.lacks(descriptor, missing);
        }
        if !nested {
            // Protobuf reads an entry of a map without a value as one with an empty value.
            let value = descriptor.is_map_entry().then(|| descriptor.field_at(1));
            return match value.and_then(|field| field.message()) {
                Some(value) => self.within("value", None, |check| check.message(value, &[], depth + 1)),
                None => Ok(()),
            };
        }
        if self.names { self.children(descriptor, bytes, depth) } else { Ok(()) }
    }

    #[cold]
    fn lacks(&mut self, descriptor: MessageDescriptor, missing: u64) {
        self.incomplete = true;
        for (ordinal, field) in descriptor.fields().enumerate() {
            if missing & (1 << ordinal) != 0 && self.names && self.missing.len() < MOST_MISSING {
                self.missing.push(format!("{}{}", self.path, field.name()));
            }
        }
    }

    /// What is missing in the messages within, in order.
    #[cold]
    fn children(&mut self, descriptor: MessageDescriptor, bytes: &[u8], depth: u32) -> Result<(), Malformed> {
        let mut reader = Reader::new(bytes);
        let mut counts: Vec<(u32, usize)> = Vec::new();
        let mut later = Vec::new();
        while let Some((number, payload)) = reader.field()? {
            let Some(ordinal) = descriptor.ordinal_of(number) else { continue };
            let field = descriptor.field_at(ordinal);
            let (Some(child), Payload::Bytes(inner)) = (field.message(), payload) else { continue };
            let index = (field.label() == Label::Repeated).then(|| match counts.iter_mut().find(|(n, _)| *n == number) {
                Some((_, count)) => {
                    *count += 1;
                    *count
                }
                None => {
                    counts.push((number, 0));
                    0
                }
            });
            later.push((number, field, index, child, inner));
        }
        later.sort_by_key(|(number, ..)| *number);
        let mut later = later.into_iter();
        later.try_for_each(|(_, field, index, child, inner)| self.within(field.name(), index, |check| check.message(child, inner, depth + 1)))
    }

    /// Names what is missing by the field that it is missing in.
    fn within<T>(&mut self, field: &str, index: Option<usize>, check: impl FnOnce(&mut Self) -> T) -> T {
        let length = self.path.len();
        self.path.push_str(field);
        if let Some(index) = index {
            self.path.push_str(&format!("[{index}]"));
        }
        self.path.push('.');
        let result = check(self);
        self.path.truncate(length);
        result
    }
}

/// Whether an enum field's number is one that the schema names; others count as not present, as in C++ proto2.
fn known(message: MessageDescriptor, field: FieldDescriptor, value: u64) -> bool {
    message.has_open_enums() || field.enumeration().is_none_or(|e| e.has(value as i32))
}

/// A packed list of enum numbers without the unknown ones.
fn known_packed(message: MessageDescriptor, field: FieldDescriptor, packed: &[u8], mut dropped: impl FnMut(i32)) -> Result<Vec<u8>, Malformed> {
    let (mut reader, mut kept) = (Reader::new(packed), Vec::new());
    while !reader.is_empty() {
        let value = reader.varint()?;
        if known(message, field, value) {
            wire::put_varint(&mut kept, value);
        } else {
            dropped(value as i32);
        }
    }
    Ok(kept)
}

/// Copies a message, replacing invalid UTF-8 in strings and dropping unknown enum numbers and fields with another wire type.
fn repair(descriptor: MessageDescriptor, bytes: &[u8], out: &mut Vec<u8>, depth: u32) -> Result<(), Malformed> {
    if depth > MAX_DEPTH {
        return Err(Malformed);
    }
    let mut reader = Reader::new(bytes);
    while let Some((number, payload)) = reader.field()? {
        let field = descriptor.ordinal_of(number).map(|o| descriptor.field_at(o));
        match payload {
            _ if field.is_some_and(|field| !field.accepts(&payload)) => {}
            Payload::Varint(value) if field.is_some_and(|field| !known(descriptor, field, value)) => {}
            Payload::Varint(value) => {
                wire::put_key(out, number, 0);
                wire::put_varint(out, value);
            }
            Payload::Fixed64(value) => {
                wire::put_key(out, number, 1);
                out.extend_from_slice(&value.to_le_bytes());
            }
            Payload::Fixed32(value) => {
                wire::put_key(out, number, 5);
                out.extend_from_slice(&value.to_le_bytes());
            }
            Payload::Bytes(inner) => match field.map(|f| (f.kind(), f.message(), f)) {
                Some((Kind::Enum, _, field)) => wire::put_bytes(out, number, &known_packed(descriptor, field, inner, |_| {})?),
                Some((Kind::String, ..)) => wire::put_bytes(out, number, String::from_utf8_lossy(inner).as_bytes()),
                Some((_, Some(child), _)) => {
                    let mut copy = Vec::with_capacity(inner.len() + 8);
                    repair(child, inner, &mut copy, depth + 1)?;
                    wire::put_bytes(out, number, &copy);
                }
                _ => wire::put_bytes(out, number, inner),
            },
            Payload::Group => {}
        }
    }
    Ok(())
}
