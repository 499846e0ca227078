//! Writes the schema as tables of plain numbers and one string: no pointers, so that the pages stay
//! shared between processes (an idle executor maps them, it does not own them).

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;

use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorSet};

use crate::name_index::{EMPTY, SLOTS, slots};

#[derive(Default)]
struct Collected<'a> {
    messages: BTreeMap<String, &'a DescriptorProto>,
    enums: BTreeMap<String, &'a EnumDescriptorProto>,
}

impl<'a> Collected<'a> {
    fn message(&mut self, scope: &str, message: &'a DescriptorProto) {
        let name = qualified(scope, message.name());
        for nested in &message.nested_type {
            self.message(&name, nested);
        }
        for nested in &message.enum_type {
            self.enums.insert(qualified(&name, nested.name()), nested);
        }
        self.messages.insert(name, message);
    }
}

fn qualified(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

#[derive(Default)]
struct Names {
    text: String,
    seen: BTreeMap<String, usize>,
}

impl Names {
    /// Offset and length of `name` in the one string.
    fn add(&mut self, name: &str) -> (usize, usize) {
        let at = match self.seen.get(name) {
            Some(at) => *at,
            None => {
                let at = self.text.len();
                self.text.push_str(name);
                self.seen.insert(name.to_owned(), at);
                at
            }
        };
        (at, name.len())
    }

    /// The same for a field's name, which is stored within its JSON key: `,"name":`.
    fn add_key(&mut self, name: &str) -> (usize, usize) {
        (self.add(&format!(",\"{name}\":")).0 + 2, name.len())
    }
}

pub fn generate(set: &FileDescriptorSet) -> Result<String, Box<dyn Error>> {
    let mut collected = Collected::default();
    let mut proto3 = Collected::default();
    for file in &set.file {
        if file.syntax() == "proto3" {
            file.message_type.iter().for_each(|message| proto3.message(file.package(), message));
        }
        for message in &file.message_type {
            collected.message(file.package(), message);
        }
        for e in &file.enum_type {
            collected.enums.insert(qualified(file.package(), e.name()), e);
        }
    }
    let message_index: BTreeMap<&str, usize> = collected.messages.keys().enumerate().map(|(i, n)| (n.as_str(), i)).collect();
    let enum_index: BTreeMap<&str, usize> = collected.enums.keys().enumerate().map(|(i, n)| (n.as_str(), i)).collect();

    let mut by_name = [EMPTY; SLOTS];
    for (name, index) in &message_index {
        let free = slots(name).find(|slot| by_name[*slot] == EMPTY).ok_or("too many message types")?;
        by_name[free] = u16::try_from(*index)?;
    }

    let mut names = Names::default();
    let (mut messages, mut fields, mut enums, mut values) = (String::new(), String::new(), String::new(), String::new());
    let (mut message_count, mut field_count, mut enum_count, mut value_count) = (0, 0, 0, 0);
    let (mut ordinals, mut rules) = (Vec::new(), String::new());
    for (name, message) in &collected.messages {
        if message.field.len() > u64::BITS as usize {
            return Err(format!("{name} has more fields than a mask has bits").into());
        }
        let required = mask(message, |field| field.label() == Label::Required);
        let defaults = mask(message, |field| !field.default_value().is_empty());
        let (numbers, highest) = (ordinals.len(), message.field.iter().map(|field| field.number()).max().unwrap_or(0));
        let ordinal = |number| message.field.iter().position(|field| field.number() == number).map_or(u8::MAX, |at| at as u8);
        ordinals.extend((0..=highest).map(ordinal));
        let (at, len) = names.add(name);
        let map = message.options.as_ref().is_some_and(|o| o.map_entry());
        for number in 0..=highest {
            let field = message.field.iter().find(|field| field.number() == number);
            let (shape, wire_type) = field.map_or(("Unknown".into(), 0), |field| shape(field, &message_index, &collected));
            let is = |label| field.is_some_and(|field| field.label() == label);
            let (required, repeated) = (is(Label::Required) || map && field.is_some(), is(Label::Repeated));
            writeln!(rules, "Rule {{ shape: Shape::{shape}, wire_type: {wire_type}, required: {required}, repeated: {repeated} }},")?;
        }
        let required_rules = if map { 2 } else { required.count_ones() };
        writeln!(
            messages,
            "RawMessage {{ name: {at}, name_len: {len}, first: {field_count}, count: {}, map_entry: {map}, \
             required: {required}, defaults: {defaults}, numbers: {numbers}, highest: {highest}, required_rules: {required_rules}, \
             proto3: {}, oneof: {} }},",
            message.field.len(),
            proto3.messages.contains_key(name),
            !message.oneof_decl.is_empty()
        )?;
        message_count += 1;
        for field in &message.field {
            write_field(&mut fields, &mut names, field, &message_index, &enum_index)?;
            field_count += 1;
        }
    }
    for (name, e) in &collected.enums {
        let (at, len) = names.add(name);
        writeln!(enums, "RawEnum {{ name: {at}, name_len: {len}, first: {value_count}, count: {} }},", e.value.len())?;
        enum_count += 1;
        for value in &e.value {
            let (at, len) = names.add(value.name());
            let (v1, _) = names.add(&value.name().replace("SLAVE", "AGENT"));
            writeln!(values, "RawValue {{ name: {at}, v1_name: {v1}, name_len: {len}, number: {} }},", value.number())?;
            value_count += 1;
        }
    }
    Ok(format!(
        "pub(super) static NAMES: &str = {:?};\n\
         pub(super) static BY_NAME: [u16; {SLOTS}] = {by_name:?};\n\
         pub(super) static ORDINALS: [u8; {1}] = {ordinals:?};\n\
         pub(super) static RULES: [Rule; {1}] = [\n{rules}];\n\
         pub(super) static MESSAGES: [RawMessage; {message_count}] = [\n{messages}];\n\
         pub(super) static FIELDS: [RawField; {field_count}] = [\n{fields}];\n\
         pub(super) static ENUMS: [RawEnum; {enum_count}] = [\n{enums}];\n\
         pub(super) static VALUES: [RawValue; {value_count}] = [\n{values}];\n",
        names.text,
        ordinals.len()
    ))
}

/// The variant of `canonical::Shape` for a field, and its wire type.
fn shape(field: &FieldDescriptorProto, messages: &BTreeMap<&str, usize>, collected: &Collected<'_>) -> (String, u8) {
    let type_name = field.type_name().trim_start_matches('.');
    match field.r#type() {
        Type::Message => (format!("Message(MessageDescriptor({}))", messages[type_name]), 2),
        Type::Enum => {
            let bits = collected.enums[type_name].value.iter().filter_map(|value| 1u64.checked_shl(value.number() as u32));
            (format!("Enum({})", bits.fold(0, |all, bit| all | bit)), 0)
        }
        // Other values are true too, but `Fields::integer` would cut them to 32 bits.
        Type::Bool => ("Enum(0b11)".into(), 0),
        Type::String => ("Text".into(), 2),
        Type::Bytes => ("Bytes".into(), 2),
        Type::Double | Type::Fixed64 | Type::Sfixed64 => ("Fixed(8)".into(), 1),
        Type::Float | Type::Fixed32 | Type::Sfixed32 => ("Fixed(4)".into(), 5),
        _ => ("Integer".into(), 0),
    }
}

