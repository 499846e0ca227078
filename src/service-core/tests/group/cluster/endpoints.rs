//! The master's lists. They are empty until it has read its registry.

use std::collections::BTreeSet;

use outcomes::amounts::Amounts;
use proto::mesos::v1::TaskState;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use service_core::capacity::ListedAgents;
use service_core::lists::{self, Frameworks, State};

use super::{CPUS, Info, REPLICA_MEMORY, Replica, Standing};
use crate::files::hostname;
use crate::world::World;

impl World {
    pub fn admitted_agents(&self) -> Vec<lists::Agent> {
        let agents = self.agents.iter().enumerate();
        let admitted = agents.filter(|(_, agent)| agent.standing != Standing::Unreachable);
        let listed = admitted.map(|(index, agent)| lists::Agent {
            id: index.to_string(),
            hostname: hostname(index),
            pid: String::new(),
            is_recovering: agent.standing == Standing::Recovering,
            is_away: agent.standing != Standing::Connected,
            ..lists::Agent::default()
        });
        listed.filter(|_| self.has_registry()).collect()
    }

    pub fn frameworks(&self) -> Frameworks {
        let live = self.master.frameworks.values();
        let live = live.map(|one| self.framework(&one.info, one.stream.is_some()));
        let completed = self.master.completed.iter();
        Frameworks {
            frameworks: live.collect(),
            completed_frameworks: completed.map(|info| self.framework(info, false)).collect(),
        }
    }

    fn framework(&self, info: &Info, connected: bool) -> lists::Framework {
        let own = self
            .replicas
            .iter()
            .filter(|one| one.framework.id == info.id);
        let unreachable = own.filter(|one| one.is_listed_as_unreachable);
        lists::Framework {
            task_count: 0,
            recovered: false,
            used_resources: Default::default(),
            id: info.id.clone(),
            name: info.name.clone(),
            user: "nobody".to_owned(),
            tasks: self.known_replicas(&info.id).map(task).collect(),
            unreachable_tasks: unreachable.map(|_| IgnoredAny).collect(),
            principal: String::new(),
            roles: vec![info.role.clone()],
            hostname: format!("p{}", info.machine),
            connected,
            labels: info.labels.clone(),
        }
    }

    /// The response of `/slaves`.
    pub fn slaves(&self) -> ListedAgents {
        let registered = (0..self.agents.len()).filter(|agent| self.is_registered(*agent));
        let slaves = registered.map(|agent| self.slave(agent)).collect();
        serde_json::from_value(Value::from_iter([("slaves", Value::Array(slaves))])).unwrap()
    }

    /// The memory in use is subtracted in advance, which keeps the response small.
    fn slave(&self, agent: usize) -> Value {
        let is_deactivated = self.is_drained(agent) || self.deactivated.contains(&agent);
        let mut listed = json!({
            "id": agent.to_string(),
            "hostname": hostname(agent),
            "attributes": {"rack": self.agents[agent].rack},
            "active": self.is_active(agent),
            "deactivated": is_deactivated,
            "drain_info": self.is_drained(agent).then_some(true),
        });

        let roles = self.master.frameworks.values().map(|one| &*one.info.role);
        for role in BTreeSet::from_iter(roles.chain(self.facts.keys().copied())) {
            let free = json!({
                "cpus": CPUS,
                "mem": REPLICA_MEMORY * self.free_slots(role, agent) as f64,
                "ports": "[80-80]",
            });
            if !self.is_port_free(role, agent) {
                listed["used_resources"]["ports"] = "[80-80]".into();
            }
            match self.has_reservations {
                true => listed["reserved_resources"][role] = free,
                false => listed["unreserved_resources"] = free,
            }
            let volumes = self.volumes_of(role, agent).into_iter();
            let volumes = volumes.map(|id| json!({"disk": {"persistence": {"id": id}}}));
            listed["reserved_resources_full"][role] = volumes.collect();
        }
        listed
    }
}

fn task(replica: &Replica) -> lists::Task {
    let resources = [("cpus", 0.1), ("mem", REPLICA_MEMORY)];
    let resources = resources.map(|(name, amount)| (name.to_owned(), amount.into()));
    lists::Task {
        id: replica.id.clone(),
        agent: replica.agent.to_string(),
        state: match replica.listed_state {
            TaskState::TaskStaging => State::Launching,
            TaskState::TaskRunning => State::Running,
            TaskState::TaskKilling => State::Killing,
            _ => State::Inactive,
        },
        resources: Amounts(resources.into()),
        health_check: Some(IgnoredAny),
        statuses: vec![lists::Status {
            healthy: replica.forwarded.healthy,
        }],
        container: None,
        labels: replica.labels().map(super::master::listed_label).collect(),
    }
}
