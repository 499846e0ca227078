//! Writes compact JSON in the order in which it is told, as upstream's `jsonify`.

use std::fmt::Write as _;

use super::number::write_double;
use crate::descriptor::FieldDescriptor;

/// Something that prints itself as one JSON value.
pub trait Json {
    fn write(&self, out: &mut String);
}

impl Json for str {
    fn write(&self, out: &mut String) {
        write_string(out, self);
    }
}

impl Json for String {
    fn write(&self, out: &mut String) {
        write_string(out, self);
    }
}

impl Json for bool {
    fn write(&self, out: &mut String) {
        out.push_str(if *self { "true" } else { "false" });
    }
}

impl Json for f64 {
    fn write(&self, out: &mut String) {
        write_double(out, *self);
    }
}

macro_rules! integers {
    ($($t:ty),*) => {$(
        impl Json for $t {
            fn write(&self, out: &mut String) {
                out.push_str(itoa::Buffer::new().format(*self));
            }
        }
    )*};
}
integers!(i32, u32, i64, u64, usize, u16);

impl<T: Json + ?Sized> Json for &T {
    fn write(&self, out: &mut String) {
        (**self).write(out);
    }
}

impl<T: Json> Json for [T] {
    fn write(&self, out: &mut String) {
        write_array(out, |array| self.iter().for_each(|e| array.element(e)));
    }
}

impl<T: Json> Json for Vec<T> {
    fn write(&self, out: &mut String) {
        self.as_slice().write(out);
    }
}

/// Whether no byte needs an escape. Looks at eight at a time.
#[inline]
fn is_plain(text: &[u8]) -> bool {
    const ONES: u64 = u64::MAX / 0xff;
    let below = |word: u64, limit: u8| word.wrapping_sub(ONES * u64::from(limit)) & !word & (ONES << 7);
    let equal = |word: u64, byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
    let plain = |bytes: &[u8; 8]| {
        let word = u64::from_ne_bytes(*bytes);
        (below(word, b' ') | equal(word, b'"') | equal(word, b'\\')) == 0
    };
    match text.last_chunk() {
        Some(last) => plain(last) && text.as_chunks().0.iter().all(plain),
        None => text.iter().all(|&byte| byte >= b' ' && byte != b'"' && byte != b'\\'),
    }
}

/// Appends a quoted string with rapidjson's escapes: `/` stays, control characters become `\u00XX` in upper
/// case hex unless they have a short form.
pub fn write_string(out: &mut String, text: &str) {
    out.push('"');
    if is_plain(text.as_bytes()) { out.push_str(text) } else { write_escaped(out, text) }
    out.push('"');
}

#[cold]
fn write_escaped(out: &mut String, text: &str) {
    let mut plain = 0;
    for (at, byte) in text.bytes().enumerate() {
        let escape = match byte {
            b'"' => "\\\"",
            b'\\' => "\\\\",
            0x08 => "\\b",
            0x0c => "\\f",
            b'\n' => "\\n",
            b'\r' => "\\r",
            b'\t' => "\\t",
            0..=0x1f => "",
            _ => continue,
        };
        out.push_str(&text[plain..at]);
        if escape.is_empty() {
            let _ = write!(out, "\\u{byte:04X}");
        } else {
            out.push_str(escape);
        }
        plain = at + 1;
    }
    out.push_str(&text[plain..]);
}

/// An object under construction; see [`object`].
pub struct Object<'a> {
    out: &'a mut String,
    first: bool,
}

impl Object<'_> {
    /// Inlined, so that a constant name is looked at when it is compiled.
    #[inline(always)]
    fn key(&mut self, name: &str) {
        if !is_plain(name.as_bytes()) {
            return self.escaped_key(name);
        }
        if std::mem::take(&mut self.first) { self.out.push('"') } else { self.out.push_str(",\"") }
        self.out.push_str(name);
        self.out.push_str("\":");
    }

    #[cold]
    fn escaped_key(&mut self, name: &str) {
        if !std::mem::take(&mut self.first) {
            self.out.push(',');
        }
        write_string(self.out, name);
        self.out.push(':');
    }

    /// Writes `"name":value`.
    #[inline]
    pub fn field<T: Json + ?Sized>(&mut self, name: &str, value: &T) {
        self.key(name);
        value.write(self.out);
    }

    /// Writes the field if there is a value; upstream never prints `null`.
    pub fn optional<T: Json>(&mut self, name: &str, value: Option<T>) {
        if let Some(value) = value {
            self.field(name, &value);
        }
    }

    pub fn object(&mut self, name: &str, build: impl FnOnce(&mut Object<'_>)) {
        self.key(name);
        write_object(self.out, build);
    }

    pub fn array(&mut self, name: &str, build: impl FnOnce(&mut Array<'_>)) {
        self.key(name);
        write_array(self.out, build);
    }

    /// Writes `"name":` followed by text that is JSON already (a cached piece).
    pub fn raw(&mut self, name: &str, json: &str) {
        self.key(name);
        self.out.push_str(json);
    }
}

/// An array under construction; see [`array`].
pub struct Array<'a> {
    out: &'a mut String,
    first: bool,
}

