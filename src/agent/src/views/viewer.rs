//! What one reader may see of the agent. Who may see everything gets the snapshot as it is (upstream: the uses of
//! `ObjectApprovers` in src/slave/http.cpp).

use std::sync::Arc;

use agent_core::Snapshot;
use agent_core::state::{Executor, Framework};
use authorizer::{Action, Approver, Authorizer, Subject, executor_user, task_user};
use proto::mesos::agent::response::get_resource_providers::ResourceProvider;
use proto::mesos::{Operation, Task, TaskInfo};
use resources::{Resource, Resources, consumed_resources, resource_conversions};

/// What somebody may see.
#[derive(Debug, Clone)]
pub struct Viewer {
    frameworks: Approver,
    tasks: Approver,
    executors: Approver,
    containers: Approver,
    roles: Approver,
    /// Whether resource providers are shown.
    providers: bool,
    /// Whether the flags are shown.
    pub flags: bool,
}

impl Viewer {
    /// What the subject may see.
    pub fn new(authorizer: &Authorizer, subject: Subject<'_>) -> Self {
        let approver = |action| authorizer.approver(subject, action);
        Self {
            frameworks: approver(Action::ViewFramework),
            tasks: approver(Action::ViewTask),
            executors: approver(Action::ViewExecutor),
            containers: approver(Action::ViewContainer),
            roles: approver(Action::ViewRole),
            providers: authorizer.approves(subject, Action::ViewResourceProvider, None),
            flags: authorizer.approves(subject, Action::ViewFlags, None),
        }
    }

    /// Whether the role is shown.
    pub fn sees_role(&self, role: &str) -> bool {
        self.roles.approves(Some(role))
    }

    /// The resource providers that are shown.
    pub fn resource_providers<'a>(&self, snapshot: &'a Snapshot) -> &'a [ResourceProvider] {
        if self.providers { &snapshot.resource_providers } else { &[] }
    }

    /// Whether the executor's container is shown.
    pub fn sees_container(&self, executor: &Executor, framework: &Framework) -> bool {
        self.containers.approves(Some(executor_user(&executor.info, &framework.info)))
    }

    /// Whether the operation is shown: who sees what it works on sees it.
    pub fn sees_operation(&self, operation: &Operation) -> bool {
        let seen = |resource: &Resource| {
            resource.reservations().iter().all(|reservation| self.sees_role(reservation.role()))
                && resource.allocation_role().is_none_or(|role| self.sees_role(role))
        };
        let all = |resources: &Resources| resources.iter().all(seen);
        self.roles.approves_everything()
            || match consumed_resources(&operation.info) {
                Some(consumed) => all(&consumed),
                None => resource_conversions(&operation.info).is_ok_and(|all_of| all_of.iter().all(|one| all(&one.consumed))),
            }
    }

    /// Whether no framework, executor or task is hidden.
    pub fn sees_all_tasks(&self) -> bool {
        [&self.frameworks, &self.tasks, &self.executors].into_iter().all(Approver::approves_everything)
    }

    /// The snapshot with the frameworks, executors and tasks that are shown.
    pub fn frameworks(&self, snapshot: &Arc<Snapshot>) -> Arc<Snapshot> {
        if self.sees_all_tasks() {
            return snapshot.clone();
        }
        let seen = |framework: &&Arc<Framework>| self.frameworks.approves(Some(&framework.info.user));
        let mut shown = Snapshot::clone(snapshot);
        let frameworks = snapshot.frameworks.values().filter(seen);
        shown.frameworks = frameworks.map(|framework| (framework.id.clone(), self.framework(framework))).collect();
        shown.completed_frameworks = snapshot.completed_frameworks.iter().filter(seen).map(|one| self.framework(one)).collect();
        Arc::new(shown)
    }

    fn framework(&self, framework: &Framework) -> Arc<Framework> {
        let seen = |executor: &&Arc<Executor>| self.executors.approves(Some(executor_user(&executor.info, &framework.info)));
        let mut shown = framework.clone();
        let executors = framework.executors.values().filter(seen);
        shown.executors = executors.map(|executor| (executor.id.clone(), self.executor(executor, framework))).collect();
        let completed = framework.completed_executors.iter().filter(seen);
        shown.completed_executors = completed.map(|executor| self.executor(executor, framework)).collect();
        for launch in shown.pending.iter_mut() {
            Arc::make_mut(launch).tasks.retain(|task| self.sees_info(task, framework));
        }
        Arc::new(shown)
    }

    fn executor(&self, executor: &Arc<Executor>, framework: &Framework) -> Arc<Executor> {
        if self.tasks.approves_everything() {
            return executor.clone();
        }
        let seen = |task: &Task| self.tasks.approves(Some(task.user.as_deref().unwrap_or(&framework.info.user)));
        let mut shown = Executor::clone(executor);
        shown.queued_tasks.retain(|task| self.sees_info(task, framework));
        shown.launched_tasks = shown.launched_tasks.into_iter().filter(|(_, task)| seen(task)).collect();
        shown.terminated_tasks = shown.terminated_tasks.into_iter().filter(|(_, task)| seen(task)).collect();
        shown.completed_tasks.retain(|task| seen(task));
        Arc::new(shown)
    }

    fn sees_info(&self, task: &TaskInfo, framework: &Framework) -> bool {
        self.tasks.approves(Some(task_user(task, &framework.info)))
    }
}
