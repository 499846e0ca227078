//! Accepted kills, shutdowns and teardowns. Each stays on record until what it addressed has ended or cannot return.
//!
//! A KILL of an unreachable task is answered like a reconciliation. If the agent returns before it
//! has seen a task's launch, a KILL of that task loses its policy. A SHUTDOWN then waits for the
//! task's first update, and is lost if another launch for that executor comes first.

use proto::mesos::KillPolicy;

use super::{
    Decision, ExecutorKey, KillReason, LaunchId, LaunchState, Launches, TaskKey, key_of, listed,
};
use crate::ids::{AgentId, ExecutorId, FrameworkId, TaskId};
use crate::state::{State, Task};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PlainKill {
    BeforePolicy,
    AfterPolicy,
}

fn grace_period(policy: Option<KillPolicy>) -> Option<i64> {
    Some(policy?.grace_period?.nanoseconds)
}

/// The accepted calls that end one launch.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Orders {
    /// A KILL without a grace period. The task's own then applies, which the master cannot compare with others.
    plain_kill: Option<PlainKill>,
    /// Of the other KILLs, the one with the shortest grace period, because a later KILL cannot extend that.
    policy: Option<KillPolicy>,
    /// A SHUTDOWN of its command executor.
    shutdown: bool,
    /// The agent's last report lacked the task. If its launch still arrives, its first update repeats the calls.
    pub(super) unreported: bool,
}

impl Orders {
    fn add_kill(&mut self, policy: Option<KillPolicy>) {
        let Some(grace) = grace_period(policy) else {
            self.plain_kill.get_or_insert(PlainKill::AfterPolicy);
            return;
        };
        if grace_period(self.policy).is_none_or(|shortest| grace < shortest) {
            self.policy = policy;
            self.plain_kill = self.plain_kill.and(Some(PlainKill::BeforePolicy));
        }
    }

    fn has_kill(&self) -> bool {
        self.plain_kill.is_some() || self.policy.is_some()
    }

    /// The KILLs in their original order, or a plain one if there was none.
    pub(super) fn kills(&self, key: &TaskKey, reason: KillReason) -> Vec<Decision> {
        let kill = |policy| Decision::Kill(key.clone(), policy, reason);
        match (self.plain_kill, self.policy) {
            (None, _) | (_, None) => vec![kill(self.policy)],
            (Some(PlainKill::BeforePolicy), policy) => vec![kill(None), kill(policy)],
            (Some(PlainKill::AfterPolicy), policy) => vec![kill(policy), kill(None)],
        }
    }

    pub(super) fn repeat(&self, key: &TaskKey, decisions: &mut Vec<Decision>) {
        if self.has_kill() {
            decisions.extend(self.kills(key, KillReason::Repeated));
        }
        if self.shutdown {
            decisions.push(Decision::RepeatShutdown((
                key.0.clone(),
                key.1.as_str().into(),
            )));
        }
    }
}

impl LaunchState {
    pub(super) fn orders(&self) -> Option<Orders> {
        match self {
            Self::Ordered(orders) | Self::Away(orders) | Self::Stray(orders, _) => {
                (orders.has_kill() || orders.shutdown).then_some(*orders)
            }
            Self::Acknowledged(_) => None,
        }
    }
}

impl Launches {
    /// A KILL of a listed or unreachable task.
    pub(crate) fn kill(&mut self, state: &State, task: &Task, policy: Option<KillPolicy>) {
        self.order(state, task, |orders| orders.add_kill(policy));
    }

    /// A SHUTDOWN. Returns whether the executor is known; otherwise nothing is remembered.
    pub(crate) fn shut_down(
        &mut self,
        state: &State,
        agent: &AgentId,
        executor: ExecutorKey,
    ) -> bool {
        if self.shut_down_run(state, agent, &executor) {
            return true;
        }
        // A command executor is not listed. It has the ID of its task.
        let key = (executor.0, TaskId::from(executor.1.as_str()));
        let task = listed(state, agent, &key).or_else(|| state.unreachable_task(&key.0, &key.1));
        let Some(task) =
            task.filter(|task| task.agent_id == *agent && task.executor_id().is_none())
        else {
            return false;
        };
        self.order(state, task, |orders| orders.shutdown = true);
        true
    }

