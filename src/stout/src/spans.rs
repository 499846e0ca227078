//! Durations as people type them on the command line of `mesos` and in service files.

use std::time::Duration;

/// Keeps every sum of a time and a duration within the API's 63 bits of nanoseconds.
pub const LONGEST: Duration = Duration::from_secs(100 * 365 * 86_400);

/// `90`, `1.5mins` or `1m30s`.
pub fn duration(text: &str) -> Result<Duration, String> {
    if text
        .split(|letter: char| !letter.is_alphabetic())
        .any(|unit| unit == "M")
    {
        return Err("'M' is ambiguous: write 'm' for minutes, or 'months'".to_owned());
    }
    let plain = text
        .parse()
        .ok()
        .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let as_in_flags = || {
        crate::Duration::parse(text)
            .ok()
            .filter(|parsed| parsed.as_nanos() >= 0)
            .map(crate::Duration::to_std)
    };
    let parsed = plain.or_else(as_in_flags).or_else(|| with_units(text));
    parsed
        .filter(|parsed| *parsed <= LONGEST)
        .ok_or_else(|| "expected a duration such as 30s, 10m or 2h, up to 100 years".to_owned())
}

/// `humantime` can panic when a sum reaches 2^64 seconds, which no short text of short numbers does.
fn with_units(text: &str) -> Option<Duration> {
    let mut numbers =
        text.split(|letter: char| !letter.is_ascii_digit() && !letter.is_whitespace());
    let is_small = text.len() <= 200 && numbers.all(|number| number.trim().len() <= 10);
    is_small.then(|| humantime::parse_duration(text).ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_in_three_spellings() {
        for text in ["90", "1.5mins", "1m30s"] {
            assert_eq!(duration(text), Ok(Duration::from_secs(90)));
        }
        for text in [
            "",
            "-1",
            "-1secs",
            "nan",
            "1e30",
            "999years",
            "soon",
            "18446744073709551615s 1000000000ns",
            "1844674407 3709551615s 1000ms",
        ] {
            assert!(duration(text).is_err(), "{text}");
        }
    }
}
