//! LAUNCH: one task (upstream: the LAUNCH case of src/master/master.cpp `_accept`).

use proto::mesos::internal as m;
use proto::mesos::offer::operation;
use proto::mesos::{TaskInfo, TaskState, task_status};
use record::{info, words};
use ::validation::numbered::{Numbered, ReportId};

use super::accept::Budget;
use crate::{Resources, authorization};
use crate::frameworks::pid_text;
use crate::ids::{AgentId, ExecutorId, FrameworkId};
use crate::master::Master;
use crate::state::{Agent, AgentCapability, Framework};
use crate::tasks::MasterUpdate;
use crate::validation;

impl Master {
    pub(super) fn launch(&mut self, id: &FrameworkId, agent: &AgentId, task: TaskInfo, budget: &mut Budget) {
        let labels = self.hooks.decorations.next_labels();
        if self.refused_by_hooks(id, std::slice::from_ref(&task), task_status::Reason::TaskInvalid) {
            return;
        }
        let (Some(framework), Some(entry)) = (self.framework(id), self.agent(agent)) else { return };
        if let Err((reason, text)) = self.may_launch(framework, entry, &task, budget.available()) {
            self.refuse_tasks(id, &[task], &MasterUpdate::new(TaskState::TaskError, reason, text));
            return;
        }
        // Neither entry is held while the task is added: it would have to be copied to be changed.
        let launch_executor = task.executor.as_ref().is_none_or(|executor| !entry.has_executor(id, &ExecutorId::from(&executor.executor_id)));
        let (pid, refines) = (entry.pid.clone(), entry.capabilities.has(AgentCapability::ReservationRefinement));
        let report = applied_report(entry);
        let mut message = m::RunTaskMessage {
            framework: (*framework.info).clone(),
            task,
            resource_version_uuids: resource_versions(entry),
            pid: Some(pid_text(framework)),
            launch_executor: Some(launch_executor),
            ..m::RunTaskMessage::default()
        };
        let task = &message.task;
        let mut consumed = Resources::from_proto(&task.resources);
        if let Some(executor) = task.executor.as_ref().filter(|_| launch_executor) {
            self.add_executor(agent, id, executor);
            self.launches.start_run(agent, (id.clone(), (&executor.executor_id).into()), std::slice::from_ref(task));
            consumed += &Resources::from_proto(&executor.resources);
        }
        self.add_task(task, id, agent);
        budget.take(&consumed);
        info!(
            self,
            [id, agent, task.task_id, self.accepted("LAUNCH")],
            "Launching task {} of framework {} with resources {} on agent {} on  {} executor",
            task.task_id.value,
            self.framework_name(id),
            words::resources(&task.resources),
            self.agent_name(agent),
            if launch_executor { "new" } else { "existing" }
        );
        *self.state.counters.framework(id).operations.entry(operation::Type::Launch as i32).or_insert(0) += 1;
        if labels.is_some() {
            message.task.labels = labels;
        }
        if !refines {
            let executor = message.task.executor.iter_mut().map(|executor| &mut executor.resources);
            for list in executor.chain([&mut message.task.resources]) {
                // Such an agent cannot have what would not convert.
                let _ = resources::downgrade_resources(list);
            }
        }
        self.send(&pid, Numbered { message, report });
    }

    fn may_launch(
        &self,
        framework: &Framework,
        agent: &Agent,
        task: &TaskInfo,
        available: validation::Available<'_>,
    ) -> Result<(), (task_status::Reason, String)> {
        authorization::task(&self.authorizer_of(framework), &framework.info, task).map_err(|text| {
            let text = format!("Principal '{}' no authorized to {text}", framework.info.principal());
            (task_status::Reason::TaskUnauthorized, text)
        })?;
        validation::task::validate(task, framework, agent, &self.launches, available).map_err(|text| (task_status::Reason::TaskInvalid, text))
    }
}

/// A launch names this report, so that the agent can tell if a broken link has delayed it.
pub(super) fn applied_report(agent: &Agent) -> Option<ReportId> {
    const NONE_YET: ReportId = ReportId { process: 0, number: 0 };
    Some(agent.report.unwrap_or(NONE_YET))
}

/// What the launch relies on: the agent refuses it if its resources changed since.
pub(super) fn resource_versions(agent: &Agent) -> Vec<m::ResourceVersionUuid> {
    let version = |uuid: &proto::mesos::Uuid| m::ResourceVersionUuid { resource_provider_id: None, uuid: uuid.clone() };
    let own = agent.resource_version.iter().map(version);
    let providers = agent.resource_providers.iter().map(|(id, provider)| m::ResourceVersionUuid {
        resource_provider_id: Some(proto::mesos::ResourceProviderId { value: id.to_string() }),
        uuid: provider.resource_version_uuid.clone(),
    });
    own.chain(providers).collect()
}
