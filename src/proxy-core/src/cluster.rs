//! The tasks that hold ports, as the leading master has described them.
//!
//! A new leader knows a task only once the task's agent has reregistered. Until then, what the
//! earlier leader said is carried over:
//!
//! ```text
//!   listed ──a snapshot lacks it, and its agent is recovering──► carried over
//!     ▲  │                                                         │     │
//!     │  └─ it ends, or a snapshot lacks it ─► forgotten ◄─────────┘     │
//!     │                                   a snapshot in which its agent  │
//!     │                                   is not recovering              │
//!     └────────────────────── the leader lists it ───────────────────────┘
//! ```

mod tasks;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};

use crate::events::{self, Event};
use crate::replica::{ExecutorKey, Replica};
use crate::routes::Route;

/// An entry of the master's list of agents. The event stream does not report these states.
pub struct Agent {
    pub id: String,
    /// `process@IP:PORT`. Empty while it is recovering.
    pub pid: String,
    pub state: AgentState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgentState {
    Connected,
    /// A new leader waits for it.
    Recovering,
    /// Its tasks may run, as they do while the agent restarts, but nobody would report their end.
    Disconnected,
    /// Its tasks are being killed. Only some frameworks' tasks show that in their state.
    Draining,
}

/// A place in the order of the master's events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(u64);

/// A replica without a volume that the master has given up, and that may still have clients.
pub(crate) struct Unreachable {
    pub replica: Replica,
    pub ip: IpAddr,
    pub since: Moment,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TaskKey {
    pub framework_id: String,
    pub task_id: String,
}

#[derive(Default)]
pub struct Cluster {
    pub(crate) replicas: BTreeMap<TaskKey, Replica>,
    pub(crate) unreachable: BTreeMap<TaskKey, Unreachable>,
    pub(crate) framework_names: HashMap<String, String>,
    /// The frameworks whose schedulers are away, and so acknowledge no status.
    pub(crate) absent_schedulers: HashSet<String>,
    pub(crate) ips: HashMap<String, IpAddr>,
    /// The agents that were disconnected or draining in the last list.
    pub(crate) doubtful_agents: HashSet<String>,
    pub(crate) recovering_agents: HashSet<String>,
    /// An index of `replicas`. It keeps the keys of ended tasks until the next snapshot.
    keys_by_agent: HashMap<String, Vec<TaskKey>>,
    /// Those with a task that has a volume, which the other tasks of its pod can mount.
    executors_with_volumes: HashSet<ExecutorKey>,
    /// The roles and services of the routes. No other task is worth a snapshot.
    routed: HashSet<(String, String)>,
    now: Moment,
    /// When the last task was added whose executor may hold its ports, until that is read.
    unread_executor: Option<Moment>,
    has_snapshot: bool,
    /// A task is carried over although its agent is no longer recovering.
    ///
    /// The task has probably ended in the failover, for which there is no event. But its event may
    /// also be on its way, so only a new subscription can tell.
    has_overdue_task: bool,
    /// Something suggests that a task has ended without an event.
    has_suspicion: bool,
}

impl Cluster {
    /// Whether a master has described the cluster yet.
    pub fn is_known(&self) -> bool {
        self.has_snapshot
    }

    pub fn set_routes(&mut self, routes: &[Route]) {
        let service = |route: &Route| (route.role.clone(), route.service.clone());
        self.routed = routes.iter().map(service).collect();
    }

    pub fn now(&self) -> Moment {
        self.now
    }

    /// Whether only a new subscription can tell if a task still runs.
    pub fn needs_snapshot(&self) -> bool {
        self.has_overdue_task || self.has_suspicion
    }

    /// Whether a task waits for [`Self::set_executors`].
    pub fn needs_executors(&self) -> bool {
        self.unread_executor.is_some()
    }

    pub fn has_carried_over_tasks(&self) -> bool {
        self.replicas.values().any(|one| one.is_carried_over)
    }

