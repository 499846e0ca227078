//! A queued task fails if its executor's container lacks a lasting volume that the task asks for,
//! or has got a GPU for it that cannot work. Its group ends with it, and the executor's other tasks go on.
//!
//! The container's update leaves such a volume out, because an error there would destroy the
//! executor. The containerizer also opens empty volumes to the users of a group, which can be slow,
//! so no update waits for that.

use proto::mesos::task_status::Reason;
use proto::mesos::{ContainerInfo, Resource, TaskInfo, TaskState, Volume};
use record::warning;

use crate::agent::{Agent, DeliveryId};
use crate::effect::{Effect, TaskVolumes};
use crate::ids::{ContainerId, TaskId, Ticket};
use crate::state::executor::Delivery;
use crate::state::{Executor, ExecutorState};

fn persistent(resources: &[Resource]) -> Vec<Resource> {
    let volumes = resources.iter().filter(|resource| {
        let disk = resource.disk.as_ref();
        disk.is_some_and(|disk| disk.persistence.is_some())
    });
    volumes.cloned().collect()
}

fn declared(container: Option<&ContainerInfo>) -> &[Volume] {
    container.map_or(&[], |container| &container.volumes)
}

/// `None` if the task asks nothing of its executor's container.
fn volumes_of(executor: &Executor, task: &TaskInfo, in_group: bool) -> Option<TaskVolumes> {
    let mut asked = TaskVolumes {
        task: TaskId::from(&task.task_id),
        volumes: persistent(&task.resources),
        executor_volumes: persistent(&executor.info.resources),
        in_group,
        declared: Vec::new(),
        user: None,
        adds_gpus: !in_group && task.resources.iter().any(|one| one.name == "gpus"),
    };

    let uses_executors = if in_group {
        let own_user = task.command.as_ref().and_then(|one| one.user.clone());
        asked.user = executor.user.clone().map(|user| own_user.unwrap_or(user));
        asked.declared = declared(task.container.as_ref()).to_vec();
        !asked.executor_volumes.is_empty() && !asked.declared.is_empty()
    } else {
        !asked.executor_volumes.is_empty() || !declared(executor.info.container.as_ref()).is_empty()
    };
    (uses_executors || asked.adds_gpus || !asked.volumes.is_empty()).then_some(asked)
}

fn volumes_to_check(executor: &Executor, delivery: &Delivery) -> Vec<TaskVolumes> {
    // The launch of its container has decided on a command task's volumes.
    if executor.generated_for_command_task {
        return Vec::new();
    }

    let alone = delivery.tasks.iter().filter_map(|id| executor.queued(id));
    let alone = alone.filter_map(|task| volumes_of(executor, task, false));
    let grouped = delivery.groups.iter().flat_map(|group| &group.tasks);
    let grouped = grouped.filter_map(|task| volumes_of(executor, task, true));
    alone.chain(grouped).collect()
}

impl Agent {
    /// The container may use the resources of the delivery's tasks.
    pub(in crate::agent) fn delivery_updated(&mut self, id: &DeliveryId) {
        let Some(executor) = self.executor_of_container(&id.container) else {
            return;
        };
        let Some(delivery) = executor.deliveries.get(&id.number) else {
            return;
        };

        let tasks = volumes_to_check(&executor, delivery);
        if tasks.is_empty() {
            return self.delivery_progressed(id);
        }

        self.set_checking(id, true);
        self.effects.push(Effect::CheckVolumes {
            ticket: Ticket(id.number),
            container: id.container.clone(),
            tasks,
        });
    }

    fn set_checking(&mut self, id: &DeliveryId, is_checking: bool) {
        let executor = self.executor_of_container_mut(&id.container);
        if let Some(delivery) = executor.and_then(|one| one.deliveries.get_mut(&id.number)) {
            delivery.is_checking = is_checking;
        }
    }

    pub(in crate::agent) fn volumes_checked(
        &mut self,
        ticket: Ticket,
        container: ContainerId,
        refused: &[(TaskId, String)],
    ) {
        let id = DeliveryId {
            container,
            number: ticket.0,
        };
        for (task, cause) in refused {
            self.refuse_for_volume(&id, task, cause);
        }

        self.set_checking(&id, false);
        self.delivery_progressed(&id);
    }

    fn refuse_for_volume(&mut self, id: &DeliveryId, task: &TaskId, cause: &str) {
        let Some(executor) = self.executor_of_container(&id.container) else {
            return;
        };

        // A task that was killed meanwhile has left the delivery, and its ID may be in use again.
        let delivery = executor.deliveries.get(&id.number);
        if !delivery.is_some_and(|delivery| delivery.contains(task)) {
            return;
        }

        warning!(self, [task, executor], "Refusing task {task}: {cause}");
        let (group, _) = executor.queued_with(task);
        for member in &group {
            let message = if member == task {
                cause.to_owned()
            } else {
                format!("Task '{task}' of the same group was refused: {cause}")
            };

            // Apache Mesos gives this reason for a volume that a running executor cannot get.
            let (state, reason) = (TaskState::TaskFailed, Reason::ContainerUpdateFailed);
            let (framework, id) = (&executor.framework, Some(&executor.id));
            self.agent_update(framework, member, id, state, reason, &message);
        }

        // A shutdown would drop the launches that still wait for this executor.
        let framework = self.frameworks.get(&executor.framework);
        let is_wanted = framework.is_some_and(|one| one.pending_for(&executor.id).next().is_some());
        if executor.state == ExecutorState::Running && !is_wanted {
            self.shut_down_if_useless(&executor.framework, &executor.id);
        }
    }
}
