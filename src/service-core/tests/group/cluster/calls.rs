//! The calls of a subscribed scheduler that concern tasks.

use proto::mesos::v1::TaskState::{TaskDropped, TaskFailed, TaskGone, TaskUnreachable};
use proto::mesos::v1::TaskStatus;
use proto::mesos::v1::task_status::Reason;
use service_core::Definition;
use service_core::placement::Launch;
use service_core::pulls::ImageSource;
use service_core::scheduler::Task;

use super::replicas::status;
use super::{Replica, Standing, index_of};
use crate::files::{BROKEN, HOPELESS};
use crate::world::World;

/// In seconds. A version that lasts for 10 s counts as good.
const LONGEST_BROKEN_LIFE: usize = 7;

impl World {
    /// `definition` is that of the scheduler, and only serves the checks.
    pub fn launch(&mut self, framework_id: &str, launch: Launch, definition: &Definition) {
        let is_valid = self.take_offer(&launch.offer).is_some();
        for (task, source) in launch.tasks {
            let (id, agent) = (&task.task_id.value, index_of(&task.agent_id.value));
            if !is_valid {
                let dropped = status(id, agent, TaskDropped);
                self.master
                    .report(framework_id, dropped, Reason::InvalidOffers);
                continue;
            }

            self.log(format_args!("    {id} is launched on node{agent}"));
            let info = self.master.frameworks[framework_id].info.clone();
            let mut replica = Replica::new(task, agent, info, self.now);
            let is_broken = [BROKEN, HOPELESS].contains(&replica.program());
            replica.ends_at = is_broken.then(|| self.within(LONGEST_BROKEN_LIFE));
            replica.stays_sick = replica.program() == HOPELESS;
            self.check_launch(&replica, definition);
            if definition.is_job() {
                self.check_run(&mut replica);
            }

            // The registry of images is always down.
            if source == ImageSource::Registry {
                let status = replica.change(TaskFailed, None).unwrap();
                status.set_reason(Reason::ContainerLaunchFailed);
            }
            self.replicas.push(replica);
        }
    }

    fn known_replica(&self, id: &str) -> Option<usize> {
        let is_known = |one: &Replica| one.id == id && self.is_registered(one.agent);
        self.replicas.iter().position(is_known)
    }

    pub fn acknowledge(&mut self, status: &TaskStatus) {
        if let Some(index) = self.known_replica(&status.task_id.value)
            && self.is_connected(self.replicas[index].agent)
        {
            self.replicas[index].acknowledge(status);
        }
    }

    /// The master repeats a kill when a disconnected agent returns.
    pub fn kill(&mut self, framework_id: &str, task: &Task) {
        self.kills += 1;
        let arrival = self.within(self.kill_delay);
        match self.known_replica(&task.id) {
            Some(index) => _ = self.replicas[index].kill_at.get_or_insert(arrival),
            None => self.reconcile_task(framework_id, task),
        }
    }

    pub fn reconcile(&self, framework_id: &str, tasks: &[Task]) {
        for task in tasks {
            self.reconcile_task(framework_id, task);
        }
        if tasks.is_empty() {
            for replica in self.known_replicas(framework_id) {
                let status = replica.forwarded.clone();
                self.master
                    .report(framework_id, status, Reason::Reconciliation);
            }
        }
    }

    pub(super) fn known_replicas(&self, framework_id: &str) -> impl Iterator<Item = &Replica> {
        let known = self
            .replicas
            .iter()
            .filter(|one| self.is_registered(one.agent));
        known.filter(move |one| one.framework.id == framework_id)
    }

    fn reconcile_task(&self, framework_id: &str, task: &Task) {
        let agent = index_of(&task.agent);
        let response = match (self.known_replica(&task.id), self.agents[agent].standing) {
            (Some(index), _) => self.replicas[index].forwarded.clone(),
            (None, Standing::Recovering) => return,
            (None, Standing::Unreachable) => status(&task.id, agent, TaskUnreachable),
            (None, _) => status(&task.id, agent, TaskGone),
        };
        self.master
            .report(framework_id, response, Reason::Reconciliation);
    }
}