    /// For agents that an operator has marked gone. Apache Mesos keeps listing them as recovering.
    pub fn forget_agents(&mut self, ids: &HashSet<String>) {
        let is_gone = |_: &_, one: &mut Replica| ids.contains(&one.agent_id);
        for (key, replica) in Vec::from_iter(self.replicas.extract_if(.., is_gone)) {
            self.give_up(key, replica);
        }
    }

    pub fn apply(&mut self, event: Event) {
        self.now.0 += 1;
        if let Some(subscribed) = event.subscribed {
            self.replace(&subscribed.get_state);
        } else if let Some(added) = event.task_added {
            self.add_task(&added.task);
        } else if let Some(update) = event.task_updated {
            self.update_task(&update);
        } else if let Some(added) = event.agent_added {
            self.set_ip(&added.agent.agent_info.id.value, &added.agent.pid);
        } else if let Some(changed) = event.framework_added {
            self.add_framework(&changed.framework);
        } else if let Some(removed) = event.framework_removed {
            let id = removed.framework_info.id.value;
            self.replicas.retain(|key, _| key.framework_id != id);
            self.unreachable.retain(|key, _| key.framework_id != id);
            self.framework_names.remove(&id);
            self.absent_schedulers.remove(&id);
        }
    }

    /// The list is read beside the stream, so it can be older or newer than the last event.
    /// Therefore it never removes a task.
    pub fn set_agents(&mut self, agents: &[Agent]) {
        // This uses the previous list, which has given the events of a returning agent time to
        // arrive. Otherwise most failovers would cost the new leader a snapshot for each list.
        self.has_overdue_task = self.replicas.values().any(|replica| {
            replica.is_carried_over && !self.recovering_agents.contains(&replica.agent_id)
        });

        let with_state = |states: &[AgentState]| {
            let found = agents.iter().filter(|agent| states.contains(&agent.state));
            found.map(|agent| agent.id.clone()).collect()
        };
        self.recovering_agents = with_state(&[AgentState::Recovering]);
        self.doubtful_agents = with_state(&[AgentState::Disconnected, AgentState::Draining]);
        for agent in agents {
            self.set_ip(&agent.id, &agent.pid);
        }
    }

    fn replace(&mut self, state: &events::State) {
        let recovering = state.get_agents.recovered_agents.iter();
        self.recovering_agents = recovering.map(|info| info.id.value.clone()).collect();
        self.has_snapshot = true;
        (self.has_overdue_task, self.has_suspicion) = (false, false);

        self.replace_tasks(state);
        self.ips.retain(|id, _| self.recovering_agents.contains(id));
        let in_use: HashSet<_> = self.replicas.keys().map(|key| &key.framework_id).collect();
        self.framework_names.retain(|id, _| in_use.contains(id));
        self.absent_schedulers.retain(|id| in_use.contains(id));

        for agent in &state.get_agents.agents {
            self.set_ip(&agent.agent_info.id.value, &agent.pid);
        }
        for framework in &state.get_frameworks.frameworks {
            self.add_framework(framework);
        }
    }

    fn set_ip(&mut self, agent_id: &str, pid: &str) {
        let address = pid.rsplit('@').next().unwrap_or_default();
        let ip = address.parse().map(|socket: SocketAddr| socket.ip());
        // To HAProxy, 0.0.0.0 means the address that the client has connected to.
        if let Some(ip) = ip.ok().filter(|ip| !ip.is_unspecified()) {
            self.ips.insert(agent_id.to_owned(), ip);
        }
    }

    fn add_framework(&mut self, framework: &events::Framework) {
        let info = &framework.framework_info;
        let (id, name) = (info.id.value.clone(), info.name.clone());
        match framework.connected {
            Some(false) => self.absent_schedulers.insert(id.clone()),
            _ => self.absent_schedulers.remove(&id),
        };
        self.framework_names.insert(id, name);
    }
}

impl TaskKey {
    fn new(framework: &events::Id, task: &events::Id) -> Self {
        Self {
            framework_id: framework.value.clone(),
            task_id: task.value.clone(),
        }
    }
}
