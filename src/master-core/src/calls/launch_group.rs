//! LAUNCH_GROUP: tasks that start together under one executor (upstream: the LAUNCH_GROUP case of
//! src/master/master.cpp `_accept`).

use std::collections::BTreeSet;

use proto::mesos::internal as m;
use proto::mesos::offer::operation;
use proto::mesos::{TaskState, task_status};
use record::{Field, info, words};

use super::accept::Budget;
use super::launch::{applied_report, resource_versions};
use crate::{Resources, authorization};
use crate::ids::{AgentId, ExecutorId, FrameworkId};
use crate::master::Master;
use crate::state::AgentCapability;
use crate::tasks::MasterUpdate;
use crate::validation;

impl Master {
    pub(super) fn launch_group(
        &mut self,
        id: &FrameworkId,
        agent: &AgentId,
        group: operation::LaunchGroup,
        budget: &mut Budget,
    ) {
        let labels = self.hooks.decorations.next_group_labels(group.task_group.tasks.len());
        if self.refused_by_hooks(id, &group.task_group.tasks, task_status::Reason::TaskGroupInvalid) {
            return;
        }
        let (Some(framework), Some(entry)) = (self.framework(id), self.agent(agent)) else { return };
        let operation::LaunchGroup { executor, task_group } = group;
        // As upstream, the last task that may not run is the one that is told of.
        let forbidden = task_group.tasks.iter().rev().find_map(|task| {
            let text = authorization::task(&self.authorizer_of(framework), &framework.info, task).err()?;
            Some(format!("Task '{}' is not authorized to{text}", task.task_id.value))
        });
        let forbidden = forbidden.or_else(|| {
            let guard = self.config.executor_user_guard.as_ref()?;
            let user = authorization::other_user(&self.authorizer_of(framework), &framework.info, &executor, &task_group.tasks)?;
            Some(format!("Task group is not authorized to run its executor or a check under user '{user}'{guard}"))
        });
        if let Some(text) = forbidden {
            let update = MasterUpdate::new(TaskState::TaskError, task_status::Reason::TaskGroupUnauthorized, text);
            self.refuse_tasks(id, &task_group.tasks, &update);
            return;
        }
        let mut seen = BTreeSet::new();
        let twice = task_group.tasks.iter().find(|task| !seen.insert(task.task_id.value.as_str()));
        let valid = match twice {
            // Upstream does not look, and aborts.
            Some(task) => {
                let task = &task.task_id.value;
                Err(format!("Task '{task}' is invalid: Task has duplicate ID: {task}"))
            }
            None => validation::group::validate(&task_group, &executor, framework, entry, &self.launches, &budget.remaining),
        };
        if let Err(text) = valid {
            let update = MasterUpdate::new(TaskState::TaskError, task_status::Reason::TaskGroupInvalid, text);
            self.refuse_tasks(id, &task_group.tasks, &update);
            return;
        }
        let mut consumed = Resources::new();
        let launch_executor = !entry.has_executor(id, &ExecutorId::from(&executor.executor_id));
        // Neither entry is held while the tasks are added: it would have to be copied to be changed.
        let (info, pid, resource_version_uuids) = ((*framework.info).clone(), entry.pid.clone(), resource_versions(entry));
        let refines = entry.capabilities.has(AgentCapability::ReservationRefinement);
        let report = applied_report(entry);
        if launch_executor {
            self.add_executor(agent, id, &executor);
            self.launches.start_run(agent, (id.clone(), (&executor.executor_id).into()), &task_group.tasks);
            consumed += &Resources::from_proto(&executor.resources);
        }
        for task in &task_group.tasks {
            consumed += Resources::from_proto(&task.resources);
            self.add_task(task, id, agent);
        }
        budget.remaining -= &consumed;
        let tasks = || words::list(task_group.tasks.iter().map(|task| &task.task_id.value));
        info!(
            self,
            [id, agent, executor.executor_id, (Field::Object, tasks()), self.accepted("LAUNCH_GROUP")],
            "Launching task group {{ {} }} of framework {} with resources {consumed} on agent {} on  {} executor",
            tasks(),
            self.framework_name(id),
            self.agent_name(agent),
            if launch_executor { "new" } else { "existing" }
        );
        *self.state.counters.framework(id).operations.entry(operation::Type::LaunchGroup as i32).or_insert(0) += 1;
        let mut message = m::RunTaskGroupMessage {
            framework: info,
            executor,
            task_group,
            resource_version_uuids,
            launch_executor: Some(launch_executor),
        };
        for (task, labels) in message.task_group.tasks.iter_mut().zip(labels) {
            task.labels = labels;
        }
        if !refines {
            downgrade(&mut message);
        }
        self.send(&pid, ::validation::numbered::Numbered { message, report });
    }
}

fn downgrade(message: &mut m::RunTaskGroupMessage) {
    // An agent without reservation refinement cannot have what would not convert.
    let _ = resources::downgrade_resources(&mut message.executor.resources);
    for task in &mut message.task_group.tasks {
        let _ = resources::downgrade_resources(&mut task.resources);
        if let Some(executor) = &mut task.executor {
            let _ = resources::downgrade_resources(&mut executor.resources);
        }
    }
}
