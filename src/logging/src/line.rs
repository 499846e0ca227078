//! One log line.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use proto::json;
use record::{Field, Level, Record, source_name};

/// glog's severities.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    Info,
    Warning,
    Error,
}

impl Severity {
    /// All, lowest first.
    pub const ALL: [Severity; 3] = [Severity::Info, Severity::Warning, Severity::Error];

    /// As in file names.
    pub fn name(self) -> &'static str {
        match self {
            Severity::Info => "INFO",
            Severity::Warning => "WARNING",
            Severity::Error => "ERROR",
        }
    }

    fn letter(self) -> char {
        match self {
            Severity::Info => 'I',
            Severity::Warning => 'W',
            Severity::Error => 'E',
        }
    }
}

/// The time since 1970.
pub(crate) fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// The kernel's id of this thread, as glog prints it.
pub(crate) fn thread_id() -> i32 {
    nix::unistd::gettid().as_raw()
}

impl From<Level> for Severity {
    fn from(level: Level) -> Self {
        match level {
            Level::Trace | Level::Debug | Level::Info => Self::Info,
            Level::Warning => Self::Warning,
            Level::Error => Self::Error,
        }
    }
}

/// Bytes of a text that the log shows, as in glog.
const LONGEST: usize = 30_000;

fn cut(text: &str) -> &str {
    (0..=text.len().min(LONGEST)).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}

/// Makes the lines of one thread, each with a line end. The calendar is asked once a second.
#[derive(Default)]
pub(crate) struct Printer {
    thread: i32,
    /// `  3627 main.cpp:8] `, by the address of the file's name and the line.
    places: BTreeMap<(usize, u32), String>,
    second: Option<u64>,
    /// `1120 21:26:16.`
    short_time: String,
    /// `2026-11-20T21:26:16.`
    long_time: String,
    /// `+01:00`
    zone: String,
    line: String,
}

impl Printer {
    pub(crate) fn new(thread: i32) -> Self {
        Self { thread, ..Self::default() }
    }

    fn begin(&mut self, time: Duration) {
        self.line.clear();
        if self.second.replace(time.as_secs()) != self.second {
            let tm = linux::time::local(time);
            let (year, month, day, east) = (tm.tm_year + 1900, tm.tm_mon + 1, tm.tm_mday, tm.tm_gmtoff / 60);
            let clock = format!("{:02}:{:02}:{:02}.", tm.tm_hour, tm.tm_min, tm.tm_sec);
            self.short_time = format!("{month:02}{day:02} {clock}");
            self.long_time = format!("{year:04}-{month:02}-{day:02}T{clock}");
            self.zone = format!("{}{:02}:{:02}", if east < 0 { '-' } else { '+' }, east.abs() / 60, east.abs() % 60);
        }
    }

    /// `I1120 21:26:16.119076  3627 main.cpp:8] text`
    pub(crate) fn glog(&mut self, record: &Record, time: Duration, multiline: bool) -> &str {
        self.begin(time);
        self.line.push(Severity::from(record.level).letter());
        self.line.push_str(&self.short_time);
        self.line.push_str(&itoa::Buffer::new().format(1_000_000 + time.subsec_micros())[1..]);
        let place = self.places.entry((record.file.as_ptr().addr(), record.line));
        self.line.push_str(place.or_insert_with(|| format!(" {:5} {}:{}] ", self.thread, source_name(record.file), record.line)));
        escape(&mut self.line, cut(record.text.trim_end_matches('\n')), multiline);
        self.line.push('\n');
        &self.line
    }

    pub(crate) fn json(&mut self, record: &Record, time: Duration) -> &str {
        let thread = self.thread;
        self.object(record, time, cut, |o| {
            o.field("severity", Severity::from(record.level).name());
            o.field("thread", &thread);
            o.field("source", &format!("{}:{}", source_name(record.file), record.line));
            o.field("file", record.file);
        })
    }

