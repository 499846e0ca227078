//! Converts JSON text to wire bytes in one pass, without a tree of values.
//!
//! It gives up on anything for which the order of keys matters: errors, and keys that occur twice. `parse` then builds the tree.

use std::borrow::Cow;

use super::parse::{put, put_string};
use super::value::{MAX_DEPTH, Parser};
use crate::Writer;
use crate::descriptor::{FieldDescriptor, Kind, Label, MessageDescriptor};

/// The longest text of an unknown field, a map or a message with a `oneof`. These do become trees, of a few megabytes at most.
const SMALL: usize = 64 << 10;

/// Bytes that decode as those of [`super::message_to_wire`] do. Their fields are in the order of the text.
/// `None` if that takes a large tree of values: [`super::text_to_wire`] then gives the bytes or the error.
pub fn to_wire(descriptor: MessageDescriptor, text: &[u8]) -> Option<Vec<u8>> {
    let mut input = Input {
        text: str::from_utf8(text).ok()?,
        parser: Parser::new(text),
    };
    let mut writer = Writer::with_capacity(text.len().min(4096));
    input.require(b'{').filter(|()| is_unordered(descriptor))?;
    input.message(&mut writer, descriptor, 1)?;
    input.parser.next().is_none().then(|| writer.finish())
}

/// Whether the order of the fields makes no difference. In a `oneof` the last one wins.
fn is_unordered(descriptor: MessageDescriptor) -> bool {
    !descriptor.is_map_entry() && !descriptor.has_oneof()
}

struct Input<'a> {
    text: &'a str,
    parser: Parser<'a>,
}

impl<'a> Input<'a> {
    fn require(&mut self, byte: u8) -> Option<()> {
        self.parser.expect(byte).then_some(())
    }

    fn string(&mut self) -> Option<Cow<'a, str>> {
        self.require(b'"')?;
        match self.parser.plain_string() {
            Some(range) => self.text.get(range).map(Cow::Borrowed),
            None => self.parser.string().ok().map(Cow::Owned),
        }
    }

    /// The rest of an object or array, whose elements `element` reads.
    fn elements(
        &mut self,
        end: u8,
        mut element: impl FnMut(&mut Self) -> Option<()>,
    ) -> Option<()> {
        if self.parser.expect(end) {
            return Some(());
        }
        loop {
            element(self)?;
            if !self.parser.expect(b',') {
                return self.require(end);
            }
        }
    }

    fn message(
        &mut self,
        writer: &mut Writer,
        descriptor: MessageDescriptor,
        depth: usize,
    ) -> Option<()> {
        let mut seen = 0u64;
        self.elements(b'}', |input| {
            let name = input.string()?;
            input.require(b':')?;
            let Some(field) = descriptor.field_by_name(&name) else {
                return input.parser.small_value(depth, SMALL).map(drop);
            };
            let bit = 1 << descriptor.ordinal_of(field.number())?;
            if seen & bit != 0 {
                return None;
            }
            seen |= bit;
            input.value(writer, field, depth)
        })
    }

    fn value(&mut self, writer: &mut Writer, field: FieldDescriptor, depth: usize) -> Option<()> {
        if depth >= MAX_DEPTH {
            return None;
        }
        match (self.parser.next()?, field.message()) {
            (b'"', _) => {
                // A string that stands for a number is parsed as JSON.
                let is_text = matches!(field.kind(), Kind::String | Kind::Bytes);
                let text = self
                    .string()
                    .filter(|text| is_text || text.len() <= SMALL)?;
                put_string(writer.buffer(), field, &text).ok()
            }
            (b'{', Some(inner)) if is_unordered(inner) => {
                let mut read = self.require(b'{');
                writer.message(field.number(), |writer| {
                    read = self.message(writer, inner, depth + 1)
                });
                read
            }
            (b'[', _) if field.label() == Label::Repeated && !field.is_map() => {
                self.require(b'[')?;
                self.elements(b']', |input| input.value(writer, field, depth + 1))
            }
            _ => put(
                writer.buffer(),
                field,
                &self.parser.small_value(depth, SMALL)?,
            )
            .ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::descriptor::MessageDescriptor;
    use crate::json::{ParseError, from_str, from_value, parse_value};
    use crate::mesos::v1::scheduler::Call;

    const CALL: &str = r#"{"type": "ACCEPT", "other": [{"a": 1}], "framework_id": {"value": "f\u00e9ü\n"},
        "acknowledge": {"uuid": "AAEC", "task_id": {"value": "t"}, "agent_id": {"value": "a"}},
        "suppress": {"roles": ["a", ["b"], null]}, "revive": null,
        "accept": {"filters": {"refuse_seconds": "1.5"}, "operations": [{"type": "NEW"}, {"launch": {"task_infos": [{
            "name": "n", "task_id": {"value": "t"}, "agent_id": {"value": "a"}, "command": {"shell": false},
            "limits": {"mem": {"value": 2}, "cpus": {"value": "Infinity"}}}]}}]},
        "subscribe": {"framework_info": {"user": "u", "name": "n"}, "offer_constraints": {"role_constraints": {"r": {"groups": [
            {"attribute_constraints": [{"selector": {"attribute_name": "a"}, "predicate": {"not_exists": {}, "exists": {}}}]}]}}}}} "#;

    fn assert_same(text: &[u8]) {
        let by_tree = parse_value(text)
            .map_err(ParseError::Json)
            .and_then(|value| from_value::<Call>(&value));
        assert_eq!(
            from_str::<Call>(text),
            by_tree,
            "{}",
            String::from_utf8_lossy(text)
        );
    }

    #[test]
    fn a_changed_byte_gives_the_same_message_or_error_as_with_a_tree() {
        assert!(
            super::to_wire(MessageDescriptor::of::<Call>().unwrap(), CALL.as_bytes()).is_some()
        );
        assert!(from_str::<Call>(CALL.as_bytes()).is_ok());
        for at in 0..CALL.len() {
            assert_same(&CALL.as_bytes()[..at]);
            for byte in b"\"\\,}[ 1\n\xff" {
                let mut text = CALL.as_bytes().to_vec();
                text[at] = *byte;
                assert_same(&text);
            }
        }
    }

    #[test]
    fn repeated_keys_and_deep_nesting_are_read_as_with_a_tree() {
        assert_same(
            br#"{"suppress": {"roles": ["a"], "roles": ["b"]}, "type": 1, "type": "KILL"}"#,
        );
        assert_same(br#"{"decline": {"offer_ids": [{"value": "o"}]}, "decline": {}}"#);
        for (key, depth) in ["roles", "other"]
            .into_iter()
            .flat_map(|key| (195..203).map(move |depth| (key, depth)))
        {
            assert_same(
                format!(
                    r#"{{"suppress": {{"{key}": {}{}}}}}"#,
                    "[".repeat(depth),
                    "]".repeat(depth)
                )
                .as_bytes(),
            );
        }
    }

    #[test]
    fn the_last_member_of_a_oneof_by_name_wins() {
        type Constraint = crate::mesos::v1::scheduler::AttributeConstraint;
        let text = br#"{"selector": {"attribute_name": "a"}, "predicate": {"not_exists": {}, "exists": {}}}"#;
        assert_eq!(
            from_str::<Constraint>(text).unwrap(),
            from_value(&parse_value(text).unwrap()).unwrap()
        );
    }
}
