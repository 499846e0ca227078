//! Everything outside the processes: the clock, the seed's numbers, the machines and the servers.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};
use std::rc::Rc;
use std::sync::Weak;
use std::time::Duration;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};
use service_core::definition::Definitions;
use service_core::runner::Leadership;

use crate::checks::Facts;
use crate::cluster::{Agent, Allocation, Master, Replica};
use crate::host::Candidacy;
use crate::jobs::History;
use crate::zookeeper::ZooKeeper;

pub const TICK: Duration = Duration::from_millis(500);
pub const FOR_EVER: Duration = seconds(1_000_000);
/// Three machines for the group, and one for the operator's command line.
pub const MACHINES: usize = 4;
pub const TERMINAL: usize = 3;

pub const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// Something that a seed has exercised.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Path {
    ListsBeforeRegistry,
    AwaitedAgents,
    OldLabelsRecovered,
    ResumedUnlisted,
    ClaimLost,
    TookOverReplicas,
    Displaced,
    AskedForLeftovers,
    PublishedWait,
    AwaitedTornDown,
    LeaseEnded,
    MadeWay,
    HeldOldFiles,
    HeldTornDown,
    HeldReleased,
    RefusedMove,
    Replaced,
    ReplacedOnHost,
    KilledSurplus,
    UpdateComplete,
    UpdateFailed,
    UpdateOutlastedReboot,
    AbandonedSilentReplica,
    Drained,
    CheckedRestoration,
    Converged,
    /// See [`World::note_adoption`].
    LimitOfForgottenReplicas,
    /// See [`World::excuse_forgotten_data`].
    LimitOfForgottenData,
    /// See [`World::check_release`].
    LimitOfOldLabels,
}

impl Path {
    /// The paths that at least one seed in 200 must take.
    pub const REQUIRED: &[Self] = &[
        Self::ListsBeforeRegistry,
        Self::AwaitedAgents,
        Self::OldLabelsRecovered,
        Self::ResumedUnlisted,
        Self::ClaimLost,
        Self::TookOverReplicas,
        Self::Displaced,
        Self::AskedForLeftovers,
        Self::PublishedWait,
        Self::LeaseEnded,
        Self::MadeWay,
        Self::HeldOldFiles,
        Self::HeldTornDown,
        Self::HeldReleased,
        Self::RefusedMove,
        Self::Replaced,
        Self::KilledSurplus,
        Self::UpdateComplete,
        Self::UpdateFailed,
        Self::AbandonedSilentReplica,
        Self::Drained,
        Self::CheckedRestoration,
    ];
}

#[derive(Default)]
pub struct Outcome {
    pub violations: Vec<String>,
    pub paths: BTreeSet<Path>,
    pub trace: String,
}

#[derive(Default)]
pub struct Machine {
    pub files: Rc<Definitions>,
    pub has_reload_request: bool,
    pub paused_until: Duration,
    /// In seconds: how far its wall clock is ahead.
    pub clock_error: i64,
    pub without_master_until: Duration,
    pub without_zookeeper_until: Duration,
    /// That of its process, for the checks.
    pub leadership: Weak<Leadership<Candidacy>>,
}

pub struct World {
    pub now: Duration,
    pub has_election: bool,
    pub machines: [Machine; MACHINES],
    pub zookeeper: ZooKeeper,
    pub master: Master,
    pub agents: Vec<Agent>,
    pub replicas: Vec<Replica>,
    /// The replicas of torn-down frameworks, each with the end of its grace period.
    pub stopping: Vec<(Replica, Duration)>,

