//! The decisions of a rolling drain: when the next agents may be drained, and when their replicas have been replaced.
//!
//! Mesos knows neither services nor jobs, unless a framework has [declared](crate::declared) them.
//! A guess about them may add a wait here, but never removes one.
//!
//! | Module | Question |
//! |---|---|
//! | `groups` | Which tasks may be replicas of one service? |
//! | `stability` | For how long has a task been healthy? |
//! | `readiness` | May these agents be drained now? |
//! | `moves` | What comes next: a wait, the move of one replica, or the drain? |
//! | `plan` | What would become of each task on these agents? |
//! | `rule` | How do the replicas of a service with a declared count leave? |
//! | `each` | May a service with a replica on each machine lose those of these agents? |
//! | `stranded` | May a replica that cannot move stay down until the undrain? |
//! | `updates` | Which updates must end first? |
//! | `mobility`, `room` | Can a replica run elsewhere, and does an agent have room for it? |
//! | `unique` | Would an agent break a service's limit of one replica for each host or rack? |
//! | `preview` | What should the operator know beforehand? |
//! | `replacement` | Has each replica that this run stopped been replaced? |
//! | `evictions` | Has each declared replica that another drain stopped been replaced? |
//! | `losses` | Which ended replicas have no successor? |
//! | `history` | Has each undeclared replica that another drain stopped been replaced? |
//! | `returns` | After an undrain, are the replicas back that only these agents can hold? |
//!
//! Each module lists its inferences. One that can cost more than time also needs a precaution under
//! "Wrong guesses" in docs/guides/patch-machines.md#rules-of---wait-healthy.

mod each;
mod evictions;
mod groups;
mod history;
mod losses;
mod mobility;
mod moves;
mod obstacle;
mod plan;
mod preview;
mod readiness;
mod replacement;
mod returns;
mod room;
mod rule;
mod stability;
mod stranded;
mod unique;
mod updates;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proto::mesos::v1::master::response::GetState;

use self::groups::{Group, GroupKey};
pub use self::groups::{Outage, is_named, outages, possible_names, relied_on};
pub use self::moves::{Move, Step};
pub use self::obstacle::DrainObstacle;
pub use self::preview::{Preview, frameworks_to_move, preview};
use self::replacement::Expectation;
pub use self::replacement::NO_REPLACEMENT;
pub use self::room::Pin;
use self::stability::Stability;
pub use self::stranded::Stranded;
use crate::index::Index;
use crate::{Condition, Observation, Task};

/// A task that ended longer ago than this says nothing about its service.
const MEMORY_SECONDS: f64 = 86_400.0;
/// Crashes lengthen a probation up to this, or to half the time limit if that is longer.
const LONGEST_PROBATION_SECONDS: f64 = 300.0;

pub type AgentIds = BTreeSet<String>;

/// The IDs of a task's framework, the task and its agent.
type TaskKey = [String; 3];

fn task_key(task: &Task<'_>) -> TaskKey {
    [&task.framework_id, &task.id, &task.agent_id].map(ToString::to_string)
}

#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// All agents that are to be drained.
    pub selected: AgentIds,
    /// Services and frameworks, each by name or ID.
    pub ignored: Vec<String>,
    pub min_healthy_seconds: f64,
    /// The time limit. For this long after the start of the run, possible jobs may finish undisturbed.
    pub job_seconds: f64,
    /// Whether the master can kill single tasks.
    pub can_kill: bool,
    /// The IDs of the frameworks whose tasks the principal may not kill.
    pub denied: BTreeSet<String>,
    pub max_grace_period: Option<Duration>,
    /// The agents never return, because the drain marks them gone.
    pub mark_gone: bool,
}

/// The cluster at one moment of a run.
#[derive(Clone, Debug, Default)]
pub struct ClusterReading<'a> {
    pub now: Observation<'a>,
    /// Seconds since the start of the run, by a monotonic clock.
    pub elapsed: f64,
    /// The agents that are draining or drained, by anybody's order.
    pub draining: AgentIds,
    /// The agents that somebody else has deactivated during this run, as another rolling drain does before it acts.
    pub claimed: AgentIds,
}

/// One run of a rolling drain. Its methods return the obstacles to the next step.
#[derive(Default)]
pub struct Guard {
    settings: Settings,
    stability: Stability,
    /// The groups that have had several replicas during this run.
    replicated: BTreeSet<GroupKey>,
    /// The agents that this run has drained.
    drained: AgentIds,
    /// Kept for the whole run, so that a replacement that fails late still stops it.
    expectations: BTreeMap<GroupKey, Expectation>,
    /// The replicas that this run has moved, and the other tasks of their task groups.
    killed: BTreeSet<TaskKey>,
    /// The selected agents that were not active at the first reading, as after an earlier run.
    resumed: Option<AgentIds>,
    stranded: BTreeMap<GroupKey, Stranded>,
    /// Only for an undrain.
    returns: BTreeMap<GroupKey, returns::Awaited>,
    notes: Vec<String>,
    /// All notes so far.
    noted: BTreeSet<String>,
}

/// A reading, arranged for lookups.
struct IndexedReading<'a> {
    reading: &'a ClusterReading<'a>,
    index: Index<'a>,
    groups: BTreeMap<GroupKey, Group<'a>>,
    /// The replicas that this run has killed. They may still be listed as healthy.
    killed: BTreeSet<TaskKey>,
}

