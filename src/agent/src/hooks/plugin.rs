//! A plug-in program as a hook: the service `AgentHook`.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use containerizer::ContainerId;
use containerizer::hooks::{Answer, DockerLaunch, Hook, HookError, TaskLaunch};
use plugins::v1::{self, agent_hook};
use plugins::{Method, Plugin};
use prost::Message;
use proto::evolve::reinterpret;
use proto::mesos::{
    Attribute, DockerTaskExecutorPrepareInfo, Environment, ExecutorInfo, FrameworkId,
    FrameworkInfo, Labels, Resource, SlaveInfo, TaskStatus,
};

const DEADLINE: Duration = Duration::from_secs(5);
/// Includes the start of the program.
const STARTUP_DEADLINE: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub(super) struct PluginHook {
    plugin: Plugin,
    /// The methods that the program lacks, with the generation that said so.
    missing: Mutex<BTreeMap<&'static str, u64>>,
}

impl PluginHook {
    pub(super) fn new(plugin: Plugin) -> Self {
        Self {
            plugin,
            missing: Mutex::default(),
        }
    }

    fn missing(&self) -> MutexGuard<'_, BTreeMap<&'static str, u64>> {
        self.missing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A method that the program lacks is not called again until a new process is up. A mandatory hook that is down fails.
    fn call<'a, Q, A, T>(
        &'a self,
        (method, deadline): (Method<Q, A>, Duration),
        request: impl FnOnce() -> Q + Send + 'a,
        read: impl FnOnce(A) -> Option<T> + Send + 'a,
    ) -> Answer<'a, T>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        Box::pin(async move {
            let generation = self.plugin.generation();
            if self
                .missing()
                .get(method.name())
                .is_some_and(|then| generation.map_or(!self.is_mandatory(), |now| now == *then))
            {
                return Ok(None);
            }
            self.missing().remove(method.name());
            match self
                .plugin
                .call_optional(method, &request(), deadline)
                .await?
            {
                Some(response) => Ok(read(response)),
                None => {
                    self.missing()
                        .insert(method.name(), generation.unwrap_or_default());
                    Ok(None)
                }
            }
        })
    }
}

impl Hook for PluginHook {
    fn name(&self) -> &str {
        self.plugin.name()
    }

    fn is_mandatory(&self) -> bool {
        self.plugin.is_mandatory()
    }

    fn invalid(&self, why: HookError) -> HookError {
        self.plugin.invalid(why).into()
    }

    fn task_labels<'a>(&'a self, launch: TaskLaunch<'a>) -> Answer<'a, Labels> {
        let request = move || v1::RunTaskLabelsRequest {
            task: reinterpret(launch.task),
            executor: reinterpret(launch.executor),
            framework: reinterpret(launch.framework),
            agent: reinterpret(launch.agent),
        };
        self.call(
            (agent_hook::DECORATE_RUN_TASK_LABELS, DEADLINE),
            request,
            |response| response.labels.as_ref().map(reinterpret),
        )
    }

    fn executor_environment<'a>(&'a self, executor: &'a ExecutorInfo) -> Answer<'a, Environment> {
        let request = move || v1::ExecutorEnvironmentRequest {
            executor: reinterpret(executor),
        };
        self.call(
            (agent_hook::DECORATE_EXECUTOR_ENVIRONMENT, DEADLINE),
            request,
            |response| response.environment.as_ref().map(reinterpret),
        )
    }

    fn docker_launch<'a>(
        &'a self,
        launch: DockerLaunch<'a>,
    ) -> Answer<'a, DockerTaskExecutorPrepareInfo> {
        let request = move || v1::DockerLaunchRequest {
            task: launch.task.map(reinterpret),
            executor: reinterpret(launch.executor),
            container_name: launch.name.to_owned(),
            sandbox: launch.sandbox.to_owned(),
            mapped_sandbox: launch.mapped_sandbox.to_owned(),
            environment: launch.environment.clone(),
        };
        self.call(
            (agent_hook::DECORATE_DOCKER_LAUNCH, DEADLINE),
            request,
            |response| {
                Some(DockerTaskExecutorPrepareInfo {
                    executor_environment: response.executor_environment.as_ref().map(reinterpret),
                    task_environment: response.task_environment.as_ref().map(reinterpret),
                })
            },
        )
    }

    fn post_fetch<'a>(&'a self, container: &'a ContainerId, sandbox: &'a str) -> Answer<'a, ()> {
        let request = move || v1::PostFetchRequest {
            container_id: reinterpret(&container.to_proto()),
            sandbox: sandbox.to_owned(),
        };
        self.call((agent_hook::POST_FETCH, DEADLINE), request, |_| None)
    }

    fn executor_removed<'a>(
        &'a self,
        framework: &'a FrameworkInfo,
        executor: &'a ExecutorInfo,
    ) -> Answer<'a, ()> {
        let request = move || v1::RemoveExecutorRequest {
            framework: reinterpret(framework),
            executor: reinterpret(executor),
        };
        self.call((agent_hook::REMOVE_EXECUTOR, DEADLINE), request, |_| None)
    }

    fn task_status<'a>(
        &'a self,
        framework: &'a FrameworkId,
        status: &'a TaskStatus,
    ) -> Answer<'a, TaskStatus> {
        let request = move || v1::TaskStatusRequest {
            framework_id: reinterpret(framework),
            status: reinterpret(status),
        };
        self.call(
            (agent_hook::DECORATE_TASK_STATUS, DEADLINE),
            request,
            |response| {
                Some(TaskStatus {
                    labels: response.labels.as_ref().map(reinterpret),
                    container_status: response.container_status.as_ref().map(reinterpret),
                    ..TaskStatus::default()
                })
            },
        )
    }

    fn resources<'a>(&'a self, agent: &'a SlaveInfo) -> Answer<'a, Vec<Resource>> {
        let request = move || v1::AgentResourcesRequest {
            agent: reinterpret(agent),
        };
        self.call(
            (agent_hook::DECORATE_AGENT_RESOURCES, STARTUP_DEADLINE),
            request,
            |response| {
                Some(
                    response
                        .replacement?
                        .resources
                        .iter()
                        .map(reinterpret)
                        .collect(),
                )
            },
        )
    }

    fn attributes<'a>(&'a self, agent: &'a SlaveInfo) -> Answer<'a, Vec<Attribute>> {
        let request = move || v1::AgentAttributesRequest {
            agent: reinterpret(agent),
        };
        self.call(
            (agent_hook::DECORATE_AGENT_ATTRIBUTES, STARTUP_DEADLINE),
            request,
            |response| {
                Some(
                    response
                        .replacement?
                        .attributes
                        .iter()
                        .map(reinterpret)
                        .collect(),
                )
            },
        )
    }
}