    /// How many replicas fit on each agent.
    pub capacity: Vec<usize>,
    /// Each role then has that capacity for itself.
    pub has_reservations: bool,
    /// The agent and ID of each persistent volume.
    pub volumes: BTreeSet<(usize, &'static str)>,
    pub deactivated: BTreeSet<usize>,
    pub allocation: Allocation,
    /// In ticks, on average: how long a task takes to start or stop, and to pass its check.
    pub pace: usize,
    pub check_pace: usize,
    /// In seconds: the longest time until a kill reaches its task.
    pub kill_delay: usize,

    /// Requests can be slow.
    pub has_delays: bool,
    /// One call in this many is lost, and so is one response.
    pub lost_calls: Option<usize>,
    /// Another scheduler holds its offers.
    pub hoarded_agent: Option<usize>,
    /// Every task fails there.
    pub broken_agent: Option<usize>,
    /// New tasks fail on every agent, as in an outage of a download server.
    pub fails_launches: bool,
    /// A program that fails after this many seconds.
    pub crashing: Option<(&'static str, u64)>,

    /// The IDs of all tasks so far.
    pub launched: BTreeSet<String>,
    pub kills: usize,
    /// By the name of a service of the group.
    pub facts: BTreeMap<&'static str, Facts>,
    pub job: History,
    /// The services that the last reload of a leader has refused.
    pub refused: Option<Vec<String>>,
    pub outcome: Outcome,
    is_traced: bool,
    seed: u64,
    random: SplitMix64,
    last_serial: u64,
}

impl World {
    /// Without agents or faults.
    pub fn new(seed: u64, is_traced: bool) -> Self {
        Self {
            now: Duration::ZERO,
            has_election: false,
            machines: Default::default(),
            zookeeper: ZooKeeper::default(),
            master: Master::default(),
            agents: Vec::new(),
            replicas: Vec::new(),
            stopping: Vec::new(),
            capacity: Vec::new(),
            has_reservations: false,
            volumes: BTreeSet::new(),
            deactivated: BTreeSet::new(),
            allocation: Allocation::Scattered,
            pace: 1,
            check_pace: 1,
            kill_delay: 0,
            has_delays: false,
            lost_calls: None,
            hoarded_agent: None,
            broken_agent: None,
            fails_launches: false,
            crashing: None,
            launched: BTreeSet::new(),
            kills: 0,
            facts: BTreeMap::new(),
            job: History::default(),
            refused: None,
            outcome: Outcome::default(),
            is_traced,
            seed,
            random: SplitMix64::seed_from_u64(seed),
            last_serial: 0,
        }
    }

    pub fn advance(&mut self) {
        self.now += TICK;
        self.advance_zookeeper();
        self.advance_cluster();
        self.check_leaders();
    }

    pub fn random(&mut self) -> u64 {
        self.random.next_u64()
    }

    pub fn below(&mut self, limit: usize) -> usize {
        self.random() as usize % limit
    }

    pub fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// A moment within the next `limit` seconds.
    pub fn within(&mut self, limit: usize) -> Duration {
        self.now + TICK * self.below(2 * limit + 1) as u32
    }

    pub fn serial(&mut self) -> u64 {
        self.last_serial += 1;
        self.last_serial
    }

    pub fn log(&mut self, line: fmt::Arguments<'_>) {
        if self.is_traced {
            let time = self.now.as_secs_f64();
            writeln!(self.outcome.trace, "{time:7.1}  {line}").unwrap();
        }
    }

    pub fn took(&mut self, path: Path) {
        if self.outcome.paths.insert(path) {
            self.log(format_args!("({path:?})"));
        }
    }

    /// After this documented limit, the checks no longer apply.
    pub fn has_reached_limit(&self) -> bool {
        self.outcome.paths.contains(&Path::LimitOfForgottenReplicas)
    }

    /// The faults continue, so that the result also shows the consequences.
    pub fn fail(&mut self, violation: String) {
        if self.has_reached_limit() {
            return;
        }
        self.log(format_args!("VIOLATION: {violation}"));
        if !self.outcome.violations.contains(&violation) {
            self.outcome.violations.push(violation);
        }
    }

    pub fn assert_no_violation(&self) {
        let Outcome {
            violations, trace, ..
        } = &self.outcome;
        assert!(
            violations.is_empty(),
            "{trace}seed {}: {violations:?}",
            self.seed
        );
    }

    /// Whether the machine's process may act: it holds the lease, or needs none.
    pub fn leads(&self, machine: usize) -> bool {
        let lease = self.machines[machine]
            .leadership
            .upgrade()
            .map(|one| one.lease());
        !self.has_election || machine == TERMINAL || lease.is_some_and(|one| one.is_valid(self.now))
    }
}
