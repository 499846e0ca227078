//! The record of launches: which task launch or executor run a message is about, and what the master still owes it.
//!
//! Messages name only IDs, frameworks reuse IDs, and an agent's report can be older than a launch. [`Launches`] takes
//! calls, reports, updates and exits, and returns [`Decision`]s, which `agents/decisions.rs` carries out. It only reads the
//! master's lists. It outlives an unreachable or removed agent, but not the leader's term.
//!
//! ```text
//! task launch    listed ──KILL, SHUTDOWN──▶ Ordered ──given up──▶ Away ──listed again──▶ Ordered
//!                   │                                              │
//!                   └──given up──▶ Away ──reported──▶ Stray ◀──────┘ reported, but not listed again
//!
//! executor run   Starting ──first update──▶ Running ──given up──▶ Away ──reported──▶ Running
//! ```
//!
//! A task that is only listed has no entry, so an ordinary launch costs one increment.
//!
//! | Input | Module |
//! |---|---|
//! | KILL, SHUTDOWN, and the loss of a task, an agent or a framework | `orders` |
//! | Launches and exits of executors | `runs` |
//! | Reregistrations | `reports` |
//! | Status updates | `updates`, `ends` |

mod ends;
mod orders;
mod reports;
mod runs;
mod updates;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use proto::mesos::{ExecutorInfo, KillPolicy, TaskState};

use crate::Resources;
use crate::agent_index::AgentIndex;
use crate::ids::{AgentId, ExecutorId, FrameworkId, TaskId};
use crate::state::{BoundedMap, State, Task};

pub(crate) use ends::{keep_first_end, share_status};
pub(crate) use reports::Report;
pub(crate) use updates::Subject;

/// How many removed frameworks are shut down on a returning agent, whatever `--max_completed_frameworks` is.
const MAX_REMOVED_FRAMEWORKS: usize = 10_000;

pub(crate) type TaskKey = (FrameworkId, TaskId);
pub(crate) type ExecutorKey = (FrameworkId, ExecutorId);

/// A place in the order of this leader's launches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Generation(u64);

impl Generation {
    /// Of a task or executor that only its agent can vouch for. It precedes all that the master sends to that agent.
    pub(crate) const REPORTED: Self = Self(0);
}

/// One launch of a task on an agent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LaunchId {
    key: TaskKey,
    generation: Generation,
}

impl LaunchId {
    fn of(task: &Task) -> Self {
        Self {
            key: key_of(task),
            generation: task.generation,
        }
    }

    fn reported(key: TaskKey) -> Self {
        Self {
            key,
            generation: Generation::REPORTED,
        }
    }
}

#[derive(Debug)]
enum LaunchState {
    /// It is listed, and must end.
    Ordered(orders::Orders),
    /// The master has reported it as lost or unreachable, and repeats its orders if the agent
    /// returns with it. A report can be older than the launch's arrival, so only the agent's
    /// confirmation shows that it has no such task.
    Away(orders::Orders),
    /// It runs, but it was reported as lost or its ID is in use elsewhere. The master kills it, acknowledges its
    /// updates, and keeps its resources allocated until it ends.
    Stray(orders::Orders, Resources),
    /// It has ended, and the agent will send the acknowledged terminal update with this UUID once more.
    Acknowledged(Box<[u8]>),
}

