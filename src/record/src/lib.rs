//! The event record: one sentence and its fields, made at the place that decided.
//!
//! The text log shows the sentence, the JSON log the fields as well, and the audit file takes the records that have an
//! [`Outcome`]. Nothing is formatted unless the [`Sink`] asks for it.
//!
//! ```
//! use record::{Field, Record, info};
//!
//! let mut sink: Vec<Record> = Vec::new();
//! let task = "web.1";
//! info!(sink, [(Field::Task, task)], "Asked to kill task {task}");
//! assert_eq!(sink[0].text, "Asked to kill task web.1");
//! assert_eq!(sink[0].fields.get(Field::Task), Some("web.1"));
//! ```
//!
//! What stands in brackets is what the record is [`About`]: ids and status updates know their fields. A sentence that
//! Apache Mesos 1.11.0 has keeps its words, because people's tools look for them.
//!
//! Does not answer for time, the shape of a line or files: crate `logging`.

mod fields;
mod source;
pub mod words;

pub use fields::{About, Field, Fields, Outcome};
pub use source::{Source, source_name};

/// How much a record matters, least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Trace,
    Debug,
    Info,
    Warning,
    Error,
}

/// What readers want of records at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Detail {
    /// Records below this level are not made.
    pub least: Level,
    /// Whether anybody reads fields.
    pub fields: bool,
}

impl Default for Detail {
    fn default() -> Self {
        Self {
            least: Level::Info,
            fields: true,
        }
    }
}

/// Something that happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub level: Level,
    /// Where it was made; see [`source_name`].
    pub file: &'static str,
    pub line: u32,
    /// The sentence. Users' text stands in it as it came: readers escape it.
    pub text: String,
    pub fields: Fields,
}

impl Record {
    /// A record without fields, from the caller's place.
    #[track_caller]
    pub fn new(level: Level, text: String) -> Self {
        let place = std::panic::Location::caller();
        Self {
            level,
            file: place.file(),
            line: place.line(),
            text,
            fields: Fields::default(),
        }
    }

    /// The same with one allocation for most sentences, where `format!` would grow its text several times.
    #[track_caller]
    pub fn format(level: Level, sentence: std::fmt::Arguments<'_>) -> Self {
        let mut text = String::with_capacity(256);
        let _ = std::fmt::write(&mut text, sentence);
        Self::new(level, text)
    }
}

/// Takes records: a core, which makes effects of them, or the log of the process.
pub trait Sink {
    fn detail(&self) -> Detail {
        Detail::default()
    }

    fn put(&mut self, record: Record);
}

impl Sink for Vec<Record> {
    fn put(&mut self, record: Record) {
        self.push(record);
    }
}

/// `record!(level, sink, [about, ...], "sentence {}", ...)`; `in SOURCE,` may stand before the brackets.
#[macro_export]
macro_rules! record {
    ($level:expr, $sink:expr, $(in $source:expr,)? [$($about:expr),*], $($sentence:tt)+) => {{
        use $crate::Sink as _;
        let (level, detail) = ($level, $sink.detail());
        if level >= detail.least {
            let mut record = $crate::Record::format(level, format_args!($($sentence)+));
            $(record.file = $source.0;)?
            if detail.fields {
                record.fields = $crate::Fields::of(&[$(&$about),*]);
            }
            $sink.put(record);
        }
    }};
}

/// A record for `GLOG_v=2`.
#[macro_export]
macro_rules! trace {
    ($($rest:tt)*) => { $crate::record!($crate::Level::Trace, $($rest)*) };
}

/// A record for `GLOG_v=1`.
#[macro_export]
macro_rules! debug {
    ($($rest:tt)*) => { $crate::record!($crate::Level::Debug, $($rest)*) };
}

/// A record of ordinary work.
#[macro_export]
macro_rules! info {
    ($($rest:tt)*) => { $crate::record!($crate::Level::Info, $($rest)*) };
}

/// A record of something odd.
#[macro_export]
macro_rules! warning {
    ($($rest:tt)*) => { $crate::record!($crate::Level::Warning, $($rest)*) };
}

/// A record of a failure.
#[macro_export]
macro_rules! error {
    ($($rest:tt)*) => { $crate::record!($crate::Level::Error, $($rest)*) };
}

#[cfg(test)]
mod tests {
    #[test]
    fn what_nobody_reads_is_not_worked_out() {
        let (mut sink, mut numbers) = (Vec::new(), 1..);
        debug!(sink, [], "{:?}", numbers.next());
        info!(sink, [], "{:?}", numbers.next());
        assert_eq!((sink.len(), sink[0].text.as_str()), (1, "Some(1)"));
    }
}
