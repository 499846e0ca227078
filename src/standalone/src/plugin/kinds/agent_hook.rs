//! The agent's hooks, in the order of an agent's start and a task's life.

use std::collections::BTreeMap;

use agent::hooks::{checked_attributes, checked_resources};
use containerizer::hooks::{
    DockerLaunch, Hook, HookError, TaskLaunch, check_environment, reveal_for_docker, reveal_secrets,
};
use plugins::v1::agent_hook::*;
use proto::mesos::{Attribute, SlaveInfo, TaskStatus};
use serde_json::json;

use super::{UNCHANGED, labels_replaced, list, replaced, resources_replaced, variable_names};
use crate::plugin::sample::{Case, Launch, Sample, message};
use crate::plugin::verdict::Outcome;

pub(super) async fn call(hook: &dyn Hook, sample: &Sample, case: Case) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    if case == Case::Typical {
        // A new agent has no ID yet.
        let agent = SlaveInfo {
            id: None,
            ..sample.agent.clone()
        };
        outcomes.extend([
            resources(hook, &agent).await,
            attributes(hook, &agent).await,
        ]);
    }
    let launch = sample.launch(case);
    let sandbox = launch.sandbox.to_string_lossy();
    let done = |method, _| Outcome::ok(method, "");
    outcomes.extend([
        labels(hook, &launch, &sample.agent).await,
        environment(hook, &launch).await,
        docker(hook, &launch).await,
        Outcome::of(
            POST_FETCH.name(),
            hook.post_fetch(&launch.container, &sandbox).await,
            done,
        ),
        status(hook, &launch, case).await,
        Outcome::of(
            REMOVE_EXECUTOR.name(),
            hook.executor_removed(&launch.framework, &launch.executor)
                .await,
            done,
        ),
    ]);
    outcomes
}

async fn resources(hook: &dyn Hook, agent: &SlaveInfo) -> Outcome {
    let result = hook.resources(agent).await;
    let result = result.and_then(|new| new.map(checked_resources).transpose());
    Outcome::of(DECORATE_AGENT_RESOURCES.name(), result, |method, new| {
        resources_replaced(
            method,
            &agent.resources,
            new.as_ref().unwrap_or(&agent.resources),
        )
    })
}

async fn attributes(hook: &dyn Hook, agent: &SlaveInfo) -> Outcome {
    fn names(attributes: &[Attribute]) -> Vec<&str> {
        attributes
            .iter()
            .map(|attribute| &*attribute.name)
            .collect()
    }
    let result = hook.attributes(agent).await;
    let result = result.and_then(|new| new.map(checked_attributes).transpose());
    Outcome::of(
        DECORATE_AGENT_ATTRIBUTES.name(),
        result,
        |method, new| match new {
            Some(new) => replaced(
                method,
                "attributes",
                list(names(&new)),
                names(&agent.attributes),
                names(&new),
            ),
            None => Outcome::ok(method, UNCHANGED),
        },
    )
}

async fn labels(hook: &dyn Hook, launch: &Launch, agent: &SlaveInfo) -> Outcome {
    let Launch {
        task,
        executor,
        framework,
        ..
    } = launch;
    let result = hook
        .task_labels(TaskLaunch {
            task,
            executor,
            framework,
            agent,
        })
        .await;
    Outcome::of(DECORATE_RUN_TASK_LABELS.name(), result, |method, new| {
        labels_replaced(method, task.labels.as_ref(), new.as_ref())
    })
}

async fn environment(hook: &dyn Hook, launch: &Launch) -> Outcome {
    let result = hook.executor_environment(&launch.executor).await;
    let result = result.and_then(|mut new| {
        let own = launch
            .executor
            .command
            .iter()
            .flat_map(|command| &command.environment);
        let own: Vec<_> = own
            .flat_map(|own| &own.variables)
            .map(|one| &one.name)
            .collect();
        check_environment(new.as_ref())?;
        reveal_secrets(new.as_mut(), |one| own.contains(&&one.name), |_, _| true)?;
        Ok(new)
    });
    Outcome::of(
        DECORATE_EXECUTOR_ENVIRONMENT.name(),
        result,
        |method, new| {
            Outcome::ok(
                method,
                format!("Variables: {}", variable_names(new.as_ref())),
            )
        },
    )
}

async fn docker(hook: &dyn Hook, launch: &Launch) -> Outcome {
    let mut task = launch.task.clone();
    if task
        .container
        .as_ref()
        .is_none_or(|container| container.docker.is_none())
    {
        let image = task
            .container
            .and_then(|container| container.mesos?.image?.docker);
        let image = image.map_or_else(|| "alpine".to_owned(), |image| image.name);
        task.container = Some(message(
            json!({"type": "DOCKER", "docker": {"image": image}}),
        ));
    }
    let mapped_sandbox = "/mnt/mesos/sandbox";
    let request = DockerLaunch {
        task: task.executor.is_none().then_some(&task),
        executor: &proto::mesos::ExecutorInfo {
            container: task.container.clone(),
            ..launch.executor.clone()
        },
        name: &format!("mesos-{}", launch.container),
        sandbox: &launch.sandbox.to_string_lossy(),
        mapped_sandbox,
        environment: &BTreeMap::from([("MESOS_SANDBOX".to_owned(), mapped_sandbox.to_owned())]),
    };
    let result = hook.docker_launch(request).await.and_then(|info| {
        let mut info = info.unwrap_or_default();
        for (added, visible) in [
            (&mut info.executor_environment, false),
            (&mut info.task_environment, request.task.is_some()),
        ] {
            check_environment(added.as_ref())?;
            reveal_for_docker(added.as_mut(), visible)?;
        }
        Ok::<_, HookError>(info)
    });
    Outcome::of(DECORATE_DOCKER_LAUNCH.name(), result, |method, info| {
        let [executor, task] = [info.executor_environment, info.task_environment]
            .map(|new| variable_names(new.as_ref()));
        Outcome::ok(
            method,
            format!("Variables of the executor: {executor}. Of the task: {task}"),
        )
    })
}

async fn status(hook: &dyn Hook, launch: &Launch, case: Case) -> Outcome {
    let mut status: TaskStatus =
        message(json!({"task_id": {"value": launch.task.task_id.value}, "state": "TASK_FAILED"}));
    if case != Case::Minimal {
        status = TaskStatus {
            task_id: status.task_id,
            slave_id: Some(launch.task.slave_id.clone()),
            executor_id: Some(launch.executor.executor_id.clone()),
            ..message(
                json!({"task_id": {"value": ""}, "state": "TASK_RUNNING", "source": "SOURCE_EXECUTOR", "timestamp": 1.7e9}),
            )
        };
    }
    let framework = launch.framework.id.clone().unwrap_or_default();
    Outcome::of(
        DECORATE_TASK_STATUS.name(),
        hook.task_status(&framework, &status).await,
        |method, new| {
            let new = new.unwrap_or_default();
            match new.container_status {
                Some(container) => Outcome::ok(
                    method,
                    format!(
                        "New container status: {}",
                        proto::json::to_string(&container)
                    ),
                ),
                None => labels_replaced(method, None, new.labels.as_ref()),
            }
        },
    )
}
