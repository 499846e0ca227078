//! The coordinator: is elected, learns all that was written before, and then writes (upstream: src/log/coordinator.cpp).
//!
//! ```text
//!   Idle -> Promising -> CatchingUp -> Elected <-> Writing
//!     ^         |                                     |
//!     +---------+------------- refused ---------------+
//! ```

use std::time::Duration;

use bytes::Bytes;
use proto::mesos::internal::log::{Action, PromiseRequest, action};

use crate::catch_up::{CatchUp, CatchingUp};
use crate::fill::write_request;
use crate::jitter::Jitter;
use crate::round::{ImplicitPromises, Verdict, Votes};
use crate::{POSITIONS_END, Replica, Request, Response};

/// An election that is not decided within this is lost.
pub const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug)]
enum Stage {
    Idle,
    Promising(ImplicitPromises, Duration),
    CatchingUp(CatchUp),
    Elected,
    Writing(Action, Votes),
}

/// The writer's side of one member.
#[derive(Clone, Debug)]
pub struct Coordinator {
    stage: Stage,
    proposal: u64,
    /// Where the next action goes.
    index: u64,
}

/// What a step leads to.
#[derive(Clone, Debug, PartialEq)]
pub enum Coordinating {
    /// Ask all members.
    Ask(Request),
    /// Tell all members, the local replica first; then call [`Coordinator::learned`].
    Learn(Action),
    /// Nothing to do but wait.
    Wait,
    /// Writing can begin; the last position so far.
    Elected(u64),
    /// The election is lost; try again later.
    NotElected,
    /// The action is agreed on, at this position.
    Written(u64),
    /// Another coordinator was elected: whether the action will be in the log is not known.
    Demoted,
}

impl Coordinator {
    pub fn new() -> Self {
        Self { stage: Stage::Idle, proposal: 0, index: 0 }
    }

    /// Whether it could write now.
    pub fn is_elected(&self) -> bool {
        matches!(self.stage, Stage::Elected)
    }

    /// Whether it waits for others.
    pub fn is_busy(&self) -> bool {
        matches!(self.stage, Stage::Promising(..) | Stage::CatchingUp(_) | Stage::Writing(..))
    }

    /// The proposal of the latest election.
    pub fn proposal(&self) -> u64 {
        self.proposal
    }

    /// Begins an election; forgets what it was doing.
    pub fn elect(&mut self, now: Duration, replica: &Replica) -> Coordinating {
        // A member with a new disk has forgotten its promise, but the last action that it copied
        // shows what the others promised. A lower proposal could win through a member that missed
        // those elections, and the first refusal of a write would then end the term.
        // Position 0 holds only the NOP with which every member begins.
        let last = replica.action(replica.ending()).filter(|action| action.position > 0);
        let last = last.map_or(0, |action| action.promised);
        self.proposal = self.proposal.max(replica.promised()).max(last).saturating_add(1);
        self.stage = Stage::Promising(ImplicitPromises::default(), now + ELECTION_TIMEOUT);
        Coordinating::Ask(Request::Promise(PromiseRequest { proposal: self.proposal, position: None }))
    }

    /// Stops writing.
    pub fn demote(&mut self) {
        self.stage = Stage::Idle;
    }