/// What the master must do about one agent.
#[derive(Debug)]
pub(crate) enum Decision {
    Kill(TaskKey, Option<KillPolicy>, KillReason),
    /// A framework's SHUTDOWN may not have arrived.
    RepeatShutdown(ExecutorKey),
    /// The executor was given up when the agent disconnected.
    ShutDownStray(ExecutorKey),
    ShutDownFramework(FrameworkId),
    /// Acknowledge the update with this UUID in place of the framework.
    Acknowledge(TaskKey, Box<[u8]>),
    /// Ask whether the agent has the task.
    Ask(TaskKey),
    Allocate(FrameworkId, Resources),
    Free(FrameworkId, Resources),
    CheckDrained,
    ListExecutor(FrameworkId, Box<ExecutorInfo>),
    /// An earlier leader launched the task after the report with which its agent was readmitted.
    ListTask(Arc<Task>),
    /// The agent's report lacks the executor.
    RemoveUnreportedExecutor(ExecutorKey),
    /// The launch that should start the executor was lost or refused.
    RemoveUnstartedExecutor(ExecutorKey),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum KillReason {
    /// An accepted KILL may not have arrived.
    Repeated,
    Stray,
    /// It runs, although an earlier task's update has ended it in this state and freed its resources.
    ReportedAs(TaskState),
}

#[derive(Debug, Default)]
struct AgentRecord {
    tasks: BTreeMap<LaunchId, LaunchState>,
    executors: BTreeMap<ExecutorKey, runs::Run>,
    /// When the master answered the agent's return, until the agent confirms that with an `UpdateSlaveMessage`.
    unconfirmed_since: Option<Generation>,
    /// The launches that the agent was asked about since its last confirmation.
    questioned: BTreeSet<LaunchId>,
}

impl AgentRecord {
    /// The framework of each launch and run.
    fn frameworks(&self) -> impl Iterator<Item = &FrameworkId> {
        let of_tasks = self.tasks.keys().map(|launch| &launch.key.0);
        of_tasks.chain(self.executors.keys().map(|key| &key.0))
    }
}

#[derive(Debug)]
pub(crate) struct Launches {
    latest: Generation,
    agents: BTreeMap<AgentId, AgentRecord>,
    /// The records of agents that are not registered. A teardown must not visit all of them.
    absent: AgentIndex,
    /// The agents that have returned after a failover, but have confirmed no answer yet. Their
    /// reports may lack the tasks of earlier leaders.
    recovering: BTreeSet<AgentId>,
    /// The listed launches of this leader that it has asked their agents about.
    asked: BTreeSet<Generation>,
    /// Those whose agents have reported a completed task with their ID as live.
    shadowed: BTreeSet<Generation>,
    /// The latest ends of tasks that were not listed. The others are in their framework's completed tasks.
    unlisted_ends: VecDeque<ends::End>,
    removed_frameworks: BoundedMap<FrameworkId, ()>,
}

impl Default for Launches {
    fn default() -> Self {
        Self {
            latest: Generation::REPORTED,
            agents: BTreeMap::new(),
            absent: AgentIndex::default(),
            recovering: BTreeSet::new(),
            asked: BTreeSet::new(),
            shadowed: BTreeSet::new(),
            unlisted_ends: VecDeque::new(),
            removed_frameworks: BoundedMap::new(MAX_REMOVED_FRAMEWORKS),
        }
    }
}

fn key_of(task: &Task) -> TaskKey {
    (task.framework_id.clone(), task.id.clone())
}

/// The listed task with this ID, if it is on this agent.
fn listed<'a>(state: &'a State, agent: &AgentId, (framework, task): &TaskKey) -> Option<&'a Task> {
    let task: &Task = state.frameworks.get(framework)?.tasks.get(task)?;
    (task.agent_id == *agent).then_some(task)
}

/// Whether this leader still knows what it gave up with an agent that is not registered.
fn is_remembered(state: &State, agent: &AgentId) -> bool {
    state.unreachable_agents.contains_key(agent) || state.removed_agents.contains(agent)
}

/// Whether the task has no status yet.
pub(crate) fn is_launching(task: &Task) -> bool {
    task.state == TaskState::TaskStaging && task.statuses().next().is_none()
}

impl Launches {
    pub(crate) fn next_generation(&mut self) -> Generation {
        self.latest.0 += 1;
        self.latest
    }

    fn agent_mut(&mut self, agent: &AgentId) -> &mut AgentRecord {
        self.agents.entry(agent.clone()).or_default()
    }

    fn add_absent(&mut self, agent: &AgentId) {
        let record = self.agents.get(agent);
        for framework in record.into_iter().flat_map(AgentRecord::frameworks) {
            self.absent.insert(framework, agent);
        }
    }

    fn remove_absent(&mut self, agent: &AgentId) {
        let record = self.agents.get(agent);
        for framework in record.into_iter().flat_map(AgentRecord::frameworks) {
            self.absent.remove(framework, agent);
        }
    }

    fn state_of(&self, agent: &AgentId, launch: &LaunchId) -> Option<&LaunchState> {
        self.agents.get(agent)?.tasks.get(launch)
    }

    fn launches_on(&self, agent: &AgentId) -> impl Iterator<Item = (&LaunchId, &LaunchState)> {
        self.agents
            .get(agent)
            .into_iter()
            .flat_map(|record| &record.tasks)
    }

    /// Removes a launch's entry, and frees the resources of a stray task.
    fn forget(&mut self, agent: &AgentId, launch: &LaunchId) -> Option<Decision> {
        let state = self.agents.get_mut(agent)?.tasks.remove(launch)?;
        self.remove_if_empty(agent);
        match state {
            LaunchState::Stray(_, resources) => {
                Some(Decision::Free(launch.key.0.clone(), resources))
            }
            _ => None,
        }
    }

