//! What a framework's labels say about the `mesos run` process that schedules it, for advice.

use proto::mesos::FrameworkInfo;
use serde::Serialize;

use crate::brief;
use crate::job::Job;
use crate::version::{GROUP_LABEL, LABEL_PREFIX, labels_in, value_of};

/// The label with all that a waiting replica asks for, in words.
pub const REQUEST_LABEL: &str = "mesos.run-wait-request";
/// The label with the amounts of that request, in the syntax of `--resources`.
pub const RESOURCES_LABEL: &str = "mesos.run-wait-resources";
/// The label that says why the replica waits.
pub const CAUSE_LABEL: &str = "mesos.run-wait-cause";

/// The scheduler of a service of `mesos run`. Each text is one short line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Runner {
    /// Whether it runs service files, so that stopping it also affects other services.
    pub from_files: bool,
    /// The machine that subscribed last. It may be empty.
    pub hostname: String,
    pub subscribed: bool,
    /// Absent unless it is subscribed, because the labels outlast their process.
    pub waiting: Option<Waiting>,
    /// Present for a recurring job.
    #[serde(skip)]
    pub job: Option<Job>,
}

/// Why a replica is not launched, as its scheduler reports it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Waiting {
    pub request: String,
    pub resources: String,
    pub cause: String,
}

impl Runner {
    /// From the keys and values of a framework's labels. `None` unless `mesos run` wrote them.
    pub fn read<'a>(
        labels: impl Iterator<Item = (&'a str, &'a str)> + Clone,
        hostname: &str,
        subscribed: bool,
    ) -> Option<Self> {
        if !labels.clone().any(|(key, _)| key.starts_with(LABEL_PREFIX)) {
            return None;
        }

        let text = |key| value_of(labels.clone(), key).map(brief);
        let waiting = || {
            Some(Waiting {
                cause: text(CAUSE_LABEL)?,
                request: text(REQUEST_LABEL)?,
                resources: text(RESOURCES_LABEL)?,
            })
        };
        Some(Self {
            from_files: value_of(labels.clone(), GROUP_LABEL).is_some(),
            hostname: brief(hostname),
            subscribed,
            waiting: subscribed.then(waiting).flatten(),
            job: Job::read(labels.clone()),
        })
    }

    /// [`Runner::read`] for this message.
    pub fn of(info: &FrameworkInfo, subscribed: bool) -> Option<Self> {
        Self::read(labels_in(info), info.hostname(), subscribed)
    }

    /// Where to read what it did. Without a subscription, another machine may lead by now.
    pub fn log(&self) -> String {
        match (self.from_files, self.subscribed) {
            (true, true) => format!("the log of {self} ('journalctl -u mesos-services')"),
            (true, false) => {
                "the log of each 'mesos run --file' ('journalctl -u mesos-services')".to_owned()
            }
            (false, _) => format!("the log of {self}"),
        }
    }

    /// How to undo an update, as a clause.
    pub fn rollback(&self) -> &'static str {
        if self.from_files {
            "restore its service file, and reload"
        } else {
            "stop its 'mesos run', and run the previous command with --update"
        }
    }
}

/// Such as `'mesos run --file' on node1`.
impl std::fmt::Display for Runner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let option = if self.from_files { " --file" } else { "" };
        write!(f, "'mesos run{option}'")?;
        match (self.hostname.as_str(), self.subscribed) {
            ("", _) => Ok(()),
            (host, true) => write!(f, " on {host}"),
            (host, false) => write!(f, ", last seen on {host}"),
        }
    }
}

/// A clause about the service.
impl std::fmt::Display for Waiting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "a replica waits for {}: {}", self.request, self.cause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::version::of_labels;

    const OPTION: (&str, &str) = ("mesos.run.mem", "1");
    const WAIT: [(&str, &str); 3] = [
        (REQUEST_LABEL, "mem:9 for role '*'"),
        (RESOURCES_LABEL, "mem:9"),
        (CAUSE_LABEL, "no\noffer\x1b fits"),
    ];

    #[test]
    fn only_a_subscribed_runner_has_a_cause() {
        let read = |subscribed| Runner::read(WAIT.into_iter().chain([OPTION]), "a", subscribed);
        let waiting = read(true).unwrap().waiting.unwrap();
        assert_eq!(
            waiting.to_string(),
            "a replica waits for mem:9 for role '*': no offer fits"
        );

        let away = read(false).unwrap();
        assert_eq!(away.waiting, None);
        assert_eq!(away.to_string(), "'mesos run', last seen on a");
        assert_eq!(Runner::read(WAIT.into_iter(), "a", true), None);
    }

    #[test]
    fn a_wait_does_not_change_the_version() {
        assert_eq!(
            of_labels(WAIT.into_iter().chain([OPTION])),
            of_labels([OPTION].into_iter())
        );
    }
}
