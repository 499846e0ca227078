//! Which tasks still hold their ports.
//!
//! The master sends no event if a task ends while an earlier status waits for its scheduler's
//! acknowledgement, and none arrives while the master cannot be reached. Its port must not lead to
//! the next holder then, so the proxy also learns of an end in these ways:
//!
//! | What the proxy sees | What follows |
//! |---|---|
//! | Another task of the agent holds the port | The earlier task has ended |
//! | A task with an executor starts on the agent, and that executor may hold the port | A snapshot |
//! | The port refuses a connection while no master answers | It is left out until a snapshot |

use std::collections::{HashMap, HashSet};
use std::mem;
use std::net::SocketAddr;

use proto::mesos::TaskState;

use super::{Cluster, Moment, TaskKey, Unreachable};
use crate::events::{self, ExecutorList};
use crate::replica::{self, ExecutorKey, Replica, View};
use crate::selection::{Servers, Verdict};

impl Cluster {
    /// `asked` is when the list was requested. It may lack the executors of later tasks.
    pub fn set_executors(&mut self, asked: Moment, list: &ExecutorList) {
        let executors = by_key(&list.get_executors);
        let is_waiting = |one: &Replica| one.since <= asked && one.lender() == Some(View::Unread);
        let mut borrowers = Vec::new();
        for (key, replica) in self.replicas.iter_mut().filter(|(_, one)| is_waiting(one)) {
            read_executor(replica, &executors);
            borrowers.push(key.clone());
        }

        for key in borrowers {
            self.remove_competitors(&key, |holder, other| other.since < holder.since);
        }
        self.unread_executor = self.unread_executor.filter(|added| *added > asked);
    }

    /// For a connection that was refused while no master answered.
    pub fn note_refusal(&mut self, address: SocketAddr) {
        self.has_suspicion = true;
        for replica in self.replicas.values_mut() {
            let is_there = self.ips.get(&replica.agent_id) == Some(&address.ip());
            if is_there && replica.ports.holds(address.port()) {
                (replica.suspect_ports).push((address.port(), Verdict::Refused));
            }
        }
    }

    /// Forgets the replicas that were unreachable at `then`, unless they still have clients.
    pub fn forget_unreachable(&mut self, then: Moment, with_clients: &Servers) {
        self.unreachable.retain(|_, one| {
            let is_own = |at: &SocketAddr| at.ip() == one.ip && one.replica.ports.holds(at.port());
            one.since > then || with_clients.iter().any(is_own)
        });
    }

    pub(super) fn replace_tasks(&mut self, state: &events::State) {
        let mut earlier = mem::take(&mut self.replicas);
        let with_volumes = mem::take(&mut self.executors_with_volumes);
        self.keys_by_agent.clear();

        let executors = by_key(&state.get_executors);
        for task in &state.get_tasks.tasks {
            let key = TaskKey::new(&task.framework_id, &task.task_id);
            if let Some(mut replica) = self.read_task(&key, task, earlier.remove(&key)) {
                read_executor(&mut replica, &executors);
                self.insert(key, replica);
            }
        }
        self.unread_executor = None;

        let agents = state.get_agents.agents.iter();
        let registered: HashSet<_> = agents.map(|one| &one.agent_info.id.value).collect();
        for (key, mut replica) in earlier {
            let sharing = replica.executor_key().and_then(|key| with_volumes.get(key));
            self.executors_with_volumes.extend(sharing.cloned());
            if self.recovering_agents.contains(&replica.agent_id) {
                replica.is_carried_over = true;
                self.insert(key, replica);
            } else if !registered.contains(&replica.agent_id) {
                self.give_up(key, replica);
            }
        }
    }

    pub(super) fn add_task(&mut self, task: &events::Task) {
        let key = TaskKey::new(&task.framework_id, &task.task_id);
        // A launch can reuse the ID of a task that has ended.
        let is_launch = replica::state(&task.state) == TaskState::TaskStaging;
        let earlier = self.replicas.remove(&key).filter(|_| !is_launch);
        let has_returned = earlier.is_none() && !is_launch;

        let replica = self.read_task(&key, task, earlier);
        if task.executor_id.is_some() {
            self.suspect_neighbors(&task.agent_id.value, replica.as_ref(), is_launch);
        }
        if let Some(mut replica) = replica {
            replica.has_returned |= has_returned;
            if replica.lender() == Some(View::Unread) {
                self.unread_executor = Some(self.now);
            }
            self.insert(key.clone(), replica);
            self.remove_competitors(&key, |_, _| true);
        }
    }

