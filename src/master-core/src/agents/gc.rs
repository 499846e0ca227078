//! Unreachable and gone agents are not remembered for ever (upstream: src/master/master.cpp
//! `doRegistryGc`).

use proto::mesos::TimeInfo;
use record::info;

use super::Continuation;
use crate::ids::AgentId;
use crate::master::Master;
use crate::registry::RegistryOperation;
use crate::timers::Timer;

impl Master {
    /// A timer.
    pub(crate) fn collect_registry_garbage(&mut self) {
        self.timers.set(self.now.instant + self.config.registry_gc_interval, Timer::RegistryGc);
        let unreachable = self.state.unreachable_agents.iter().map(|(id, agent)| (id.clone(), agent.since));
        let unreachable = self.outdated(unreachable.collect());
        let gone = self.outdated(self.state.gone_agents.iter().map(|(id, since)| (id.clone(), *since)).collect());
        if unreachable.is_empty() && gone.is_empty() {
            return;
        }
        let operation = RegistryOperation::Prune { unreachable: unreachable.clone(), gone: gone.clone() };
        self.apply(operation, Continuation::Pruned { unreachable, gone });
    }

    /// Those beyond the age, and the oldest beyond the count.
    fn outdated(&self, mut agents: Vec<(AgentId, TimeInfo)>) -> Vec<AgentId> {
        agents.sort_by_key(|(_, since)| since.nanoseconds);
        let surplus = agents.len().saturating_sub(self.config.registry_max_agent_count);
        let age = i64::try_from(self.config.registry_max_agent_age.as_nanos()).unwrap_or(i64::MAX);
        let oldest = self.now.wall.0.saturating_sub(age);
        let outdated = agents.into_iter().enumerate();
        let outdated = outdated.filter(|(at, (_, since))| *at < surplus || since.nanoseconds < oldest);
        outdated.map(|(_, (id, _))| id).collect()
    }

    /// The registry has forgotten them.
    pub(super) fn pruned(&mut self, unreachable: &[AgentId], gone: &[AgentId]) {
        for id in unreachable {
            if self.state.unreachable_agents.remove(id).is_some() {
                self.forget_unreachable_tasks(id);
                self.launches.forget_agent(id);
                self.state.removed_agents.remove(id);
                self.decisions.remove(id);
            }
        }
        for id in gone {
            self.state.gone_agents.remove(id);
        }
        info!(self, [], "Garbage collected {} unreachable and {} gone agents from the registry", unreachable.len(), gone.len());
    }
}
