//! The protobuf decoder, the check for required fields, and the JSON mapping of what was decoded.
//!
//! Input: the full name of a message type, a newline, the bytes. Any other name stands for one of the types.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use prost::{Message, Name};
use proto::{json, mesos};

fn exercise<M: Message + Name + Default + PartialEq>(data: &[u8]) {
    let (decoded, kept) = (proto::decode::<M>(data.to_vec()), proto::canonical::<M>(Bytes::copy_from_slice(data)));
    assert_eq!(decoded.as_ref().err(), kept.as_ref().err());
    // Whatever the bytes are, no panic.
    proto::Fields::new(data).with(3, |_| {});
    let (Ok(message), Ok(kept)) = (decoded, kept) else { return };
    let bytes = message.encode_to_vec();
    assert!(proto::Fields::new(&kept).decode::<M>().encode_to_vec() == bytes, "what is kept is another message");
    let again = proto::decode::<M>(bytes.clone()).expect("what was encoded decodes");
    assert!(again.encode_to_vec() == bytes, "the second encoding differs");
    let text = json::to_string(&message);
    assert!(text == json::to_string(&again), "the second message prints differently");
    let Ok(value) = json::parse_value(text.as_bytes()) else {
        // Numbers that JSON cannot say are the only excuse.
        assert!(["nan", "inf", "NaN", "Inf"].iter().any(|word| text.contains(word)) || nested(&text), "{text}");
        return;
    };
    if let Ok(back) = json::from_value::<M>(&value) {
        proto::decode::<M>(back.encode_to_vec()).expect("what JSON gave has its required fields");
    }
}

/// Whether the text is nested so deeply that the parser refuses it.
fn nested(text: &str) -> bool {
    text.bytes().filter(|byte| matches!(byte, b'{' | b'[')).count() > 200
}

include!("types.rs");

fuzz_target!(|data: &[u8]| {
    let end = data.iter().position(|byte| *byte == b'\n').unwrap_or(0);
    let (name, rest) = data.split_at(end);
    let body = rest.strip_prefix(b"\n").unwrap_or(rest);
    let chosen = TYPES.iter().position(|(known, _)| known.as_bytes() == name);
    let sum = name.iter().map(|byte| usize::from(*byte)).sum::<usize>();
    let (_, exercise) = TYPES[chosen.unwrap_or(sum % TYPES.len())];
    exercise(body);
});
