//! Protobuf to JSON as upstream prints it: declaration order, set fields and explicit defaults that are not
//! deprecated, enums by name, bytes as base64, 64-bit integers as bare numbers.
//!
//! Works on the wire bytes and the descriptor tables, so that the same bytes can be printed under v0 or v1
//! names.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::{Message, Name};
use smallvec::SmallVec;

use super::number::write_double;
use super::writer::{Json, Object, write_string};
use crate::descriptor::{FieldDescriptor, Kind, Label, MessageDescriptor};
use crate::wire::{MAX_DEPTH, Payload, Reader, zigzag};

/// Prints a message as upstream's `JSON::Protobuf`: fields in declaration order.
pub struct Protobuf<'a, M>(pub &'a M);

/// Prints a message as upstream's `JSON::protobuf` (a `JSON::Object`): fields sorted by name.
pub struct Sorted<'a, M>(pub &'a M);

/// Prints a v0 message under v1 names, as upstream's `asV1Protobuf`: the v0 fields, with `slave` spelled
/// `agent` in field names and enum names (so v0 fields that v1 lacks are printed too).
pub struct V1<'a, M>(pub &'a M);

impl<M: Message + Name> Json for Protobuf<'_, M> {
    fn write(&self, out: &mut String) {
        print_message(out, &M::full_name(), self.0, false);
    }
}

impl<M: Message + Name> Json for Sorted<'_, M> {
    fn write(&self, out: &mut String) {
        print_message(out, &M::full_name(), self.0, true);
    }
}

impl<M: Message + Name> Json for V1<'_, M> {
    fn write(&self, out: &mut String) {
        if let Some(descriptor) = MessageDescriptor::of::<M>() {
            V1Encoded(descriptor, &self.0.encode_to_vec()).write(out);
        }
    }
}

/// Prints an encoded v0 message of this type as [`V1`].
pub struct V1Encoded<'a>(pub MessageDescriptor, pub &'a [u8]);

impl Json for V1Encoded<'_> {
    fn write(&self, out: &mut String) {
        Printer { sorted: false, v1_names: true }.message(out, self.0, self.1, 0);
    }
}

fn print_message<M: Message>(out: &mut String, full_name: &str, message: &M, sorted: bool) {
    match MessageDescriptor::find(full_name) {
        Some(descriptor) => print_wire(out, descriptor, &message.encode_to_vec(), sorted),
        None => out.push_str("{}"),
    }
}

/// The JSON text of a message, in declaration order.
pub fn to_string<M: Message + Name>(message: &M) -> String {
    let mut out = String::new();
    Protobuf(message).write(&mut out);
    out
}

/// Appends the JSON text of an encoded message, its fields in declaration order or sorted by name. Malformed
/// bytes end the object early; bytes that [`crate::decode`] accepted never are.
pub fn print_wire(out: &mut String, descriptor: MessageDescriptor, bytes: &[u8], sorted: bool) {
    out.reserve(2 * bytes.len() + 64);
    Printer { sorted, v1_names: false }.message(out, descriptor, bytes, 0);
}

struct Printer {
    sorted: bool,
    v1_names: bool,
}

type Occurrence<'a> = (usize, Payload<'a>);

impl Printer {
    fn message(&self, out: &mut String, descriptor: MessageDescriptor, bytes: &[u8], depth: u32) {
        let mut object = Object::begin(out);
        if depth <= MAX_DEPTH {
            match only_field(descriptor, bytes) {
                Some((field, payload)) => self.value(object.declared(field, self.v1_names), field, &payload, depth),
                None => self.fields(&mut object, descriptor, bytes, depth),
            }
        }
        object.end();
    }

    #[inline(never)]
    fn fields(&self, object: &mut Object<'_>, descriptor: MessageDescriptor, bytes: &[u8], depth: u32) {
        let mut shown = descriptor.defaults();
        let mut found: SmallVec<Occurrence<'_>, 12> = SmallVec::new();
        let mut reader = Reader::new(bytes);
        while let Ok(Some((number, payload))) = reader.field() {
            if let Some(ordinal) = descriptor.ordinal_of(number).filter(|ordinal| descriptor.field_at(*ordinal).accepts(&payload)) {
                found.push((ordinal, payload));
                shown |= 1 << ordinal;
            }
        }
        // Stable: the occurrences of one field stay in their order.
        found.sort_by_key(|(ordinal, _)| *ordinal);
        let shown = std::iter::from_fn(|| {
            let ordinal = shown.trailing_zeros() as usize;
            shown &= shown.checked_sub(1)?;
            Some(ordinal)
        });
        if self.sorted {
            let mut order: SmallVec<usize, 12> = shown.collect();
            order.sort_unstable_by_key(|ordinal| descriptor.field_at(*ordinal).name());
            for ordinal in order {
                let from = found.partition_point(|(o, _)| *o < ordinal);
                self.field(object, descriptor.field_at(ordinal), of(ordinal, found.get(from..)), depth);
            }
            return;
        }
        let mut from = 0;
        for ordinal in shown {
            let (field, occurrences) = (descriptor.field_at(ordinal), of(ordinal, found.get(from..)));
            from += occurrences.len();
            match occurrences {
                [(_, payload)] if is_single(field, payload) => self.value(object.declared(field, self.v1_names), field, payload, depth),
                _ => self.field(object, field, occurrences, depth),
            }
        }
    }