    fn remove_if_empty(&mut self, agent: &AgentId) {
        if let Some(record) = self.agents.get(agent)
            && record.tasks.is_empty()
            && record.executors.is_empty()
            && record.unconfirmed_since.is_none()
            && record.questioned.is_empty()
        {
            self.agents.remove(agent);
        }
    }

    /// The stray tasks of an agent, with their resources.
    pub(crate) fn strays(&self, agent: &AgentId) -> impl Iterator<Item = (&TaskKey, &Resources)> {
        self.launches_on(agent)
            .filter_map(|(launch, state)| match state {
                LaunchState::Stray(_, resources) => Some((&launch.key, resources)),
                _ => None,
            })
    }

    fn is_stray(&self, agent: &AgentId, key: TaskKey) -> bool {
        matches!(
            self.state_of(agent, &LaunchId::reported(key)),
            Some(LaunchState::Stray(..))
        )
    }

    /// Whether the agent may have a task with this ID that the master has given up. It would ignore
    /// another launch, and that task's updates would count as the new one's.
    pub(crate) fn may_hold_id(&self, agent: &AgentId, key: TaskKey) -> bool {
        matches!(
            self.state_of(agent, &LaunchId::reported(key)),
            Some(LaunchState::Away(_) | LaunchState::Stray(..))
        )
    }

    /// Whether a further report of this agent, or of any, may list tasks of an earlier leader.
    pub(crate) fn awaits_report(&self, state: &State, agent: Option<&AgentId>) -> bool {
        // An agent that does not number its reports confirms any answer, so that proves nothing.
        let is_numbered = |id: &AgentId| {
            let known = state.agents.get(id);
            known.is_some_and(|known| known.report.is_some())
        };
        match agent {
            Some(agent) => self.recovering.contains(agent) && is_numbered(agent),
            None => self.recovering.iter().any(is_numbered),
        }
    }

    /// Whether a report of this agent can make the master repeat a kill, a shutdown or an acknowledgement.
    pub(crate) fn awaits_end_on(&self, agent: &AgentId) -> bool {
        self.agents.get(agent).is_some_and(|record| {
            !record.tasks.is_empty()
                || record
                    .executors
                    .values()
                    .any(|run| run.must_end && !run.is_away())
        })
    }

    /// Checks that the record agrees with the master's lists, and keeps nothing for what is gone.
    pub(crate) fn check(&self, state: &State) -> Result<(), String> {
        for (id, record) in &self.agents {
            let agent = state.agents.get(id);
            if agent.is_none() && !is_remembered(state, id) {
                return Err(format!("launches of unknown agent {id}"));
            }
            for (launch, launch_state) in &record.tasks {
                let generation = listed(state, id, &launch.key).map(|task| task.generation);
                let agrees = match launch_state {
                    LaunchState::Ordered(_) => generation == Some(launch.generation),
                    LaunchState::Away(_) => {
                        agent.is_none_or(|agent| !agent.connected)
                            || record.unconfirmed_since.is_some()
                    }
                    LaunchState::Stray(..) => agent.is_some() && generation.is_none(),
                    LaunchState::Acknowledged(_) => agent.is_some(),
                };
                if !agrees || !state.frameworks.contains_key(&launch.key.0) {
                    return Err(format!("{launch:?} on agent {id} is {launch_state:?}"));
                }
            }
            for ((framework, executor), run) in &record.executors {
                if run.is_away()
                    == agent.is_some_and(|agent| agent.has_executor(framework, executor))
                {
                    return Err(format!("executor {executor} on agent {id} is {run:?}"));
                }
            }
        }
        self.check_marked(state)?;
        self.check_absent(state)
    }

    fn check_marked(&self, state: &State) -> Result<(), String> {
        let is_listed = |generation: &Generation| {
            let mut tasks = state.frameworks.values().flat_map(|one| one.tasks.values());
            tasks.any(|task| task.generation == *generation)
        };
        let mut marked = self.asked.union(&self.shadowed);
        match marked.find(|generation| !is_listed(generation)) {
            Some(generation) => Err(format!("{generation:?} is marked, but is not listed")),
            None => Ok(()),
        }
    }

    fn check_absent(&self, state: &State) -> Result<(), String> {
        let mut expected = AgentIndex::default();
        for (id, record) in &self.agents {
            if !state.agents.contains_key(id) {
                record.frameworks().for_each(|one| expected.insert(one, id));
            }
        }

        if self.absent != expected {
            return Err(format!("absent are {expected:?}, not {:?}", self.absent));
        }
        Ok(())
    }
}
