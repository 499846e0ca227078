//! The output: each check as soon as it is known, or one JSON object at the end. Also collects what the plug-in prints.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::sync::{Arc, Mutex, PoisonError};

use cli::mesos::Failure;
use cli::mesos::output::{self, Format, counted, say};
use cli::mesos::plugin::Daemon;
use serde::Serialize;
use tracing::field::Field;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};

use super::verdict::{self, Check, Verdict};

/// Older lines of the log are dropped.
const MAX_LOG_LINES: usize = 10_000;

/// How many are printed after a failure.
const LOG_TAIL: usize = 30;

/// A part of the test.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Phase {
    Typical,
    Minimal,
    Burst,
    Restart,
    Recovery,
}

impl Phase {
    fn title(self) -> &'static str {
        match self {
            Self::Typical => "typical requests",
            Self::Minimal => "requests without optional fields",
            Self::Burst => "a burst",
            Self::Restart => "after SIGKILL and a restart",
            Self::Recovery => "a large recovery",
        }
    }
}

#[derive(Serialize)]
struct Row {
    daemon: Daemon,
    phase: Phase,
    #[serde(flatten)]
    check: Check,
}

/// What a daemon would log about the program, including its output.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<VecDeque<String>>>);

impl<S: tracing::Subscriber> Layer<S> for Log {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        let metadata = event.metadata();
        if !metadata.target().starts_with("plugins") || *metadata.level() > tracing::Level::INFO {
            return;
        }
        let mut lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        event.record(&mut |field: &Field, value: &dyn Debug| {
            if field.name() == "message" {
                lines.push_back(format!("{value:?}"));
            }
        });
        if lines.len() > MAX_LOG_LINES {
            lines.pop_front();
        }
    }
}

pub(super) struct Report {
    format: Format,
    rows: Vec<Row>,
    log: Log,
}

impl Report {
    pub(super) fn new(format: Format) -> Self {
        let log = Log::default();
        // Nothing else in this program sets a subscriber.
        let _ = tracing::subscriber::set_global_default(
            tracing_subscriber::registry().with(log.clone()),
        );
        Self {
            format,
            rows: Vec::new(),
            log,
        }
    }

    pub(super) fn add(
        &mut self,
        daemon: Daemon,
        phase: Phase,
        mut check: Check,
    ) -> Result<(), Failure> {
        if check.result == Verdict::Unimplemented && phase != Phase::Typical {
            let answered = self.rows.iter().any(|row| {
                (row.daemon, row.check.name) == (daemon, check.name)
                    && row.check.result != Verdict::Unimplemented
            });
            match verdict::withdrawn(check).filter(|_| answered) {
                Some(failed) => check = failed,
                None => return Ok(()),
            }
        }
        if self.format != Format::Json {
            if self
                .rows
                .last()
                .is_none_or(|last| (last.daemon, last.phase) != (daemon, phase))
            {
                output::heading(&format!("{daemon:?}: {}", phase.title()))?;
            }
            say(line(&check).trim_end())?;
        }
        self.rows.push(Row {
            daemon,
            phase,
            check,
        });
        Ok(())
    }

    pub(super) fn count(&self, verdict: Verdict) -> usize {
        self.rows
            .iter()
            .filter(|row| row.check.result == verdict)
            .count()
    }

    pub(super) fn finish(&self, verbose: bool) -> Result<(), Failure> {
        let log = self
            .log
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        let (failures, warnings) = (self.count(Verdict::Failed), self.count(Verdict::Warning));
        if self.format == Format::Json {
            return output::json(&serde_json::json!({
                "passed": failures == 0,
                "failures": failures,
                "warnings": warnings,
                "checks": self.rows,
                "log": log,
            }));
        }
        if (verbose || failures > 0) && !log.is_empty() {
            let skipped = if verbose {
                0
            } else {
                log.len().saturating_sub(LOG_TAIL)
            };
            output::heading(if skipped == 0 {
                "Log"
            } else {
                "End of the log (--verbose prints more)"
            })?;
            log.iter().skip(skipped).try_for_each(|line| say(line))?;
        }
        let result = if failures == 0 { "Passed" } else { "Failed" };
        output::heading(&format!(
            "{result}: {}, {}",
            counted(failures, "failure"),
            counted(warnings, "warning")
        ))
    }
}

fn line(check: &Check) -> String {
    let (result, message) = match check.result {
        Verdict::Unimplemented => ("-", "Not implemented"),
        Verdict::Ok => ("ok", &*check.message),
        Verdict::Warning => ("warning", &*check.message),
        Verdict::Failed => ("FAILED", &*check.message),
    };
    let name = match check.calls {
        0 | 1 => check.name.to_owned(),
        calls => format!("{} ({calls})", check.name),
    };
    format!(
        "{result:7}  {name:33} {:6.0} ms  {message}",
        (check.seconds * 1e3).ceil()
    )
}
