//! Text as editors, shells and other systems save it, read as what its writer meant.
//!
//! Answers for: byte-order marks, UTF-16, line ends, and blanks around the whole. Does not answer for what the text says.

use std::borrow::Cow;

/// The text of a file: UTF-8 or UTF-16, with or without a byte-order mark. Bytes that are neither become U+FFFD.
pub fn decode(bytes: &[u8]) -> String {
    match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => String::from_utf8_lossy(rest).into_owned(),
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        // Text has no zeros: these are the upper halves of its first character.
        [first, 0, ..] if *first != 0 => utf16(bytes, u16::from_le_bytes),
        [0, second, ..] if *second != 0 => utf16(bytes, u16::from_be_bytes),
        _ => String::from_utf8_lossy(bytes).into_owned(),
    }
}

/// Whether the file is neither UTF-16 nor has a byte-order mark.
pub fn is_plain(bytes: &[u8]) -> bool {
    decode(bytes) == String::from_utf8_lossy(bytes)
}

/// The text of a file that was read, or the system's words for why it was not.
pub fn of_file(read: std::io::Result<Vec<u8>>) -> Result<String, String> {
    read.map(|bytes| decode(&bytes))
        .map_err(|error| crate::strerror(&error))
}

/// JSON in UTF-8 without a byte-order mark, however it was saved. All else, and JSON that is so already, stays as it is.
pub fn json_bytes(bytes: &[u8]) -> Cow<'_, [u8]> {
    const FIRST: &[u8] = b"{[ \t\r\n";
    match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => Cow::Borrowed(rest),
        [0xff, 0xfe, first, 0, ..]
        | [0xfe, 0xff, 0, first, ..]
        | [first, 0, _, 0, ..]
        | [0, first, 0, _, ..]
            if FIRST.contains(first) =>
        {
            Cow::Owned(decode(bytes).into_bytes())
        }
        _ => Cow::Borrowed(bytes),
    }
}

/// Where a text has what [`decode`] could not read, or what its writer cannot see. Quotes nothing of it.
pub fn remark(text: &str) -> Option<String> {
    if text.trim().is_empty() {
        return Some("the file is empty".to_owned());
    }
    text.lines().zip(1..).find_map(|(line, number)| {
        line.chars().zip(1..).find_map(|(letter, column)| {
            let what = match letter {
                char::REPLACEMENT_CHARACTER => {
                    "a character is not in UTF-8 and is lost; save the file as UTF-8"
                }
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

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> String {
    let units = bytes.chunks_exact(2).map(|pair| unit([pair[0], pair[1]]));
    char::decode_utf16(units)
        .map(|decoded| decoded.unwrap_or(char::REPLACEMENT_CHARACTER))
        .collect()
}

/// A value that was saved in a file of its own: without what editors put around it, and with `\n` as its line ends.
pub fn saved_value(text: &str) -> String {
    text.trim_start_matches('\u{feff}')
        .trim()
        .replace("\r\n", "\n")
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
            little,
            big,
        ] {
            assert_eq!(decode(&saved), text, "{saved:?}");
        }
        assert_eq!(decode(b""), "");
    }

    #[test]
    fn what_surrounds_a_saved_value_is_no_part_of_it() {
        assert_eq!(
            saved_value("\u{feff} cpus:3;mem:512 \r\n\r\n"),
            "cpus:3;mem:512"
        );
        assert_eq!(saved_value("a:1\r\nb: 2\n"), "a:1\nb: 2");
    }
}
