//! Percent encoding and query strings.
//!
//! Upstream: `http::encode`, `http::decode`, `http::query::decode` in `3rdparty/libprocess/src/http.cpp`.

use std::collections::BTreeMap;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// A `%` that two hexadecimal digits do not follow. The text is what a client sees.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Malformed % escape in '{text}': '{escape}'")]
pub struct DecodeError {
    pub text: String,
    pub escape: String,
}

/// Decodes `%XX`, and `+` as a space. Bytes that are not UTF-8 are replaced.
pub fn percent_decode(text: &str) -> Result<String, DecodeError> {
    if !text.bytes().any(|b| b == b'%' || b == b'+') {
        return Ok(text.to_owned());
    }
    let bytes = decode_to_bytes(text)?;
    Ok(String::from_utf8(bytes).unwrap_or_else(|e| String::from_utf8_lossy(e.as_bytes()).into_owned()))
}

fn decode_to_bytes(text: &str) -> Result<Vec<u8>, DecodeError> {
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((&byte, tail)) = rest.split_first() {
        rest = match byte {
            b'%' => match (tail.first().and_then(hex), tail.get(1).and_then(hex)) {
                (Some(high), Some(low)) => {
                    out.push(high << 4 | low);
                    tail.get(2..).unwrap_or_default()
                }
                _ => {
                    let escape = rest.get(..3).unwrap_or(rest);
                    return Err(DecodeError {
                        text: text.to_owned(),
                        escape: String::from_utf8_lossy(escape).into_owned(),
                    });
                }
            },
            b'+' => {
                out.push(b' ');
                tail
            }
            _ => {
                out.push(byte);
                tail
            }
        };
    }
    Ok(out)
}

/// The names and values in a query string, still encoded.
fn parameters(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let tokens = text.split([';', '&']).filter(|token| !token.is_empty());
    tokens.map(|token| token.split_once('=').unwrap_or((token, "")))
}

fn hex(digit: &u8) -> Option<u8> {
    char::from(*digit).to_digit(16).and_then(|d| u8::try_from(d).ok())
}

/// Encodes everything but letters, digits and `-_.!'()*` and DEL, as Apache Mesos does in names of directories and metrics.
pub fn percent_encode(text: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'_')
        .remove(b'.')
        .remove(b'!')
        .remove(b'\'')
        .remove(b'(')
        .remove(b')')
        .remove(b'*')
        .remove(0x7f);
    utf8_percent_encode(text, ENCODED).to_string()
}

/// The parameters of a query string; the last of several equal names counts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query(pub BTreeMap<String, String>);

impl Query {
    /// Parses `a=1&b`, with `;` as another separator.
    pub fn parse(text: &str) -> Result<Query, DecodeError> {
        let mut result = BTreeMap::new();
        for (key, value) in parameters(text) {
            result.insert(percent_decode(key)?, percent_decode(value)?);
        }
        Ok(Query(result))
    }

    /// The exact value of a parameter in the query string `text`, for a value that need not be UTF-8.
    pub(crate) fn bytes(text: &str, name: &str) -> Option<Vec<u8>> {
        let (_, value) = parameters(text).filter(|(key, _)| percent_decode(key).is_ok_and(|key| key == name)).last()?;
        decode_to_bytes(value).ok()
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(k, v)| (k.as_str(), v.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_stored_directories_do_not_change() {
        let text = "azAZ09 !\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~\0\n\x7fé";
        let stored = "azAZ09%20!%22%23%24%25%26'()*%2B%2C-.%2F%3A%3B%3C%3D%3E%3F%40\
                      %5B%5C%5D%5E_%60%7B%7C%7D%7E%00%0A\x7f%C3%A9";
        assert_eq!(percent_encode(text), stored);
    }

    // upstream: HTTPTest.Encode
    #[test]
    fn percent_decoding_reverses_encoding() {
        let text = "a$&+,/:;=?@ \"<>#%{}|\\^~[]`\u{19}\u{80}\u{fffd}";
        assert_eq!(percent_decode(&percent_encode(text)).unwrap(), text);
        assert_eq!(percent_encode("vol(1)~x!'*"), "vol(1)%7Ex!'*");
    }

    #[test]
    fn a_malformed_escape_is_an_error_with_upstreams_text() {
        assert_eq!(percent_decode("a%2").unwrap_err().to_string(), "Malformed % escape in 'a%2': '%2'");
        assert_eq!(percent_decode("%zz1").unwrap_err().to_string(), "Malformed % escape in '%zz1': '%zz'");
    }

    // upstream: HTTPTest.QueryEncodeDecode
    #[test]
    fn a_query_keeps_the_last_value_of_a_name() {
        let query = Query::parse("foo=1&bar=%20;baz&foo=3").unwrap();
        assert_eq!(query.iter().collect::<Vec<_>>(), [("bar", " "), ("baz", ""), ("foo", "3")]);
        assert!(Query::parse("a=%").is_err());
    }
}
