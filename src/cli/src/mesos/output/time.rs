//! Durations and times as people type and read them. Times are seconds since 1970, shown in UTC.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub use stout::spans::{LONGEST, duration};

const MOMENTS: &str = "now, a delay such as 2h, a time with its zone such as 2031-05-01T22:00:00Z or 2031-05-01T23:00+01:00, or @UNIX_TIME";
/// A longer number may be a date or a Unix time.
const MOST_DELAY_DIGITS: usize = 7;
const YEAR_10000: f64 = 253_402_300_800.0;

pub fn now() -> f64 {
    seconds(SystemTime::now())
}

fn seconds(time: SystemTime) -> f64 {
    time.duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs_f64()
}

/// One of [`MOMENTS`].
pub fn moment(text: &str) -> Result<f64, String> {
    let text = text.trim();
    let whole = text.split('.').next().unwrap_or_default();
    let is_number = text
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.');
    if is_number && (whole.len() > MOST_DELAY_DIGITS || whole.len() > 1 && whole.starts_with('0')) {
        return Err(format!(
            "this number is ambiguous: write @{text} for a Unix time, {text}s for a delay, or a time such as 2031-05-01T22:00:00Z"
        ));
    }
    let parsed = if text == "now" {
        Some(now())
    } else if let Some(unix) = text.strip_prefix('@') {
        unix.parse().ok()
    } else if text.contains([':', '-']) || !text.contains(|letter: char| letter.is_ascii_digit()) {
        with_zone(text)
    } else {
        Some(now() + duration(text.trim_start_matches('+'))?.as_secs_f64())
    };
    parsed
        .filter(|time| (0.0..=now() + LONGEST.as_secs_f64()).contains(time))
        .ok_or_else(|| format!("expected {MOMENTS}"))
}

/// RFC 3339, also without seconds, and with offsets such as `+0100` and `+01`.
fn with_zone(text: &str) -> Option<f64> {
    let text = text.to_ascii_uppercase();
    let (date, rest) = text.split_once(['T', ' '])?;
    let (clock, zone) = rest.split_at(rest.find(['Z', '+', '-'])?);
    let clock = clock.trim_end();
    let padding = if clock.len() == "22:00".len() {
        ":00"
    } else {
        ""
    };
    let local = humantime::parse_rfc3339(&format!("{date}T{clock}{padding}Z")).ok()?;
    let (sign, digits) = zone.split_at(1);
    let offset = match (sign, digits.len()) {
        ("Z", 0) => "00:00".to_owned(),
        ("Z", _) => return None,
        (_, 2) => format!("{digits}:00"),
        (_, 4) => format!("{}:{}", digits.get(..2)?, digits.get(2..)?),
        _ => digits.to_owned(),
    };
    let offset = seconds(humantime::parse_rfc3339(&format!("1970-01-01T{offset}:00Z")).ok()?);
    Some(seconds(local) + if sign == "-" { offset } else { -offset })
}

/// RFC 3339; empty for what is no time.
pub fn shown(time: f64) -> String {
    if !(1.0..YEAR_10000).contains(&time) {
        return String::new();
    }
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(time as u64)).to_string()
}

/// How long ago, in one unit; empty for what is no time.
pub fn age(time: f64) -> String {
    if time < 1.0 {
        return String::new();
    }
    span(now() - time)
}

/// Seconds in one suitable unit.
pub fn span(seconds: f64) -> String {
    match seconds as u64 {
        seconds @ ..120 => format!("{seconds}s"),
        seconds @ 120..7_200 => format!("{}m", seconds / 60),
        seconds @ 7_200..172_800 => format!("{}h", seconds / 3_600),
        seconds => format!("{}d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_needs_its_zone() {
        assert_eq!(
            shown(moment("2031-05-01T22:00:00Z").unwrap()),
            "2031-05-01T22:00:00Z"
        );
        assert!(moment("2031-05-01T22:00:00").is_err());
    }

    #[test]
    fn a_damaged_time_is_refused_or_in_range() {
        let text = "2031-05-01T23:00:00.5+01:00";
        for start in 0..text.len() {
            for end in start..=text.len() {
                for insert in ["", "é", "-", "+", ":", "9", "@", " ", "Z"] {
                    let time = moment(&[&text[..start], insert, &text[end..]].concat());
                    assert!((0.0..9e9).contains(&time.unwrap_or(0.0)));
                }
            }
        }
    }

    #[test]
    fn an_executor_may_report_any_number_as_a_time() {
        assert_eq!([f64::NAN, -1.0, 0.0, 1e300].map(shown), ["", "", "", ""]);
    }
}
