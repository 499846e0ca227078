//! Log lines on standard error, in the layout that Mesos always had:
//! `I0131 12:34:56.123456  1234 executor.rs:10] text`.
//!
//! Upstream: glog, as `src/logging/logging.cpp` sets it up.

use std::fmt::Arguments;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use stout::secrets::Redaction;

/// How bad it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// For the record.
    Info,
    /// Something is odd.
    Warning,
    /// Something failed.
    Error,
}

static LOWEST: AtomicU8 = AtomicU8::new(0);
static REDACTION: OnceLock<Redaction> = OnceLock::new();

/// Removes these secrets from all later lines. A program sets them once, at its start.
pub fn set_redaction(redaction: Redaction) {
    REDACTION.get_or_init(|| redaction);
}

/// Writes text without a prefix, such as the error output of another program.
pub fn relay(text: &str) {
    let shown = REDACTION.get().map_or_else(|| text.to_owned(), |redaction| redaction.apply(text));
    guards::sandbox_writer::print(shown);
}

/// Drops lines below `severity`; with `None` nothing is logged.
pub fn set_lowest(severity: Option<Severity>) {
    LOWEST.store(severity.map_or(u8::MAX, |severity| severity as u8), Ordering::Relaxed);
}

/// Writes one line; text that has an end of line, as what programs say, gets no other. Use [`info!`](crate::info), [`warning!`](crate::warning) and [`error!`](crate::error).
pub fn write(severity: Severity, file: &str, line: u32, text: Arguments<'_>) {
    if (severity as u8) < LOWEST.load(Ordering::Relaxed) {
        return;
    }
    relay(&format_line(severity, file, line, SystemTime::now(), text));
}

fn format_line(severity: Severity, file: &str, line: u32, now: SystemTime, text: Arguments<'_>) -> String {
    let letter = match severity {
        Severity::Info => 'I',
        Severity::Warning => 'W',
        Severity::Error => 'E',
    };
    let since = now.duration_since(UNIX_EPOCH).unwrap_or_default();
    let time = linux::time::local(since);
    let file = record::source_name(file);
    let text = format!(
        "{letter}{:02}{:02} {:02}:{:02}:{:02}.{:06} {:5} {file}:{line}] {text}",
        time.tm_mon + 1,
        time.tm_mday,
        time.tm_hour,
        time.tm_min,
        time.tm_sec,
        since.subsec_micros(),
        nix::unistd::gettid().as_raw(),
    );
    if text.ends_with('\n') { text } else { text + "\n" }
}

/// Logs a line for the record.
#[macro_export]
macro_rules! info {
    ($($text:tt)*) => { $crate::log::write($crate::log::Severity::Info, file!(), line!(), format_args!($($text)*)) };
}

/// Logs that something is odd.
#[macro_export]
macro_rules! warning {
    ($($text:tt)*) => { $crate::log::write($crate::log::Severity::Warning, file!(), line!(), format_args!($($text)*)) };
}

/// Logs that something failed.
#[macro_export]
macro_rules! error {
    ($($text:tt)*) => { $crate::log::write($crate::log::Severity::Error, file!(), line!(), format_args!($($text)*)) };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_begins_with_severity_date_time_thread_and_place() {
        let line = format_line(Severity::Warning, "src/x/executor.rs", 7, SystemTime::now(), format_args!("text {}", 1));
        assert!(line.starts_with('W'), "{line}");
        assert!(line.ends_with(" executor.rs:7] text 1\n"), "{line}");
        assert_eq!(line.split_whitespace().next().map(str::len), Some(5), "{line}");
    }

    #[test]
    fn no_line_is_empty_because_a_program_ended_its_own() {
        let line = format_line(Severity::Warning, "a.rs", 7, SystemTime::now(), format_args!("curl: (7) refused\n"));
        assert!(line.ends_with("] curl: (7) refused\n"), "{line}");
    }
}
