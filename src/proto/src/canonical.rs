//! The check that nearly every message passes: it is complete, and encoded as protobuf's own encoders do it.
//!
//! Such bytes can be kept and handed on as they are. Where this says no, `required` decides, and names what is wrong.

use bytes::Bytes;
use prost::{Message, Name};

use crate::descriptor::MessageDescriptor;
use crate::{DecodeError, UnknownFields};

/// Deeper messages are left to the general check.
const DEPTH: u32 = 32;

/// What a field number of one message type must be like.
pub(crate) struct Rule {
    pub(crate) shape: Shape,
    pub(crate) wire_type: u8,
    pub(crate) required: bool,
    pub(crate) repeated: bool,
}

#[derive(Clone, Copy)]
pub(crate) enum Shape {
    /// The type has no field of this number.
    Unknown,
    Integer,
    /// An enum or a bool, with a bit for each of its values below 64.
    Enum(u64),
    /// Of so many bytes.
    Fixed(u8),
    Bytes,
    Text,
    Message(MessageDescriptor),
}

/// The message without unknown fields, with fields in the order of their numbers, strings in UTF-8 and bools as 0 or 1.
/// Refuses what [`crate::decode`] refuses.
pub fn canonical<M: Message + Name + Default>(bytes: Bytes) -> Result<Bytes, DecodeError> {
    canonical_reporting::<M>(bytes, &mut UnknownFields::default())
}

/// [`canonical`], which also sets `unknown` if it drops anything.
pub fn canonical_reporting<M: Message + Name + Default>(
    bytes: Bytes,
    unknown: &mut UnknownFields,
) -> Result<Bytes, DecodeError> {
    if MessageDescriptor::of::<M>().is_some_and(|descriptor| is_canonical(descriptor, &bytes)) {
        return Ok(bytes);
    }
    let message: M = crate::decode_reporting(bytes, unknown)?;
    Ok(message.encode_to_vec().into())
}

pub(crate) fn is_canonical(descriptor: MessageDescriptor, bytes: &[u8]) -> bool {
    fields(descriptor, bytes, |inner, bytes| check(inner, bytes, DEPTH)).is_some()
}

/// Two levels to a call: most messages within others are too short to be worth one.
#[inline(never)]
fn check(descriptor: MessageDescriptor, bytes: &[u8], depth: u32) -> Option<()> {
    let depth = depth.checked_sub(2)?;
    fields(descriptor, bytes, |inner, bytes| {
        fields(inner, bytes, |inner, bytes| check(inner, bytes, depth))
    })
}

#[inline(always)]
fn fields(
    descriptor: MessageDescriptor,
    mut bytes: &[u8],
    nested: impl Fn(MessageDescriptor, &[u8]) -> Option<()>,
) -> Option<()> {
    let (rules, mut missing) = descriptor.rules();
    let mut least = 0;
    while !bytes.is_empty() {
        let key = usize::try_from(varint(&mut bytes)?).ok()?;
        let (number, wire_type) = (key >> 3, key as u8 & 7);
        let rule = rules
            .get(number)
            .filter(|rule| number >= least && rule.wire_type == wire_type)?;
        least = number + usize::from(!rule.repeated);
        missing -= u8::from(rule.required);
        match rule.shape {
            Shape::Unknown => return None,
            Shape::Integer => _ = varint(&mut bytes)?,
            Shape::Enum(known) => {
                _ = varint(&mut bytes).filter(|value| *value < 64 && known >> value & 1 == 1)?
            }
            Shape::Fixed(length) => bytes = bytes.get(usize::from(length)..)?,
            Shape::Bytes => _ = delimited(&mut bytes)?,
            Shape::Text => {
                _ = delimited(&mut bytes)
                    .filter(|text| is_ascii(text) || str::from_utf8(text).is_ok())?
            }
            Shape::Message(inner) => nested(inner, delimited(&mut bytes)?)?,
        }
    }
    (missing == 0).then_some(())
}

/// That of the standard library takes short texts byte by byte.
#[inline(always)]
fn is_ascii(text: &[u8]) -> bool {
    let plain = |bytes: &[u8; 8]| u64::from_ne_bytes(*bytes) & 0x8080_8080_8080_8080 == 0;
    match text.last_chunk() {
        Some(last) => plain(last) && text.as_chunks().0.iter().all(plain),
        None => text.iter().all(u8::is_ascii),
    }
}

#[inline(always)]
fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let (value, rest) = match *bytes {
        [short @ ..0x80, rest @ ..] => (u64::from(*short), rest),
        mut rest => (prost::encoding::decode_varint(&mut rest).ok()?, rest),
    };
    *bytes = rest;
    Some(value)
}

#[inline(always)]
fn delimited<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(varint(bytes)?).ok()?;
    bytes.split_off(..length)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mesos::{Task, TaskStatus, value};

    fn task() -> Vec<u8> {
        let status = TaskStatus {
            reason: Some(3),
            timestamp: Some(1.0),
            message: Some("grün und länger".into()),
            ..Default::default()
        };
        let limits = [("cpus".into(), value::Scalar { value: 1.0 })].into();
        Task {
            name: "a name of ASCII".into(),
            statuses: vec![status; 2],
            resources: vec![Default::default()],
            limits,
            ..Default::default()
        }
        .encode_to_vec()
    }

    #[test]
    fn whichever_byte_is_changed_what_passes_is_complete_and_would_be_encoded_alike() {
        let descriptor = MessageDescriptor::of::<Task>().unwrap();
        assert!(is_canonical(descriptor, &task()));
        for (at, byte) in (0..task().len()).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte)))
        {
            let mut bytes = task();
            bytes[at] = byte;
            if is_canonical(descriptor, &bytes) {
                assert_eq!(crate::initialization_error(descriptor, &bytes).unwrap(), "");
                let again = Task::decode(&*bytes).unwrap().encode_to_vec();
                let json = |bytes| {
                    crate::json::array(|array| {
                        array.element(&crate::json::V1Encoded(descriptor, bytes))
                    })
                };
                assert_eq!(json(&bytes), json(&again), "{byte} at {at}");
            }
        }
    }

    #[test]
    fn unknown_fields_repetitions_and_disorder_are_straightened_out() {
        for more in [
            &b"\xf8\x07\x01"[..],
            b"\x0a\x0fa name of ASCII",
            b"\x12\x02\x0a\x00",
        ] {
            assert_eq!(
                canonical::<Task>([&task(), more].concat().into()).unwrap(),
                task()
            );
        }
        assert_eq!(
            canonical::<Task>(task().split_off(17).into()),
            Err(DecodeError::MissingRequired("name".into()))
        );
    }
}
