//! The schema as read-only tables: messages, fields in declaration order, enums and their values.
//!
//! The tables hold numbers and offsets only (no pointers), so they need no relocation and stay shared
//! between processes.

use crate::name_index;
use crate::wire::Payload;

/// How often a field may occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Label {
    Optional,
    Required,
    Repeated,
}

/// The declared type of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Double,
    Float,
    Int64,
    Uint64,
    Int32,
    Fixed64,
    Fixed32,
    Bool,
    String,
    Message,
    Bytes,
    Uint32,
    Enum,
    Sfixed32,
    Sfixed64,
    Sint32,
    Sint64,
}

struct RawMessage {
    name: u32,
    name_len: u16,
    first: u32,
    count: u16,
    map_entry: bool,
    required: u64,
    defaults: u64,
    /// Where the field numbers from 0 to `highest` begin in `ORDINALS` and `RULES`.
    numbers: u32,
    highest: u32,
    required_rules: u8,
    proto3: bool,
    oneof: bool,
}

struct RawField {
    name: u32,
    name_len: u16,
    number: u32,
    label: Label,
    kind: Kind,
    target: u16,
    default: u32,
    default_len: u16,
    deprecated: bool,
    /// As long as `name`.
    v1_name: u32,
}

struct RawEnum {
    name: u32,
    name_len: u16,
    first: u32,
    count: u16,
}

struct RawValue {
    name: u32,
    v1_name: u32,
    name_len: u16,
    number: i32,
}

mod tables {
    #![allow(clippy::all)]
    use super::{Kind, Label, MessageDescriptor, RawEnum, RawField, RawMessage, RawValue};
    use crate::canonical::{Rule, Shape};
    include!(concat!(env!("OUT_DIR"), "/tables.rs"));
}
use tables::{BY_NAME, ENUMS, FIELDS, MESSAGES, NAMES, ORDINALS, RULES, VALUES};

#[inline]
fn text(at: u32, len: u16) -> &'static str {
    &NAMES[at as usize..at as usize + len as usize]
}

/// One message type of the schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageDescriptor(u16);

/// One field of a message type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FieldDescriptor(u32);

/// One enum type of the schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EnumDescriptor(u16);

impl MessageDescriptor {
    /// Whether enum fields keep numbers that the schema does not name, as they do in proto3.
    pub(crate) fn has_open_enums(self) -> bool {
        self.raw().proto3
    }

    pub(crate) fn has_oneof(self) -> bool {
        self.raw().oneof
    }

    /// The message type with this full name (`mesos.TaskInfo`).
    pub fn find(full_name: &str) -> Option<Self> {
        let candidates = name_index::slots(full_name).map(|slot| BY_NAME[slot]).take_while(|index| *index != name_index::EMPTY);
        candidates.map(Self).find(|message| message.full_name() == full_name)
    }

    /// The descriptor of a generated type. Types of the schema always have one; `None` only for
    /// foreign types.
    pub fn of<M: prost::Name>() -> Option<Self> {
        Self::find(&M::full_name())
    }

    /// Every message type, sorted by full name.
    pub fn all() -> impl Iterator<Item = Self> {
        (0..MESSAGES.len()).map(|i| Self(i as u16))
    }

    fn raw(self) -> &'static RawMessage {
        &MESSAGES[self.0 as usize]
    }

    pub fn full_name(self) -> &'static str {
        text(self.raw().name, self.raw().name_len)
    }

    /// Whether this is the synthetic entry type of a `map` field.
    pub fn is_map_entry(self) -> bool {
        self.raw().map_entry
    }

    /// The fields in declaration order.
    pub fn fields(self) -> impl ExactSizeIterator<Item = FieldDescriptor> + Clone {
        let first = self.raw().first;
        (first..first + u32::from(self.raw().count)).map(FieldDescriptor)
    }

    /// The field at this place of the declaration order, which must be below the number of fields.
    pub(crate) fn field_at(self, ordinal: usize) -> FieldDescriptor {
        FieldDescriptor(self.raw().first + ordinal as u32)
    }

    /// The place in declaration order of the field with this number.
    #[inline]
    pub(crate) fn ordinal_of(self, number: u32) -> Option<usize> {
        let raw = self.raw();
        let ordinal = (number <= raw.highest).then(|| ORDINALS[(raw.numbers + number) as usize])?;
        (ordinal != u8::MAX).then_some(usize::from(ordinal))
    }

    /// A rule for each field number, and how many of them say that the field is required.
    #[inline(always)]
    pub(crate) fn rules(self) -> (&'static [crate::canonical::Rule], u8) {
        let raw = self.raw();
        (&RULES[raw.numbers as usize..][..raw.highest as usize + 1], raw.required_rules)
    }

    /// A bit for each required field, by its place in declaration order.
    pub(crate) fn required(self) -> u64 {
        self.raw().required
    }

    /// A bit for each field that has an explicit default.
    pub(crate) fn defaults(self) -> u64 {
        self.raw().defaults
    }

    /// The field with this name.
    pub fn field_by_name(self, name: &str) -> Option<FieldDescriptor> {
        self.fields().find(|f| usize::from(f.raw().name_len) == name.len() && f.name() == name)
    }
}

