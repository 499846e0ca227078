//! One container's state. It knows nothing of other containers.

mod ending;
mod kill;
mod launch;
mod update;

use std::collections::BTreeMap;

use crate::orphans::Orphans;
use crate::protocol::{Effect, Key, Owner, Termination, Ticket, Time};
use crate::step::{Runtime, Step};

/// Where a container is in its life cycle. States are entered in this order, and some may be skipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// Waits until nobody [holds](crate::Containers::hold) its ID. An executor also waits for orphans.
    Admitted,
    /// In this step of its launch.
    Launching(Step),
    /// Its command may run.
    Running,
    /// Destroyed during this launch step, which has not returned.
    Cancelling(Step),
    /// Waits for its descendants to end, and for the record of its kill.
    Stopping,
    /// In [`Step::Kill`].
    Killing,
    /// Has no processes, and waits for an update to return.
    Killed,
    /// In [`Step::CleanUp`].
    CleaningUp,
    /// About to leave the tree.
    Gone,
}

/// Why a container ends. The first cause counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// A launch step failed.
    LaunchFailed,
    /// Its first process exited.
    Exited,
    /// It exceeded a limit.
    Limited,
    /// It was killed or destroyed, or an ancestor ends.
    Destroyed,
    /// Recovery found that its first process had exited.
    FoundExited,
    /// Recovery found that it never had a process.
    NeverForked,
    /// Recovery found that nobody wants it.
    Orphaned,
}

impl Cause {
    /// Whether the container was already over when this agent found it.
    pub fn is_from_recovery(self) -> bool {
        matches!(
            self,
            Cause::FoundExited | Cause::NeverForked | Cause::Orphaned
        )
    }
}

/// What has been reported about a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reported {
    Nothing,
    Launch,
    End,
}

/// The state of an ending container's descendants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Descendants {
    None,
    /// None of them runs, but some are not cleaned up.
    Stopped,
    MayRun,
}

/// The time of an event, and the effects that have not been taken.
#[derive(Debug, Default)]
pub(crate) struct Output {
    pub now: Time,
    pub effects: Vec<Effect>,
}

/// One use of a container ID.
#[derive(Debug)]
pub struct Container {
    key: Key,
    runtime: Runtime,
    owner: Owner,
    state: State,
    /// The steps that have not returned, with their start times.
    steps: BTreeMap<Step, Time>,
    reported: Reported,
    launch_error: Option<String>,
    ending: ending::Ending,
    /// Kills that a restart could still undo.
    kills: Vec<Ticket>,
    updates: update::Updates,
}

impl Container {
    pub(crate) fn new(key: Key, runtime: Runtime, owner: Owner) -> Container {
        Container {
            key,
            runtime,
            owner,
            state: State::Admitted,
            steps: BTreeMap::new(),
            reported: Reported::Nothing,
            launch_error: None,
            ending: ending::Ending::default(),
            kills: Vec::new(),
            updates: update::Updates::default(),
        }
    }

    /// Continues the life of a container that an earlier agent launched. With a cause, it begins to end.
    pub(crate) fn recover(&mut self, cause: Option<Cause>, out: &mut Output) {
        (self.state, self.reported) = (State::Running, Reported::Launch);
        match cause {
            Some(cause) => {
                self.end(cause, out);
                // The earlier agent may have reported its end.
                self.linger(out);
            }
            None => out.effects.push(Effect::Watch(self.key.clone())),
        }
    }

    pub fn key(&self) -> &Key {
        &self.key
    }

    pub fn runtime(&self) -> Runtime {
        self.runtime
    }

    pub fn state(&self) -> State {
        self.state
    }

    /// `None` unless it is ending.
    pub fn cause(&self) -> Option<Cause> {
        self.ending.cause
    }

    /// Complete once [`Step::Kill`] has returned, or [`Step::KillEarly`] has succeeded.
    pub fn termination(&self) -> &Termination {
        &self.ending.termination
    }

    /// Whether [`Effect::Ended`] was emitted before the end of the cleanup. Those who wait later get [`Self::termination`] at once.
    pub fn is_abandoned(&self) -> bool {
        self.reported == Reported::End
    }

    /// The steps that have not returned, with their start times.
    pub fn steps(&self) -> impl Iterator<Item = (Step, Time)> {
        self.steps.iter().map(|(step, since)| (*step, *since))
    }

    fn run(&mut self, step: Step, out: &mut Output) {
        self.steps.insert(step, out.now);
        out.effects.push(Effect::Run(self.key.clone(), step));
    }

    fn is_in(&self, step: Step) -> bool {
        self.steps.contains_key(&step)
    }

    /// Whether the command may be running, now or without another decision of the core.
    fn may_run(&self) -> bool {
        match self.state {
            State::Launching(step) | State::Cancelling(step) => self.runtime.after(step).is_none(),
            State::Running | State::Stopping | State::Killing => self.reported == Reported::Launch,
            State::Admitted | State::Killed | State::CleaningUp | State::Gone => false,
        }
    }

    pub(crate) fn step_done(&mut self, step: Step, result: Result<(), String>, out: &mut Output) {
        if self.steps.remove(&step).is_none() {
            return;
        }
        match step {
            Step::Sandbox
            | Step::Provision
            | Step::Pull
            | Step::Prepare
            | Step::Fork
            | Step::Isolate
            | Step::Fetch
            | Step::Release => self.launch_step_done(step, result, out),
            Step::Update => self.update_done(result, out),
            Step::RecordKill | Step::KillEarly => self.ending.is_durable |= result.is_ok(),
            Step::Kill => self.state = State::Killed,
            Step::CleanUp => self.state = State::Gone,
        }
    }

    /// Other containers do not wait, because running tasks depend on them: checks, sessions and storage plugins.
    pub(crate) fn waits_for(&self, orphans: &Orphans) -> bool {
        self.state == State::Admitted && self.owner == Owner::Agent && orphans.delay(self.runtime)
    }

    /// Does all that has become possible.
    pub(crate) fn advance(
        &mut self,
        descendants: Descendants,
        is_held: bool,
        orphans: &Orphans,
        out: &mut Output,
    ) {
        if self.state == State::Admitted && !is_held && !self.waits_for(orphans) {
            self.start_launch(out);
        }
        self.advance_updates(out);
        self.answer_kills(out);
        self.advance_ending(descendants, is_held, out);
    }
}
