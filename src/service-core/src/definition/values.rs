//! The rules for the simple values of options. An error says what is expected, and quotes nothing.

use std::ops::RangeInclusive;
use std::time::Duration;

pub const MAX_NAME_LENGTH: usize = 63;
const MAX_GRACE_PERIOD: Duration = Duration::from_secs(7 * 86_400);
const MAX_TIME_LIMIT: Duration = Duration::from_secs(365 * 86_400);
/// Linux starts no program with an argument, or a `NAME=VALUE`, of this many bytes.
const MAX_WORD_BYTES: usize = 131_072;

pub fn nonempty(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        return Err("it must not be empty".to_owned());
    }
    Ok(text.to_owned())
}

/// A name becomes part of task IDs, paths and suggested commands.
pub fn name(text: &str) -> Result<String, String> {
    let is_valid = text.len() <= MAX_NAME_LENGTH
        && text.starts_with(|letter: char| letter.is_ascii_alphanumeric())
        && text
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
    if !is_valid {
        return Err(format!(
            "expected up to {MAX_NAME_LENGTH} letters, digits, '.', '_' and '-', \
             starting with a letter or digit"
        ));
    }
    Ok(text.to_owned())
}

pub fn image(text: &str) -> Result<String, String> {
    let image = nonempty(text)?;
    if text.starts_with('-') {
        return Err("an image's name cannot start with '-'".to_owned());
    }
    if text.contains(is_blank) {
        return Err("an image's name cannot have blanks or invisible characters".to_owned());
    }
    Ok(image)
}

/// Whether the image has the tag `latest` or none, and no digest.
pub fn is_latest(image: &str) -> bool {
    let name = image.rsplit('/').next().unwrap_or(image);
    name.split_once(':').is_none_or(|(_, tag)| tag == "latest")
}

/// Whether a reader could overlook this character, although it makes a name another name.
pub fn is_blank(letter: char) -> bool {
    let is_invisible = matches!(
        letter,
        '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}'
    );
    letter.is_whitespace() || letter.is_control() || is_invisible
}

/// For an argument or a variable of this size.
pub fn fits_exec(bytes: usize) -> Result<(), String> {
    if bytes >= MAX_WORD_BYTES {
        return Err(
            "Linux starts no program with an argument or a variable of 128 KiB or more. \
            Put it into a file"
                .to_owned(),
        );
    }
    Ok(())
}

pub fn count<T: TryFrom<u32>>(text: &str, range: RangeInclusive<u32>) -> Result<T, String> {
    let number = text.parse().ok().filter(|number| range.contains(number));
    let number = number.and_then(|number| T::try_from(number).ok());
    number.ok_or_else(|| {
        format!(
            "expected a number from {} to {}",
            range.start(),
            range.end()
        )
    })
}

pub fn cpus(text: &str) -> Result<f64, &'static str> {
    let amount = text.parse().ok();
    let amount = amount.filter(|amount| (0.001..=1e6).contains(amount));
    amount.ok_or("expected a number from 0.001 to 1000000, such as 0.5")
}

pub fn megabytes(text: &str) -> Result<f64, &'static str> {
    const EXPECTED: &str = "expected a size from 1MB to 1024TB, such as 512, 512MB or 2GB";
    let number = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let factor = match text[number.len()..].to_ascii_lowercase().as_str() {
        "" | "m" | "mb" | "mi" | "mib" => 1.0,
        "g" | "gb" | "gi" | "gib" => 1024.0,
        "t" | "tb" | "ti" | "tib" => 1024.0 * 1024.0,
        _ => return Err(EXPECTED),
    };
    let amount = number.trim().parse::<f64>().map_err(|_| EXPECTED)? * factor;
    if !(1.0..=f64::from(1 << 30)).contains(&amount) {
        return Err(EXPECTED);
    }
    Ok(amount)
}

pub fn role(text: &str) -> Result<String, String> {
    resources::roles::validate(text)?;
    Ok(text.to_owned())
}

pub fn path(text: &str) -> Result<String, &'static str> {
    if !text.starts_with('/') {
        return Err("expected a path such as /health");
    }
    Ok(text.to_owned())
}

pub fn grace_period(text: &str) -> Result<Duration, String> {
    let duration = stout::spans::duration(text)?;
    if duration > MAX_GRACE_PERIOD {
        return Err("it must be at most 7 days".to_owned());
    }
    Ok(duration)
}

pub fn positive_duration(text: &str) -> Result<Duration, String> {
    let duration = stout::spans::duration(text)?;
    if duration.is_zero() {
        return Err("it must be longer than 0".to_owned());
    }
    Ok(duration)
}

/// The protocol has it in nanoseconds, which end at 292 years.
pub fn time_limit(text: &str) -> Result<Duration, String> {
    let duration = positive_duration(text)?;
    if duration > MAX_TIME_LIMIT {
        return Err("it must be at most 365 days".to_owned());
    }
    Ok(duration)
}