/// One bit for each field, by its place in the declaration.
fn mask(message: &DescriptorProto, is_set: impl Fn(&FieldDescriptorProto) -> bool) -> u64 {
    message.field.iter().enumerate().map(|(ordinal, field)| u64::from(is_set(field)) << ordinal).sum()
}

fn write_field(
    out: &mut String,
    names: &mut Names,
    field: &FieldDescriptorProto,
    messages: &BTreeMap<&str, usize>,
    enums: &BTreeMap<&str, usize>,
) -> Result<(), Box<dyn Error>> {
    let (at, len) = names.add_key(field.name());
    let type_name = field.type_name().trim_start_matches('.');
    let target = match field.r#type() {
        Type::Message => *messages.get(type_name).ok_or("unknown message type")?,
        Type::Enum => *enums.get(type_name).ok_or("unknown enum type")?,
        Type::Group => return Err("groups are not supported".into()),
        _ => 0,
    };
    let label = match field.label() {
        Label::Optional => "Optional",
        Label::Required => "Required",
        Label::Repeated => "Repeated",
    };
    let (default_at, default_len) = match &field.default_value {
        Some(text) if !text.is_empty() => names.add(text),
        _ => (0, 0),
    };
    let deprecated = field.options.as_ref().is_some_and(|o| o.deprecated());
    writeln!(
        out,
        "RawField {{ name: {at}, name_len: {len}, number: {}, label: Label::{label}, kind: Kind::{:?}, target: {target}, \
         default: {default_at}, default_len: {default_len}, deprecated: {deprecated}, v1_name: {} }},",
        field.number(),
        field.r#type(),
        names.add_key(&field.name().replace("slave", "agent")).0,
    )?;
    Ok(())
}
