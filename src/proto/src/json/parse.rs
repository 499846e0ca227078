//! JSON to protobuf as upstream's `protobuf::parse`: unknown names are ignored, `null` is unset, numbers and
//! booleans may come as strings, an unknown enum name is unset unless the field is required.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use prost::{Message, Name};

use super::value::{self, Number, Value};
use crate::descriptor::{FieldDescriptor, Kind, Label, MessageDescriptor};
use crate::required::DecodeError;
use crate::wire;

/// Why a JSON text is not the message it should be: upstream's text, as clients see it after a prefix.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// The text is not JSON.
    #[error("{0}")]
    Json(String),
    /// The JSON does not fit the message.
    #[error("{0}")]
    Convert(String),
}

/// What is wrong, for callers that decide on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ParseErrorKind {
    /// The text is not JSON. The message quotes the input.
    Syntax,
    /// Required fields are missing. The message has only their names.
    MissingFields,
    /// A value has the wrong JSON type. The message has only the field's name.
    WrongType,
    /// A value is invalid for its field. The message may quote it.
    InvalidValue,
}

// The released variants hold only text, so these prefixes carry the kind.
const MISSING_FIELDS: &str = "Missing required fields";
const WRONG_TYPE: &str = "Not expecting a JSON";
const NOT_AN_OBJECT: &str = "Expecting a JSON object";

impl ParseError {
    /// What is wrong.
    pub fn kind(&self) -> ParseErrorKind {
        match self {
            Self::Json(_) => ParseErrorKind::Syntax,
            Self::Convert(text) if text.starts_with(MISSING_FIELDS) => ParseErrorKind::MissingFields,
            Self::Convert(text) if text.starts_with(WRONG_TYPE) || text == NOT_AN_OBJECT => ParseErrorKind::WrongType,
            Self::Convert(_) => ParseErrorKind::InvalidValue,
        }
    }

    /// The error for bytes from [`text_to_wire`] that do not decode.
    pub fn of_decoding(error: DecodeError) -> Self {
        match error {
            DecodeError::MissingRequired(paths) => Self::Convert(format!("{MISSING_FIELDS}: {paths}")),
            other => Self::Convert(other.to_string()),
        }
    }
}

/// Parses a JSON object into a message.
pub fn from_str<M: Message + Name + Default>(text: &[u8]) -> Result<M, ParseError> {
    decode(|descriptor| text_to_wire(descriptor, text))
}

/// Converts a parsed JSON object into a message; the error is [`ParseError::Convert`].
pub fn from_value<M: Message + Name + Default>(value: &Value) -> Result<M, ParseError> {
    decode(|descriptor| message_to_wire(descriptor, value).map_err(ParseError::Convert))
}

fn decode<M: Message + Name + Default>(wire: impl FnOnce(MessageDescriptor) -> Result<Vec<u8>, ParseError>) -> Result<M, ParseError> {
    let name = M::full_name();
    let descriptor = MessageDescriptor::find(&name).ok_or_else(|| ParseError::Convert(format!("unknown message type '{name}'")))?;
    crate::required::decode_as(&name, Bytes::from(wire(descriptor)?)).map_err(ParseError::of_decoding)
}

/// As [`message_to_wire`], from JSON text. The fields are in no particular order.
pub fn text_to_wire(descriptor: MessageDescriptor, text: &[u8]) -> Result<Vec<u8>, ParseError> {
    match super::direct::to_wire(descriptor, text) {
        Some(bytes) => Ok(bytes),
        None => message_to_wire(descriptor, &value::parse(text).map_err(ParseError::Json)?).map_err(ParseError::Convert),
    }
}

/// The wire bytes of a JSON object read as the message type `descriptor`. Required fields are not checked.
pub fn message_to_wire(descriptor: MessageDescriptor, value: &Value) -> Result<Vec<u8>, String> {
    match value {
        Value::Object(fields) => {
            let mut out = Vec::new();
            message(&mut out, descriptor, fields)?;
            Ok(out)
        }
        _ => Err(NOT_AN_OBJECT.to_owned()),
    }
}

fn message(out: &mut Vec<u8>, descriptor: MessageDescriptor, fields: &BTreeMap<String, Value>) -> Result<(), String> {
    for (name, value) in fields {
        if let Some(field) = descriptor.field_by_name(name) {
            put(out, field, value)?;
        }
    }
    Ok(())
}

fn unexpected(what: &str, field: FieldDescriptor) -> String {
    format!("{WRONG_TYPE} {what} for field '{}'", field.name())
}

pub(super) fn put(out: &mut Vec<u8>, field: FieldDescriptor, value: &Value) -> Result<(), String> {
    match value {
        Value::Null => Ok(()),
        Value::Object(fields) => put_object(out, field, fields),
        Value::Array(values) if field.label() == Label::Repeated && !field.is_map() => values.iter().try_for_each(|v| put(out, field, v)),
        Value::Array(_) => Err(unexpected("array", field)),
        Value::String(text) => put_string(out, field, text),
        Value::Number(number) => put_number(out, field, *number),
        Value::Boolean(value) => put_boolean(out, field, *value),
    }
}

