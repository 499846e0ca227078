//! A known field with another wire type is skipped, and a bool that is not zero is true, in every decoder.

use std::fmt::Debug;

use prost::encoding::encode_varint;
use prost::{Message, Name};
use proto::descriptor::{FieldDescriptor, Kind, Label, MessageDescriptor};
use proto::mesos::{self, internal, v1};
use proto::numbers::mesos::task_status;
use proto::{DecodeError, Fields, canonical, decode, initialization_error, json};

const VARINT: u8 = 0;
const FIXED64: u8 = 1;
const BYTES: u8 = 2;
const GROUP: u8 = 3;
const GROUP_END: u8 = 4;
const FIXED32: u8 = 5;

/// Two encodings of one message.
#[derive(Default)]
struct Encodings {
    plain: Vec<u8>,
    /// With fields of other wire types, and large bools.
    unusual: Vec<u8>,
}

fn wire_type(field: FieldDescriptor) -> u8 {
    match field.kind() {
        Kind::Message | Kind::String | Kind::Bytes => BYTES,
        Kind::Double | Kind::Fixed64 | Kind::Sfixed64 => FIXED64,
        Kind::Float | Kind::Fixed32 | Kind::Sfixed32 => FIXED32,
        _ => VARINT,
    }
}

fn varint(value: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_varint(value, &mut bytes);
    bytes
}

fn put(out: &mut Vec<u8>, number: u32, wire_type: u8, payload: &[u8]) {
    out.extend(varint(u64::from(number) << 3 | u64::from(wire_type)));
    if wire_type == BYTES {
        out.extend(varint(payload.len() as u64));
    }
    out.extend(payload);
    if wire_type == GROUP {
        put(out, number, GROUP_END, &[]);
    }
}

/// Makes random messages from a seed.
struct Generator(u64);

impl Generator {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (self.0 >> 33) as usize % limit
    }

    fn payload(&mut self, wire_type: u8) -> Vec<u8> {
        let byte = b'a' + self.below(26) as u8;
        match wire_type {
            VARINT => vec![byte],
            FIXED64 => vec![byte; 8],
            FIXED32 => vec![byte; 4],
            GROUP => vec![0x08, byte],
            _ => vec![byte; self.below(4)],
        }
    }

    fn maybe_other_wire_type(&mut self, out: &mut Vec<u8>, field: FieldDescriptor) {
        let other = [VARINT, FIXED64, BYTES, GROUP, FIXED32][self.below(5)];
        let is_packed = other == BYTES && field.label() == Label::Repeated;
        if other != wire_type(field) && !is_packed && self.below(4) == 0 {
            put(out, field.number(), other, &self.payload(other));
        }
    }

    fn value(&mut self, field: FieldDescriptor, depth: usize) -> Encodings {
        if let Some(message) = field.message() {
            return self.message(message, depth + 1);
        }
        if field.kind() == Kind::Bool {
            let value = [0, 1, 2, 1 << 32, 1 << 63][self.below(5)];
            return Encodings {
                plain: varint(value.min(1)),
                unusual: varint(value),
            };
        }
        let plain = match field.enumeration() {
            Some(known) => {
                let values: Vec<_> = known.values().collect();
                varint(i64::from(values[self.below(values.len())].1) as u64)
            }
            None => self.payload(wire_type(field)),
        };
        Encodings {
            unusual: plain.clone(),
            plain,
        }
    }

    /// A few messages lack a required field.
    fn message(&mut self, descriptor: MessageDescriptor, depth: usize) -> Encodings {
        let mut fields: Vec<_> = descriptor.fields().collect();
        fields.sort_by_key(|field| field.number());
        let mut out = Encodings::default();
        for field in fields {
            let count = match field.label() {
                _ if descriptor.is_map_entry() => usize::from(self.below(20) != 0),
                Label::Required => usize::from(self.below(200) != 0),
                _ if field.message().is_some() && self.below(4) < depth => 0,
                Label::Optional => self.below(2),
                Label::Repeated => self.below(3),
            };
            for _ in 0..count {
                self.maybe_other_wire_type(&mut out.unusual, field);
                let value = self.value(field, depth);
                put(
                    &mut out.plain,
                    field.number(),
                    wire_type(field),
                    &value.plain,
                );
                put(
                    &mut out.unusual,
                    field.number(),
                    wire_type(field),
                    &value.unusual,
                );
            }
            self.maybe_other_wire_type(&mut out.unusual, field);
        }
        out
    }
}

