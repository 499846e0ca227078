//! The output.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Question {
    Replicas,
    Launches,
    Schedulers,
    Quorum,
    Visibility,
}

/// Of several verdicts, the greatest is the overall one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The release cannot report it, or nothing has exercised it. It leaves an exit status alone.
    NotTested,
    Passed,
    /// It should have been visible, and was not.
    Unknown,
    Failed,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Subject {
    Cluster,
    Agent {
        id: String,
        hostname: String,
    },
    Framework {
        id: String,
        name: String,
    },
    Service {
        framework_id: String,
        framework: String,
        name: String,
    },
}

impl std::fmt::Display for Subject {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Cluster => f.write_str("the cluster"),
            Self::Agent { id, hostname } => write!(f, "{hostname} ({id})"),
            Self::Framework { id, name } => write!(f, "framework {name} ({id})"),
            Self::Service {
                framework, name, ..
            } => write!(f, "service {name} of framework {framework}"),
        }
    }
}

/// Why a check failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    Unhealthy,
    /// Replacements were launched, and too few are healthy yet.
    Starting,
    /// Too few replacements were launched.
    NotRelaunched,
    /// Tasks fail on one agent.
    AgentFails,
    CrashLoop,
    /// Jobs hang, or launches are given up.
    Stalled,
    Rejected,
    Unsubscribed,
    NoOffers,
    VotesMissing,
}

/// The answer to one question about one subject.
#[derive(Clone, Debug, Serialize)]
pub struct Check {
    pub question: Question,
    pub subject: Subject,
    pub verdict: Verdict,
    /// Present if it failed.
    pub cause: Option<Cause>,
    /// Does not repeat the subject.
    pub detail: String,
    /// The ID of a task that shows the failure.
    pub task: Option<String>,
    /// When the failure began, if the tasks show that.
    pub since: Option<f64>,
    /// It did not work before the change either, so it does not count against the change.
    pub preexisting: bool,
    /// It compares a service's replicas with a declared count, so the tasks are not jobs.
    #[serde(skip)]
    pub is_declared: bool,
}

impl Check {
    pub fn new(
        question: Question,
        subject: Subject,
        verdict: Verdict,
        detail: impl Into<String>,
    ) -> Self {
        Self {
            question,
            subject,
            verdict,
            cause: None,
            detail: detail.into(),
            task: None,
            since: None,
            preexisting: false,
            is_declared: false,
        }
    }

    pub(crate) fn failed(subject: Subject, cause: Cause, detail: impl Into<String>) -> Self {
        let question = match cause {
            Cause::Unhealthy | Cause::Starting | Cause::NotRelaunched => Question::Replicas,
            Cause::AgentFails | Cause::CrashLoop | Cause::Stalled | Cause::Rejected => {
                Question::Launches
            }
            Cause::Unsubscribed | Cause::NoOffers => Question::Schedulers,
            Cause::VotesMissing => Question::Quorum,
        };
        Self {
            cause: Some(cause),
            ..Self::new(question, subject, Verdict::Failed, detail)
        }
    }

    pub(crate) fn shown_by(self, task: &crate::Task<'_>, since: f64) -> Self {
        Self {
            task: Some(task.id.to_string()),
            since: Some(since),
            ..self
        }
    }
}

impl std::fmt::Display for Check {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.subject, self.detail)
    }
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct Assessment {
    pub checks: Vec<Check>,
}

impl Assessment {
    /// The overall verdict, without preexisting trouble.
    pub fn verdict(&self) -> Verdict {
        let counted = self.checks.iter().filter(|check| !check.preexisting);
        counted
            .map(|check| check.verdict)
            .max()
            .unwrap_or(Verdict::NotTested)
    }

    /// The failed and unknown checks, without preexisting trouble.
    pub fn blocking(&self) -> impl Iterator<Item = &Check> {
        self.checks
            .iter()
            .filter(|check| check.verdict >= Verdict::Unknown && !check.preexisting)
    }
}
