//! The leader's periodic examination, which feeds the history and the log. It reads snapshots, off the core's thread.
//!
//! The rounds cannot be turned off. A new leader's first round waits while agents keep
//! reregistering.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use daemon::vitals::{self, Vitals};
use libprocess::Address;
use master_core::State;

use super::history::History;
use super::report::Reader;
use super::settled::Settled;
use super::silence::{self, Silence};
use super::work::Work;
use super::{Doctor, Survey, agent_address, probe, sandbox_data, starvation};

/// The pause after a round is this many times its work, which keeps the rounds below 0.5 % of one CPU.
const PAUSE_PER_WORK: u32 = 200;
const SHORTEST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(600);

/// An agent is asked for its vitals at most this often, and so many of them in one round.
const SWEEP_SECONDS: f64 = 120.0;
const AGENTS_PER_ROUND: usize = 500;

/// The vitals of all daemons, renewed a few at a time.
struct Sweep {
    vitals: BTreeMap<Address, Vitals>,
    /// Of the agents that did not reply, and whose volumes are therefore in doubt.
    silences: BTreeMap<Address, Silence>,
    pending: Vec<Address>,
    began: f64,
    /// No entry is older than this.
    oldest: f64,
}

impl Sweep {
    fn new() -> Self {
        Self {
            vitals: BTreeMap::new(),
            silences: BTreeMap::new(),
            pending: Vec::new(),
            began: vitals::time(),
            oldest: 0.0,
        }
    }

    fn next_agents(&mut self, state: &State) -> Vec<Address> {
        if self.pending.is_empty() && (vitals::time() - self.began).abs() >= SWEEP_SECONDS {
            let connected = state.agents.values().filter(|agent| agent.connected);
            let all: BTreeSet<_> = connected.filter_map(|agent| agent_address(agent)).collect();
            self.vitals.retain(|address, _| all.contains(address));
            self.silences.retain(|address, _| all.contains(address));
            (self.pending, self.began) = (all.into_iter().collect(), vitals::time());
        }
        let next = self
            .pending
            .split_off(self.pending.len().saturating_sub(AGENTS_PER_ROUND));
        if self.pending.is_empty() {
            self.oldest = self.began;
        }
        next
    }

    /// Finds out which of the agents that did not reply are Apache's, if a finding depends on that.
    async fn examine(&mut self, mut silent: Vec<Address>, state: Arc<State>) {
        if silent.is_empty() {
            return;
        }

        let doubtful = sandbox_data::doubtful_agents(&state);
        silent.retain(|address| doubtful.contains(address));
        for (address, silence) in silence::examine(silent, &doubtful).await {
            // After a rollback, the last vitals are those of another program.
            if silence == Silence::Unsupported {
                self.vitals.remove(&address);
            }
            self.silences.insert(address, silence);
        }
    }
}

/// Postpones a new leader's first round while its agents return. The round would compete with
/// them for the CPU, and judge only a part of the cluster.
struct Recovery {
    /// The number of awaited agents when the previous round was due. 0 once a round has run.
    awaited: usize,
}

impl Recovery {
    const BEGUN: Self = Self {
        awaited: usize::MAX,
    };

    /// An agent that stays away does not prolong it.
    fn continues(&mut self, awaited: usize) -> bool {
        self.awaited = if awaited < self.awaited { awaited } else { 0 };
        self.awaited > 0
    }
}

impl Doctor {
    pub(super) async fn make_rounds(self: Arc<Self>, shows_messages: bool) {
        let (mut work, mut term, mut sweep) = (Duration::ZERO, None, Sweep::new());
        let mut offers = None;
        let mut recovery = Recovery::BEGUN;
        loop {
            tokio::time::sleep(
                self.ping_timeout
                    .max(work * PAUSE_PER_WORK)
                    .clamp(SHORTEST_PAUSE, LONGEST_PAUSE),
            )
            .await;
            let elected = Some(self.handle.state())
                .filter(|state| state.is_leading())
                .and_then(|state| state.elected_time);
            if std::mem::replace(&mut term, elected) != elected {
                self.history.send_replace(History::default());
                self.counts.send_replace(Vec::new());
                self.settled.send_replace(None);
                (sweep, offers) = (Sweep::new(), None);
                recovery = Recovery::BEGUN;
            }
            if term.is_none() || recovery.continues(self.handle.state().recovered_agents.len()) {
                continue;
            }

            let mut survey = self.partial_survey(&mut sweep).await;
            let explaining = survey
                .offers
                .as_ref()
                .map(|offers| offers.work)
                .unwrap_or_default();
            // A core that was too busy to respond has not cleared a finding.
            survey.offers = survey.offers.or(offers.take());
            self.handle.catch_up().await;
            let doctor = self.clone();
            let examine = move || (doctor.record(&survey, shows_messages), survey);
            if let Ok((took, survey)) = tokio::task::spawn_blocking(examine).await {
                (work, sweep.vitals, offers) = (explaining + took, survey.vitals, survey.offers);
            }
        }
    }

    /// Moves the sweep's vitals into the survey. A daemon that does not reply keeps its last ones.
    async fn partial_survey(&self, sweep: &mut Sweep) -> Survey {
        let (members, agents) = (
            self.membership.borrow().clone(),
            sweep.next_agents(&self.handle.state()),
        );
        let asked = self.masters(&members).into_iter().chain(agents.clone());
        let (offers, replicas, vitals) = tokio::join!(
            starvation::examine(self),
            probe::replicas(&self.node, &members.replicas),
            probe::vitals(&self.node, asked.collect())
        );

        let silent = agents.into_iter().filter(|one| !vitals.contains_key(one));
        sweep.examine(silent.collect(), self.handle.state()).await;
        sweep.vitals.extend(vitals);
        Survey {
            members,
            replicas,
            vitals: std::mem::take(&mut sweep.vitals),
            silences: sweep.silences.clone(),
            offers,
            time: sweep.oldest,
            expires: Instant::now(),
        }
    }

    /// Returns the time that it took.
    fn record(&self, survey: &Survey, shows_messages: bool) -> Duration {
        let began = Instant::now();
        let reader = Reader::unrestricted(shows_messages);
        let state = self.handle.state();
        let scene = self.scene(&state, &state, Some(survey), &reader);
        let work = Work::assess(&scene);
        let report = self.report_on(&work, survey, None);
        if !scene.skips_tasks {
            self.settled.send_replace(Settled::review(work));
        }

        let mut changes = Vec::new();
        if report.complete {
            self.history
                .send_modify(|history| changes = history.record(&report.findings, vitals::time()));
            self.counts.send_replace(report.counts);
        }
        for episode in changes {
            tracing::info!("{episode}");
        }
        began.elapsed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn postponed<const N: usize>(awaited: [usize; N]) -> [bool; N] {
        let mut recovery = Recovery::BEGUN;
        awaited.map(|count| recovery.continues(count))
    }

    #[test]
    fn the_first_round_waits_only_while_agents_return() {
        assert_eq!(postponed([0, 0]), [false, false]);
        assert_eq!(postponed([900, 300, 0]), [true, true, false]);
        assert_eq!(postponed([900, 2, 2, 1]), [true, true, false, false]);
    }
}