    fn field(&self, object: &mut Object<'_>, field: FieldDescriptor, occurrences: &[Occurrence<'_>], depth: u32) {
        match field.label() {
            Label::Repeated if occurrences.is_empty() => {}
            Label::Repeated if field.is_map() => self.map(object, field, occurrences, depth),
            Label::Repeated => self.repeated(object, field, occurrences, depth),
            Label::Optional | Label::Required => self.singular(object, field, occurrences, depth),
        }
    }

    fn singular(&self, object: &mut Object<'_>, field: FieldDescriptor, occurrences: &[Occurrence<'_>], depth: u32) {
        let last = occurrences.iter().rev().find(|(_, payload)| printable(field, payload));
        if let Some((_, payload)) = last {
            match (field.message(), occurrences.len()) {
                (Some(message), 2..) => {
                    let merged = merge(occurrences);
                    self.message(object.declared(field, self.v1_names), message, &merged, depth + 1);
                }
                _ => self.value(object.declared(field, self.v1_names), field, payload, depth),
            }
        } else if let (Some(default), false) = (field.default_text(), field.is_deprecated()) {
            print_default(object.declared(field, self.v1_names), field, default);
        }
    }

    fn repeated(&self, object: &mut Object<'_>, field: FieldDescriptor, occurrences: &[Occurrence<'_>], depth: u32) {
        let mut any = false;
        let mut element = |printer: &Self, payload: &Payload<'_>| {
            let out = if any {
                let out = object.out();
                out.push(',');
                out
            } else {
                let out = object.declared(field, printer.v1_names);
                out.push('[');
                out
            };
            any = true;
            printer.value(out, field, payload, depth);
        };
        for (_, payload) in occurrences {
            match payload {
                Payload::Bytes(packed) if is_packable(field.kind()) => {
                    let mut reader = Reader::new(packed);
                    while !reader.is_empty() {
                        let Ok(payload) = packed_element(&mut reader, field.kind()) else { break };
                        if printable(field, &payload) {
                            element(self, &payload);
                        }
                    }
                }
                payload if printable(field, payload) => element(self, payload),
                _ => {}
            }
        }
        if any {
            object.out().push(']');
        }
    }

    fn map(&self, object: &mut Object<'_>, field: FieldDescriptor, occurrences: &[Occurrence<'_>], depth: u32) {
        let Some(entry) = field.message() else { return };
        let (key_field, value_field) = (entry.field_at(0), entry.field_at(1));
        let mut map = Object::begin(object.declared(field, self.v1_names));
        for (_, payload) in occurrences {
            let Payload::Bytes(bytes) = payload else { continue };
            let (mut key, mut value) = (None, None);
            let mut reader = Reader::new(bytes);
            while let Ok(Some((number, payload))) = reader.field() {
                match number {
                    1 if key_field.accepts(&payload) => key = Some(payload),
                    2 if value_field.accepts(&payload) => value = Some(payload),
                    _ => {}
                }
            }
            let mut name = String::new();
            match key {
                Some(Payload::Bytes(text)) if key_field.kind() == Kind::String => name.push_str(&String::from_utf8_lossy(text)),
                Some(payload) => self.value(&mut name, key_field, &payload, depth),
                None if key_field.kind() == Kind::String => {}
                None => name.push('0'),
            }
            let slot = map.slot(&name);
            match value {
                Some(payload) => self.value(slot, value_field, &payload, depth),
                None => match value_field.message() {
                    Some(message) => self.message(slot, message, &[], depth + 1),
                    None => print_zero(slot, value_field),
                },
            }
        }
        map.end();
    }

    fn value(&self, out: &mut String, field: FieldDescriptor, payload: &Payload<'_>, depth: u32) {
        match (field.kind(), payload) {
            (Kind::Message, Payload::Bytes(bytes)) => match field.message() {
                Some(message) => self.message(out, message, bytes, depth + 1),
                None => out.push_str("{}"),
            },
            (Kind::String, Payload::Bytes(text)) => match std::str::from_utf8(text) {
                Ok(text) => write_string(out, text),
                Err(_) => write_string(out, &String::from_utf8_lossy(text)),
            },
            (Kind::Bytes, Payload::Bytes(bytes)) => {
                out.push('"');
                STANDARD.encode_string(bytes, out);
                out.push('"');
            }
            (Kind::Enum, Payload::Varint(number)) => {
                let number = *number as i32;
                let name = field.enumeration().and_then(|e| if self.v1_names { e.v1_name_of(number) } else { e.name_of(number) });
                write_string(out, name.unwrap_or_default());
            }
            (Kind::Bool, Payload::Varint(value)) => (*value != 0).write(out),
            (Kind::Double, Payload::Fixed64(bits)) => write_double(out, f64::from_bits(*bits)),
            (Kind::Float, Payload::Fixed32(bits)) => write_double(out, f64::from(f32::from_bits(*bits))),
            (Kind::Int32, Payload::Varint(value)) => (*value as i32).write(out),
            (Kind::Int64, Payload::Varint(value)) => (*value as i64).write(out),
            (Kind::Uint32, Payload::Varint(value)) => (*value as u32).write(out),
            (Kind::Uint64, Payload::Varint(value)) => value.write(out),
            (Kind::Sint32 | Kind::Sint64, Payload::Varint(value)) => zigzag(*value).write(out),
            (Kind::Fixed32, Payload::Fixed32(value)) => value.write(out),
            (Kind::Fixed64, Payload::Fixed64(value)) => value.write(out),
            (Kind::Sfixed32, Payload::Fixed32(value)) => (*value as i32).write(out),
            (Kind::Sfixed64, Payload::Fixed64(value)) => (*value as i64).write(out),
            _ => print_zero(out, field),
        }
    }
}

