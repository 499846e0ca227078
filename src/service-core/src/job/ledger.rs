//! What is remembered about a job's slots, and how a reload or a new process changes that.

use outcomes::job::{Job, LABEL, Missed, Run};
use proto::mesos::v1::Label;

use crate::definition::schedule::Calendar;
use crate::definition::version::label;
use crate::{Definition, scheduler};

const CHANGED: &str = "the schedule was changed or paused before it started";
const NO_RECORD: &str = "its scheduler had no record, and so caught nothing up";

/// A [`Job`] that has the schedule of its definition.
pub struct Ledger {
    pub job: Job,
    calendar: Calendar,
}

/// What the master's lists say about a job's existing framework.
#[derive(Default)]
pub struct Listed {
    /// From its label, which is written after a launch. So it can be behind, and proves no absence.
    pub published: Option<Job>,
    /// Whether the group's record has all launches of this framework.
    pub is_recorded: bool,
}

impl Ledger {
    /// `None` for a service. Without `earlier`, or after a change of the schedule or a pause, it
    /// begins at `now`.
    pub fn new(earlier: Option<Job>, definition: &Definition, now: i64) -> Option<Self> {
        let mut ledger = Self {
            job: earlier.unwrap_or_default(),
            calendar: definition.calendar()?,
        };
        let wanted = (
            ledger.calendar.schedule.text.clone(),
            ledger.calendar.zone_name().to_owned(),
            definition.is_stopped(),
        );
        let job = &mut ledger.job;
        if (&job.schedule, &job.time_zone, job.paused) != (&wanted.0, &wanted.1, wanted.2) {
            let (first, last) = (job.next.filter(|slot| *slot <= now), due_before(job, now));
            (job.schedule, job.time_zone, job.paused) = wanted;
            if let Some(first) = first {
                ledger.miss(first, last.unwrap_or(first), CHANGED, now);
            }
            ledger.advance(now);
        }
        Some(ledger)
    }

    /// The ledger with which a process subscribes. `listed` is `None` for a new framework, and
    /// `tasks` are the live ones that the master lists.
    pub fn take_over(
        recorded: Option<Job>,
        listed: Option<Listed>,
        tasks: &[scheduler::Task],
        definition: &Definition,
        now: i64,
    ) -> Option<Self> {
        let is_complete = listed.as_ref().is_none_or(|one| one.is_recorded);
        let published = listed.and_then(|one| one.published);
        let floor = recorded.as_ref().map_or(0, |job| job.handled);
        // Another group may have run the job meanwhile, and a new record knows no result.
        let earlier = match (recorded, published) {
            (Some(own), Some(other))
                if own.framework_id.is_some() && own.handled >= other.handled =>
            {
                Some(own)
            }
            (own, other) => other.or(own),
        };

        let mut ledger = Self::new(earlier, definition, now)?;
        if !is_complete {
            ledger.miss_until(now, NO_RECORD, now);
            ledger.advance(now);
        }
        ledger.advance(floor);
        if let (None, Some(task)) = (&ledger.job.current, tasks.first().filter(|_| !is_complete)) {
            ledger.job.current = Some(Run {
                slot: now,
                task: task.id.clone(),
                agent: task.agent.clone(),
                hostname: task.hostname.clone().unwrap_or_default(),
            });
        }
        Some(ledger)
    }

    /// The latest slot up to `time`, unless that has been handled.
    pub fn due(&self, time: i64) -> Option<i64> {
        let first = self.job.next.filter(|slot| *slot <= time)?;
        Some(self.calendar.last_until(time).unwrap_or(first).max(first))
    }

    pub fn start(&mut self, run: Run) {
        self.advance(run.slot);
        self.job.current = Some(run);
    }

    /// Reports all slots up to `time` that have not been handled.
    pub fn miss_until(&mut self, time: i64, cause: &str, now: i64) {
        if let (Some(first), Some(last)) = (self.job.next, self.due(time)) {
            self.miss(first, last, cause, now);
        }
    }

    pub fn miss(&mut self, first: i64, last: i64, cause: &str, now: i64) {
        let runs = [self.job.current.as_ref(), self.last_run()];
        let latest_run = runs.into_iter().flatten().map(|run| run.slot).max();
        // Without a run in between, this report must not replace the one before it.
        let earlier = self.job.missed.as_ref();
        let earlier = earlier.filter(|earlier| Some(earlier.last) > latest_run);
        self.job.missed = Some(Missed {
            first: earlier.map_or(first, |earlier| earlier.first.min(first)),
            last,
            cause: cause.to_owned(),
            time: now,
        });
        self.advance(last);
    }

    fn last_run(&self) -> Option<&Run> {
        self.job.last.as_ref().map(|last| &last.run)
    }

    fn advance(&mut self, time: i64) {
        let job = &mut self.job;
        job.handled = job.handled.max(time);
        let next = self.calendar.first_after(job.handled);
        job.next = next.filter(|_| !job.paused);
    }
}

/// The latest slot up to `now` of the schedule that `job` has had.
fn due_before(job: &Job, now: i64) -> Option<i64> {
    Calendar::parse(&job.schedule, &job.time_zone)?.last_until(now)
}

pub fn as_label(job: &Job) -> Label {
    let text = serde_json::to_string(job).expect("a job has only strings and numbers");
    label(LABEL, text)
}
