//! `--container_logger` and `--secret_resolver`: each names a built-in module or a plug-in.

use std::sync::Arc;

use containerizer::{
    ExternalLogger, FileResolver, JournaldFlags, Logger, SecretResolver, VaultResolver,
};
use daemon::modules::{EXTERNAL_LOGGER, FILE_SECRETS, JOURNALD_LOGGER, LOGROTATE, VAULT_SECRETS};
use plugins::{Host, Kind};

use crate::flags::AgentFlags;
use crate::modules::{create, named};
use crate::settings::SettingsError;

/// Checks both flags without starting anything.
pub(crate) fn check(flags: &AgentFlags) -> [Result<(), SettingsError>; 2] {
    let is_program = |name: &Option<String>| {
        name.as_ref()
            .is_some_and(|name| named(flags).programs.contains_key(name))
    };
    let (names, host) = (&flags.containerizer, Host::default());
    [
        if is_program(&names.container_logger) {
            Ok(())
        } else {
            logger(flags, &host).map(drop)
        },
        if is_program(&names.secret_resolver) {
            Ok(())
        } else {
            secret_resolver(flags, &host).map(drop)
        },
    ]
}

/// `--container_logger`.
pub(crate) fn logger(flags: &AgentFlags, host: &Host) -> Result<Logger, SettingsError> {
    let name = flags.containerizer.container_logger.as_ref();
    if let Some(plugin) = name.and_then(|name| host.plugin(name, Kind::ContainerLogger)) {
        return Ok(Logger::Plugin(plugin));
    }
    let given = ("container logger", name);
    let logger = match name.map(String::as_str) {
        Some(EXTERNAL_LOGGER) => create(flags, given, EXTERNAL_LOGGER, |parameters| {
            Ok(Logger::External(Box::new(ExternalLogger::new(
                parameters.into_iter(),
            )?)))
        }),
        Some(JOURNALD_LOGGER) => create(flags, given, JOURNALD_LOGGER, |parameters| {
            Ok(Logger::Journald(Box::new(JournaldFlags::new(
                parameters.into_iter(),
            )?)))
        }),
        _ => create(flags, given, LOGROTATE, |parameters| {
            Logger::logrotate(parameters.into_iter())
        }),
    };
    Ok(logger?.unwrap_or_default())
}

/// `--secret_resolver`.
pub(crate) fn secret_resolver(
    flags: &AgentFlags,
    host: &Host,
) -> Result<Option<SecretResolver>, SettingsError> {
    let name = flags.containerizer.secret_resolver.as_ref();
    if let Some(plugin) = name.and_then(|name| host.plugin(name, Kind::SecretResolver)) {
        return Ok(Some(SecretResolver::Plugin(plugin)));
    }
    let given = ("secret resolver", name);
    match name.map(String::as_str) {
        Some(VAULT_SECRETS) => create(flags, given, VAULT_SECRETS, |parameters| {
            Ok(SecretResolver::Vault(Arc::new(VaultResolver::new(
                parameters.into_iter(),
            )?)))
        }),
        _ => create(flags, given, FILE_SECRETS, |parameters| {
            Ok(SecretResolver::Files(Arc::new(FileResolver::new(
                parameters.into_iter(),
            )?)))
        }),
    }
}
