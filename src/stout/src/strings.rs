//! The few string operations whose exact behaviour flag values depend on.
//!
//! Upstream: `stout/strings.hpp`.

/// The characters that trimming removes.
pub const WHITESPACE: &[char] = &[' ', '\t', '\n', '\r'];

/// Removes spaces, tabs and line ends from both ends.
pub fn trim(text: &str) -> &str {
    text.trim_matches(WHITESPACE)
}

/// The pieces between any of the `delimiters`, without empty ones.
pub fn tokenize<'a>(text: &'a str, delimiters: &'a str) -> Vec<&'a str> {
    text.split(|c| delimiters.contains(c)).filter(|token| !token.is_empty()).collect()
}

/// A name that an unauthenticated peer has sent, as it may appear in a log: escaped, and at most 64 characters of it.
pub fn untrusted(name: &str) -> String {
    name.chars().take(64).flat_map(char::escape_debug).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokenize_drops_empty_pieces() {
        assert_eq!(tokenize(",a,,b,", ","), ["a", "b"]);
        assert!(tokenize("", ",").is_empty());
    }

    #[test]
    fn trim_keeps_inner_whitespace() {
        assert_eq!(trim(" \ta b\r\n"), "a b");
    }
}
