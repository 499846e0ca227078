//! The hooks in a container's launch. A container that is destroyed does not wait for them.
//!
//! Upstream: `executorEnvironment` in `src/slave/slave.cpp`, `DockerContainerizerProcess::launch`.

use std::collections::BTreeMap;

use proto::mesos::Environment;
use proto::mesos::environment::{Variable, variable};
use proto::mesos::slave::{ContainerClass, ContainerConfig};

use super::{
    DockerLaunch, Hook, HookError, MandatoryFailure, Undeliverable, or_fail_launch, reveal_secrets,
};
use crate::ContainerId;
use crate::concurrency::queues;
use crate::docker::Target;

async fn unless_destroyed(calls: impl Future<Output = Result<(), String>>) -> Result<(), String> {
    tokio::select! {
        result = calls => result,
        () = queues::cancelled() => Err("Container is being destroyed while it waits for hooks".to_owned()),
    }
}

/// Refuses variables that no process can have.
pub fn check(environment: Option<&Environment>) -> Result<(), HookError> {
    let invalid = |one: &&Variable| {
        one.name.is_empty() || one.name.contains(['=', '\0']) || one.value().contains('\0')
    };
    match environment
        .iter()
        .flat_map(|all| &all.variables)
        .find(invalid)
    {
        Some(one) => Err(format!("Invalid environment variable {:?}", one.name).into()),
        None => Ok(()),
    }
}

/// The rest of the hook's answer still applies, unless the hook is mandatory.
fn report_secrets(
    what: &'static str,
    hook: &dyn Hook,
    revealed: Result<(), Undeliverable>,
) -> Result<(), MandatoryFailure> {
    let answer = revealed.map_err(|error| hook.invalid(error.into()));
    or_fail_launch(what, hook, answer.map(Some)).map(drop)
}

fn pairs(variables: impl IntoIterator<Item = Variable>) -> impl Iterator<Item = (String, String)> {
    let plain = variables
        .into_iter()
        .filter(|one| one.r#type() != variable::Type::Secret);
    plain.map(|one| (one.name, one.value.unwrap_or_default()))
}

/// Adds the variables of hooks to an executor's launch.
pub(crate) async fn before(
    hooks: &[Box<dyn Hook>],
    docker: Option<&Target>,
    config: &ContainerConfig,
    environment: &mut BTreeMap<String, String>,
) -> Result<(), String> {
    if hooks.is_empty() {
        return Ok(());
    }
    let calls = async {
        let decorated = decorate_environment(hooks, docker, config, environment).await;
        decorated.map_err(|failure| failure.to_string())?;
        decorate_docker(hooks, docker, config, environment).await
    };
    // Boxed, so that launches without hooks do not carry its state.
    Box::pin(unless_destroyed(calls)).await
}

/// The executor's own variables override those of hooks, except for a custom executor in Docker.
async fn decorate_environment(
    hooks: &[Box<dyn Hook>],
    docker: Option<&Target>,
    config: &ContainerConfig,
    environment: &mut BTreeMap<String, String>,
) -> Result<(), MandatoryFailure> {
    const WHAT: &str = "environment decorator";
    let Some(mut executor) = config.executor_info.clone() else {
        return Ok(());
    };
    let hooks_win = docker.is_some_and(|docker| !docker.facts.command_task);
    let own = executor
        .command
        .as_ref()
        .and_then(|command| command.environment.clone());
    let own: BTreeMap<&str, &Variable> = own
        .iter()
        .flat_map(|own| &own.variables)
        .map(|one| (one.name.as_str(), one))
        .collect();
    let is_own = |one: &Variable| {
        own.get(one.name.as_str())
            .is_some_and(|own| !hooks_win || *own == one)
    };
    let can_hide = |name: &str, value: &str| docker.is_none() || docker::can_hide(name, value);
    for hook in hooks {
        let answer = hook.executor_environment(&executor).await;
        let answer = answer.and_then(|environment| {
            check(environment.as_ref()).map_err(|why| hook.invalid(why))?;
            Ok(environment)
        });
        if let Some(mut environment) = or_fail_launch(WHAT, &**hook, answer)? {
            let revealed = reveal_secrets(Some(&mut environment), is_own, can_hide);
            report_secrets(WHAT, &**hook, revealed)?;
            executor.command.get_or_insert_default().environment = Some(environment);
        }
    }
    let mut decorated = executor
        .command
        .and_then(|command| command.environment)
        .unwrap_or_default()
        .variables;
    // A task's variables must not become the agent's, which executors that run as root are given.
    decorated.retain(|one| !is_own(one));
    environment.extend(pairs(decorated));
    Ok(())
}

/// For a response of the Docker hook. `visible` variables become arguments of the executor.
pub fn reveal_for_docker(
    added: Option<&mut Environment>,
    visible: bool,
) -> Result<(), Undeliverable> {
    let can_hide = |name: &str, value: &str| !visible && docker::can_hide(name, value);
    reveal_secrets(added, |_| false, can_hide)
}

/// All hooks see the same launch, and the last one wins a conflict.
async fn decorate_docker(
    hooks: &[Box<dyn Hook>],
    docker: Option<&Target>,
    config: &ContainerConfig,
    environment: &mut BTreeMap<String, String>,
) -> Result<(), String> {
    let (
        Some(Target {
            facts, settings, ..
        }),
        Some(executor),
    ) = (docker, &config.executor_info)
    else {
        return Ok(());
    };
    let launch = DockerLaunch {
        task: config.task_info.as_ref(),
        executor,
        name: &facts.name,
        sandbox: &config.directory,
        mapped_sandbox: &settings.sandbox_directory,
        environment,
    };
    let (mut for_executor, mut for_task) = (BTreeMap::new(), BTreeMap::new());
    for hook in hooks {
        let failed = |error| {
            format!(
                "Pre-launch Docker hook failed for module '{}': {error}",
                hook.name()
            )
        };
        let info = hook
            .docker_launch(launch)
            .await
            .map_err(failed)?
            .unwrap_or_default();
        // A command task's variables are arguments of its executor.
        for (all, mut added, visible) in [
            (&mut for_executor, info.executor_environment, false),
            (&mut for_task, info.task_environment, facts.command_task),
        ] {
            check(added.as_ref()).map_err(|why| failed(hook.invalid(why)))?;
            let revealed = reveal_for_docker(added.as_mut(), visible);
            report_secrets("pre-launch Docker", &**hook, revealed)
                .map_err(|failure| failure.to_string())?;
            all.extend(pairs(added.unwrap_or_default().variables));
        }
    }
    environment.extend(for_executor);
    if !facts.command_task {
        environment.extend(for_task);
    } else if !for_task.is_empty() {
        let json = proto::json::object(|object| {
            for_task
                .iter()
                .for_each(|(name, value)| object.field(name, value))
        });
        let _ = facts.task_environment.set(json);
    }
    Ok(())
}

/// Calls the post-fetch hooks.
pub(crate) async fn post_fetch(
    hooks: &[Box<dyn Hook>],
    id: &ContainerId,
    config: &ContainerConfig,
) -> Result<(), String> {
    // Command health checks run in such containers: a slow hook would fail them, and so kill their tasks.
    let is_check =
        config.container_class() == ContainerClass::Debug && config.command_info.uris.is_empty();
    if hooks.is_empty() || is_check {
        return Ok(());
    }
    let calls = async {
        for hook in hooks {
            let answer = hook.post_fetch(id, &config.directory).await;
            or_fail_launch("post fetch", &**hook, answer).map_err(|failure| failure.to_string())?;
        }
        Ok(())
    };
    unless_destroyed(calls).await
}
