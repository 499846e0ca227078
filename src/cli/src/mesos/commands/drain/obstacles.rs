//! Tells the operator what `--wait-healthy` is waiting for.

use std::collections::BTreeSet;
use std::time::Duration;

use outcomes::drain::{AgentIds, DrainObstacle, NO_REPLACEMENT};
use tokio::time::Instant;

use super::warnings::shortened;
use crate::mesos::output::{escaped, note, shell_word};
use crate::mesos::{Failure, Kind};

/// How many obstacles an error repeats.
const REPEATED: usize = 3;
const REPEAT: &str = "Run the command again to continue";

/// The command that waits. Each has its own way to continue after the time limit.
pub enum Waiter {
    Drain,
    /// An undrain that has not reactivated its agents yet.
    Arrival,
    /// An undrain that has reactivated the agents with these IDs.
    Undrain(AgentIds),
}

/// The obstacles of one wait.
pub struct Obstacles {
    current: Vec<DrainObstacle>,
    printed: Vec<DrainObstacle>,
    quiet_until: Instant,
}

impl Obstacles {
    pub fn new(quiet_for: Duration) -> Self {
        Self {
            current: vec!["the leader has not answered".to_owned().into()],
            printed: Vec::new(),
            quiet_until: Instant::now() + quiet_for,
        }
    }

    /// Prints the lines that have changed.
    pub fn update(&mut self, lines: Vec<DrainObstacle>) {
        self.current = lines;
        if Instant::now() < self.quiet_until {
            return;
        }

        let mut changed = self.current.clone();
        changed.retain(|line| !self.printed.contains(line));
        let changed = changed
            .iter()
            .map(|line| format!("Waiting for {}", line.text));
        for line in shortened(changed.collect()) {
            note(&escaped(&line));
        }
        self.printed.clone_from(&self.current);
    }

    pub fn record_failure(&mut self, failure: &Failure) {
        self.current = vec![failure.to_string().into()];
    }

    pub fn expired(&self, limit: Duration, waiter: &Waiter) -> Failure {
        let (named, others) = self.current.split_at(REPEATED.min(self.current.len()));
        let lines: Vec<_> = named.iter().map(|line| line.text.as_str()).collect();
        let mut cause = escaped(&lines.join("; "));
        if !others.is_empty() {
            cause += &format!("; and {} more", others.len());
        }

        let limit = humantime::format_duration(limit);
        let mut failure =
            Kind::WaitExpired.because(format!("Stopped after waiting {limit}: {cause}"));
        if lines.iter().any(|line| line.ends_with(NO_REPLACEMENT)) {
            failure = failure.and(
                "The scheduler has found no room, or does not relaunch the replica: \
                 see 'mesos explain offers FRAMEWORK'",
            );
            if matches!(waiter, Waiter::Drain) {
                failure = failure.and(
                    "If it allows only one replica for each host or rack, check that its tasks \
                     have the label mesos.service.unique",
                );
            }
        }

        let remedies: BTreeSet<_> = named.iter().filter_map(|line| line.remedy).collect();
        for remedy in remedies {
            failure = failure.and(remedy);
        }
        match waiter {
            Waiter::Drain => failure
                .and(&advice(REPEAT, named))
                .and("Deactivated agents get no tasks until 'mesos agent undrain'"),
            Waiter::Arrival => failure.and("No agent was reactivated").and(REPEAT),
            Waiter::Undrain(ids) => {
                let ids = Vec::from_iter(ids.iter().map(|id| shell_word(id))).join(" ");
                let repeat =
                    format!("To wait again, run 'mesos agent undrain {ids} --wait-healthy'");
                failure.and(&advice(&repeat, named))
            }
        }
    }
}

/// Names services by their IDs, because a name can also match another team's service.
fn advice(repeat: &str, obstacles: &[DrainObstacle]) -> String {
    let mut options = Vec::new();
    for id in obstacles.iter().filter_map(|one| one.ignore.as_deref()) {
        // A separate word that starts with a hyphen would be read as another option.
        let separator = if id.starts_with('-') { '=' } else { ' ' };
        let option = format!("--ignore{separator}{}", shell_word(id));
        if !options.contains(&option) {
            options.push(option);
        }
    }

    if options.is_empty() {
        return escaped(repeat);
    }
    escaped(&format!(
        "{repeat}. If that work may stop completely, add {}",
        options.join(" ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_can_be_pasted_into_a_shell() {
        let ids = ["web@f-1", "web@f-1", "Bob's $(job)@f-2", "-x@f-3"];
        let obstacles = ids.map(|id| DrainObstacle {
            ignore: Some(id.to_owned()),
            ..DrainObstacle::from(String::new())
        });
        let options = r#"add --ignore web@f-1 --ignore "Bob's "'$(job)@f-2' --ignore=-x@f-3"#;
        assert!(advice(REPEAT, &obstacles).ends_with(options));
    }
}
