//! Writes a message field by field, without making it first: for lists of thousands.

use prost::Message;

use crate::wire::{put_bytes, put_key, put_varint};

/// One message under construction. Fields are written in the order of the calls, which should be that of their numbers, as
/// everybody else writes them; [`crate::numbers`] has those.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Writer {
    out: Vec<u8>,
}

/// Goes on behind these bytes, in their memory.
impl From<Vec<u8>> for Writer {
    fn from(out: Vec<u8>) -> Self {
        Self { out }
    }
}

impl Writer {
    /// One that has room for so many bytes.
    pub fn with_capacity(bytes: usize) -> Self {
        Self { out: Vec::with_capacity(bytes) }
    }

    /// The bytes written so far.
    pub fn as_slice(&self) -> &[u8] {
        &self.out
    }

    pub(crate) fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.out
    }

    /// The message.
    pub fn finish(self) -> Vec<u8> {
        self.out
    }

    /// Begins anew, with the memory of what was written before.
    pub fn clear(&mut self) {
        self.out.clear();
    }

    /// A field of type `string`.
    pub fn string(&mut self, number: u32, text: &str) {
        put_bytes(&mut self.out, number, text.as_bytes());
    }

    /// A field of type `bytes`, or a message that is encoded already.
    pub fn bytes(&mut self, number: u32, bytes: &[u8]) {
        put_bytes(&mut self.out, number, bytes);
    }

    /// Fields that are encoded already, with their keys.
    pub fn fields(&mut self, fields: &[u8]) {
        self.out.extend_from_slice(fields);
    }

    /// A field of type `double`.
    pub fn double(&mut self, number: u32, value: f64) {
        put_key(&mut self.out, number, 1);
        self.out.extend_from_slice(&value.to_le_bytes());
    }

    /// An unsigned field that is not of fixed width.
    pub fn unsigned(&mut self, number: u32, value: u64) {
        put_key(&mut self.out, number, 0);
        put_varint(&mut self.out, value);
    }

    /// A field of type `bool`.
    pub fn bool(&mut self, number: u32, value: bool) {
        self.unsigned(number, u64::from(value));
    }

    /// A field of an enum type.
    pub fn enumeration(&mut self, number: u32, value: i32) {
        // Negative ones are as long as those of 64 bits.
        self.unsigned(number, i64::from(value) as u64);
    }

    /// A message that exists.
    pub fn made(&mut self, number: u32, message: &impl Message) {
        prost::encoding::message::encode(number, message, &mut self.out);
    }

    /// A message whose fields `write` writes.
    pub fn message(&mut self, number: u32, write: impl FnOnce(&mut Self)) {
        self.message_of_about(number, 0, write);
    }

    /// The same for a large one: it has to be moved unless its length takes as many bytes as `expected` does.
    #[inline]
    pub fn message_of_about(&mut self, number: u32, expected: usize, write: impl FnOnce(&mut Self)) {
        put_key(&mut self.out, number, 2);
        let begin = self.out.len();
        put_varint(&mut self.out, expected as u64);
        let content = self.out.len();
        write(self);
        match u8::try_from(self.out.len() - content) {
            Ok(short @ ..0x80) if expected < 0x80 => self.out[begin] = short,
            _ => self.put_length(begin, content),
        }
    }

    /// Writes at `begin` the length of all from `content` on, which then follows it.
    fn put_length(&mut self, begin: usize, content: usize) {
        let end = self.out.len();
        let (length, place) = (end - content, begin + prost::length_delimiter_len(end - content));
        if place != content {
            self.out.resize(end.max(place + length), 0);
            self.out.copy_within(content..end, place);
            self.out.truncate(place + length);
        }
        prost::encoding::encode_varint(length as u64, &mut &mut self.out[begin..]);
    }
}

#[cfg(test)]
mod tests {
    use super::Writer;
    use crate::mesos::{Label, Labels};
    use crate::numbers::mesos as number;
    use prost::Message as _;

    #[test]
    fn messages_of_every_length_are_written_as_others_write_them() {
        for length in [0, 1, 100, 121, 122, 123, 124, 127, 128, 16_370, 16_384, 3_000_000] {
            let label = Label { key: "k".into(), value: Some("v".repeat(length)) };
            let mut writer = Writer::default();
            writer.message(number::labels::LABELS, |label| {
                label.string(number::label::KEY, "k");
                label.string(number::label::VALUE, &"v".repeat(length));
            });
            writer.made(number::labels::LABELS, &label);
            writer.message_of_about(number::labels::LABELS, 20_000, |writer| writer.fields(&label.encode_to_vec()));
            assert_eq!(writer.finish(), Labels { labels: vec![label; 3] }.encode_to_vec(), "{length}");
        }
    }

    #[test]
    fn numbers_are_those_of_the_schema() {
        assert_eq!((number::task::STATUS_UPDATE_UUID, number::master::response::get_state::GET_AGENTS), (10, 4));
        assert_eq!(number::resource::disk_info::persistence::ID, 1);
    }
}
