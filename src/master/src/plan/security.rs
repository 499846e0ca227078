//! Credentials, HTTP authenticators and the authorizer.

use std::collections::BTreeMap;

use authorizer::Authorizer;
use daemon::authorization;
use daemon::authorizer_plugin::AuthorizerPlugin;
use daemon::plan::{ErrorKind, Errors, PlanError};
use libprocess::http::passwords::Passwords;

use super::Machine;
use crate::flags::{SecurityFlags, principals};
use crate::realms::Realms;

const NO_CREDENTIALS: &str = "Failed to start master with authentication enabled: Failed to initialize authenticator 'crammd5': \
                              Authentication requires credentials";

/// What the shell and the HTTP server authenticate and authorize with.
pub(crate) struct SecurityPlan {
    /// The content of `--credentials`.
    pub credentials: Option<Passwords>,
    pub realms: Realms,
    pub authorizer_plugin: Option<AuthorizerPlugin>,
}

/// What the core decides with.
pub(super) struct Access {
    pub authorizer: Authorizer,
    pub framework_principals: BTreeMap<String, String>,
}

/// `plugins` is `None` if the modules are unknown.
pub(super) fn plan(
    flags: &SecurityFlags,
    plugins: Option<&plugins::Host>,
    machine: &Machine,
    errors: &mut Errors,
) -> Option<(SecurityPlan, Access)> {
    let authorizer = errors.keep(
        authorization::create(&flags.authorizers, flags.acls.as_deref()).map_err(PlanError::flag),
    );
    let plugin = plugins.map_or(Ok(None), |plugins| {
        authorization::plugin(&flags.authorizers, plugins)
    });
    let authorizer_plugin = errors.keep(plugin.map_err(PlanError::module));

    let credentials = errors.keep(credentials(flags, machine));
    if matches!(credentials, Some(None))
        && (flags.authenticate_frameworks || flags.authenticate_agents)
    {
        errors.push(PlanError::flag(NO_CREDENTIALS));
    }
    let realms = Realms::new(flags, &plugins.cloned().unwrap_or_default());
    if let (Some(credentials), Some(_)) = (&credentials, plugins) {
        errors.add(ErrorKind::Flag, realms.errors(credentials.as_ref()));
    }

    let assigned = principals::parse(flags.framework_principals.as_deref().unwrap_or_default());
    let framework_principals =
        errors.keep(assigned.map_err(|error| PlanError::flag(error.to_string())));
    let plan = SecurityPlan {
        credentials: credentials?,
        realms,
        authorizer_plugin: authorizer_plugin?,
    };
    Some((
        plan,
        Access {
            authorizer: authorizer?,
            framework_principals: framework_principals?,
        },
    ))
}

/// The file of another machine counts as present and empty.
fn credentials(flags: &SecurityFlags, machine: &Machine) -> Result<Option<Passwords>, PlanError> {
    let read = |path: &str| {
        if machine.is_local() {
            security::read_credentials(path.as_ref()).map(Passwords::new)
        } else {
            Ok(Passwords::default())
        }
    };
    let credentials = flags.credentials.as_ref().map(|path| read(&path.0));
    credentials
        .transpose()
        .map_err(|error| PlanError::file(format!("{error} (see --credentials flag)")))
}
