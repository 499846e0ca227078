//! The volumes of containers whose end was reported before their cleanup.

use agent_core::Event;
use agent_core::event::Remains;
use agent_core::ids::ContainerId;
use agent_core::message::IncomingMessage;
use proto::mesos::Resource;
use resources::Resources;

use super::machine::is_within;
use crate::checks::causes::{ExecutorKey, Subject};
use crate::checks::harm::launch_of;
use crate::checks::{Check, ensure};
use crate::world::{Node, SECOND, World};

const HELD: &str = "no task starts on a volume that an ended container holds";

/// A little less than the agent lets a launch wait for a volume.
const RELEASE_TIMEOUT: u64 = 59 * SECOND;

pub fn volumes(resources: &[Resource]) -> Resources {
    Resources::from_proto(resources)
        .persistent_volumes()
        .unallocated()
}

impl World {
    pub(super) fn report_lingering(&mut self, agent: usize, id: String) {
        let remains = Box::new(Remains {
            resources: self.footprint(agent, &id).volumes.to_proto(),
            ..Remains::default()
        });

        // The containerizer does not list these, but the container has them until its cleanup.
        if let Some(written) = self.containerizer(agent).downloads.get(&id).cloned() {
            self.footprint(agent, &id).volumes = written;
        }

        self.containerizer(agent)
            .lingering
            .entry(id.clone())
            .or_default();
        if !self.cluster.has("launches-ignore-holders") {
            let container = ContainerId::new(id);
            self.answer_agent(agent, 0, Event::ContainerLingers { container, remains });
        }
    }

    pub(super) fn report_cleanup(&mut self, agent: usize, id: &str) {
        if self.containerizer(agent).lingering.remove(id).is_some() {
            let container = ContainerId::new(id);
            self.answer_agent(
                agent,
                0,
                Event::ContainerCleanedUp {
                    container,
                    keeps_ports: false,
                },
            );
        }
    }

    /// Called for every message to an agent. Only the first task of a group has volumes.
    pub fn watch_held_volumes(&mut self, agent: usize, message: &IncomingMessage) {
        let (framework, task, executor) = match message {
            IncomingMessage::RunTask(run) => {
                let run = &run.message;
                (&run.framework, &run.task, run.task.executor.as_ref())
            }
            IncomingMessage::RunTaskGroup(run) => (
                &run.message.framework,
                &run.message.task_group.tasks[0],
                Some(&run.message.executor),
            ),
            _ => return,
        };
        let needed = volumes(&task.resources);
        if needed.is_empty() {
            return;
        }
        let host = &mut self.agents[agent];
        host.machine
            .task_volumes
            .insert(launch_of(&task.name), needed.clone());
        for (id, launches) in &mut host.containerizer.lingering {
            if host.machine.footprints[id].volumes.contains(&needed) {
                launches.insert(launch_of(&task.name));
            }
        }
        let key = ExecutorKey {
            agent,
            framework: framework.id.clone().unwrap_or_default().value,
            id: executor
                .map_or(&task.task_id.value, |info| &info.executor_id.value)
                .clone(),
        };
        let arrived_at = self.now;
        self.after(Node::Agent(agent), RELEASE_TIMEOUT, move |world| {
            if world.holder_has_hung(agent, &needed, arrived_at) {
                world.add_cause(Subject::NoExecutor(key), world.now);
            }
        });
    }

    fn holder_has_hung(&self, agent: usize, needed: &Resources, since: u64) -> bool {
        let machine = &self.agents[agent].machine;
        machine.faults.hangs_after(since).any(|(hung, step)| {
            let mut around = machine
                .footprints
                .iter()
                .filter(|(id, _)| is_within(hung, id));
            let download = self.agents[agent].containerizer.downloads.get(hung);
            // An update can hang after it has taken the volume away.
            *step == container_core::Step::Update
                || download.is_some_and(|written| written.contains(needed))
                || around.any(|(_, footprint)| footprint.volumes.contains(needed))
        })
    }

    /// Must hold when a task starts.
    pub fn volumes_are_free(&self, agent: usize, launch: usize) -> Check {
        let mut lingering = self.agents[agent].containerizer.lingering.iter();
        lingering.try_for_each(|(id, waiting)| {
            ensure(!waiting.contains(&launch), HELD, || {
                format!("launch {launch} starts beside {id} on a{agent}")
            })
        })
    }
}
