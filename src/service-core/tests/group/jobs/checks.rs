//! What must hold for a recurring job, judged by its true launches.
//!
//! * A run is recorded before its launch, no slot is launched twice, and no two runs overlap.
//! * A run is killed only at its time limit, and its reported result is the true one.
//! * Each slot is reported as run or as missed, unless the job was paused.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use outcomes::job::{Ended, Job, Outcome};
use proto::mesos::v1::TaskState;
use service_core::runner::ServiceEvent;
use service_core::scheduler::Effect;

use super::{JOB, TIME_LIMIT};
use crate::cluster::Replica;
use crate::host::Failure;
use crate::world::{World, seconds};

/// The wall clock at the start of a seed: 2031-01-01T00:00:20Z.
const EPOCH: i64 = 1_924_992_020;

/// The true history of the job.
#[derive(Default)]
pub struct History {
    /// In seconds: how long a run can take.
    pub durations: &'static [u64],
    /// Its record can be lost, with the process or in ZooKeeper.
    pub is_forgetful: bool,
    /// A master has given up an agent. With the record, that hides a live run.
    pub has_lost_agent: bool,
    /// As it was last stored.
    pub ledger: Job,
    /// What the first record had handled.
    first_handled: Option<i64>,
    /// The slot of each task that was recorded.
    slots: BTreeMap<String, i64>,
    pub launched: BTreeSet<i64>,
    pub results: BTreeMap<i64, Outcome>,
    pub missed: Vec<(RangeInclusive<i64>, String)>,
    pauses: Vec<RangeInclusive<i64>>,
}

impl World {
    pub fn wall_time(&self, machine: usize) -> i64 {
        EPOCH + self.now.as_secs() as i64 + self.machines[machine].clock_error
    }

    pub fn note_ledger(&mut self, job: &Job) {
        let history = &mut self.job;
        let before = std::mem::replace(&mut history.ledger, job.clone());
        history.first_handled.get_or_insert(job.handled);
        if before.paused {
            history.pauses.push(before.handled + 1..=job.handled);
        }
        if let Some(run) = &job.current {
            history.slots.entry(run.task.clone()).or_insert(run.slot);
        }
        // A reload can undo a write whose response it has not awaited, so nothing has acted on it.
        if history.launched.last() > Some(&job.handled) && !history.is_forgetful {
            self.fail("the ledger forgets a launch".to_owned());
        }
    }

    /// `run` is about to start.
    pub fn check_run(&mut self, run: &mut Replica) {
        let duration = self.pick(self.job.durations);
        run.ends_at = Some(self.now + seconds(duration));

        let Some(slot) = self.job.slots.get(&run.id).copied() else {
            return self.fail("a run is launched before it is recorded".to_owned());
        };
        if !self.job.launched.insert(slot) {
            self.fail("a slot runs twice".to_owned());
        }
        if self.job.pauses.iter().any(|pause| pause.contains(&slot)) {
            self.fail("a slot of a pause runs".to_owned());
        }
        let may_be_hidden = self.job.is_forgetful && self.job.has_lost_agent;
        if self.replicas_of(JOB).any(Replica::is_alive) && !may_be_hidden {
            self.fail("two runs overlap".to_owned());
        }
    }

    pub fn check_job_event(&mut self, event: &ServiceEvent<'_, Failure>) {
        match event {
            ServiceEvent::JobChanged(before, after) => {
                if let Some(missed) = &after.missed
                    && after.missed != before.missed
                {
                    self.log(format_args!("Reported: {missed}"));
                    let slots = missed.first..=missed.last;
                    self.job.missed.push((slots, missed.cause.clone()));
                }
                if let Some(ended) = after.last.as_ref().filter(|_| after.last != before.last) {
                    self.check_result(ended);
                }
            }
            ServiceEvent::Scheduled(_, effects) => {
                for effect in *effects {
                    if let Effect::Kill(task) = effect {
                        self.check_time_limit(&task.id);
                    }
                }
            }
            _ => {}
        }
    }

    fn check_time_limit(&mut self, id: &str) {
        let is_young = |run: &Replica| run.id == id && self.now < run.started + seconds(TIME_LIMIT);
        if self.replicas.iter().any(is_young) {
            self.fail("a run is killed before its time limit".to_owned());
        }
    }

    /// Its agent still has the run, because the end has not been acknowledged.
    fn check_result(&mut self, ended: &Ended) {
        self.log(format_args!("Reported: {ended}"));
        let is_repeated = self.job.results.insert(ended.run.slot, ended.result);
        if is_repeated.is_some() || self.job.is_forgetful {
            return;
        }
        let run = self.replicas.iter().find(|one| one.id == ended.run.task);
        let is_true = match (ended.result, run.map(|run| run.state)) {
            (Outcome::Lost, _) => !self.launched.contains(&ended.run.task),
            (Outcome::Succeeded, state) => state == Some(TaskState::TaskFinished),
            (Outcome::Failed, state) => state == Some(TaskState::TaskFailed),
            (Outcome::Killed | Outcome::TimedOut, state) => state == Some(TaskState::TaskKilled),
        };
        if !is_true {
            self.fail(format!("a run is wrongly reported as {:?}", ended.result));
        }
    }

    /// For a job that runs every minute, while no run is live.
    pub fn check_all_slots(&mut self) {
        let history = &self.job;
        let times = history.first_handled.unwrap() + 1..=history.ledger.handled;
        let missed = history.missed.iter().map(|(slots, _)| slots);
        let excused: Vec<_> = missed.chain(&history.pauses).collect();
        let is_silent = |slot: &i64| {
            !history.results.contains_key(slot) && !excused.iter().any(|one| one.contains(slot))
        };
        let silent = times.filter(|time| time % 60 == 0).find(is_silent);
        if let Some(slot) = silent.filter(|_| !history.is_forgetful) {
            self.fail(format!("nothing is reported about slot {slot}"));
        }
    }
}
