//! `docker run` for a container of Mesos.
//!
//! Upstream: `Docker::RunOptions::create`, `Docker::run`.

pub mod network;
pub mod variables;
mod volumes;

use std::collections::BTreeMap;

use proto::mesos::internal::ContainerDnsInfo;
use proto::mesos::{CommandInfo, ContainerInfo, Parameter, Resource, value};
use stout::mesos_run::SECRETS_GUARD;
use stout::Bytes;

use crate::Limits;

/// A container to start. A task's or an executor's.
#[derive(Debug, Clone, Copy)]
pub struct Run<'a> {
    /// The image and where the container is.
    pub container: &'a ContainerInfo,
    /// What runs in it; nothing, and the image says it.
    pub command: &'a CommandInfo,
    /// Parameters that the agent adds to those of the framework.
    pub added_parameters: &'a [Parameter],
    /// What docker is to call it.
    pub name: &'a str,
    /// The sandbox, on this machine.
    pub sandbox: &'a str,
    /// The sandbox, in the container.
    pub mapped: &'a str,
    /// What it asked for.
    pub resources: &'a [Resource],
    /// Hard limits by name, where they differ from `resources`.
    pub limits: &'a BTreeMap<String, value::Scalar>,
    /// Whether `cpus` are a hard limit.
    pub hard_cpus: bool,
    /// Variables, which go before those of the command.
    pub environment: &'a BTreeMap<String, String>,
    /// `--default_container_dns`
    pub dns: Option<&'a ContainerDnsInfo>,
    /// The `uid:gid` that it is confined to.
    pub user: Option<&'a str>,
    /// Whether variables are kept out of the arguments.
    pub hide_variables: bool,
    /// Bytes of main memory of this machine.
    pub machine_memory: u64,
}

/// A task ends when its container does. With such a policy, Docker would start the container again, unknown to Mesos.
pub(crate) fn is_restart_policy(parameter: &Parameter) -> bool {
    parameter.key == "restart" && parameter.value != "no"
}

/// Must pass before any command gets the image.
pub fn check_image(image: &str) -> Result<(), String> {
    if image.starts_with('-') {
        let cause = "Docker would read a name that starts with '-' as an option";
        return Err(format!("Invalid image '{image}': {cause}"));
    }
    Ok(())
}

impl Run<'_> {
    /// The arguments after `run`. The error is upstream's text.
    pub(crate) fn arguments(&self) -> Result<Vec<String>, String> {
        let docker = self.container.docker.as_ref().ok_or("No docker info found in container info")?;
        let mut arguments = Vec::new();
        let mut add = |name: &str, value: String| arguments.extend([name.to_owned(), value]);
        self.limits().into_iter().for_each(|(name, value)| add(name, value.to_string()));
        let variables = variables::Variables::of(self)?;
        variables.arguments.into_iter().for_each(|variable| add("-e", variable));
        if let Some(user) = self.user {
            add("--user", user.to_owned());
            add("--security-opt", "no-new-privileges".to_owned());
        }
        let volumes = volumes::Volumes::of(self, docker)?;
        volumes.bindings.into_iter().for_each(|binding| add("-v", binding));
        arguments.extend(volumes.driver.map(|driver| format!("--volume-driver={driver}")));
        arguments.extend(network::arguments(self, docker)?);
        if self.command.shell() {
            arguments.extend(["--entrypoint", "/bin/sh"].map(str::to_owned));
        }
        arguments.extend(["--name", self.name].map(str::to_owned));
        let parameters = self.added_parameters.iter().chain(&docker.parameters).filter(|one| !network::is_network(one) && !is_restart_policy(one));
        let parameters = parameters.filter(|one| one.key != SECRETS_GUARD || !self.has_all_secrets());
        arguments.extend(parameters.map(|one| format!("--{}={}", one.key, one.value)));
        // After the parameters: a file that they name counts less than the command's variables.
        arguments.extend((!variables.file.is_empty()).then(|| "--env-file=/dev/stdin".to_owned()));
        check_image(&docker.image)?;
        arguments.push(docker.image.clone());
        arguments.extend(self.command_arguments()?);
        if docker.privileged() {
            arguments.insert(0, "--privileged".to_owned());
        }
        Ok(arguments)
    }

    /// An agent of Apache Mesos resolves none, although it may run this executor.
    fn has_all_secrets(&self) -> bool {
        let variables = self.command.environment.iter().flat_map(|all| &all.variables);
        let mut secrets = variables.filter(|one| one.secret.is_some());
        secrets.all(|one| self.environment.contains_key(&one.name))
    }

    fn limits(&self) -> Vec<(&'static str, u64)> {
        let limits = Limits::new(self.resources, self.limits, self.hard_cpus);
        // Without a limit of its own the request is one.
        let reserved = limits.requested.filter(|_| self.limits.contains_key("mem"));
        // Who may use more than was asked for is the first to go when the machine runs out of memory.
        let score = reserved.filter(|_| limits.bursts).map(|reserved| oom_score(reserved, self.machine_memory));
        let all = [
            ("--cpu-shares", limits.shares),
            ("--cpu-quota", limits.quota.limit().and_then(|quota| u64::try_from(quota.as_nanos() / 1000).ok())),
            ("--memory-reservation", reserved.map(Bytes::bytes)),
            ("--memory", limits.memory.limit().map(Bytes::bytes)),
            ("--oom-score-adj", score),
        ];
        all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }

    fn variables(&self) -> BTreeMap<&str, &str> {
        let own = self.command.environment.iter().flat_map(|environment| &environment.variables);
        let mut variables: BTreeMap<&str, &str> = own.map(|one| (one.name.as_str(), one.value())).collect();
        variables.extend(self.environment.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        variables.extend([("MESOS_SANDBOX", self.mapped), ("MESOS_CONTAINER_NAME", self.name)]);
        if let Some(resource) = self.resources.first() {
            let role = resource.allocation_info.as_ref().and_then(|info| info.role.as_deref());
            variables.insert("MESOS_ALLOCATION_ROLE", role.unwrap_or_default());
        }
        variables
    }

    fn command_arguments(&self) -> Result<Vec<String>, String> {
        let command = self.command;
        if command.shell() {
            let value = command.value.clone().ok_or("Shell specified but no command value provided")?;
            return Ok(vec!["-c".to_owned(), value]);
        }
        Ok(command.value.iter().chain(&command.arguments).cloned().collect())
    }
}

fn oom_score(requested: Bytes, machine: u64) -> u64 {
    1000 - (1000 * u128::from(requested.bytes()) / u128::from(machine.max(1))).min(1000) as u64
}

#[cfg(test)]
mod tests;
