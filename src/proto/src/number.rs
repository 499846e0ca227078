//! Numbers from text and back, in the two ways that Mesos knows: `numify` (strict, hexadecimal
//! allowed) and stream extraction (leading blanks allowed, decimal only), and the `%g` format.
//!
//! Upstream: `stout/numify.hpp`, `stout/flags/parse.hpp`, `stout/stringify.hpp`.

/// The text is not a number of the asked type.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Failed to convert '{0}' to number")]
pub struct NotANumber(pub String);

/// An integer type that flags can have.
pub trait Integer: Copy + Sized {
    /// The value of the digits with the sign, or nothing when it does not fit. Like C, an unsigned type accepts a minus and wraps.
    fn from_parts(negative: bool, magnitude: u128) -> Option<Self>;
}

macro_rules! signed {
    ($($type:ty),*) => {$(
        impl Integer for $type {
            fn from_parts(negative: bool, magnitude: u128) -> Option<Self> {
                let value = i128::try_from(magnitude).ok()?;
                Self::try_from(if negative { -value } else { value }).ok()
            }
        }
    )*};
}

macro_rules! unsigned {
    ($($type:ty),*) => {$(
        impl Integer for $type {
            fn from_parts(negative: bool, magnitude: u128) -> Option<Self> {
                let value = Self::try_from(magnitude).ok()?;
                Some(if negative { value.wrapping_neg() } else { value })
            }
        }
    )*};
}

signed!(i32, i64);
unsigned!(u16, u32, u64, usize);

fn digits<T: Integer>(text: &str, radix: u32) -> Option<T> {
    let (negative, digits) = match text.as_bytes().first()? {
        b'-' => (true, text.get(1..)?),
        b'+' => (false, text.get(1..)?),
        _ => (false, text),
    };
    if digits.is_empty() || !digits.chars().all(|c| c.is_digit(radix)) {
        return None;
    }
    T::from_parts(negative, u128::from_str_radix(digits, radix).ok()?)
}

/// A whole number: an optional sign, then decimal digits, or `0x` and hexadecimal digits.
pub fn numify<T: Integer>(text: &str) -> Result<T, NotANumber> {
    let error = || NotANumber(text.to_owned());
    let (sign, rest) = match text.strip_prefix('-') {
        Some(rest) => ("-", rest),
        None => ("", text),
    };
    match rest.strip_prefix("0x").or_else(|| rest.strip_prefix("0X")) {
        Some(hex) if hex.starts_with(['-', '+']) => Err(error()),
        Some(hex) => digits(&format!("{sign}{hex}"), 16).ok_or_else(error),
        None => digits(text, 10).ok_or_else(error),
    }
}

/// A decimal fraction: sign, digits with at most one point, optional exponent; neither infinite nor hexadecimal.
pub fn numify_f64(text: &str) -> Result<f64, NotANumber> {
    decimal(text).ok_or_else(|| NotANumber(text.to_owned()))
}

fn decimal(text: &str) -> Option<f64> {
    let plain = text.bytes().all(|b| b.is_ascii_digit() || matches!(b, b'.' | b'-' | b'+' | b'e' | b'E'));
    if !plain {
        return None;
    }
    text.parse::<f64>().ok().filter(|value| value.is_finite())
}

/// What a C++ stream would read from the whole text as an integer: blanks may lead but not follow.
pub fn extract<T: Integer>(text: &str) -> Option<T> {
    digits(text.trim_start_matches(STREAM_SPACE), 10)
}

/// As [`extract`], for a decimal fraction.
pub fn extract_f64(text: &str) -> Option<f64> {
    decimal(text.trim_start_matches(STREAM_SPACE))
}

const STREAM_SPACE: &[char] = &[' ', '\t', '\n', '\x0b', '\x0c', '\r'];

/// The shortest of fixed and scientific notation with `precision` significant digits, as C's `%g` prints it.
pub fn format_g(value: f64, precision: usize) -> String {
    if !value.is_finite() {
        let sign = if value.is_sign_negative() { "-" } else { "" };
        return format!("{sign}{}", if value.is_nan() { "nan" } else { "inf" });
    }
    let precision = precision.max(1);
    let scientific = format!("{value:.*e}", precision - 1);
    let Some((mantissa, exponent)) = scientific.split_once('e') else { return scientific };
    let exponent: i32 = exponent.parse().unwrap_or(0);
    if exponent < -4 || exponent >= precision as i32 {
        let sign = if exponent < 0 { '-' } else { '+' };
        return format!("{}e{sign}{:02}", without_trailing_zeros(mantissa), exponent.abs());
    }
    let decimals = (precision as i32 - 1 - exponent).max(0) as usize;
    without_trailing_zeros(&format!("{value:.decimals$}")).to_owned()
}

fn without_trailing_zeros(text: &str) -> &str {
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numify_reads_decimal_and_hexadecimal() {
        assert_eq!(numify::<i32>("-12"), Ok(-12));
        assert_eq!(numify::<u32>("0x1A"), Ok(26));
        assert_eq!(numify::<i32>("-0x10"), Ok(-16));
        assert_eq!(numify::<u32>("-1"), Ok(u32::MAX));
    }

    #[test]
    fn numify_names_the_text_that_is_not_a_number() {
        for text in ["", " 1", "1 ", "1.5", "0x", "x", "99999999999", "0x-1", "--1"] {
            assert_eq!(numify::<i32>(text), Err(NotANumber(text.to_owned())), "{text:?}");
        }
        assert_eq!(numify::<i32>("a").unwrap_err().to_string(), "Failed to convert 'a' to number");
    }

    #[test]
    fn a_fraction_has_at_most_one_point() {
        assert_eq!(numify_f64("1.5"), Ok(1.5));
        assert_eq!(numify_f64(".5"), Ok(0.5));
        assert_eq!(numify_f64("5."), Ok(5.0));
        for text in ["", ".", "1.2.3", "inf", "nan", "0x1"] {
            assert!(numify_f64(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn extraction_allows_leading_blanks_only() {
        assert_eq!(extract::<i32>(" 5"), Some(5));
        assert_eq!(extract::<i32>("5 "), None);
        assert_eq!(extract::<i32>("0x5"), None);
        assert_eq!(extract::<u16>("65536"), None);
        assert_eq!(extract::<u16>("-1"), Some(65535));
        assert_eq!(extract_f64(" 0.8"), Some(0.8));
        assert_eq!(extract_f64("1e999"), None);
    }

    #[test]
    fn g_format_chooses_the_shorter_notation() {
        assert_eq!(format_g(0.8, 6), "0.8");
        assert_eq!(format_g(1234567.0, 6), "1.23457e+06");
        assert_eq!(format_g(0.00001, 6), "1e-05");
        assert_eq!(format_g(100.0, 6), "100");
        assert_eq!(format_g(15250.284452471468, 15), "15250.2844524715");
        assert_eq!(format_g(0.0, 6), "0");
    }
}
