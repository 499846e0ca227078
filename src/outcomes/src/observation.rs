//! The input. Times are seconds since 1970, and `None` means that the source does not report the value.

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::runner::Runner;
use crate::version::Versions;
use crate::{Question, Task};

/// A cluster at one moment.
#[derive(Clone, Debug, Default)]
pub struct Observation<'a> {
    /// By the leader's clock, if possible.
    pub time: f64,
    /// Including completed ones.
    pub frameworks: Vec<Framework<'a>>,
    /// The registered agents.
    pub agents: Vec<Agent<'a>>,
    /// Live, unreachable and completed tasks, in any order.
    pub tasks: Vec<Task<'a>>,
    /// `None` without a replicated log, or with a [`Gap`] that says why.
    pub quorum: Option<Quorum>,
    /// The metric `master/tasks_running`, which ACLs do not filter: the lower of a reading before and one after the tasks were listed.
    pub running_tasks: Option<usize>,
    pub gaps: Vec<Gap>,
}

#[derive(Clone, Debug, Default)]
pub struct Framework<'a> {
    pub id: Cow<'a, str>,
    pub name: Cow<'a, str>,
    /// Connected and active.
    pub subscribed: bool,
    pub completed: bool,
    /// The counts that its labels declare, by service. See [`crate::declared`].
    pub declared_replicas: BTreeMap<String, usize>,
    /// Its service has a replica on each machine. The count then leaves out the absent machines,
    /// and is 0 if no agent matches.
    pub is_per_host: bool,
    /// When it subscribed with these counts, or 0.
    pub declared_at: f64,
    /// When it has raised the counts since then, by service. Only the master knows.
    pub raised_at: BTreeMap<&'a str, f64>,
    /// Present for a service of `mesos run`.
    pub versions: Option<Versions>,
    /// Likewise.
    pub runner: Option<Runner>,
    /// Its latest subscription, or 0.
    pub subscribed_at: f64,
    /// Whether it has suppressed offers in all its roles.
    pub suppressed: Option<bool>,
    /// By this leader: the metric `master/frameworks/NAME/ID/offers/sent`.
    pub offers_sent: Option<u64>,
    /// Why nothing can be offered to it although agents have room. Only the master knows.
    pub offers_blocked: Option<String>,
    /// How the master has rejected its latest launches. Only the master knows.
    pub launches_rejected: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct Agent<'a> {
    pub id: Cow<'a, str>,
    pub hostname: Cow<'a, str>,
    /// If not, the state of its tasks is unknown.
    pub connected: bool,
    /// Connected, and neither deactivated nor drained.
    pub active: bool,
    /// Its latest registration or reregistration.
    pub registered: f64,
}

/// The replicas of the registry.
#[derive(Clone, Debug, Default)]
pub struct Quorum {
    /// `--quorum`.
    pub size: usize,
    /// The replicas that are known to vote.
    pub voting: usize,
    /// The masters whose replicas do not vote, or do not reply to the leader.
    pub not_voting: Vec<String>,
    /// The masters that could not be asked.
    pub unknown: Vec<String>,
}

/// Something that the observer could not read.
#[derive(Clone, Debug)]
pub struct Gap {
    pub question: Question,
    /// The release cannot report it, so it is not tested. Otherwise it is unknown.
    pub unsupported: bool,
    pub detail: String,
}
