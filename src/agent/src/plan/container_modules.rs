//! `--container_logger` and `--secret_resolver`: each names a built-in module or a plug-in.

use std::sync::Arc;

use containerizer::{
    ExternalLogger, FileResolver, JournaldFlags, Logger, SecretResolver, VaultResolver,
};
use daemon::modules::{
    EXTERNAL_LOGGER, FILE_SECRETS, JOURNALD_LOGGER, LOGROTATE, Named, Parameters, VAULT_SECRETS,
};
use plugins::{Host, Kind};

use super::error::PlanError;
use crate::flags::AgentFlags;

/// What the flag's module makes of its parameters; `None` without the flag, which can only name the module `known`.
pub(super) fn create<T>(
    named: &Named,
    (what, given): (&str, Option<&String>),
    known: &str,
    make: impl FnOnce(Parameters) -> Result<T, String>,
) -> Result<Option<T>, PlanError> {
    let Some(name) = given else { return Ok(None) };
    let failed = |error: &str| {
        PlanError::module(format!(
            "Failed to create {what}: Failed to create {what} module '{name}': {error}"
        ))
    };
    let parameters = named.built_in.get(name).cloned();
    let parameters = parameters.ok_or_else(|| {
        failed("Module is not built in, or not named by --modules or --modules_dir")
    })?;
    if name != known {
        return Err(failed(&format!("It is not a {what}")));
    }
    make(parameters).map(Some).map_err(|error| failed(&error))
}

/// `--container_logger`.
pub(super) fn logger(flags: &AgentFlags, named: &Named, host: &Host) -> Result<Logger, PlanError> {
    let name = flags.containerizer.container_logger.as_ref();
    if let Some(plugin) = name.and_then(|name| host.plugin(name, Kind::ContainerLogger)) {
        return Ok(Logger::Plugin(plugin));
    }
    let given = ("container logger", name);
    let logger = match name.map(String::as_str) {
        Some(EXTERNAL_LOGGER) => create(named, given, EXTERNAL_LOGGER, |parameters| {
            Ok(Logger::External(Box::new(ExternalLogger::new(
                parameters.into_iter(),
            )?)))
        }),
        Some(JOURNALD_LOGGER) => create(named, given, JOURNALD_LOGGER, |parameters| {
            Ok(Logger::Journald(Box::new(JournaldFlags::new(
                parameters.into_iter(),
            )?)))
        }),
        _ => create(named, given, LOGROTATE, |parameters| {
            Logger::logrotate(parameters.into_iter())
        }),
    };
    Ok(logger?.unwrap_or_default())
}

/// `--secret_resolver`.
pub(super) fn secret_resolver(
    flags: &AgentFlags,
    named: &Named,
    host: &Host,
) -> Result<Option<SecretResolver>, PlanError> {
    let name = flags.containerizer.secret_resolver.as_ref();
    if let Some(plugin) = name.and_then(|name| host.plugin(name, Kind::SecretResolver)) {
        return Ok(Some(SecretResolver::Plugin(plugin)));
    }
    let given = ("secret resolver", name);
    match name.map(String::as_str) {
        Some(VAULT_SECRETS) => create(named, given, VAULT_SECRETS, |parameters| {
            Ok(SecretResolver::Vault(Arc::new(VaultResolver::new(
                parameters.into_iter(),
            )?)))
        }),
        _ => create(named, given, FILE_SECRETS, |parameters| {
            Ok(SecretResolver::Files(Arc::new(FileResolver::new(
                parameters.into_iter(),
            )?)))
        }),
    }
}