fn put_object(out: &mut Vec<u8>, field: FieldDescriptor, fields: &BTreeMap<String, Value>) -> Result<(), String> {
    let Some(inner) = field.message() else { return Err(unexpected("object", field)) };
    if inner.is_map_entry() {
        for (name, value) in fields {
            let mut entry = Vec::new();
            put_string(&mut entry, inner.field_at(0), name)?;
            put(&mut entry, inner.field_at(1), value)?;
            wire::put_bytes(out, field.number(), &entry);
        }
        return Ok(());
    }
    let mut bytes = Vec::new();
    message(&mut bytes, inner, fields)?;
    wire::put_bytes(out, field.number(), &bytes);
    Ok(())
}

/// Base64 as upstream decodes it: padding may be missing, a stray last character and blanks do not count.
fn base64(text: &str) -> Result<Vec<u8>, base64::DecodeError> {
    let data = text.split('=').next().unwrap_or_default();
    let mut data: Vec<u8> = data.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
    let whole = BASE64.decode(&data);
    match whole {
        Err(base64::DecodeError::InvalidLength(_)) => {
            data.pop();
            BASE64.decode(&data)
        }
        whole => whole,
    }
}

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true).with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

pub(super) fn put_string(out: &mut Vec<u8>, field: FieldDescriptor, text: &str) -> Result<(), String> {
    match field.kind() {
        Kind::String => {
            wire::put_bytes(out, field.number(), text.as_bytes());
            Ok(())
        }
        Kind::Bytes => {
            let bytes = base64(text).map_err(|error| {
                let reason = match error {
                    base64::DecodeError::InvalidByte(_, byte) => format!("Invalid character '{}'", char::from(byte)),
                    other => other.to_string(),
                };
                format!("Failed to base64 decode bytes field '{}': {reason}", field.name())
            })?;
            wire::put_bytes(out, field.number(), &bytes);
            Ok(())
        }
        Kind::Enum => match field.enumeration().and_then(|e| e.number_of(text)) {
            Some(number) => {
                wire::put_key(out, field.number(), 0);
                wire::put_varint(out, i64::from(number) as u64);
                Ok(())
            }
            None if field.label() == Label::Required => Err(format!("Failed to find enum for '{text}'")),
            None => Ok(()),
        },
        Kind::Message => Err(unexpected("string", field)),
        Kind::Double | Kind::Float if text == "Infinity" => put_number(out, field, Number::Floating(f64::INFINITY)),
        Kind::Double | Kind::Float if text == "-Infinity" => put_number(out, field, Number::Floating(f64::NEG_INFINITY)),
        Kind::Bool => match as_json(text, |v| matches!(v, Value::Boolean(_))) {
            Ok(value) => put(out, field, &value),
            Err(error) => Err(format!("Failed to parse '{text}' as a JSON boolean for field '{}': {error}", field.name())),
        },
        _ => match as_json(text, |v| matches!(v, Value::Number(_))) {
            Ok(value) => put(out, field, &value),
            Err(error) => Err(format!("Failed to parse '{text}' as a JSON number for field '{}': {error}", field.name())),
        },
    }
}

fn as_json(text: &str, expected: impl Fn(&Value) -> bool) -> Result<Value, String> {
    let value = value::parse(text.as_bytes())?;
    if expected(&value) { Ok(value) } else { Err("Unexpected JSON type parsed".to_owned()) }
}

fn put_number(out: &mut Vec<u8>, field: FieldDescriptor, number: Number) -> Result<(), String> {
    let key = |out: &mut Vec<u8>, wire_type| wire::put_key(out, field.number(), wire_type);
    match field.kind() {
        Kind::Double => {
            key(out, 1);
            out.extend_from_slice(&number.as_f64().to_le_bytes());
        }
        Kind::Float => {
            key(out, 5);
            out.extend_from_slice(&(number.as_f64() as f32).to_le_bytes());
        }
        Kind::Int64 => {
            key(out, 0);
            wire::put_varint(out, number.as_i64() as u64);
        }
        Kind::Uint64 => {
            key(out, 0);
            wire::put_varint(out, number.as_u64());
        }
        Kind::Int32 => {
            key(out, 0);
            wire::put_varint(out, i64::from(number.as_i64() as i32) as u64);
        }
        Kind::Uint32 => {
            key(out, 0);
            wire::put_varint(out, u64::from(number.as_u64() as u32));
        }
        Kind::Sint32 | Kind::Sint64 => {
            let value = number.as_i64();
            key(out, 0);
            wire::put_varint(out, (value << 1 ^ value >> 63) as u64);
        }
        Kind::Fixed32 | Kind::Sfixed32 => {
            key(out, 5);
            out.extend_from_slice(&(number.as_i64() as u32).to_le_bytes());
        }
        Kind::Fixed64 | Kind::Sfixed64 => {
            key(out, 1);
            out.extend_from_slice(&number.as_u64().to_le_bytes());
        }
        Kind::Bool | Kind::String | Kind::Bytes | Kind::Enum | Kind::Message => return Err(unexpected("number", field)),
    }
    Ok(())
}

fn put_boolean(out: &mut Vec<u8>, field: FieldDescriptor, value: bool) -> Result<(), String> {
    if field.kind() != Kind::Bool {
        return Err(unexpected("boolean", field));
    }
    wire::put_key(out, field.number(), 0);
    wire::put_varint(out, u64::from(value));
    Ok(())
}
