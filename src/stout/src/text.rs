//! Text as editors, shells and other systems save it, read as what its writer meant.
//!
//! Answers for: byte-order marks, UTF-16, line ends, and blanks around the whole. Does not answer for what the text says.

use encoding_rs::{Encoding, UTF_8};

/// Why a file is not text. It quotes nothing, because the file may contain secrets.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {cause}")]
pub struct Malformed {
    /// The first line is 1.
    pub line: usize,
    /// With the remedy.
    pub cause: &'static str,
}

/// The text of a file in UTF-8, or in the encoding that its byte-order mark names.
pub fn decode(bytes: &[u8]) -> Result<String, Malformed> {
    let (text, _, has_errors) = UTF_8.decode(bytes);
    for (content, line) in text.lines().zip(1..) {
        let cause = if has_errors && content.contains(char::REPLACEMENT_CHARACTER) {
            "a character is not in UTF-8. Save the file as UTF-8"
        } else if content.contains('\0') {
            "a zero byte is not text. Save the file as UTF-8"
        } else {
            continue;
        };
        return Err(Malformed { line, cause });
    }
    Ok(text.into_owned())
}

/// As [`decode`], but malformed bytes become U+FFFD. For files whose refusal would not stop a
/// daemon's start: there, a comment in Latin-1 must not hide a network or a disk, or fail a task.
pub fn decode_lossy(bytes: &[u8]) -> String {
    UTF_8.decode(bytes).0.into_owned()
}

/// Whether the file starts with a byte-order mark, which Apache Mesos cannot read.
pub fn has_mark(bytes: &[u8]) -> bool {
    Encoding::for_bom(bytes).is_some()
}

/// The text of a file that was read, or the reason why there is none.
pub fn of_file(read: std::io::Result<Vec<u8>>) -> Result<String, String> {
    let bytes = read.map_err(|error| crate::strerror(&error))?;
    decode(&bytes).map_err(|error| error.to_string())
}

/// Where a text has what its writer cannot see. Quotes nothing of it.
pub fn remark(text: &str) -> Option<String> {
    if text.trim().is_empty() {
        return Some("the file is empty".to_owned());
    }
    text.lines().zip(1..).find_map(|(line, number)| {
        line.chars().zip(1..).find_map(|(letter, column)| {
            let what = match letter {
                '\r' => "a carriage return alone ends no line; save the file with LF or CR LF",
                _ if INVISIBLE.contains(&letter) => "an invisible character counts as text",
                _ => return None,
            };
            Some(format!("line {number}, column {column}: {what}"))
        })
    })
}

/// What comes along with text that is copied from a page.
pub(crate) const INVISIBLE: [char; 5] = ['\u{a0}', '\u{200b}', '\u{202f}', '\u{2060}', '\u{feff}'];

/// A value that was saved in a file of its own: without what editors put around it, and with `\n` as its line ends.
pub fn saved_value(text: &str) -> String {
    text.trim().replace("\r\n", "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_ways_to_save_a_text_give_the_same() {
        let text = "zk://höst:2181/mesos";
        let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        let marked = |mark: &[u8], text: &[u8]| [mark, text].concat();
        for saved in [
            text.as_bytes().to_vec(),
            marked(&[0xef, 0xbb, 0xbf], text.as_bytes()),
            marked(&[0xff, 0xfe], &little),
            marked(&[0xfe, 0xff], &big),
        ] {
            assert_eq!(decode(&saved).unwrap(), text, "{saved:?}");
            assert_eq!(has_mark(&saved), saved != text.as_bytes());
        }
        assert_eq!(decode(b"").unwrap(), "");
    }

    #[test]
    fn malformed_bytes_are_refused_with_their_line() {
        let malformed = "a character is not in UTF-8. Save the file as UTF-8";
        let zero = "a zero byte is not text. Save the file as UTF-8";
        for (bytes, line, cause) in [
            (&b"a\ns\xe9same"[..], 2, malformed),
            (b"\xff\xfea\0b", 1, malformed),
            (b"\xff\xfe\x00\xd8a\0", 1, malformed),
            (b"a\0b\0", 1, zero),
            (b"\0a\0b", 1, zero),
        ] {
            assert_eq!(decode(bytes), Err(Malformed { line, cause }), "{bytes:?}");
        }
    }

    #[test]
    fn a_replacement_character_that_was_saved_is_text() {
        assert_eq!(decode("a\u{fffd}".as_bytes()).unwrap(), "a\u{fffd}");
    }

    #[test]
    fn what_surrounds_a_saved_value_is_no_part_of_it() {
        assert_eq!(saved_value(" cpus:3;mem:512 \r\n\r\n"), "cpus:3;mem:512");
        assert_eq!(saved_value("a:1\r\nb: 2\n"), "a:1\nb: 2");
    }
}
