//! What the findings about agents and tasks are made from.

use std::time::Duration;

use daemon::vitals::Vitals;
use master_core::state::{Agent, Framework, Task};
use master_core::{Instant, Now, State};

use super::report::{Reader, span};
use super::{Survey, agent_address};

/// The leader's knowledge at one moment, for one reader.
pub(super) struct Scene<'a> {
    pub(super) state: &'a State,
    /// Without the frameworks and tasks that the reader may not see.
    pub(super) visible: &'a State,
    /// Absent for metrics, which ask no other daemon.
    pub(super) survey: Option<&'a Survey>,
    pub(super) now: Now,
    pub(super) ping_timeout: Duration,
    pub(super) removal_limit: Option<&'a str>,
    pub(super) reader: &'a Reader,
    /// The tasks are known to give no finding; see [`super::settled`].
    pub(super) skips_tasks: bool,
}

impl<'a> Scene<'a> {
    /// In seconds since 1970.
    pub(super) fn time(&self) -> f64 {
        self.now.wall.as_secs_f64()
    }

    pub(super) fn since(&self, then: Instant) -> Duration {
        self.now.instant - then
    }

    pub(super) fn ago(&self, then: Instant) -> String {
        span(self.since(then).as_secs_f64())
    }

    pub(super) fn until(&self, then: Instant) -> String {
        span((then - self.now.instant).as_secs_f64())
    }

    pub(super) fn vitals(&self, agent: &Agent) -> Option<&'a Vitals> {
        self.survey?.vitals.get(&agent_address(agent)?)
    }

    /// The agent's tasks that the reader may see, also terminal ones whose last update is not acknowledged.
    pub(super) fn tasks_on(
        &self,
        agent: &'a Agent,
    ) -> impl Iterator<Item = (&'a Framework, &'a Task)> {
        let frameworks = &self.visible.frameworks;
        let known = agent
            .tasks
            .iter()
            .filter_map(|(id, tasks)| Some((&**frameworks.get(id)?, tasks)));
        known.flat_map(|(framework, tasks)| {
            tasks
                .iter()
                .filter_map(move |id| Some((framework, &**framework.tasks.get(id)?)))
        })
    }
}

/// Such as "1 task" and "2 tasks".
pub(super) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

pub(super) fn named(framework: &Framework) -> String {
    format!("framework {} ({})", framework.info.name, framework.id)
}
