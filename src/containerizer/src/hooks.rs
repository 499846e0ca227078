//! The agent's hooks: the interface that built-in modules and plug-ins implement, and the list of `--hooks`.
//!
//! The containerizer calls the three hooks that belong to a container's launch (`launch`). The agent calls the others.
//!
//! Upstream: `include/mesos/hook.hpp`, `src/hook/manager.cpp`.

pub(crate) mod launch;
mod variables;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::pin::Pin;
use std::sync::Arc;

use proto::mesos::{
    Attribute, DockerTaskExecutorPrepareInfo, Environment, ExecutorInfo, FrameworkId,
    FrameworkInfo, Labels, Resource, SlaveInfo, TaskInfo, TaskStatus,
};

pub use self::launch::{check as check_environment, reveal_for_docker};
pub use self::variables::{Undeliverable, reveal_secrets};
use crate::ContainerId;

/// Why a hook has no answer.
pub type HookError = Box<dyn std::error::Error + Send + Sync>;

/// A hook's answer; `None` changes nothing. It must complete within a deadline, and may be dropped before.
pub type Answer<'a, T> = Pin<Box<dyn Future<Output = Result<Option<T>, HookError>> + Send + 'a>>;

/// A task that has arrived at the agent.
#[derive(Debug, Clone, Copy)]
pub struct TaskLaunch<'a> {
    /// With the labels that earlier hooks gave it.
    pub task: &'a TaskInfo,
    /// The executor that it will run on.
    pub executor: &'a ExecutorInfo,
    /// Its framework.
    pub framework: &'a FrameworkInfo,
    /// This agent.
    pub agent: &'a SlaveInfo,
}

/// A container that the Docker containerizer is about to launch.
#[derive(Debug, Clone, Copy)]
pub struct DockerLaunch<'a> {
    /// `None` for a custom executor.
    pub task: Option<&'a TaskInfo>,
    /// The executor.
    pub executor: &'a ExecutorInfo,
    /// What Docker will call the container.
    pub name: &'a str,
    /// The sandbox on the host.
    pub sandbox: &'a str,
    /// The sandbox in the container.
    pub mapped_sandbox: &'a str,
    /// The variables that the agent gives the executor.
    pub environment: &'a BTreeMap<String, String>,
}

fn unchanged<'a, T: Send + 'a>() -> Answer<'a, T> {
    Box::pin(std::future::ready(Ok(None)))
}

/// One module of `--hooks`. It implements any of the methods. Calls may overlap.
pub trait Hook: Debug + Send + Sync {
    /// The module's name.
    fn name(&self) -> &str;

    /// Whether a launch fails if this hook does.
    fn is_mandatory(&self) -> bool {
        false
    }

    /// Counts and describes an answer that the caller found to be invalid.
    fn invalid(&self, why: HookError) -> HookError {
        why
    }

    /// Labels that replace the task's.
    fn task_labels<'a>(&'a self, _launch: TaskLaunch<'a>) -> Answer<'a, Labels> {
        unchanged()
    }

    /// Variables for a new executor. They replace those of earlier hooks.
    fn executor_environment<'a>(&'a self, _executor: &'a ExecutorInfo) -> Answer<'a, Environment> {
        unchanged()
    }

    /// Variables for a Docker task and its executor. An error fails the launch.
    fn docker_launch<'a>(
        &'a self,
        _launch: DockerLaunch<'a>,
    ) -> Answer<'a, DockerTaskExecutorPrepareInfo> {
        unchanged()
    }

    /// A container's URIs and image have been fetched, and its command has not started.
    fn post_fetch<'a>(&'a self, _container: &'a ContainerId, _sandbox: &'a str) -> Answer<'a, ()> {
        unchanged()
    }

    /// An executor has ended and the agent has removed it.
    fn executor_removed<'a>(
        &'a self,
        _framework: &'a FrameworkInfo,
        _executor: &'a ExecutorInfo,
    ) -> Answer<'a, ()> {
        unchanged()
    }

    /// A status whose labels and container status, where set, replace those of the update.
    fn task_status<'a>(
        &'a self,
        _framework: &'a FrameworkId,
        _status: &'a TaskStatus,
    ) -> Answer<'a, TaskStatus> {
        unchanged()
    }

    /// Resources that replace the agent's.
    fn resources<'a>(&'a self, _agent: &'a SlaveInfo) -> Answer<'a, Vec<Resource>> {
        unchanged()
    }

    /// Attributes that replace the agent's.
    fn attributes<'a>(&'a self, _agent: &'a SlaveInfo) -> Answer<'a, Vec<Attribute>> {
        unchanged()
    }
}

/// The modules of `--hooks`, in the order in which they are called.
pub type Hooks = Arc<[Box<dyn Hook>]>;

/// Logs a failure in the words of Apache Mesos, and treats it as no change.
pub fn or_warn<T>(what: &str, hook: &dyn Hook, answer: Result<Option<T>, HookError>) -> Option<T> {
    answer.unwrap_or_else(|error| {
        tracing::warn!(
            "Agent {what} hook failed for module '{}': {error}",
            hook.name()
        );
        None
    })
}

/// A mandatory hook has failed, and with it a launch.
#[derive(Debug, thiserror::Error)]
#[error("Mandatory {what} hook failed for module '{module}': {error}")]
pub struct MandatoryFailure {
    what: &'static str,
    module: String,
    error: HookError,
}

/// [`or_warn`] for a call that is part of a launch.
pub fn or_fail_launch<T>(
    what: &'static str,
    hook: &dyn Hook,
    answer: Result<Option<T>, HookError>,
) -> Result<Option<T>, MandatoryFailure> {
    match answer {
        Err(error) if hook.is_mandatory() => Err(MandatoryFailure {
            what,
            module: hook.name().to_owned(),
            error,
        }),
        answer => Ok(or_warn(what, hook, answer)),
    }
}