impl FieldDescriptor {
    fn raw(self) -> &'static RawField {
        &FIELDS[self.0 as usize]
    }

    pub fn name(self) -> &'static str {
        text(self.raw().name, self.raw().name_len)
    }

    pub fn number(self) -> u32 {
        self.raw().number
    }

    pub fn label(self) -> Label {
        self.raw().label
    }

    pub fn kind(self) -> Kind {
        self.raw().kind
    }

    pub fn is_deprecated(self) -> bool {
        self.raw().deprecated
    }

    /// Whether the payload has this field's wire type, or is a packed list of it. If not, it is an unknown field.
    #[inline]
    pub(crate) fn accepts(self, payload: &Payload<'_>) -> bool {
        let own = match self.kind() {
            Kind::Message | Kind::String | Kind::Bytes => matches!(payload, Payload::Bytes(_)),
            Kind::Double | Kind::Fixed64 | Kind::Sfixed64 => matches!(payload, Payload::Fixed64(_)),
            Kind::Float | Kind::Fixed32 | Kind::Sfixed32 => matches!(payload, Payload::Fixed32(_)),
            Kind::Bool | Kind::Enum | Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Sint32 | Kind::Sint64 => {
                matches!(payload, Payload::Varint(_))
            }
        };
        own || (self.label() == Label::Repeated && matches!(payload, Payload::Bytes(_)))
    }

    /// Appends `,"name":`, or the same without the comma for the `first` key. A v1 name has `agent` for `slave`.
    #[inline]
    pub(crate) fn write_key(self, out: &mut String, v1_name: bool, first: bool) {
        const WINDOW: usize = 32;
        let (raw, comma) = (self.raw(), usize::from(!first));
        let start = if v1_name { raw.v1_name } else { raw.name } as usize - 1 - comma;
        let length = usize::from(raw.name_len) + 3 + comma;
        match NAMES.get(start..start + WINDOW) {
            // A copy of constant length takes two instructions instead of a call.
            Some(window) if length <= WINDOW => {
                out.push_str(window);
                out.truncate(out.len() - (WINDOW - length));
            }
            _ => out.push_str(&NAMES[start..start + length]),
        }
    }

    /// The explicit default of the schema, as text.
    pub fn default_text(self) -> Option<&'static str> {
        let raw = self.raw();
        (raw.default_len > 0).then(|| text(raw.default, raw.default_len))
    }

    /// The message type of a field of kind [`Kind::Message`].
    pub fn message(self) -> Option<MessageDescriptor> {
        (self.raw().kind == Kind::Message).then(|| MessageDescriptor(self.raw().target))
    }

    /// The enum type of a field of kind [`Kind::Enum`].
    pub fn enumeration(self) -> Option<EnumDescriptor> {
        (self.raw().kind == Kind::Enum).then(|| EnumDescriptor(self.raw().target))
    }

    pub fn is_map(self) -> bool {
        self.message().is_some_and(MessageDescriptor::is_map_entry)
    }
}

impl EnumDescriptor {
    /// The enum type with this full name (`mesos.TaskState`).
    pub fn find(full_name: &str) -> Option<Self> {
        let index = ENUMS.binary_search_by(|e| text(e.name, e.name_len).cmp(full_name)).ok()?;
        Some(Self(index as u16))
    }

    pub fn full_name(self) -> &'static str {
        let raw = &ENUMS[self.0 as usize];
        text(raw.name, raw.name_len)
    }

    /// The name of a number, with `AGENT` for `SLAVE`.
    pub(crate) fn v1_name_of(self, number: i32) -> Option<&'static str> {
        self.raw_values().iter().find(|v| v.number == number).map(|v| text(v.v1_name, v.name_len))
    }

    /// Whether the number has a name.
    pub(crate) fn has(self, number: i32) -> bool {
        self.raw_values().iter().any(|v| v.number == number)
    }

    fn raw_values(self) -> &'static [RawValue] {
        let raw = &ENUMS[self.0 as usize];
        &VALUES[raw.first as usize..raw.first as usize + raw.count as usize]
    }

    /// Names and numbers in declaration order.
    pub fn values(self) -> impl Iterator<Item = (&'static str, i32)> {
        self.raw_values().iter().map(|v| (text(v.name, v.name_len), v.number))
    }

    /// The name of a number; the first declared one where several share it.
    pub fn name_of(self, number: i32) -> Option<&'static str> {
        self.raw_values().iter().find(|v| v.number == number).map(|v| text(v.name, v.name_len))
    }

    /// The number of a name.
    pub fn number_of(self, name: &str) -> Option<i32> {
        self.values().find(|(n, _)| *n == name).map(|(_, number)| number)
    }
}

#[cfg(test)]
mod tests {
    use super::MessageDescriptor;

    #[test]
    fn every_message_type_is_found_by_its_name_only() {
        for message in MessageDescriptor::all() {
            assert_eq!(MessageDescriptor::find(message.full_name()), Some(message));
            assert_eq!(MessageDescriptor::find(&format!("{}?", message.full_name())), None);
        }
        assert_eq!(MessageDescriptor::find(""), None);
    }

    #[test]
    fn keys_are_the_quoted_names() {
        for field in MessageDescriptor::all().flat_map(MessageDescriptor::fields) {
            let mut keys = String::new();
            field.write_key(&mut keys, false, true);
            field.write_key(&mut keys, true, false);
            assert_eq!(keys, format!("\"{}\":,\"{}\":", field.name(), field.name().replace("slave", "agent")));
        }
    }
}