fn assert_decoded_alike<M: Message + Name + Default + PartialEq + Debug>() {
    let descriptor = MessageDescriptor::of::<M>().unwrap();
    let mut complete = 0;
    for seed in 0..200 {
        let Encodings { plain, unusual } = Generator(seed).message(descriptor, 0);
        let expected = decode::<M>(plain.clone());
        assert!(!matches!(expected, Err(DecodeError::Malformed(_))));
        assert_eq!(decode(unusual.clone()), expected, "{} {seed}", M::NAME);
        complete += usize::from(expected.is_ok());
        if unusual != plain {
            let encoded = expected.map(|message| message.encode_to_vec().into());
            assert_eq!(
                canonical::<M>(unusual.into()),
                encoded,
                "{} {seed}",
                M::NAME
            );
        }
    }
    assert!(complete >= 50, "{}: {complete}", M::NAME);
}

#[test]
fn both_encodings_decode_alike_and_have_one_canonical_form() {
    assert_decoded_alike::<mesos::Task>();
    assert_decoded_alike::<mesos::HealthCheck>();
    assert_decoded_alike::<mesos::CapabilityInfo>();
    assert_decoded_alike::<internal::ReregisterSlaveMessage>();
    assert_decoded_alike::<v1::scheduler::Call>();
    assert_decoded_alike::<v1::master::Call>();
    assert_decoded_alike::<proto::csi::v0::CreateVolumeRequest>();
}

#[test]
fn both_encodings_of_every_type_print_alike_and_lack_the_same_fields() {
    let mut generator = Generator(1);
    for descriptor in MessageDescriptor::all() {
        for sorted in [false, true, false, true] {
            let Encodings { plain, unusual } = generator.message(descriptor, 0);
            let read = |bytes: &[u8]| {
                let mut text = String::new();
                json::print_wire(&mut text, descriptor, bytes, sorted);
                (text, initialization_error(descriptor, bytes).unwrap())
            };
            assert_eq!(read(&unusual), read(&plain), "{}", descriptor.full_name());
        }
    }
}

#[test]
fn a_cursor_finds_the_same_fields_in_both_encodings() {
    let mut generator = Generator(2);
    for descriptor in MessageDescriptor::all() {
        let Encodings { plain, unusual } = generator.message(descriptor, 0);
        for field in descriptor.fields() {
            let read = |bytes: &[u8]| {
                let (mut fields, number) = (Fields::new(bytes), field.number());
                match field.kind() {
                    Kind::Message => fields.messages(number).count().to_string(),
                    Kind::String | Kind::Bytes => format!("{:?}", fields.bytes(number)),
                    Kind::Double => format!("{:?}", fields.double(number)),
                    Kind::Enum | Kind::Int32 => format!("{:?}", fields.integer(number)),
                    _ => String::new(),
                }
            };
            assert_eq!(read(&unusual), read(&plain), "{}", descriptor.full_name());
        }
    }
}

#[test]
fn a_bool_of_two_to_the_32_is_true_in_an_otherwise_canonical_message() {
    let mut status = mesos::TaskStatus::default().encode_to_vec();
    put(&mut status, task_status::HEALTHY, VARINT, &varint(1 << 32));
    let status = canonical::<mesos::TaskStatus>(status.into()).unwrap();
    assert_eq!(Fields::new(&status).integer(task_status::HEALTHY), Some(1));
}
