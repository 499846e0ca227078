//! Parses JSON text with the grammar and the error texts of upstream's parser (picojson behind stout's
//! `JSON::parse`), which clients see in 400 answers.

use std::collections::BTreeMap;

use super::number::write_double;
use super::writer::{Json, write_string};

/// A JSON number, which remembers how it was written.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Number {
    Floating(f64),
    Signed(i64),
    Unsigned(u64),
}

impl Number {
    pub fn as_f64(self) -> f64 {
        match self {
            Self::Floating(value) => value,
            Self::Signed(value) => value as f64,
            Self::Unsigned(value) => value as f64,
        }
    }

    /// The number as an integer, truncated and saturated.
    pub fn as_i64(self) -> i64 {
        match self {
            Self::Floating(value) => value as i64,
            Self::Signed(value) => value,
            Self::Unsigned(value) => value as i64,
        }
    }

    /// The number as an unsigned integer; negative ones wrap, as in C++.
    pub fn as_u64(self) -> u64 {
        match self {
            Self::Floating(value) if value < 0.0 => value as i64 as u64,
            Self::Floating(value) => value as u64,
            Self::Signed(value) => value as u64,
            Self::Unsigned(value) => value,
        }
    }
}

/// A parsed JSON value (upstream: `JSON::Value`). Objects are sorted by key; the last of equal keys wins.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Null,
    Boolean(bool),
    Number(Number),
    String(String),
    Array(Vec<Value>),
    Object(BTreeMap<String, Value>),
}

impl Json for Value {
    fn write(&self, out: &mut String) {
        match self {
            Self::Null => out.push_str("null"),
            Self::Boolean(value) => value.write(out),
            Self::Number(Number::Floating(value)) => write_double(out, *value),
            Self::Number(Number::Signed(value)) => value.write(out),
            Self::Number(Number::Unsigned(value)) => value.write(out),
            Self::String(value) => write_string(out, value),
            Self::Array(values) => values.write(out),
            Self::Object(fields) => {
                out.push('{');
                for (i, (name, value)) in fields.iter().enumerate() {
                    if i > 0 {
                        out.push(',');
                    }
                    write_string(out, name);
                    out.push(':');
                    value.write(out);
                }
                out.push('}');
            }
        }
    }
}

/// Nesting beyond this is refused (upstream: the same number, as a stack guard).
pub(super) const MAX_DEPTH: usize = 200;

/// Parses one JSON text. The error is upstream's text (`syntax error at line 1 near: ...`).
pub fn parse(text: &[u8]) -> Result<Value, String> {
    let mut parser = Parser::new(text);
    match parser.value(0) {
        Ok(value) => {
            let end = text.iter().rposition(|b| !b" \t\n\r".contains(b)).map_or(0, |i| i + 1);
            // Upstream's parser has read the character that ends a number, and forgets it: "60s" is 60.
            let read = parser.at + usize::from(matches!(value, Value::Number(_)));
            if read < end {
                let trailing = String::from_utf8_lossy(&text[read..end]).into_owned();
                return Err(format!("Parsed JSON included non-whitespace trailing characters: {trailing}"));
            }
            Ok(value)
        }
        Err(Fault::OutOfRange) => Err("Value out of range".to_owned()),
        Err(Fault::Syntax) => Err(parser.syntax_error()),
    }
}

pub(super) enum Fault {
    Syntax,
    OutOfRange,
}

pub(super) struct Parser<'a> {
    text: &'a [u8],
    at: usize,
    line: usize,
}

impl<'a> Parser<'a> {
    pub(super) fn new(text: &'a [u8]) -> Self {
        Self { text, at: 0, line: 1 }
    }

    /// Names the line and what is left of it, without control characters.
    fn syntax_error(&self) -> String {
        let rest = self.text.get(self.at..).unwrap_or(&[]);
        let near: Vec<u8> = rest.iter().take_while(|b| **b != b'\n').filter(|b| **b >= b' ').copied().collect();
        format!("syntax error at line {} near: {}", self.line, String::from_utf8_lossy(&near))
    }

    fn peek(&self) -> Option<u8> {
        self.text.get(self.at).copied()
    }

    fn advance(&mut self) {
        if self.peek() == Some(b'\n') {
            self.line += 1;
        }
        self.at += 1;
    }

