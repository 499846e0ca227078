//! What becomes of writes that fail. That of a launch fails the launch. Any other is held and tried again until it
//! succeeds; what comes later about the same thing waits behind it, and all else goes on.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use agent_core::effect::Write;
use agent_core::ids::{ExecutorId, FrameworkId, Ticket};

/// Between two attempts.
const PAUSE: Duration = Duration::from_millis(250);

/// Between two lines in the log.
const SILENCE: Duration = Duration::from_secs(60);

/// What a write is about.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Agent,
    Drain,
    Resources,
    Providers,
    Framework(FrameworkId),
    Executor(FrameworkId, ExecutorId),
}

impl Subject {
    /// `None`: it is not worth holding.
    fn of(write: &Write) -> Option<Self> {
        Some(match write {
            Write::SlaveInfo { .. } | Write::ForgetLatestSlave | Write::BootId => Self::Agent,
            Write::DrainConfig { .. } => Self::Drain,
            Write::Resources { .. } => Self::Resources,
            Write::ResourceProviders { .. } => Self::Providers,
            Write::Framework { framework, .. } => Self::Framework(framework.clone()),
            Write::Sandbox { run, .. }
            | Write::Executor { run, .. }
            | Write::LibprocessPid { run, .. }
            | Write::HttpMarker { run }
            | Write::Sentinel { run }
            | Write::Task { run, .. }
            | Write::AppendUpdate { run, .. } => {
                Self::Executor(run.framework.clone(), run.executor.clone())
            }
            Write::Touch { .. } => return None,
        })
    }
}

/// Orders about one subject, each with what is left of it.
#[derive(Default)]
struct Held {
    orders: VecDeque<(Ticket, VecDeque<Write>)>,
    error: String,
}

/// `W` makes one attempt at a write, `D` hears of an order that is over.
pub(super) struct Backlog<W, D> {
    write: W,
    done: D,
    held: BTreeMap<Subject, Held>,
    tried: Instant,
    logged: Option<Instant>,
}

impl<W: Fn(&Write) -> Result<(), String>, D: Fn(Ticket, Result<(), String>)> Backlog<W, D> {
    pub(super) fn new(write: W, done: D) -> Self {
        Self {
            write,
            done,
            held: BTreeMap::new(),
            tried: Instant::now(),
            logged: None,
        }
    }

    /// The writes of one order are about one subject.
    pub(super) fn store(&mut self, ticket: Ticket, writes: Vec<Write>) {
        match writes.first().and_then(Subject::of) {
            Some(subject) if !writes.iter().any(Write::belongs_to_launch) => {
                self.held
                    .entry(subject.clone())
                    .or_default()
                    .orders
                    .push_back((ticket, writes.into()));
                // It is held if it fails.
                let _ = self.advance(&subject);
            }
            subject => {
                let result = self
                    .clear_the_way(subject)
                    .and_then(|()| writes.iter().try_for_each(&self.write));
                (self.done)(ticket, result);
            }
        }
    }

    /// A launch could not be recovered without what is held of its agent, framework or executor.
    fn clear_the_way(&mut self, subject: Option<Subject>) -> Result<(), String> {
        let Some(own @ Subject::Executor(framework, _)) = &subject else {
            return Ok(());
        };
        let needed = [&Subject::Agent, &Subject::Framework(framework.clone()), own];
        needed
            .into_iter()
            .try_for_each(|subject| self.advance(subject))
    }

    /// Writes what is held about a subject, as far as that goes.
    fn advance(&mut self, subject: &Subject) -> Result<(), String> {
        let Some(held) = self.held.get_mut(subject) else {
            return Ok(());
        };
        while let Some((ticket, writes)) = held.orders.front_mut() {
            while let Some(write) = writes.front() {
                (self.write)(write).inspect_err(|error| held.error.clone_from(error))?;
                writes.pop_front();
            }
            (self.done)(*ticket, Ok(()));
            held.orders.pop_front();
        }
        self.held.remove(subject);
        Ok(())
    }

    /// How long it is until [`Self::retry`] is due, if it ever is.
    pub(super) fn due_in(&self) -> Option<Duration> {
        (!self.held.is_empty() || self.logged.is_some())
            .then(|| PAUSE.saturating_sub(self.tried.elapsed()))
    }

    pub(super) fn retry(&mut self) {
        for subject in self.held.keys().cloned().collect::<Vec<_>>() {
            let _ = self.advance(&subject);
        }
        self.tried = Instant::now();
        match self.held.values().next() {
            Some(first) if self.logged.is_none_or(|at| at.elapsed() >= SILENCE) => {
                let count: usize = self.held.values().map(|held| held.orders.len()).sum();
                tracing::error!(
                    "{}; holding {count} checkpoints until they can be written. Tasks run on",
                    first.error
                );
                self.logged = Some(self.tried);
            }
            None if self.logged.take().is_some() => {
                tracing::info!("All checkpoints that were held are written")
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use super::*;
    use crate::storage::tests::a_run;

    #[test]
    fn a_failed_write_holds_up_its_own_subject_and_fails_its_launches() {
        let (broken, told) = (Cell::new(true), RefCell::new(Vec::new()));
        let write = |write: &Write| match write {
            Write::HttpMarker { .. } if broken.get() => Err("full".to_owned()),
            _ => Ok(()),
        };
        let mut backlog = Backlog::new(write, |ticket: Ticket, result| {
            told.borrow_mut().push((ticket.0, result))
        });
        let mut other = a_run();
        other.executor = ExecutorId::new("other");
        backlog.store(Ticket(1), vec![Write::HttpMarker { run: a_run() }]);
        backlog.store(Ticket(2), vec![Write::Sentinel { run: a_run() }]);
        backlog.store(
            Ticket(3),
            vec![Write::Sandbox {
                run: a_run(),
                user: None,
            }],
        );
        backlog.store(
            Ticket(4),
            vec![Write::Sandbox {
                run: other,
                user: None,
            }],
        );
        backlog.retry();
        assert_eq!(told.take(), [(3, Err("full".to_owned())), (4, Ok(()))]);
        broken.set(false);
        backlog.retry();
        assert_eq!(told.take(), [(1, Ok(())), (2, Ok(()))]);
        assert_eq!(backlog.due_in(), None);
    }
}
