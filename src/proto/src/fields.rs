//! Reads and changes an encoded message without decoding it.

use prost::Message;

use crate::Writer;
use crate::wire::{Payload, Reader};

/// A cursor over a message whose fields stand in the order of their numbers, as [`crate::canonical`] and every encoder of ours leave them.
/// It only moves forward: ask for lower numbers first. What is malformed counts as absent, and a field with another wire type is skipped.
/// It knows no schema, so bytes from a peer go through [`crate::canonical`] first: [`Fields::integer`] and [`Fields::decode`] rely on that.
///
/// ```
/// use proto::numbers::mesos::label::{KEY, VALUE};
///
/// let label = proto::Fields::new(b"\x0a\x01k").with(VALUE, |writer| writer.string(VALUE, "v"));
/// let mut fields = proto::Fields::new(&label);
/// assert_eq!((fields.string(KEY), fields.string(VALUE)), (Some("k"), Some("v")));
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    pub fn new(message: &'a [u8]) -> Self {
        Self(message)
    }

    /// What has not been read.
    pub fn rest(self) -> &'a [u8] {
        self.0
    }

    /// Moves behind the fields with lower numbers, and returns them with their keys.
    pub fn below(&mut self, number: u32) -> &'a [u8] {
        let (start, mut reader) = (self.0, Reader::new(self.0));
        while matches!(reader.field(), Ok(Some((found, _))) if found < number) {
            self.0 = reader.rest();
        }
        &start[..start.len() - self.0.len()]
    }

    /// All occurrences of a field, with their keys.
    pub fn all(&mut self, number: u32) -> &'a [u8] {
        self.below(number);
        self.below(number + 1)
    }

    #[inline(always)]
    fn take<T>(&mut self, number: u32, read: impl Fn(Payload<'a>) -> Option<T>) -> Option<T> {
        let mut reader = Reader::new(self.0);
        loop {
            let (found, payload) = reader.field().ok()?.filter(|field| field.0 <= number)?;
            self.0 = reader.rest();
            if found == number
                && let Some(value) = read(payload)
            {
                return Some(value);
            }
        }
    }

    pub fn bytes(&mut self, number: u32) -> Option<&'a [u8]> {
        self.take(number, |payload| match payload {
            Payload::Bytes(bytes) => Some(bytes),
            _ => None,
        })
    }

    pub fn string(&mut self, number: u32) -> Option<&'a str> {
        str::from_utf8(self.bytes(number)?).ok()
    }

    /// A field of type `int32` or `bool`, or of an enum type.
    pub fn integer(&mut self, number: u32) -> Option<i32> {
        self.take(number, |payload| match payload {
            Payload::Varint(value) => Some(value as i32),
            _ => None,
        })
    }

    pub fn double(&mut self, number: u32) -> Option<f64> {
        self.take(number, |payload| match payload {
            Payload::Fixed64(bits) => Some(f64::from_bits(bits)),
            _ => None,
        })
    }

    #[inline]
    pub fn message(&mut self, number: u32) -> Option<Self> {
        self.bytes(number).map(Self)
    }

    /// The elements of a repeated field.
    pub fn messages(mut self, number: u32) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || self.message(number))
    }

    /// What has not been read, as a message.
    pub fn decode<M: Message + Default>(self) -> M {
        M::decode(self.0).unwrap_or_default()
    }

    /// A copy with what `write` writes in place of the field.
    pub fn with(mut self, number: u32, write: impl FnOnce(&mut Writer)) -> Box<[u8]> {
        let mut writer = Writer::with_capacity(self.0.len());
        write(&mut writer);
        let before = self.below(number);
        self.all(number);
        [before, writer.as_slice(), self.0].concat().into()
    }
}
