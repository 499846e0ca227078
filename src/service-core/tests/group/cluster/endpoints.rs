//! The master's lists. They are empty until it has read its registry.

use outcomes::amounts::Amounts;
use proto::mesos::v1::TaskState;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use service_core::capacity::ListedAgents;
use service_core::lists::{self, Frameworks, State};

use super::{AGENTS, Info, REPLICA_MEMORY, Replica, Standing};
use crate::files::{VOLUME, hostname};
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
            name: info.name.to_owned(),
            user: "nobody".to_owned(),
            tasks: self.known_replicas(&info.id).map(task).collect(),
            unreachable_tasks: unreachable.map(|_| IgnoredAny).collect(),
            principal: String::new(),
            roles: vec![info.name.to_owned()],
            hostname: format!("p{}", info.machine),
            connected,
            labels: info.labels.clone(),
        }
    }

    /// The response of `/slaves`.
    pub fn slaves(&self) -> ListedAgents {
        let registered = (0..AGENTS).filter(|agent| self.is_registered(*agent));
        let slaves = registered.map(|agent| self.slave(agent)).collect();
        serde_json::from_value(Value::from_iter([("slaves", Value::Array(slaves))])).unwrap()
    }

    /// The memory in use is subtracted in advance, which keeps the response small.
    fn slave(&self, agent: usize) -> Value {
        let (mut reserved, mut volumes) = (json!({}), json!({}));
        for role in self.facts.keys() {
            let free = REPLICA_MEMORY * (self.slots - self.used_slots(role, agent)) as f64;
            reserved[role] = json!({"cpus": 1, "mem": free});
            volumes[role] = json!([{"disk": {"persistence": {"id": VOLUME}}}]);
        }
        json!({
            "id": agent.to_string(),
            "hostname": hostname(agent),
            "active": self.is_connected(agent) && !self.is_drained(agent),
            "deactivated": self.is_drained(agent),
            "drain_info": self.is_drained(agent).then_some(true),
            "reserved_resources": reserved,
            "reserved_resources_full": volumes,
        })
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
        labels: replica.labels.clone(),
    }
}