    /// Writes an entry.
    pub fn append(&mut self, bytes: Bytes) -> Coordinating {
        let append = Some(action::Append { bytes, cksum: None });
        self.begin(Action { r#type: Some(action::Type::Append.into()), append, ..Action::default() })
    }

    /// Gives up all positions before `to`.
    pub fn truncate(&mut self, to: u64) -> Coordinating {
        let truncate = Some(action::Truncate { to });
        self.begin(Action { r#type: Some(action::Type::Truncate.into()), truncate, ..Action::default() })
    }

    fn begin(&mut self, action: Action) -> Coordinating {
        if !self.is_elected() || self.index >= POSITIONS_END {
            self.stage = Stage::Idle;
            return Coordinating::Demoted;
        }
        let action =
            Action { position: self.index, promised: self.proposal, performed: Some(self.proposal), ..action };
        let request = write_request(self.proposal, &action);
        self.stage = Stage::Writing(action, Votes::new(self.index));
        Coordinating::Ask(Request::Write(request))
    }

    /// One member has answered the latest request.
    pub fn answered(
        &mut self,
        now: Duration,
        jitter: &mut Jitter,
        response: Response,
        quorum: usize,
        replica: &Replica,
    ) -> Coordinating {
        match (&mut self.stage, response) {
            (Stage::Promising(promises, _), Response::Promise(response)) => match promises.add(&response, quorum) {
                None => Coordinating::Wait,
                Some(Verdict::Ignored) => self.lost(self.proposal),
                Some(Verdict::Rejected(highest)) => self.lost(highest),
                Some(Verdict::Accepted(end)) => {
                    self.index = end;
                    // Free positions were just promised to this proposal: the next one saves a refusal for each.
                    let missing = replica.missing(0, end);
                    let (catch_up, first) = CatchUp::start(now, missing, self.proposal.saturating_add(1), replica);
                    self.stage = Stage::CatchingUp(catch_up);
                    self.caught(first)
                }
            },
            (Stage::CatchingUp(catch_up), response) => {
                let step = catch_up.answered(now, jitter, response, quorum);
                self.caught(step)
            }
            (Stage::Writing(action, votes), Response::Write(response)) => match votes.add(&response, quorum) {
                None => Coordinating::Wait,
                Some(Verdict::Accepted(())) => Coordinating::Learn(Action { learned: Some(true), ..action.clone() }),
                Some(Verdict::Rejected(highest)) => {
                    self.proposal = self.proposal.max(highest);
                    self.stage = Stage::Idle;
                    Coordinating::Demoted
                }
                Some(Verdict::Ignored) => {
                    self.stage = Stage::Idle;
                    Coordinating::Demoted
                }
            },
            (Stage::Idle | Stage::Promising(..) | Stage::Elected | Stage::Writing(..), _) => Coordinating::Wait,
        }
    }

    fn lost(&mut self, highest: u64) -> Coordinating {
        self.proposal = self.proposal.max(highest);
        self.stage = Stage::Idle;
        Coordinating::NotElected
    }

    fn caught(&mut self, step: CatchingUp) -> Coordinating {
        match step {
            CatchingUp::Ask(request) => Coordinating::Ask(request),
            CatchingUp::Learn(action) => Coordinating::Learn(action),
            CatchingUp::Wait => Coordinating::Wait,
            CatchingUp::Done => {
                self.stage = Stage::Elected;
                let last = self.index;
                self.index = last.saturating_add(1);
                Coordinating::Elected(last)
            }
        }
    }

    /// The local replica knows what was agreed on last.
    pub fn learned(&mut self, now: Duration, replica: &Replica) -> Coordinating {
        match &mut self.stage {
            Stage::CatchingUp(catch_up) => {
                let step = catch_up.learned(now, replica);
                self.caught(step)
            }
            Stage::Writing(action, _) => {
                let position = action.position;
                self.index = position.saturating_add(1);
                self.stage = Stage::Elected;
                Coordinating::Written(position)
            }
            Stage::Idle | Stage::Promising(..) | Stage::Elected => Coordinating::Wait,
        }
    }

    /// The local replica has learned something from others.
    pub fn overtaken(&mut self, now: Duration, replica: &Replica) -> Coordinating {
        match &mut self.stage {
            Stage::CatchingUp(catch_up) => {
                let step = catch_up.overtaken(now, replica);
                self.caught(step)
            }
            Stage::Idle | Stage::Promising(..) | Stage::Elected | Stage::Writing(..) => Coordinating::Wait,
        }
    }

    /// When [`Coordinator::timeout`] wants to be called.
    pub fn next_timeout(&self) -> Option<Duration> {
        match &self.stage {
            Stage::Promising(_, deadline) => Some(*deadline),
            Stage::CatchingUp(catch_up) => catch_up.next_timeout(),
            Stage::Idle | Stage::Elected | Stage::Writing(..) => None,
        }
    }

    /// Time has passed.
    pub fn timeout(&mut self, now: Duration, replica: &Replica) -> Coordinating {
        match &mut self.stage {
            Stage::Promising(_, deadline) if *deadline <= now => self.lost(self.proposal),
            Stage::CatchingUp(catch_up) => {
                let step = catch_up.timeout(now, replica);
                self.caught(step)
            }
            Stage::Idle | Stage::Promising(..) | Stage::Elected | Stage::Writing(..) => Coordinating::Wait,
        }
    }
}

impl Default for Coordinator {
    fn default() -> Self {
        Self::new()
    }
}