    /// Skips white space, and returns the byte after it without consuming it.
    #[inline]
    pub(super) fn next(&mut self) -> Option<u8> {
        while let b' ' | b'\t' | b'\n' | b'\r' = self.peek()? {
            self.advance();
        }
        self.peek()
    }

    /// Consumes `byte` after white space, if it is next.
    #[inline]
    pub(super) fn expect(&mut self, byte: u8) -> bool {
        let found = self.next() == Some(byte);
        if found {
            self.advance();
        }
        found
    }

    fn word(&mut self, rest: &str, value: Value) -> Result<Value, Fault> {
        self.advance();
        for byte in rest.bytes() {
            if self.peek() != Some(byte) {
                return Err(Fault::Syntax);
            }
            self.advance();
        }
        Ok(value)
    }

    /// The next value, if it is valid and shorter than `most` bytes, and more text follows it.
    pub(super) fn small_value(&mut self, depth: usize, most: usize) -> Option<Value> {
        let whole = self.text;
        self.text = whole.get(..self.at + most).unwrap_or(whole);
        let value = self.value(depth).ok().filter(|_| self.at < self.text.len());
        self.text = whole;
        value
    }

    fn value(&mut self, depth: usize) -> Result<Value, Fault> {
        match self.next() {
            Some(b'n') => self.word("ull", Value::Null),
            Some(b't') => self.word("rue", Value::Boolean(true)),
            Some(b'f') => self.word("alse", Value::Boolean(false)),
            Some(b'"') => {
                self.advance();
                self.string().map(Value::String)
            }
            Some(b'[') => {
                self.advance();
                self.array(depth + 1)
            }
            Some(b'{') => {
                self.advance();
                self.object(depth + 1)
            }
            Some(b'-' | b'0'..=b'9') => self.number(),
            _ => Err(Fault::Syntax),
        }
    }

    fn array(&mut self, depth: usize) -> Result<Value, Fault> {
        if depth > MAX_DEPTH {
            return Err(Fault::Syntax);
        }
        let mut values = Vec::new();
        if self.expect(b']') {
            return Ok(Value::Array(values));
        }
        loop {
            values.push(self.value(depth)?);
            if !self.expect(b',') {
                break;
            }
        }
        if self.expect(b']') { Ok(Value::Array(values)) } else { Err(Fault::Syntax) }
    }

    fn object(&mut self, depth: usize) -> Result<Value, Fault> {
        if depth > MAX_DEPTH {
            return Err(Fault::Syntax);
        }
        let mut fields = BTreeMap::new();
        if self.expect(b'}') {
            return Ok(Value::Object(fields));
        }
        loop {
            if !self.expect(b'"') {
                return Err(Fault::Syntax);
            }
            let name = self.string()?;
            if !self.expect(b':') {
                return Err(Fault::Syntax);
            }
            let value = self.value(depth)?;
            fields.insert(name, value);
            if !self.expect(b',') {
                break;
            }
        }
        if self.expect(b'}') { Ok(Value::Object(fields)) } else { Err(Fault::Syntax) }
    }

    fn number(&mut self) -> Result<Value, Fault> {
        let start = self.at;
        while self.peek().is_some_and(|b| b.is_ascii_digit() || b"+-.eE".contains(&b)) {
            self.at += 1;
        }
        let text = std::str::from_utf8(&self.text[start..self.at]).map_err(|_| Fault::Syntax)?;
        if let Ok(value) = text.parse::<i64>() {
            return Ok(Value::Number(Number::Signed(value)));
        }
        match text.parse::<f64>() {
            Ok(value) if value.is_finite() => Ok(Value::Number(Number::Floating(value))),
            Ok(_) => Err(Fault::OutOfRange),
            Err(_) => Err(Fault::Syntax),
        }
    }

    /// The place of the rest of a string, if it is complete and has no escapes. Otherwise nothing is consumed.
    pub(super) fn plain_string(&mut self) -> Option<std::ops::Range<usize>> {
        let (start, rest) = (self.at, self.text.get(self.at..)?);
        let length = rest.iter().position(|byte| matches!(byte, ..b' ' | b'"' | b'\\')).filter(|end| rest[*end] == b'"')?;
        self.at += length + 1;
        Some(start..start + length)
    }

