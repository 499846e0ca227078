//! Protobuf's text format, as `DebugString` prints it in C++.

use std::fmt::Write as _;

use crate::descriptor::{FieldDescriptor, Kind, MessageDescriptor};
use crate::number::format_g;
use crate::wire::{Payload, Reader};

/// The fields that are set, by number, with nested messages in braces. Packed fields are left out.
pub fn debug_string<M: prost::Message + prost::Name>(message: &M) -> String {
    let mut text = String::new();
    if let Some(descriptor) = MessageDescriptor::of::<M>() {
        write(descriptor, &message.encode_to_vec(), 0, &mut text);
    }
    text
}

fn write(descriptor: MessageDescriptor, bytes: &[u8], depth: usize, text: &mut String) {
    let (mut reader, mut fields) = (Reader::new(bytes), Vec::new());
    while let Ok(Some((number, payload))) = reader.field() {
        let field = descriptor.fields().find(|field| field.number() == number);
        fields.extend(field.map(|field| (field, payload)));
    }
    fields.sort_by_key(|(field, _)| field.number());
    let indent = "  ".repeat(depth);
    for (field, payload) in fields {
        let value = match (field.message(), payload) {
            (Some(message), Payload::Bytes(bytes)) => {
                *text += &format!("{indent}{} {{\n", field.name());
                write(message, bytes, depth + 1, text);
                *text += &format!("{indent}}}\n");
                continue;
            }
            (None, Payload::Bytes(bytes)) if matches!(field.kind(), Kind::String | Kind::Bytes) => {
                quoted(bytes)
            }
            (None, Payload::Varint(bits) | Payload::Fixed64(bits)) => number(field, bits),
            (None, Payload::Fixed32(bits)) => number(field, bits.into()),
            _ => continue,
        };
        *text += &format!("{indent}{}: {value}\n", field.name());
    }
}

fn number(field: FieldDescriptor, bits: u64) -> String {
    match field.kind() {
        Kind::Double => double(f64::from_bits(bits)),
        Kind::Float => format_g(f32::from_bits(bits as u32).into(), 6),
        Kind::Bool => (bits != 0).to_string(),
        Kind::Enum => {
            let name = field
                .enumeration()
                .and_then(|kind| kind.name_of(bits as i32));
            name.map_or_else(|| (bits as i32).to_string(), str::to_owned)
        }
        Kind::Int64 | Kind::Sfixed64 => (bits as i64).to_string(),
        Kind::Int32 | Kind::Sfixed32 => (bits as i32).to_string(),
        Kind::Sint32 | Kind::Sint64 => ((bits >> 1) as i64 ^ -((bits & 1) as i64)).to_string(),
        Kind::Uint32 | Kind::Uint64 | Kind::Fixed32 | Kind::Fixed64 => bits.to_string(),
        Kind::Message | Kind::String | Kind::Bytes => String::new(),
    }
}

/// With 15 digits, or with 17 if that many are needed.
fn double(value: f64) -> String {
    let short = format_g(value, 15);
    if short.parse() == Ok(value) {
        short
    } else {
        format_g(value, 17)
    }
}

fn quoted(bytes: &[u8]) -> String {
    let mut text = String::from('"');
    for byte in bytes {
        // Writing to a string cannot fail.
        let _ = match byte {
            b'\n' | b'\r' | b'\t' | b' '..=b'~' => write!(text, "{}", byte.escape_ascii()),
            _ => write!(text, "\\{byte:03o}"),
        };
    }
    text + "\""
}

#[cfg(test)]
mod tests {
    use crate::mesos::*;

    use super::debug_string;

    #[test]
    fn set_fields_stand_in_the_order_of_their_numbers() {
        let resource = Resource {
            name: "cpus".into(),
            r#type: value::Type::Scalar as i32,
            scalar: Some(value::Scalar { value: 0.1 }),
            ..Resource::default()
        };
        let info = ExecutorInfo {
            r#type: Some(executor_info::Type::Custom as i32),
            executor_id: ExecutorId {
                value: "e\"1\"".into(),
            },
            command: Some(CommandInfo {
                shell: Some(false),
                value: Some("a\né".into()),
                ..CommandInfo::default()
            }),
            data: Some(bytes::Bytes::from_static(b"\x01\xff")),
            resources: vec![resource],
            ..ExecutorInfo::default()
        };
        let expected = "executor_id {\n  value: \"e\\\"1\\\"\"\n}\ndata: \"\\001\\377\"\nresources {\n  name: \"cpus\"\n  \
                        type: SCALAR\n  scalar {\n    value: 0.1\n  }\n}\ncommand {\n  value: \"a\\n\\303\\251\"\n  shell: false\n}\n\
                        type: CUSTOM\n";
        assert_eq!(debug_string(&info), expected);
    }
}
