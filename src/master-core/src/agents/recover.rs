//! A new leader reads what its predecessor left (upstream: src/master/master.cpp `_recover`).

use std::collections::BTreeSet;
use std::sync::Arc;

use proto::mesos::internal::Registry;
use proto::mesos::quota::QuotaConfig;
use proto::mesos::{WeightInfo, master_info};
use record::info;

use super::{Continuation, Decision};
use crate::ids::{AgentId, MachineId};
use crate::master::Master;
use crate::offers::HoldOffers;
use crate::operator::{config_of, quota_of};
use crate::records::ALLOCATOR;
use crate::registry::RegistryOperation;
use crate::state::{Leadership, UnreachableAgent};
use crate::timers::Timer;

impl Master {
    pub(crate) fn recover(&mut self, registry: Registry) {
        if self.state.leadership != Leadership::Recovering {
            return;
        }
        if let Some(missing) = self.missing_capabilities(&registry) {
            self.abort(format!("Master is missing the following minimum capabilities: {missing}"));
            return;
        }
        self.recover_agents(&registry);
        self.recover_weights(&registry);
        let machines = registry.machines.iter().flat_map(|machines| &machines.machines);
        self.state.machines =
            machines.map(|machine| (MachineId::from(&machine.info.id), Arc::new(machine.info.clone()))).collect();
        self.state.maintenance_schedules = Arc::new(registry.schedules.clone());
        self.recover_quota(&registry);
        self.state.leadership = Leadership::Leading;
        let now = self.now.instant;
        self.timers.set(now + self.config.registry_gc_interval, Timer::RegistryGc);
        let deadline = now + self.config.agent_reregister_timeout;
        self.timers.set(deadline, Timer::RecoveredAgents(deadline));
        Arc::make_mut(&mut self.state.trouble).recovery_deadline = Some(deadline);
        self.begin_allocation_interval();
        info!(
            self,
            [],
            "Recovered {} agents from the registry ({}B); allowing {} for agents to reregister",
            self.recovered_count,
            prost::Message::encoded_len(&registry),
            crate::validation::text::duration(self.config.agent_reregister_timeout)
        );
        self.record_inherited();
    }

    fn missing_capabilities(&self, registry: &Registry) -> Option<String> {
        let own: BTreeSet<&str> =
            self.config.info.capabilities.iter().map(|capability| capability.r#type().as_str_name()).collect();
        let unknown = master_info::capability::Type::Unknown.as_str_name();
        let needed = registry.minimum_capabilities.iter().map(|needed| needed.capability.as_str());
        let missing: Vec<&str> = needed.filter(|name| !own.contains(name) || *name == unknown).collect();
        (!missing.is_empty()).then(|| missing.join(", "))
    }

    fn recover_agents(&mut self, registry: &Registry) {
        for slave in registry.slaves.iter().flat_map(|slaves| &slaves.slaves) {
            let Some(id) = slave.info.id.as_ref().map(AgentId::from) else { continue };
            let decision = Decision { drain_info: slave.drain_info, deactivated: slave.deactivated() };
            self.decide(&id, decision);
            let mut slave = slave.clone();
            resources::upgrade_resources(&mut slave.info.resources);
            self.state.recovered_agents.insert(id, (&slave.info).into());
        }
        self.recovered_count = self.state.recovered_agents.len();
        for slave in registry.unreachable.iter().flat_map(|slaves| &slaves.slaves) {
            let id = AgentId::from(&slave.id);
            let (drain_info, deactivated) = (slave.drain_info, slave.deactivated());
            self.decide(&id, Decision { drain_info, deactivated });
            let entry = UnreachableAgent {
                since: slave.timestamp,
                drain_info,
                deactivated,
                last_contact: None,
            };
            self.state.unreachable_agents.insert(id, Arc::new(entry));
        }
        for slave in registry.gone.iter().flat_map(|slaves| &slaves.slaves) {
            self.state.gone_agents.insert((&slave.id).into(), slave.timestamp);
        }
    }

    /// Guarantees hold back what others would be offered, so with quota nothing is offered until most agents are back.
    #[allow(deprecated)] // `quotas`
    fn recover_quota(&mut self, registry: &Registry) {
        let old = registry.quotas.iter().map(|quota| config_of(quota.info.role(), &quota.info.guarantee));
        let configs: Vec<QuotaConfig> = registry.quota_configs.iter().cloned().chain(old).collect();
        self.allocator.update_quotas(configs.iter().map(|config| (config.role.clone(), quota_of(config))));
        self.record_quotas(&configs);
        let expected = (self.recovered_count as f64 * self.config.allocator_agent_recovery_factor) as usize;
        if !configs.is_empty() && expected > 0 {
            let until = self.now.instant + self.config.allocator_recovery_timeout;
            info!(
                self,
                in ALLOCATOR,
                [],
                "Triggered allocator recovery: waiting for {expected} agents to reconnect or {} to pass",
                crate::validation::text::duration(self.config.allocator_recovery_timeout)
            );
            self.hold_offers = Some(HoldOffers { expected, until });
        }
        self.state.quota_configs = Arc::new(configs);
    }

    /// The flag counts only for a registry without weights, and is then stored.
    fn recover_weights(&mut self, registry: &Registry) {
        if registry.weights.is_empty() {
            self.state.weights =
                self.config.weights.iter().map(|(role, weight)| (Arc::from(role.as_str()), *weight)).collect();
            let infos: Vec<WeightInfo> = self
                .config
                .weights
                .iter()
                .map(|(role, weight)| WeightInfo { role: Some(role.clone()), weight: *weight })
                .collect();
            if !infos.is_empty() {
                self.apply(RegistryOperation::UpdateWeights(infos), Continuation::WeightsStored);
            }
        } else {
            let weights = registry.weights.iter();
            self.state.weights =
                weights.map(|weight| (Arc::from(weight.info.role()), weight.info.weight)).collect();
        }
        let weights = self.state.weights.clone();
        self.allocator.update_weights(weights.iter().map(|(role, weight)| (&**role, *weight)));
    }
}