    fn order(&mut self, state: &State, task: &Task, change: impl FnOnce(&mut Orders)) {
        let is_listed = state.agents.contains_key(&task.agent_id);
        let launch = if is_listed {
            LaunchId::of(task)
        } else {
            self.absent.insert(&task.framework_id, &task.agent_id);
            LaunchId::reported(key_of(task))
        };
        let tasks = &mut self.agent_mut(&task.agent_id).tasks;
        let mut orders = tasks
            .get(&launch)
            .and_then(LaunchState::orders)
            .unwrap_or_default();
        change(&mut orders);
        let next = if is_listed {
            LaunchState::Ordered(orders)
        } else {
            LaunchState::Away(orders)
        };
        tasks.insert(launch, next);
    }

    pub(super) fn orders_for(&self, task: &Task) -> Option<Orders> {
        self.agents
            .get(&task.agent_id)?
            .tasks
            .get(&LaunchId::of(task))?
            .orders()
    }

    /// The master is about to unlist a task that may still run.
    pub(crate) fn give_up_task(&mut self, task: &Task) {
        let orders = self.orders_for(task).unwrap_or_default();
        let tasks = &mut self.agent_mut(&task.agent_id).tasks;
        tasks.remove(&LaunchId::of(task));
        tasks.insert(LaunchId::reported(key_of(task)), LaunchState::Away(orders));
    }

    pub(crate) fn task_unlisted(&mut self, task: &Task) {
        self.asked.remove(&task.generation);
        self.shadowed.remove(&task.generation);
        let launch = LaunchId::of(task);
        if let Some(LaunchState::Ordered(_)) = self.state_of(&task.agent_id, &launch) {
            self.forget(&task.agent_id, &launch);
        }
    }

    /// An agent leaves the registered ones, after its tasks and executors were given up.
    pub(crate) fn give_up_agent(&mut self, agent: &AgentId) -> Vec<Decision> {
        let mut decisions = Vec::new();
        self.recovering.remove(agent);
        let Some(record) = self.agents.get_mut(agent) else {
            return decisions;
        };
        record.unconfirmed_since = None;
        record.questioned.clear();
        for (launch, state) in std::mem::take(&mut record.tasks) {
            if let LaunchState::Stray(_, resources) = &state {
                decisions.push(Decision::Free(launch.key.0.clone(), resources.clone()));
            }
            if !matches!(state, LaunchState::Acknowledged(_)) {
                let orders = state.orders().unwrap_or_default();
                record.tasks.insert(launch, LaunchState::Away(orders));
            }
        }
        self.add_absent(agent);
        self.remove_if_empty(agent);
        decisions
    }

    /// The agent was removed, for example for maintenance. If it has missed its shutdown, it can still return with its tasks.
    pub(crate) fn keep_only_orders(&mut self, agent: &AgentId) {
        self.remove_absent(agent);
        if let Some(record) = self.agents.get_mut(agent) {
            record.tasks.retain(|_, state| state.orders().is_some());
            record.executors.retain(|_, run| run.must_end);
        }
        self.add_absent(agent);
        self.remove_if_empty(agent);
    }

    /// The agent is gone, or has been away for longer than the master remembers.
    pub(crate) fn forget_agent(&mut self, agent: &AgentId) {
        self.remove_absent(agent);
        self.agents.remove(agent);
    }

    /// The shutdown of the whole framework replaces all its other orders.
    pub(crate) fn remove_framework(
        &mut self,
        state: &State,
        framework: &FrameworkId,
    ) -> Vec<(AgentId, Vec<Decision>)> {
        self.removed_frameworks.set(framework.clone(), ());
        let first_launch = LaunchId::reported((framework.clone(), TaskId::from("")));
        let first_executor = (framework.clone(), ExecutorId::from(""));

        let absent = self.absent.take(framework);
        let mut launches = Vec::new();
        for agent in state.agents.keys().chain(&absent) {
            let Some(record) = self.agents.get_mut(agent) else {
                continue;
            };

            let later = record
                .tasks
                .range(&first_launch..)
                .map(|(launch, _)| launch);
            let own = later.take_while(|launch| launch.key.0 == *framework);
            launches.extend(own.map(|launch| (agent.clone(), launch.clone())));
            while let Some((key, _)) = record.executors.range(&first_executor..).next()
                && key.0 == *framework
            {
                let key = key.clone();
                record.executors.remove(&key);
            }
        }
        let mut decisions = Vec::new();
        for (agent, launch) in launches {
            if let Some(free) = self.forget(&agent, &launch) {
                decisions.push((agent, vec![free, Decision::CheckDrained]));
            }
        }
        decisions
    }

    /// Whether agents must shut this framework down. One that has left the completed frameworks can subscribe again.
    pub(crate) fn is_removed(&self, state: &State, framework: &FrameworkId) -> bool {
        state.completed_frameworks.contains(framework)
            || (self.removed_frameworks.contains(framework)
                && !state.frameworks.contains_key(framework))
    }
}
