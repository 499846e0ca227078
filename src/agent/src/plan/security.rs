//! Credentials, keys, HTTP authenticators and the authorizer.

use std::os::unix::fs::PermissionsExt as _;

use authorizer::Authorizer;
use containerizer::Machine;
use daemon::authorization;
use daemon::authorizer_plugin::AuthorizerPlugin;
use libprocess::http::passwords::Passwords;
use proto::mesos::Credential;

use super::error::{ErrorKind, Errors, PlanError};
use crate::flags::AgentFlags;
use crate::realms::Realms;

/// The files of these flags have been read.
pub(crate) struct SecurityPlan {
    /// `--credential`
    pub credential: Option<Credential>,
    /// `--http_credentials`
    pub http_credentials: Option<Passwords>,
    /// `--jwt_secret_key`, which signs the tokens of executors.
    pub executor_key: Option<Vec<u8>>,
    pub realms: Realms,
    pub authorizer: Authorizer,
    pub authorizer_plugin: Option<AuthorizerPlugin>,
}

/// `plugins` is `None` if the modules are unknown. The files of another machine count as present and empty.
pub(super) fn plan(
    flags: &AgentFlags,
    plugins: Option<&plugins::Host>,
    machine: &Machine,
    errors: &mut Errors,
) -> Option<SecurityPlan> {
    let given = &flags.security;
    let see =
        |flag: &'static str| move |error| PlanError::file(format!("{error} (see --{flag} flag)"));
    let credential = flags
        .registration
        .credential
        .as_ref()
        .map(|path| path.0.as_str());
    let credential = errors.keep(read(credential, machine, |path| {
        security::read_credential(path.as_ref()).map_err(see("credential"))
    }));
    let http_credentials = given.http_credentials.as_ref().map(|path| path.0.as_str());
    let http_credentials = errors.keep(read(http_credentials, machine, |path| {
        security::read_credentials(path.as_ref())
            .map(Passwords::new)
            .map_err(see("http_credentials"))
    }));
    let executor_key = errors.keep(read(
        given.jwt_secret_key.as_ref().map(|path| path.0.as_str()),
        machine,
        read_key,
    ));

    let realms = Realms::new(
        given,
        executor_key.clone().flatten(),
        &plugins.cloned().unwrap_or_default(),
    );
    if let (Some(credentials), Some(_), Some(_)) = (&http_credentials, &executor_key, plugins) {
        errors.add(ErrorKind::Flag, realms.errors(credentials.as_ref()));
    }
    let authorizer = errors.keep(
        authorization::create(&given.authorizer, given.acls.as_deref()).map_err(PlanError::flag),
    );
    let plugin = plugins.map_or(Ok(None), |plugins| {
        authorization::plugin(&given.authorizer, plugins)
    });
    let authorizer_plugin = errors.keep(plugin.map_err(PlanError::module));
    Some(SecurityPlan {
        credential: credential?,
        http_credentials: http_credentials?,
        executor_key: executor_key?,
        realms,
        authorizer: authorizer?,
        authorizer_plugin: authorizer_plugin?,
    })
}

fn read<T: Default>(
    path: Option<&str>,
    machine: &Machine,
    read: impl FnOnce(&str) -> Result<T, PlanError>,
) -> Result<Option<T>, PlanError> {
    path.map(|path| {
        if machine.is_local() {
            read(path)
        } else {
            Ok(T::default())
        }
    })
    .transpose()
}

fn read_key(path: &str) -> Result<Vec<u8>, PlanError> {
    let key = std::fs::read(path)
        .map_err(|_| PlanError::file("Failed to read the file specified by --jwt_secret_key"))?;
    if std::fs::metadata(path).is_ok_and(|file| file.permissions().mode() & 0o007 != 0) {
        tracing::warn!(
            "Permissions on executor secret key file '{path}' are too open; it should NOT be accessible by others"
        );
    }
    Ok(key)
}
