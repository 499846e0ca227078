//! The one place where secret references become values (`--secret_resolver`).
//!
//! All references of a container are resolved before anything is created for it. The result is a second copy of its
//! `ContainerConfig`, which only the provisioner and the isolators that declare `reads_secrets` see. Checkpoints, loggers and
//! plug-ins get the original. Nothing is resolved for a running container, or during recovery.
//!
//! Upstream: `include/mesos/secret/resolver.hpp`, `src/secret/resolver.cpp`.

mod files;
pub(crate) mod for_docker;
pub(crate) mod launch_record;
mod plugin;
mod vault;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use proto::mesos::secret::{self, Reference};
use proto::mesos::slave::ContainerConfig;
use proto::mesos::{CommandInfo, Image, Secret};
use resources::Resources;

use crate::concurrency::queues;
use crate::{Config, ContainerId};
pub use files::FileResolver;
pub use for_docker::{check_docker_check, check_docker_volumes, docker_variables};
pub use vault::VaultResolver;

/// The largest value of a secret, in bytes.
const MAX_SIZE: usize = 1 << 20;

/// Where the values of references come from.
#[derive(Debug, Clone)]
pub enum SecretResolver {
    /// Files below a directory.
    Files(Arc<FileResolver>),
    /// A key/value engine of Vault.
    Vault(Arc<VaultResolver>),
    /// A program.
    Plugin(plugins::Plugin),
}

/// Why a reference has no value. No text contains a value.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("the name must be a path without empty, '.' or '..' components")]
    Name,
    #[error("the resolver has 'per_role' set, and this container has no role")]
    NoRole,
    #[error("there is no such secret")]
    NotFound,
    #[error("the secret has no such key")]
    NoKey,
    #[error("the value is larger than {MAX_SIZE} bytes")]
    TooLarge,
    #[error("the value is not UTF-8 text without null bytes; use a secret volume")]
    NotText,
    /// The store is unavailable, refuses, or gives an unexpected response.
    #[error("{0}")]
    Store(String),
    #[error(transparent)]
    Plugin(#[from] plugins::Error),
}

/// What a secret is used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Use {
    Variable,
    /// A volume, or the credentials for an image.
    Content,
    /// The reference stays beside the value, because the volume's checkpoint keeps the reference.
    Csi,
}

/// Who asks.
struct Requester<'a> {
    id: &'a ContainerId,
    config: &'a ContainerConfig,
    role: Option<String>,
}

impl Requester<'_> {
    /// The components of the path that a name stands for, below the role's own if `per_role` is set.
    fn path<'a>(
        &'a self,
        name: &'a str,
        per_role: bool,
    ) -> Result<(Vec<&'a str>, Vec<&'a str>), Error> {
        let role = per_role.then(|| {
            self.role
                .as_deref()
                .ok_or(Error::NoRole)
                .and_then(components)
        });
        Ok((
            role.transpose()?.unwrap_or_default(),
            components(name.strip_prefix('/').unwrap_or(name))?,
        ))
    }
}

/// There is no default: `false` opens every secret to every role, and `true` renames them all.
fn stated_per_role(parameter: Option<bool>) -> Result<bool, String> {
    const MISSING: &str = "The parameter 'per_role' is missing. With 'false', every role can read \
        every secret, as before this parameter was required. With 'true', NAME is resolved as \
        ROLE/NAME, so move the secrets first";
    parameter.ok_or_else(|| MISSING.to_owned())
}

fn components(path: &str) -> Result<Vec<&str>, Error> {
    let plain = |part| {
        if matches!(part, "" | "." | "..") {
            Err(Error::Name)
        } else {
            Ok(part)
        }
    };
    path.split('/').map(plain).collect()
}

/// The secrets that a container needs. Docker containers use only variables.
fn secrets_of(config: &mut ContainerConfig, docker: bool) -> Vec<(&mut Secret, Use)> {
    fn of_image(image: &mut Option<Image>) -> Option<(&mut Secret, Use)> {
        Some((
            image.as_mut()?.docker.as_mut()?.config.as_mut()?,
            Use::Content,
        ))
    }
    let variables = config
        .command_info
        .environment
        .iter_mut()
        .flat_map(|environment| &mut environment.variables);
    let mut all: Vec<_> = variables
        .filter_map(|one| Some((one.secret.as_mut()?, Use::Variable)))
        .collect();
    let Some(info) = config.container_info.as_mut().filter(|_| !docker) else {
        return all;
    };
    all.extend(
        info.mesos
            .as_mut()
            .and_then(|mesos| of_image(&mut mesos.image)),
    );
    for volume in &mut info.volumes {
        all.extend(of_image(&mut volume.image));
        let Some(source) = &mut volume.source else {
            continue;
        };
        all.extend(source.secret.as_mut().map(|secret| (secret, Use::Content)));
        if let Some(csi) = source
            .csi_volume
            .as_mut()
            .and_then(|csi| csi.static_provisioning.as_mut())
        {
            let both = csi
                .node_stage_secrets
                .values_mut()
                .chain(csi.node_publish_secrets.values_mut());
            all.extend(both.map(|secret| (secret, Use::Csi)));
        }
    }
    all
}

