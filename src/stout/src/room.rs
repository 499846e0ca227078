//! The memory that input takes once it is decoded, estimated before it is, and the [`Room`] that there is for it.
//!
//! Two bytes of a request can stand for a struct of kilobytes, so a limit on its length alone bounds nothing.

use std::collections::HashMap;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use proto::descriptor::{Kind, Label, MessageDescriptor};

/// Bytes that several requests share.
#[derive(Debug)]
pub struct Room {
    free: AtomicUsize,
}

/// A part of a [`Room`], until it is dropped.
#[derive(Debug)]
pub struct Share<'a> {
    room: &'a Room,
    bytes: usize,
}

impl Room {
    /// All of it free.
    pub const fn new(bytes: usize) -> Self {
        Self {
            free: AtomicUsize::new(bytes),
        }
    }

    /// A share of no bytes yet.
    pub fn share(&self) -> Share<'_> {
        Share {
            room: self,
            bytes: 0,
        }
    }
}

impl Share<'_> {
    /// Whether there was room to have `bytes` in all.
    #[must_use]
    pub fn grow_to(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        let mut free = self.room.free.load(Ordering::Relaxed);
        while let Some(left) = free.checked_sub(more) {
            match self
                .room
                .free
                .compare_exchange(free, left, Ordering::Relaxed, Ordering::Relaxed)
            {
                Ok(_) => {
                    self.bytes += more;
                    return true;
                }
                Err(now) => free = now,
            }
        }
        false
    }
}

impl Drop for Share<'_> {
    fn drop(&mut self) {
        self.room.free.fetch_add(self.bytes, Ordering::Relaxed);
    }
}

/// One JSON value with its key, in a collection that doubles as it grows.
const VALUE: usize = 128;

/// The first node of an object's tree.
const OBJECT: usize = 640;

/// What the parsed values of a JSON text take. Counting ends above `limit`.
///
/// Strings count as well: one that stands for a number is parsed as JSON.
pub fn of_json(text: &[u8], limit: usize) -> usize {
    let mut bytes = text.len();
    let mut rest = text;
    while let [first, others @ ..] = rest
        && bytes <= limit
    {
        bytes += match (first, others) {
            (b'{', _) | (b'\\', [b'u', b'0', b'0', b'7', b'b' | b'B', ..]) => OBJECT,
            (b',' | b'[', _)
            | (b'\\', [b'u', b'0', b'0', b'2' | b'5', b'b' | b'B' | b'c' | b'C', ..]) => VALUE,
            _ => 0,
        };
        rest = others;
    }
    bytes
}

/// What a message takes once it is decoded, as far as it is well-formed. Counting ends above `limit`.
pub fn of_protobuf(descriptor: MessageDescriptor, wire: &[u8], limit: usize) -> usize {
    let mut bytes = wire.len();
    count(descriptor, wire, 0, limit, &mut bytes);
    bytes
}

/// Decoders go no deeper.
const DEEPEST: u32 = 100;

/// A `String` or a `Vec`.
const HANDLE: usize = 24;

fn count(
    descriptor: MessageDescriptor,
    mut wire: &[u8],
    depth: u32,
    limit: usize,
    bytes: &mut usize,
) -> Option<()> {
    while !wire.is_empty() && *bytes <= limit && depth <= DEEPEST {
        let (number, wire_type) = decode_key(&mut wire).ok()?;
        if wire_type != WireType::LengthDelimited {
            skip_field(wire_type, number, &mut wire, DecodeContext::default()).ok()?;
            *bytes += 8;
            continue;
        }
        let length = usize::try_from(decode_varint(&mut wire).ok()?).ok()?;
        let content;
        (content, wire) = wire.split_at_checked(length)?;
        let Some(field) = descriptor.fields().find(|field| field.number() == number) else {
            continue;
        };
        // Lists double as they grow.
        let copies = if field.label() == Label::Repeated {
            2
        } else {
            0
        };
        match (field.message(), field.kind()) {
            (Some(inner), _) => {
                *bytes += HANDLE + copies * SIZES.get(inner.full_name())?;
                count(inner, content, depth + 1, limit, bytes)?;
            }
            (None, Kind::String | Kind::Bytes) => *bytes += copies * HANDLE,
            (None, _) => *bytes += copies * 8 * length,
        }
    }
    Some(())
}

static SIZES: LazyLock<HashMap<&str, usize>> = LazyLock::new(|| {
    MessageDescriptor::all()
        .map(|descriptor| (descriptor.full_name(), size(descriptor, &mut Vec::new())))
        .collect()
});

/// Of the struct for a message, which has those of its singular fields inside.
fn size(descriptor: MessageDescriptor, within: &mut Vec<MessageDescriptor>) -> usize {
    if within.contains(&descriptor) {
        return 8;
    }
    within.push(descriptor);
    let fields = descriptor
        .fields()
        .map(|field| match (field.message(), field.kind()) {
            _ if field.label() == Label::Repeated => HANDLE,
            (Some(inner), _) => size(inner, within),
            (None, Kind::String | Kind::Bytes) => HANDLE,
            (None, Kind::Bool | Kind::Enum) => 8,
            (None, _) => 16,
        });
    let sum = fields.sum();
    within.pop();
    sum
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use proto::mesos::offer::Operation;
    use proto::mesos::scheduler::call::Accept;

    use super::*;

    #[test]
    fn room_that_is_given_back_can_be_had_again() {
        let room = Room::new(10);
        let (mut first, mut second) = (room.share(), room.share());
        assert!(first.grow_to(4) && first.grow_to(7) && !second.grow_to(4) && second.grow_to(3));
        drop(first);
        assert!(second.grow_to(10) && !second.grow_to(11));
    }

    #[test]
    fn empty_messages_count_with_the_size_of_their_structs() {
        let wire = Accept {
            operations: vec![Operation::default(); 100],
            ..Accept::default()
        }
        .encode_to_vec();
        let estimate = of_protobuf(
            MessageDescriptor::of::<Accept>().unwrap(),
            &wire,
            usize::MAX,
        );
        assert!(estimate >= 100 * size_of::<Operation>(), "{estimate}");
    }

    #[test]
    fn json_counts_by_its_values_also_within_strings() {
        assert_eq!(of_json(b"[{},1]", usize::MAX), 6 + OBJECT + 2 * VALUE);
        assert_eq!(
            of_json(br#""\u007b\u002C""#, usize::MAX),
            14 + OBJECT + VALUE
        );
    }
}