    /// Who, from where and what are always there, if only as `null`. Fields are whole.
    pub(crate) fn audit(&mut self, record: &Record, time: Duration) -> &str {
        let get = |field| record.fields.get(field);
        self.object(record, time, |whole| whole, |o| {
            for field in [Field::Principal, Field::Address, Field::Object].into_iter().filter(|field| get(*field).is_none()) {
                let ids = [Field::Task, Field::Executor, Field::Framework, Field::Agent].into_iter().filter(|_| field == Field::Object);
                match ids.filter_map(|id| Some(format!("{} {}", id.key(), get(id)?))).next() {
                    Some(object) => o.field(field.key(), &object),
                    None => o.raw(field.key(), "null"),
                }
            }
        })
    }

    fn object(&mut self, record: &Record, time: Duration, shown: fn(&str) -> &str, own: impl FnOnce(&mut json::Object<'_>)) -> &str {
        self.begin(time);
        json::write_object(&mut self.line, |o| {
            o.field("time", &time.as_secs_f64());
            o.field("timestamp", &format!("{}{:06}{}", self.long_time, time.subsec_micros(), self.zone));
            own(o);
            for (field, value) in record.fields.iter() {
                match field {
                    Field::Status => o.optional(field.key(), value.parse::<u32>().ok()),
                    Field::Duration => o.optional(field.key(), value.parse::<f64>().ok()),
                    _ => o.field(field.key(), shown(value)),
                }
            }
            o.field("message", cut(&record.text));
        });
        self.line.push('\n');
        &self.line
    }
}

/// Users' text neither begins a line of its own nor steers a terminal.
fn escape(line: &mut String, text: &str, multiline: bool) {
    // Without an early exit many bytes are looked at in one instruction.
    let mut odd = false;
    for &byte in text.as_bytes() {
        odd |= !matches!(byte, b' '..=b'~');
    }
    if !odd || !guards::Guard::LogEscapes.is_on() {
        return line.push_str(text);
    }
    for letter in text.chars() {
        if (letter.is_control() || matches!(letter, '\u{2028}' | '\u{2029}')) && !(multiline && letter == '\n') {
            line.extend(letter.escape_default());
        } else {
            line.push(letter);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIME: Duration = Duration::new(1_700_000_000, 119_076_000);

    fn record(text: &str) -> Record {
        Record { file: "main.rs", line: 8, ..Record::new(Level::Warning, text.to_owned()) }
    }

    fn glog_line(text: &str) -> String {
        Printer::new(3627).glog(&record(text), TIME, false).to_owned()
    }

    #[test]
    fn a_line_has_the_shape_of_glog() {
        let line = glog_line("hello");
        let (head, rest) = line.split_at(5);
        assert!(head.starts_with('W') && head[1..].bytes().all(|b| b.is_ascii_digit()), "{line}");
        assert!(rest.ends_with(".119076  3627 main.rs:8] hello\n"), "{line}");
    }

    #[test]
    fn control_characters_are_escaped_and_letters_are_not() {
        assert!(glog_line("ü\r\n\x1b[2J\u{85}\u{2028}\0").ends_with("] ü\\r\\n\\u{1b}[2J\\u{85}\\u{2028}\\u{0}\n"));
    }

    #[test]
    fn a_long_text_is_cut_between_two_letters() {
        assert_eq!(cut(&format!("a{}", "ü".repeat(LONGEST))).len(), LONGEST - 1);
    }

    #[test]
    fn the_clock_goes_on() {
        let mut printer = Printer::new(1);
        assert!(printer.glog(&record(""), TIME, false).contains(":20.119076"));
        assert!(printer.glog(&record(""), TIME + Duration::from_secs(1), false).contains(":21.119076"));
    }

    #[test]
    fn a_json_line_is_one_object_whatever_the_text_holds() {
        let line = Printer::new(1).json(&record("two\nlines \"quoted\""), TIME).to_owned();
        assert!(json::parse_value(line.as_bytes()).is_ok(), "{line}");
        assert!(line.ends_with(",\"message\":\"two\\nlines \\\"quoted\\\"\"}\n"), "{line}");
    }
}
