//! Tells the operator what `--wait-healthy` is waiting for.

use std::time::Duration;

use outcomes::drain::NO_REPLACEMENT;
use tokio::time::Instant;

use super::warnings::shortened;
use crate::mesos::output::{escaped, note};
use crate::mesos::{Failure, Kind};

/// How many obstacles an error repeats.
const REPEATED: usize = 3;

/// The obstacles of one wait.
pub struct Obstacles {
    current: Vec<String>,
    printed: Vec<String>,
    quiet_until: Instant,
}

impl Obstacles {
    pub fn new(quiet_for: Duration) -> Self {
        Self {
            current: vec!["the leader has not answered".to_owned()],
            printed: Vec::new(),
            quiet_until: Instant::now() + quiet_for,
        }
    }

    /// Prints the lines that have changed.
    pub fn update(&mut self, lines: Vec<String>) {
        self.current = lines;
        if Instant::now() < self.quiet_until {
            return;
        }

        let mut changed = self.current.clone();
        changed.retain(|line| !self.printed.contains(line));
        let changed = changed.iter().map(|line| format!("Waiting for {line}"));
        for line in shortened(changed.collect()) {
            note(&escaped(&line));
        }
        self.printed.clone_from(&self.current);
    }

    pub fn record_failure(&mut self, failure: &Failure) {
        self.current = vec![failure.to_string()];
    }

    pub fn expired(&self, limit: Duration) -> Failure {
        let (named, others) = self.current.split_at(REPEATED.min(self.current.len()));
        let mut cause = escaped(&named.join("; "));
        if !others.is_empty() {
            cause += &format!("; and {} more", others.len());
        }

        let limit = humantime::format_duration(limit);
        let mut failure =
            Kind::WaitExpired.because(format!("Stopped after waiting {limit}: {cause}"));
        if named.iter().any(|line| line.ends_with(NO_REPLACEMENT)) {
            failure = failure.and(
                "The scheduler has found no room, or does not relaunch the replica: \
                 see 'mesos explain offers FRAMEWORK'",
            );
        }
        failure
            .and("Run the command again to continue, with --ignore NAME for work that may stop")
            .and("Deactivated agents get no tasks until 'mesos agent undrain'")
    }
}
