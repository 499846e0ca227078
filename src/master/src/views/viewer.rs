//! What one reader may see. Views are built from the state that [`Viewer`] leaves of the master's: who may see everything
//! gets the state as it is, and others share with it what they may see (upstream: `ObjectApprovers` in
//! src/common/http.hpp, and its uses in src/master/readonly_handler.cpp).

use std::sync::Arc;

use authorizer::{Action, Approver, Authorizer, Subject};
use master_core::state::{Agent, AgentInfo, Framework, Task};
use master_core::{OperatorEvent, Resources, State};
use proto::mesos::{ExecutorInfo, FrameworkInfo};
use resources::{Resource, resource_conversions};

/// What somebody may see.
#[derive(Debug, Clone)]
pub struct Viewer {
    frameworks: Approver,
    tasks: Approver,
    executors: Approver,
    roles: Approver,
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
            roles: approver(Action::ViewRole),
            flags: authorizer.approves(subject, Action::ViewFlags, None),
        }
    }

    /// Whether the framework is shown.
    pub fn sees_framework(&self, framework: &FrameworkInfo) -> bool {
        self.frameworks.approves(Some(&framework.user))
    }

    /// Whether a framework and a task with these users are shown. An absent one needs no permission.
    pub fn sees_users(&self, framework: Option<&str>, task: Option<&str>) -> bool {
        (framework.is_none() || self.frameworks.approves(framework)) && (task.is_none() || self.tasks.approves(task))
    }

    /// Whether the flags and all frameworks, tasks and roles are shown.
    pub fn sees_all(&self) -> bool {
        self.flags && [&self.frameworks, &self.tasks, &self.roles].into_iter().all(Approver::approves_everything)
    }

    /// Whether the role is shown.
    pub fn sees_role(&self, role: &str) -> bool {
        self.roles.approves(Some(role))
    }

    /// Whether all roles are.
    pub fn sees_all_roles(&self) -> bool {
        self.roles.approves_everything()
    }

    /// Whether every role that the resource is reserved or allocated to is shown.
    pub fn sees_resource(&self, resource: &Resource) -> bool {
        resource.reservations().iter().all(|reservation| self.sees_role(reservation.role()))
            && resource.allocation_role().is_none_or(|role| self.sees_role(role))
    }

    /// Whether the task is shown, if its framework is.
    pub fn sees_task(&self, task: &Task, framework: &FrameworkInfo) -> bool {
        self.tasks.approves_everything() || self.tasks.approves(Some(task.user().unwrap_or(&framework.user)))
    }

    /// Whether the executor is shown, if its framework is.
    pub fn sees_executor(&self, executor: &ExecutorInfo, framework: &FrameworkInfo) -> bool {
        self.executors.approves_everything() || self.executors.approves(Some(authorizer::executor_user(executor, framework)))
    }

    /// Whether the event is told.
    pub fn sees_event(&self, event: &OperatorEvent) -> bool {
        match event {
            OperatorEvent::TaskAdded { task, framework } | OperatorEvent::TaskUpdated { task, framework, .. } => {
                self.sees_framework(framework) && self.sees_task(task, framework)
            }
            OperatorEvent::FrameworkAdded(framework)
            | OperatorEvent::FrameworkUpdated(framework)
            | OperatorEvent::FrameworkRemoved(framework) => self.sees_framework(&framework.info),
            OperatorEvent::AgentAdded(_) | OperatorEvent::AgentRemoved(_) => true,
        }
    }

    /// The resources that are shown.
    pub fn resources(&self, resources: &Resources) -> Resources {
        if self.sees_all_roles() { resources.clone() } else { resources.filter(|resource| self.sees_resource(resource)) }
    }

    /// The state with the frameworks, tasks and executors that are shown.
    pub fn frameworks(&self, state: &Arc<State>) -> Arc<State> {
        if [&self.frameworks, &self.tasks, &self.executors].into_iter().all(Approver::approves_everything) {
            return state.clone();
        }
        let mut shown = State::clone(state);
        let frameworks = state.frameworks.iter().filter(|(_, framework)| self.sees_framework(&framework.info));
        shown.frameworks = frameworks.map(|(id, framework)| (id.clone(), self.framework(framework))).collect();
        for (id, framework) in state.completed_frameworks.iter() {
            if !self.sees_framework(&framework.info) {
                shown.completed_frameworks.remove(id);
            } else if let Some(entry) = shown.completed_frameworks.get_mut(id) {
                *entry = self.framework(framework);
            }
        }
        Arc::new(shown)
    }

    fn framework(&self, framework: &Arc<Framework>) -> Arc<Framework> {
        if self.tasks.approves_everything() && self.executors.approves_everything() {
            return framework.clone();
        }
        let mut shown = Framework::clone(framework);
        for (id, task) in &framework.tasks {
            if !self.sees_task(task, &framework.info) {
                shown.tasks.remove(id);
            }
        }
        shown.unreachable_tasks.retain(|task| self.sees_task(task, &framework.info));
        shown.completed_tasks.retain(|task| self.sees_task(task, &framework.info));
        for (agent, executors) in &framework.executors {
            for (id, info) in executors {
                if !self.sees_executor(info, &framework.info)
                    && let Some(executors) = shown.executors.get_mut(agent)
                {
                    executors.remove(id);
                }
            }
        }
        Arc::new(shown)
    }

    /// The state with the agents' resources and operations that are shown; agents themselves always are.
    pub fn agents(&self, state: Arc<State>) -> Arc<State> {
        if self.sees_all_roles() {
            return state;
        }
        let mut shown = State::clone(&state);
        shown.agents = state.agents.iter().map(|(id, agent)| (id.clone(), self.agent(agent))).collect();
        shown.recovered_agents = state.recovered_agents.iter().map(|(id, info)| (id.clone(), self.agent_info(info))).collect();
        Arc::new(shown)
    }

    /// The agent with those of its resources and operations that are shown.
    pub fn agent(&self, agent: &Arc<Agent>) -> Arc<Agent> {
        if self.sees_all_roles() {
            return agent.clone();
        }
        let mut shown = Agent::clone(agent);
        shown.info = self.agent_info(&agent.info);
        shown.total_resources = self.resources(&agent.total_resources);
        shown.offered_resources = self.resources(&agent.offered_resources);
        shown.used_resources = agent.used_resources.iter().map(|(id, used)| (id.clone(), self.resources(used))).collect();
        for (id, operation) in &agent.operations {
            // Who sees what an operation works on sees the operation.
            let seen = resource_conversions(&operation.info).is_ok_and(|conversions| {
                conversions.iter().flat_map(|conversion| conversion.consumed.iter()).all(|resource| self.sees_resource(resource))
            });
            if !seen {
                shown.operations.remove(id);
            }
        }
        Arc::new(shown)
    }

    fn agent_info(&self, info: &AgentInfo) -> AgentInfo {
        let mut info = info.to_proto();
        info.resources.retain(|message| Resource::from_proto(message).is_none_or(|resource| self.sees_resource(&resource)));
        (&info).into()
    }
}