impl Array<'_> {
    fn next(&mut self) {
        if !self.first {
            self.out.push(',');
        }
        self.first = false;
    }

    pub fn element<T: Json + ?Sized>(&mut self, value: &T) {
        self.next();
        value.write(self.out);
    }

    pub fn object(&mut self, build: impl FnOnce(&mut Object<'_>)) {
        self.next();
        write_object(self.out, build);
    }

    pub fn array(&mut self, build: impl FnOnce(&mut Array<'_>)) {
        self.next();
        write_array(self.out, build);
    }

    /// Appends the element whose JSON text `write` appends.
    pub fn written(&mut self, write: impl FnOnce(&mut String)) {
        self.next();
        write(self.out);
    }

    /// Appends an element that is JSON text already (a cached piece).
    pub fn raw(&mut self, json: &str) {
        self.next();
        self.out.push_str(json);
    }
}

/// Appends an object whose fields `build` writes in order.
pub fn write_object(out: &mut String, build: impl FnOnce(&mut Object<'_>)) {
    out.push('{');
    build(&mut Object { out, first: true });
    out.push('}');
}

fn write_array(out: &mut String, build: impl FnOnce(&mut Array<'_>)) {
    out.push('[');
    build(&mut Array { out, first: true });
    out.push(']');
}

/// The text of an object whose fields `build` writes in order.
pub fn object(build: impl FnOnce(&mut Object<'_>)) -> String {
    let mut out = String::new();
    write_object(&mut out, build);
    out
}

/// The text of an array whose elements `build` writes in order.
pub fn array(build: impl FnOnce(&mut Array<'_>)) -> String {
    let mut out = String::new();
    write_array(&mut out, build);
    out
}

impl<'a> Object<'a> {
    pub(super) fn begin(out: &'a mut String) -> Self {
        out.push('{');
        Self { out, first: true }
    }

    /// Starts a field and gives the output to write its value to.
    pub(super) fn slot(&mut self, name: &str) -> &mut String {
        self.key(name);
        self.out
    }

    /// The same for a field of the schema.
    #[inline]
    pub(super) fn declared(&mut self, field: FieldDescriptor, v1_name: bool) -> &mut String {
        field.write_key(self.out, v1_name, std::mem::take(&mut self.first));
        self.out
    }

    /// The output, to go on with the value of the last field.
    pub(super) fn out(&mut self) -> &mut String {
        self.out
    }

    pub(super) fn end(self) {
        self.out.push('}');
    }
}

#[cfg(test)]
mod tests {
    use super::{object, write_string};

    #[test]
    fn objects_keep_the_order_in_which_they_are_written() {
        let text = object(|o| {
            o.field("z", "1");
            o.field("a", &2);
            o.optional("none", None::<bool>);
            o.array("l", |l| {
                l.element(&1.0);
                l.object(|_| {});
            });
        });
        assert_eq!(text, r#"{"z":"1","a":2,"l":[1.0,{}]}"#);
    }

    #[test]
    fn every_byte_that_needs_an_escape_is_found_at_every_place() {
        for (length, filler) in (1..26).flat_map(|length| [(length, b' '), (length, 0xff)]) {
            for (at, byte) in (0..length).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
                let mut text = vec![filler; length];
                text[at] = byte;
                assert_eq!(super::is_plain(&text), !matches!(byte, ..b' ' | b'"' | b'\\'), "{text:?}");
            }
        }
    }

    #[test]
    fn control_characters_are_escaped_and_slashes_are_not() {
        let mut out = String::new();
        write_string(&mut out, "a/\"\\\n\u{1f}é");
        assert_eq!(out, "\"a/\\\"\\\\\\n\\u001Fé\"");
    }
}
