//! Keeps resolved variables out of the checkpoint of a container's `ContainerLaunchInfo`.
//!
//! The checkpoint has their references. Sessions (health checks, `task exec`) inherit the variables of their parent, and
//! take the values from the environment of the parent's helper process. That works after an agent restart and while the
//! resolver is down, and gives the values that the task has, even if the secrets have been rotated.

use std::borrow::Cow;
use std::collections::BTreeMap;

use launch::secrets::{self, TASK_SECRETS};
use proto::mesos::Secret;
use proto::mesos::environment::{Variable, variable};
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};

/// The variables of a container whose values come from a resolver, with their references.
#[derive(Debug, Default)]
pub(crate) struct ResolvedVariables(BTreeMap<String, Secret>);

fn variables(info: &mut ContainerLaunchInfo) -> impl Iterator<Item = &mut Variable> {
    info.environment
        .iter_mut()
        .chain(&mut info.task_environment)
        .flat_map(|environment| &mut environment.variables)
}

fn reference(variable: &Variable) -> Option<(String, Secret)> {
    let secret = variable
        .secret
        .as_ref()
        .filter(|secret| secret.reference.is_some())?;
    Some((variable.name.clone(), secret.clone()))
}

impl ResolvedVariables {
    /// Those of the container's own command.
    pub(crate) fn of(config: &ContainerConfig) -> Self {
        let own = config
            .command_info
            .environment
            .iter()
            .flat_map(|environment| &environment.variables);
        Self(own.filter_map(reference).collect())
    }

    /// Puts the values back into the checkpoint of a session's parent, whose helper process is `pid`. Blocks.
    pub(crate) fn inherit(
        &mut self,
        parent: &mut ContainerLaunchInfo,
        pid: impl FnOnce() -> Option<i32>,
    ) -> Result<(), String> {
        let inherited: BTreeMap<String, Secret> =
            variables(parent).filter_map(|one| reference(one)).collect();
        if inherited.is_empty() {
            return Ok(());
        }
        let failed = |why: String| {
            format!("Failed to read the secret variables of the parent container: {why}")
        };
        let mut live = launched_with(pid()).map_err(failed)?;
        let mut values: BTreeMap<String, String> = variables(&mut live)
            .filter_map(|one| Some((one.name.clone(), one.value.take()?)))
            .collect();
        let of_task = secrets::take(&mut values);
        values.extend(of_task);
        for one in variables(parent).filter(|one| inherited.contains_key(&one.name)) {
            let value = values
                .get(&one.name)
                .ok_or_else(|| failed(format!("'{}' is missing", one.name)))?;
            *one = crate::steps::launch_info::variable(&one.name, value);
        }
        self.0.extend(inherited);
        Ok(())
    }

    /// An executor that runs as root is not given its task's variables, and finds only references in the `TaskInfo`.
    pub(crate) fn give_to_executor(
        &self,
        info: &mut ContainerLaunchInfo,
        resolved: &ContainerConfig,
    ) {
        if let Some(withheld) = info
            .task_environment
            .as_mut()
            .filter(|_| !self.0.is_empty())
        {
            let values = secrets::encode(secrets::variables(&resolved.command_info));
            // All of `info` must fit into one variable of 128 KiB, so it has each value once.
            let duplicates = withheld.variables.iter_mut();
            for duplicate in duplicates.filter(|one| self.0.contains_key(&one.name)) {
                duplicate.value = None;
            }
            info.environment
                .get_or_insert_default()
                .variables
                .push(crate::steps::launch_info::variable(TASK_SECRETS, &values));
        }
    }

    /// What may be written to disk.
    pub(crate) fn for_checkpoint<'a>(
        &self,
        info: &'a ContainerLaunchInfo,
    ) -> Cow<'a, ContainerLaunchInfo> {
        if self.0.is_empty() {
            return Cow::Borrowed(info);
        }
        let mut info = info.clone();
        info.environment
            .iter_mut()
            .for_each(|environment| environment.variables.retain(|one| one.name != TASK_SECRETS));
        for one in variables(&mut info) {
            if let Some(secret) = self.0.get(&one.name) {
                one.set_type(variable::Type::Secret);
                (one.value, one.secret) = (None, Some(secret.clone()));
            }
        }
        Cow::Owned(info)
    }
}

/// What a running helper process was told. The errors quote nothing of it.
fn launched_with(pid: Option<i32>) -> Result<ContainerLaunchInfo, String> {
    let path = format!("/proc/{}/environ", pid.ok_or("it has no process")?);
    let environment =
        std::fs::read(&path).map_err(|error| format!("{path}: {}", stout::strerror(&error)))?;
    let text = environment
        .split(|byte| *byte == 0)
        .find_map(|one| one.strip_prefix(b"MESOS_CONTAINERIZER_LAUNCH_INFO="));
    text.and_then(|text| proto::json::from_str(text).ok())
        .ok_or_else(|| format!("{path} has no launch information"))
}