    pub(super) fn update_task(&mut self, update: &events::TaskUpdated) {
        let key = TaskKey::new(&update.framework_id, &update.status.task_id);
        let Some(replica) = self.replicas.get_mut(&key) else {
            return;
        };
        replica.update(update);
        if replica.has_ended()
            && let Some(replica) = self.replicas.remove(&key)
            && may_still_run(update)
        {
            self.give_up(key, replica);
        }
    }

    /// A replica with a volume keeps its clients, because no replacement has its data.
    pub(super) fn give_up(&mut self, key: TaskKey, replica: Replica) {
        let may_share_volume = replica.executor.as_ref().is_some_and(|executor| {
            executor.view != View::Read { has_volume: false }
                || self.executors_with_volumes.contains(&executor.key)
        });
        if let Some(&ip) = self.ips.get(&replica.agent_id)
            && !replica.has_volume
            && !may_share_volume
        {
            let since = self.now;
            (self.unreachable).insert(key, Unreachable { replica, ip, since });
        }
    }

    fn read_task(
        &mut self,
        key: &TaskKey,
        task: &events::Task,
        earlier: Option<Replica>,
    ) -> Option<Replica> {
        if replica::has_volume(&task.resources) {
            (self.executors_with_volumes).extend(ExecutorKey::of_task(task));
        }
        let mut replica = Replica::new(task, self.now)?;
        self.unreachable.remove(key);

        if let Some(earlier) = earlier.filter(|one| one.agent_id == replica.agent_id) {
            replica.continue_from(&earlier);
        }
        Some(replica)
    }

    fn insert(&mut self, key: TaskKey, replica: Replica) {
        let keys = self.keys_by_agent.entry(replica.agent_id.clone());
        keys.or_default().push(key.clone());
        self.replicas.insert(key, replica);
    }

    /// The master offers a port only after its previous holder has ended.
    fn remove_competitors(&mut self, key: &TaskKey, is_older: impl Fn(&Replica, &Replica) -> bool) {
        let Some(holder) = self.replicas.remove(key) else {
            return;
        };
        let neighbors = self.keys_by_agent.get(&holder.agent_id);
        for other in neighbors.into_iter().flatten() {
            let has_ended = self.replicas.get(other).is_some_and(|other| {
                other.agent_id == holder.agent_id
                    && is_older(&holder, other)
                    && holder.competes_with(other)
            });
            if has_ended {
                self.replicas.remove(other);
            }
        }
        self.replicas.insert(key.clone(), holder);
    }

    /// No event shows an executor's ports, and ACLs may hide them. A task can declare any port, so
    /// its word alone must not cut off another service.
    fn suspect_neighbors(&mut self, agent_id: &str, added: Option<&Replica>, is_launch: bool) {
        let declared = added.iter().flat_map(|one| one.ports.only_declared());
        let declared: Vec<_> = declared.collect();

        for key in self.keys_by_agent.get(agent_id).into_iter().flatten() {
            let Some(neighbor) = self.replicas.get_mut(key) else {
                continue;
            };
            let service = (neighbor.role.clone(), neighbor.service.clone());
            if !self.routed.contains(&service)
                || added.is_some_and(|one| one.executor_key() == neighbor.executor_key())
            {
                continue;
            }

            // A scheduler that hangs stays connected, and would not acknowledge these statuses.
            let may_end_silently = self.absent_schedulers.contains(&key.framework_id)
                || neighbor.is_stopping()
                || neighbor.runs_after_failed_check();
            self.has_suspicion |= is_launch && may_end_silently && !neighbor.ports.is_empty();
            for port in declared.iter().filter(|port| neighbor.ports.holds(**port)) {
                self.has_suspicion = true;
                if may_end_silently || neighbor.is_carried_over {
                    neighbor.suspect_ports.push((*port, Verdict::Contested));
                }
            }
        }
    }
}

/// A framework that does not know TASK_UNREACHABLE gets TASK_LOST.
fn may_still_run(update: &events::TaskUpdated) -> bool {
    match replica::state(&update.state) {
        TaskState::TaskUnreachable | TaskState::TaskGoneByOperator => true,
        TaskState::TaskLost => update.status.reason.starts_with("REASON_AGENT_REMOVED"),
        _ => false,
    }
}

type Resources<'a> = HashMap<ExecutorKey, &'a [events::Resource]>;

fn by_key(list: &events::Executors) -> Resources<'_> {
    let executors = list.executors.iter();
    let entries = executors.map(|one| (ExecutorKey::of(one), &*one.executor_info.resources));
    entries.collect()
}

fn read_executor(replica: &mut Replica, executors: &Resources<'_>) {
    let resources = replica.executor_key().and_then(|key| executors.get(key));
    replica.read_executor(resources.copied());
}