    /// The rest of a string whose opening quote was consumed.
    pub(super) fn string(&mut self) -> Result<String, Fault> {
        let mut bytes = Vec::new();
        loop {
            let Some(byte) = self.peek() else { return Err(Fault::Syntax) };
            if byte < b' ' {
                return Err(Fault::Syntax);
            }
            self.advance();
            match byte {
                b'"' => return Ok(String::from_utf8(bytes).unwrap_or_else(|e| String::from_utf8_lossy(e.as_bytes()).into_owned())),
                b'\\' => self.escape(&mut bytes)?,
                _ => bytes.push(byte),
            }
        }
    }

    fn escape(&mut self, bytes: &mut Vec<u8>) -> Result<(), Fault> {
        let Some(byte) = self.peek() else { return Err(Fault::Syntax) };
        self.advance();
        match byte {
            b'"' | b'\\' | b'/' => bytes.push(byte),
            b'b' => bytes.push(0x08),
            b'f' => bytes.push(0x0c),
            b'n' => bytes.push(b'\n'),
            b'r' => bytes.push(b'\r'),
            b't' => bytes.push(b'\t'),
            b'u' => {
                let unit = self.code_point()?;
                let mut buffer = [0; 4];
                bytes.extend_from_slice(unit.encode_utf8(&mut buffer).as_bytes());
            }
            _ => return Err(Fault::Syntax),
        }
        Ok(())
    }

    fn hex4(&mut self) -> Result<u32, Fault> {
        let mut value = 0;
        for _ in 0..4 {
            let digit = self.peek().and_then(|b| char::from(b).to_digit(16)).ok_or(Fault::Syntax)?;
            self.advance();
            value = value * 16 + digit;
        }
        Ok(value)
    }

    fn code_point(&mut self) -> Result<char, Fault> {
        let first = self.hex4()?;
        if !(0xd800..0xe000).contains(&first) {
            return char::from_u32(first).ok_or(Fault::Syntax);
        }
        if first >= 0xdc00 || self.peek() != Some(b'\\') {
            return Err(Fault::Syntax);
        }
        self.advance();
        if self.peek() != Some(b'u') {
            return Err(Fault::Syntax);
        }
        self.advance();
        let second = self.hex4()?;
        if !(0xdc00..0xe000).contains(&second) {
            return Err(Fault::Syntax);
        }
        char::from_u32(0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00)).ok_or(Fault::Syntax)
    }
}

#[cfg(test)]
mod tests {
    use super::super::writer::Json;
    use super::{Number, Value, parse};

    fn printed(text: &str) -> String {
        let mut out = String::new();
        parse(text.as_bytes()).unwrap().write(&mut out);
        out
    }

    #[test]
    fn values_are_parsed_and_printed_sorted() {
        assert_eq!(printed(r#" {"b": [1, 2.5, -3], "a": null, "c": "\u00e9\ud83d\ude00\/"} "#), "{\"a\":null,\"b\":[1,2.5,-3],\"c\":\"é😀/\"}");
        assert_eq!(parse(b"18446744073709551615").unwrap(), Value::Number(Number::Floating(1.8446744073709552e19)));
    }

    #[test]
    fn one_character_behind_a_number_does_not_count() {
        for text in ["60", "60s", "60 ", "60.s", "60s \n"] {
            assert_eq!(parse(text.as_bytes()).map(|value| if let Value::Number(number) = value { number.as_f64() } else { 0.0 }), Ok(60.0), "{text}");
        }
        assert_eq!(parse(b"60 s").unwrap_err(), "Parsed JSON included non-whitespace trailing characters: s");
        assert_eq!(parse(b"truex").unwrap_err(), "Parsed JSON included non-whitespace trailing characters: x");
    }

    #[test]
    fn errors_name_the_line_and_the_rest_of_it() {
        assert_eq!(parse(b"").unwrap_err(), "syntax error at line 1 near: ");
        assert_eq!(parse(b"not json").unwrap_err(), "syntax error at line 1 near: ot json");
        assert_eq!(parse(b"{\n \"a\": ?}\nrest").unwrap_err(), "syntax error at line 2 near: ?}");
        assert_eq!(parse(b"{} x").unwrap_err(), "Parsed JSON included non-whitespace trailing characters:  x");
        assert_eq!(parse(b"1e999").unwrap_err(), "Value out of range");
    }

    #[test]
    fn nesting_is_bounded() {
        assert!(parse("[".repeat(100_000).as_bytes()).is_err());
        assert!(parse(format!("{}{}", "[".repeat(200), "]".repeat(200)).as_bytes()).is_ok());
    }
}
