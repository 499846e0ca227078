//! Durations and times as people type and read them. Times are seconds since 1970, shown in UTC.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Keeps every sum of a time and a duration within the API's 63 bits of nanoseconds.
pub const LONGEST: Duration = Duration::from_secs(100 * 365 * 86_400);
const YEAR_10000: f64 = 253_402_300_800.0;

pub fn now() -> f64 {
    seconds(SystemTime::now())
}

fn seconds(time: SystemTime) -> f64 {
    time.duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs_f64()
}

/// `90`, `1.5mins` or `1m30s`.
pub fn duration(text: &str) -> Result<Duration, String> {
    let plain = text
        .parse()
        .ok()
        .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let as_in_flags = || {
        stout::Duration::parse(text)
            .ok()
            .filter(|parsed| parsed.as_nanos() >= 0)
            .map(stout::Duration::to_std)
    };
    let parsed = plain
        .or_else(as_in_flags)
        .or_else(|| humantime::parse_duration(text).ok());
    parsed
        .filter(|parsed| *parsed <= LONGEST)
        .ok_or_else(|| "expected a duration such as 30s, 10m or 2h, up to 100 years".to_owned())
}

/// `now`, a duration from now, or a time in UTC.
pub fn moment(text: &str) -> Result<f64, String> {
    let ahead = duration(if text == "now" {
        "0"
    } else {
        text.trim_start_matches('+')
    });
    let parsed = ahead
        .map(|ahead| now() + ahead.as_secs_f64())
        .or_else(|_| humantime::parse_rfc3339(text).map(seconds));
    parsed
        .ok()
        .filter(|time| *time <= now() + LONGEST.as_secs_f64())
        .ok_or_else(|| "expected now, a delay such as 2h, or 2031-05-01T22:00:00Z".to_owned())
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
    fn durations_are_read_in_three_spellings() {
        for text in ["90", "1.5mins", "1m30s"] {
            assert_eq!(duration(text), Ok(Duration::from_secs(90)));
        }
        for text in ["", "-1", "-1secs", "nan", "1e30", "999years", "soon"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_time_needs_its_zone() {
        assert_eq!(
            shown(moment("2031-05-01T22:00:00Z").unwrap()),
            "2031-05-01T22:00:00Z"
        );
        assert!(moment("2031-05-01T22:00:00").is_err());
    }

    #[test]
    fn an_executor_may_report_any_number_as_a_time() {
        assert_eq!([f64::NAN, -1.0, 0.0, 1e300].map(shown), ["", "", "", ""]);
    }
}