/// The field of a message that shows exactly one, as IDs and scalars do.
#[inline(always)]
fn only_field(descriptor: MessageDescriptor, bytes: &[u8]) -> Option<(FieldDescriptor, Payload<'_>)> {
    let mut reader = Reader::new(bytes);
    let (number, payload) = reader.field().ok()?.filter(|_| reader.is_empty() && descriptor.defaults() == 0)?;
    let field = descriptor.field_at(descriptor.ordinal_of(number)?);
    is_single(field, &payload).then_some((field, payload))
}

/// Whether a field that occurs once is printed as this one value.
#[inline(always)]
fn is_single(field: FieldDescriptor, payload: &Payload<'_>) -> bool {
    field.label() != Label::Repeated && printable(field, payload)
}

/// Those at the front that are of the field at this place.
fn of<'a, 'b>(ordinal: usize, found: Option<&'b [Occurrence<'a>]>) -> &'b [Occurrence<'a>] {
    let found = found.unwrap_or(&[]);
    let count = found.iter().take_while(|(o, _)| *o == ordinal).count();
    found.get(..count).unwrap_or(&[])
}

/// Whether the payload has the wire type of its field, and an enum's number has a name (others count as unset).
#[inline]
fn printable(field: FieldDescriptor, payload: &Payload<'_>) -> bool {
    match (field.kind(), payload) {
        (Kind::Enum, Payload::Varint(number)) => field.enumeration().is_some_and(|e| e.has(*number as i32)),
        (Kind::Message | Kind::String | Kind::Bytes, Payload::Bytes(_)) => true,
        (Kind::Double | Kind::Fixed64 | Kind::Sfixed64, Payload::Fixed64(_)) => true,
        (Kind::Float | Kind::Fixed32 | Kind::Sfixed32, Payload::Fixed32(_)) => true,
        (Kind::Bool | Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Sint32 | Kind::Sint64, Payload::Varint(_)) => true,
        _ => false,
    }
}

fn is_packable(kind: Kind) -> bool {
    !matches!(kind, Kind::Message | Kind::String | Kind::Bytes)
}

fn packed_element<'a>(reader: &mut Reader<'a>, kind: Kind) -> Result<Payload<'a>, crate::wire::Malformed> {
    match kind {
        Kind::Double | Kind::Fixed64 | Kind::Sfixed64 => reader.fixed64().map(Payload::Fixed64),
        Kind::Float | Kind::Fixed32 | Kind::Sfixed32 => reader.fixed32().map(Payload::Fixed32),
        _ => reader.varint().map(Payload::Varint),
    }
}

/// A singular message that occurs several times is the concatenation of its occurrences.
fn merge(occurrences: &[Occurrence<'_>]) -> Vec<u8> {
    let mut merged = Vec::new();
    for (_, payload) in occurrences {
        if let Payload::Bytes(bytes) = payload {
            merged.extend_from_slice(bytes);
        }
    }
    merged
}

fn print_default(out: &mut String, field: FieldDescriptor, default: &str) {
    match field.kind() {
        Kind::String | Kind::Bytes | Kind::Enum => write_string(out, default),
        Kind::Double | Kind::Float => write_double(out, default.parse().unwrap_or(0.0)),
        _ => out.push_str(default),
    }
}

fn print_zero(out: &mut String, field: FieldDescriptor) {
    match field.kind() {
        Kind::String | Kind::Bytes => out.push_str("\"\""),
        Kind::Double | Kind::Float => out.push_str("0.0"),
        Kind::Bool => out.push_str("false"),
        Kind::Message => out.push_str("{}"),
        Kind::Enum => {
            let first = field.enumeration().and_then(|e| e.values().next()).map_or("", |(name, _)| name);
            write_string(out, first);
        }
        _ => out.push('0'),
    }
}
