//! The way of a record to its readers. Events of `tracing` become records here: their fields that have the name of a
//! [`Field`] stay fields, and `multiline = true` keeps the line ends of a text that holds nothing of users'. A target
//! such as `launcher.cpp` is the file name that the line shows.

use std::cell::RefCell;
use std::fmt::{self, Write as _};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use record::{Detail, Field, Level, Record, Sink, source_name};
use stout::flags::LogFormat;
use tracing::field::{Field as Key, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

use crate::audit;
use crate::line::{self, Printer, Severity};
use crate::vmodule::Modules;
use crate::writer::Writer;

pub(crate) static LINES: OnceLock<Lines> = OnceLock::new();

thread_local! {
    static PRINTER: RefCell<Printer> = RefCell::new(Printer::new(line::thread_id()));
}

pub(crate) struct Lines {
    pub(crate) writer: Arc<Writer>,
    pub(crate) verbosity: Arc<AtomicU32>,
    pub(crate) modules: Modules,
    pub(crate) threshold: Severity,
    pub(crate) format: LogFormat,
}

impl Lines {
    fn verbosity(&self) -> u32 {
        self.verbosity.load(Ordering::Relaxed)
    }

    fn least(&self, verbosity: u32) -> Level {
        match (self.threshold, verbosity) {
            (Severity::Error, _) => Level::Error,
            (Severity::Warning, _) => Level::Warning,
            (Severity::Info, 0) => Level::Info,
            (Severity::Info, 1) => Level::Debug,
            (Severity::Info, _) => Level::Trace,
        }
    }

    fn shows(&self, record: &Record) -> bool {
        let of_file = || {
            self.modules
                .level_of(source_name(record.file))
                .unwrap_or_else(|| self.verbosity())
        };
        record.level >= self.least(0) || record.level >= self.least(of_file())
    }

    fn write(&self, record: &Record, now: Duration, multiline: bool) {
        // A thread that is ending may have lost its printer.
        let audited = PRINTER.try_with(|printer| {
            let mut printer = printer.borrow_mut();
            if self.shows(record) {
                let line = match self.format {
                    LogFormat::Glog => printer.glog(record, now, multiline),
                    LogFormat::Json => printer.json(record, now),
                };
                self.writer.write(record.level.into(), line);
            }
            let audited = audit::is_on() && record.fields.get(Field::Outcome).is_some();
            audited.then(|| printer.audit(record, now).to_owned())
        });
        // Its failure is logged, which needs the printer.
        if let Ok(Some(line)) = audited {
            audit::append(&line);
        }
    }
}

/// The log and the audit file of this process, for the macros of `record`.
pub struct Log;

impl Log {
    /// Records of one moment.
    pub fn put_all<'a>(&self, records: impl IntoIterator<Item = &'a Record>) {
        let (Some(lines), now) = (LINES.get(), line::now()) else {
            return;
        };
        records
            .into_iter()
            .for_each(|record| lines.write(record, now, false));
    }
}

impl Sink for Log {
    fn detail(&self) -> Detail {
        let Some(lines) = LINES.get() else {
            return Detail::default();
        };
        let least = lines.least(lines.verbosity().max(lines.modules.highest()));
        if audit::is_on() {
            Detail {
                least: least.min(Level::Info),
                fields: true,
            }
        } else {
            Detail {
                least,
                fields: lines.format == LogFormat::Json,
            }
        }
    }

    fn put(&mut self, record: Record) {
        self.put_all([&record]);
    }
}

impl<S: Subscriber> Layer<S> for Log {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let (Some(lines), metadata) = (LINES.get(), event.metadata()) else {
            return;
        };
        let level = match *metadata.level() {
            tracing::Level::ERROR => Level::Error,
            tracing::Level::WARN => Level::Warning,
            tracing::Level::INFO => Level::Info,
            tracing::Level::DEBUG => Level::Debug,
            tracing::Level::TRACE => Level::Trace,
        };
        // Libraries are quiet unless asked or in trouble.
        let chatter = match metadata.target().split("::").next() {
            Some("hyper" | "tokio" | "mio" | "h2" | "rustls") => level < Level::Warning,
            // It tells each of its pings.
            Some("zookeeper_client") => level < Level::Info,
            _ => false,
        };
        if level < self.detail().least || (chatter && lines.verbosity() < 3) {
            return;
        }
        let named = Some(metadata.target()).filter(|target| target.ends_with(".cpp"));
        let (file, line) = (
            named.or(metadata.file()).unwrap_or("unknown"),
            metadata.line().unwrap_or(0),
        );
        let mut read = Read {
            record: Record {
                file,
                line,
                ..Record::new(level, String::new())
            },
            multiline: false,
        };
        event.record(&mut read);
        if metadata.target().starts_with("zookeeper_client") {
            read.record.text = crate::zookeeper_client::reword(&read.record.text);
        }
        lines.write(&read.record, line::now(), read.multiline);
    }
}

struct Read {
    record: Record,
    multiline: bool,
}

impl Visit for Read {
    fn record_debug(&mut self, key: &Key, value: &dyn fmt::Debug) {
        match (key.name(), Field::with_key(key.name())) {
            (_, Some(field)) => self.record.fields.set(field, format_args!("{value:?}")),
            ("message", _) => self.record.text.insert_str(0, &format!("{value:?}")),
            ("multiline", _) => self.multiline = true,
            (name, _) => {
                let _ = write!(self.record.text, " {name}={value:?}");
            }
        }
    }

    fn record_str(&mut self, key: &Key, value: &str) {
        self.record_debug(key, &format_args!("{value}"));
    }
}
