//! What an agent does with the files that SIGHUP has it read again.

use agent_core::Event;
use daemon::authorization::SharedAuthorizer;
use daemon::reload::Reload;
use libprocess::http::passwords::Passwords;
use proto::mesos::Credential;
use security::read_credential;
use tokio::sync::watch;

use crate::flags::SecurityFlags;
use crate::shell::{Input, Inputs};

/// Follows `--credential`, whose file held `first`.
pub(crate) fn credential(
    reload: &mut Reload,
    path: &str,
    first: Credential,
) -> watch::Receiver<Credential> {
    let (sender, receiver) = watch::channel(first.clone());
    let read = |path: &str| read_credential(path.as_ref()).map_err(|error| error.to_string());
    reload.file(("credential", path), first, read, move |_, new| {
        sender.send_replace(new.clone());
        Ok(format!(
            "the next authentication is with the new credential of '{}'",
            new.principal
        ))
    });
    receiver
}

/// `--acls`.
pub(crate) fn acls(
    reload: &mut Reload,
    flags: &SecurityFlags,
    authorizer: &SharedAuthorizer,
    inputs: Inputs,
) {
    reload.acls(flags.acls.as_ref(), authorizer, move |new| {
        inputs
            .blocking_send(Input::Event(Event::Acls(new)))
            .map_err(|_| "the agent is ending".to_owned())
    });
}

/// `--http_credentials`.
pub(crate) fn http_credentials(
    reload: &mut Reload,
    flags: &SecurityFlags,
    passwords: Option<Passwords>,
) {
    if let (Some(path), Some(passwords)) = (&flags.http_credentials, passwords) {
        reload.credentials(("http_credentials", &path.0), passwords, |_, _| {});
    }
}