impl IndexedReading<'_> {
    fn is_leaving(&self, task: &Task<'_>) -> bool {
        self.reading.draining.contains(&*task.agent_id) || self.killed.contains(&task_key(task))
    }

    /// The group's replicas on `agents` that nothing is stopping yet.
    fn remaining_on<'g>(&self, group: &Group<'g>, agents: &AgentIds) -> Vec<&'g Task<'g>> {
        let mut tasks = group.live_on(agents);
        tasks.retain(|task| !self.is_leaving(task));
        tasks
    }

    fn is_on_active_agent(&self, task: &Task<'_>) -> bool {
        let agent = self.index.agents.get(&*task.agent_id);
        agent.is_some_and(|agent| agent.active)
    }

    /// Whether it was one of several workers of a framework that has ended, such as a Spark application.
    fn has_lost_its_purpose(&self, task: &Task<'_>) -> bool {
        if !task.may_be_job() || !self.index.is_completed(&task.framework_id) {
            return false;
        }
        let key = GroupKey {
            name: task.service(),
            framework_id: Some(task.framework_id.to_string()),
        };
        self.groups[&key].tasks.iter().any(|other| {
            other.id != task.id && other.started < task.updated && other.updated > task.started
        })
    }
}

impl Guard {
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            ..Self::default()
        }
    }

    /// The declared jobs on `agents`. Unlike possible jobs, they hold up a drain until they end.
    pub fn running_jobs(
        &mut self,
        reading: &ClusterReading<'_>,
        agents: &AgentIds,
    ) -> Vec<DrainObstacle> {
        let indexed = self.observe(reading);
        self.declared_jobs(&indexed, agents)
    }

    /// The tasks on `agents` that may still finish by themselves.
    pub fn unfinished_jobs(
        &mut self,
        reading: &ClusterReading<'_>,
        agents: &AgentIds,
    ) -> Vec<DrainObstacle> {
        let indexed = self.observe(reading);
        if reading.elapsed >= self.settings.job_seconds {
            return Vec::new();
        }
        readiness::unfinished_jobs(&indexed, agents)
    }

    /// The replicas that drains have stopped, and that have no lasting replacement.
    pub fn missing(
        &mut self,
        reading: &ClusterReading<'_>,
        state: &GetState,
    ) -> Vec<DrainObstacle> {
        let indexed = self.observe(reading);
        self.missing_in(&indexed, state)
    }

    /// Whether a task was healthy at the last reading, but not yet for long enough.
    pub fn has_replica_on_probation(&self) -> bool {
        self.stability
            .shortest_seconds()
            .is_some_and(|seconds| seconds < self.settings.min_healthy_seconds)
    }

    /// What has been given up since the last call.
    pub fn take_notes(&mut self) -> Vec<String> {
        std::mem::take(&mut self.notes)
    }

    fn note(&mut self, text: String) {
        if self.noted.insert(text.clone()) {
            self.notes.push(text);
        }
    }

    fn missing_in(&mut self, indexed: &IndexedReading<'_>, state: &GetState) -> Vec<DrainObstacle> {
        self.forget_replaced_stranded(indexed);

        let mut obstacles = self.unmet_expectations(indexed);
        if obstacles.is_empty() {
            obstacles = self.short_after_evictions(indexed, state);
            obstacles.extend(self.missing_after_other_drains(indexed));
        }
        obstacles
    }

    fn observe<'a>(&mut self, reading: &'a ClusterReading<'a>) -> IndexedReading<'a> {
        let index = Index::new(&reading.now);
        let groups = groups::of(&index, &self.settings.ignored);
        self.stability.observe(&index, reading.elapsed);
        if self.resumed.is_none() {
            let mut inactive = self.settings.selected.clone();
            inactive.retain(|id| {
                index
                    .agents
                    .get(id.as_str())
                    .is_none_or(|agent| !agent.active)
            });
            self.resumed = Some(inactive);
        }
        for (key, group) in &groups {
            if group.is_replicated && group.keeps_its_name {
                self.replicated.insert(key.clone());
            }
        }
        IndexedReading {
            reading,
            index,
            groups,
            killed: self.killed.clone(),
        }
    }

    /// A task's name alone makes a service only if several replicas have shared it.
    fn protects(&self, key: &GroupKey, group: &Group<'_>) -> bool {
        group.is_listed || self.replicated.contains(key)
    }

    /// For how long a replica must have been healthy. Once a new one has crashed, the next must clearly outlive it.
    fn probation_seconds(&self, indexed: &IndexedReading<'_>, group: &Group<'_>) -> f64 {
        let start = indexed.reading.now.time - indexed.reading.elapsed;
        let crashed = group
            .tasks
            .iter()
            .filter(|task| task.started > start)
            .filter(|task| {
                // A scheduler that checks health itself kills the replicas that fail.
                task.condition() == Condition::Crashed
                    || !task.has_health_check
                        && !indexed.is_leaving(task)
                        && group.was_relaunched(task)
            });
        let longest = LONGEST_PROBATION_SECONDS.max(self.settings.job_seconds / 2.0);
        crashed
            .map(|task| longest.min(2.0 * task.duration()))
            .fold(self.settings.min_healthy_seconds, f64::max)
    }

    /// The replicas that a service can rely on.
    fn stable<'a>(&self, indexed: &IndexedReading<'a>, group: &Group<'a>) -> Vec<&'a Task<'a>> {
        let probation = self.probation_seconds(indexed, group);
        group
            .live()
            .filter(|task| !indexed.is_leaving(task))
            .filter(|task| self.stability.healthy_seconds(task) >= Some(probation))
            .collect()
    }
}
