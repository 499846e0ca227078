//! Finds required fields that an answer lacks; prost does not check them.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use proto::descriptor::MessageDescriptor;

struct Field {
    number: u32,
    name: &'static str,
    required: bool,
    content: Content,
}

enum Content {
    Scalar,
    /// With the numbers that the enum defines.
    Enum(&'static [i32]),
    /// With the full name of the type.
    Message(&'static str),
}

/// The messages of the contract. Those of Mesos are described by the crate `proto`.
static MESSAGES: &[(&str, &[Field])] = include!(concat!(env!("OUT_DIR"), "/fields.rs"));

/// The path of a required field that is missing. `bytes` must already have been decoded as `message`, which limits their depth.
pub(crate) fn missing(message: &str, mut bytes: &[u8]) -> Option<String> {
    let Some((_, fields)) = MESSAGES.iter().find(|(name, _)| *name == message) else {
        let paths = proto::initialization_error(MessageDescriptor::find(message)?, bytes);
        let paths = paths.unwrap_or_else(|error| error.to_string());
        return paths
            .split(", ")
            .next()
            .filter(|path| !path.is_empty())
            .map(str::to_owned);
    };
    let mut absent: Vec<&Field> = fields.iter().filter(|field| field.required).collect();
    while !bytes.is_empty() {
        let (number, wire_type) = decode_key(&mut bytes).ok()?;
        let mut value = bytes;
        skip_field(wire_type, number, &mut bytes, DecodeContext::default()).ok()?;
        value = &value[..value.len() - bytes.len()];
        let Some(field) = fields.iter().find(|field| field.number == number) else {
            continue;
        };
        match (&field.content, wire_type) {
            (Content::Message(inner), WireType::LengthDelimited) => {
                decode_varint(&mut value).ok()?;
                if let Some(path) = missing(inner, value) {
                    return Some(format!("{}.{path}", field.name));
                }
            }
            (Content::Enum(known), WireType::Varint)
                if !known.contains(&(decode_varint(&mut value).ok()? as i32)) =>
            {
                continue;
            }
            _ => {}
        }
        absent.retain(|field| field.number != number);
    }
    absent.first().map(|field| field.name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUEST: &str = "mesos.plugin.v1.InitializeRequest";

    #[test]
    fn a_missing_field_is_found_in_the_contract_and_in_the_messages_of_mesos() {
        assert_eq!(missing(REQUEST, b"\x0a\x01m\x18\x01"), None);
        assert_eq!(
            missing(REQUEST, b"\x0a\x01m").as_deref(),
            Some("contract_version")
        );
        assert_eq!(
            missing(REQUEST, b"\x0a\x01m\x12\x03\x0a\x01k\x18\x01").as_deref(),
            Some("parameters.value")
        );
    }

    #[test]
    fn unknown_fields_are_skipped() {
        assert_eq!(missing(REQUEST, b"\x7a\x02\xff\xff\x0a\x01m\x18\x01"), None);
    }
}
