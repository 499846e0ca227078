//! What a runner tells its host. The program words these for people, and the test checks them.

use std::sync::Arc;
use std::time::Duration;

use outcomes::job::Job;

use super::{Host, Leadership};
use crate::Definition;
use crate::group::rules::{Hold, Record};
use crate::lists::{Agent, Framework, Lists};
use crate::scheduler::{Effect, Report, Scheduler, Update};
use crate::startup::{Claim, Decision};
use crate::takeover::Refusal;
use crate::template::Template;

/// A failure that the runner finds itself.
#[derive(Debug)]
pub enum Error {
    Deposed,
    /// ZooKeeper will never let this process take part.
    Election(String),
    /// ZooKeeper will never read or write this record.
    Record(String),
    ZooKeeperIsSilent,
    MasterIsSilent,
    StartRefused {
        service: String,
        refusal: Refusal,
    },
    ReloadRefused(Refusal),
    /// See [`Claim::Hidden`].
    FrameworkIsHidden,
    /// With the host name of the group's other process that has the framework.
    HeldByPeer(String),
}

#[allow(clippy::large_enum_variant, reason = "it is matched at once")]
pub enum ServiceEvent<'a, Failure> {
    /// It has a record or a scheduler, but is not in the files.
    Undefined,
    Held(Hold),
    /// Another attempt follows. The same failure is not reported again for a while.
    AttemptFailed(&'a Failure),
    /// A record is about to be written, by a reload if that has `applied` a definition.
    Storing {
        record: &'a Record,
        applied: Option<&'a Definition>,
    },

    /// For each reading of the lists before a subscription.
    Decided(&'a Decision<'a>, &'a Lists),
    /// Only once for each attempt.
    AwaitsAgents(&'a [&'a Agent]),
    AwaitsTornDown(&'a Agent, &'a Framework),
    CannotCheckTornDown(&'a Agent, &'a Failure),
    Starts {
        template: &'a Template,
        history: &'a [Arc<Template>],
        /// The number of replicas, if it takes a framework over.
        inherited: Option<usize>,
    },
    /// With the number of old replicas at the start.
    HasUpdate(Update, usize),
    /// With the ID of the new framework.
    Claimed(&'a str, &'a Claim),
    /// The master lists another process as its scheduler.
    Displaced,
    /// With the task's ID. Only once for each attempt.
    ForeignTask(&'a str),

    /// With the cause.
    Reconnecting(&'a str),
    Reconnected,
    ListedAgents,
    CannotListAgents(&'a Failure),
    /// The effects of one input, before they are executed.
    Scheduled(&'a Scheduler, &'a [Effect]),
    /// It will send REVIVE for what another service has left of an offer.
    AsksForLeftovers,
    Report {
        report: Report,
        template: &'a Template,
        healthy: usize,
        wanted: usize,
    },
    CannotRecordFailedUpdate(&'a Failure),
    CannotPublishWait(&'a Failure),
    /// With the state before and after, which is stored. The first `before` is empty.
    JobChanged(&'a Job, &'a Job),
    CannotPublishJob(&'a Failure),
}

pub enum GroupEvent<'a, H: Host> {
    /// With the cause.
    AwaitsZooKeeper(&'a str),
    StandsBy,
    Elected(&'a Arc<Leadership<H::Candidacy>>),
    /// Its services have been stopped.
    Deposed(Deposition<H::Failure>),
}

/// Why a process no longer leads.
#[derive(Debug)]
pub enum Deposition<Failure> {
    /// ZooKeeper has not confirmed it for this long.
    Unconfirmed(Duration),
    NodeIsGone,
    /// It reaches no master, and a standby does.
    MadeWay,
    /// A step has failed after the end of the lease.
    Failed(Failure),
}

/// The result of a reload.
pub enum Reloaded<Failure> {
    Applied {
        count: usize,
        /// The other definitions, by the name of the service.
        refused: Vec<(String, Failure)>,
    },
    ReadByStandby,
    NothingApplied(Failure),
    /// The definitions were handled, but the record of a removed service remains.
    Incomplete(Failure),
}