/// The role that the master allocated the executor's resources to. What a caller of the agent API claims does not count.
fn role(agent: &Config, id: &ContainerId, config: &ContainerConfig) -> Option<String> {
    let root = match id.parent {
        Some(_) => &crate::files::runtime_dir::launched_with(&agent.runtime_dir, id.root())?,
        None => config,
    };
    root.executor_info.as_ref()?;
    // The master checks only resources that are not empty, and `from_proto` drops the others. A command executor's own
    // resources do not count either: the agent copies their role from the task's first resource, even an empty one.
    let task = root.task_info.as_ref();
    let checked = Resources::from_proto(task.map_or(&root.resources, |task| &task.resources));
    let role = checked.iter().next()?.allocation_role()?;
    Some(role.to_string())
}

/// A copy of `config` with values in place of its references; `None` if the agent has no resolver.
pub(crate) async fn resolve(
    agent: &Config,
    id: &ContainerId,
    config: &ContainerConfig,
    in_docker: bool,
) -> Result<Option<Box<ContainerConfig>>, String> {
    let Some(resolver) = &agent.secret_resolver else {
        return Ok(None);
    };
    let mut resolved = Box::new(config.clone());
    let mut references = secrets_of(&mut resolved, in_docker);
    references.retain(|(secret, _)| secret.reference.is_some());
    if !references.is_empty() {
        let requester = Requester {
            id,
            config,
            role: role(agent, id, config),
        };
        tokio::select! {
            filled = resolver.fill(references, &requester) => filled?,
            () = queues::cancelled() => return Err("Container is being destroyed while its secrets are resolved".to_owned()),
        }
    }
    Ok(Some(resolved))
}

/// Refuses a secret variable whose value would not reach the task unchanged. Variables travel as JSON text.
pub(crate) fn check_variables(command: &CommandInfo) -> Result<(), String> {
    let environment = command.environment.iter();
    for variable in environment.flat_map(|environment| &environment.variables) {
        let value = variable.secret.as_ref().and_then(|one| one.value.as_ref());
        if value.is_some_and(|value| std::str::from_utf8(&value.data).is_err()) {
            let (name, error) = (variable.name.escape_debug(), Error::NotText);
            return Err(format!(
                "Failed to set the secret variable '{name}': {error}"
            ));
        }
    }
    Ok(())
}

impl SecretResolver {
    /// A copy of `config` with values in place of its references, without a containerizer: for `mesos plugin test`.
    pub async fn resolved(
        &self,
        id: &ContainerId,
        config: &ContainerConfig,
        role: Option<String>,
    ) -> Result<ContainerConfig, crate::Error> {
        let mut resolved = config.clone();
        let mut references = secrets_of(&mut resolved, false);
        references.retain(|(secret, _)| secret.reference.is_some());
        let requester = Requester { id, config, role };
        self.fill(references, &requester).await?;
        Ok(resolved)
    }

    /// Asks once for each distinct reference.
    async fn fill(
        &self,
        secrets: Vec<(&mut Secret, Use)>,
        requester: &Requester<'_>,
    ) -> Result<(), String> {
        let mut known: BTreeMap<(String, Option<String>), Bytes> = BTreeMap::new();
        let mut documents = vault::Documents::new();
        for (secret, purpose) in secrets {
            let reference = secret.reference.take().unwrap_or_default();
            let failed = |error: Error| {
                let key = reference
                    .key
                    .as_ref()
                    .map(|key| format!(" (key '{}')", key.escape_debug()))
                    .unwrap_or_default();
                format!(
                    "Failed to resolve secret '{}'{key}: {error}",
                    reference.name.escape_debug()
                )
            };
            let id = (reference.name.clone(), reference.key.clone());
            let data = match known.get(&id) {
                Some(data) => data.clone(),
                None => self
                    .read(&reference, requester, &mut documents)
                    .await
                    .map_err(failed)?,
            };
            check(&data, purpose).map_err(failed)?;
            known.insert(id, data.clone());
            secret.set_type(secret::Type::Value);
            secret.value = Some(secret::Value { data });
            secret.reference = (purpose == Use::Csi).then_some(reference);
        }
        Ok(())
    }

    async fn read(
        &self,
        reference: &Reference,
        requester: &Requester<'_>,
        documents: &mut vault::Documents,
    ) -> Result<Bytes, Error> {
        match self {
            Self::Files(files) => files.read(reference, requester).await,
            Self::Vault(vault) => vault.read(reference, requester, documents).await,
            Self::Plugin(program) => plugin::read(program, reference, requester).await,
        }
    }
}

fn check(data: &[u8], purpose: Use) -> Result<(), Error> {
    if data.len() > MAX_SIZE {
        Err(Error::TooLarge)
    } else if purpose != Use::Content && (data.contains(&0) || str::from_utf8(data).is_err()) {
        Err(Error::NotText)
    } else {
        Ok(())
    }
}
