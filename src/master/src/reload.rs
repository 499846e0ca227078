//! What a master does with the files that SIGHUP has it read again.

use std::collections::BTreeMap;

use daemon::authorization::SharedAuthorizer;
use daemon::reload::{Reload, changes};
use libprocess::http::passwords::Passwords;
use master_core::Event;
use master_core::reconciliation::Destination;
use proto::mesos::RateLimits;
use security::Authenticator;

use crate::flags::{SecurityFlags, check_rates};
use crate::intake::pid_of;
use crate::shell::{Input, Inputs};
use crate::subscribers::Subscribers;

/// `--credentials`, for HTTP and for agents and drivers.
///
/// A connected driver sends no password, so only the removal of its principal affects it. For HTTP schedulers, see [`crate::logins`].
pub(crate) fn credentials(
    reload: &mut Reload,
    flags: &SecurityFlags,
    passwords: Passwords,
    authenticator: Authenticator,
    inputs: Inputs,
) {
    let Some(path) = &flags.credentials else {
        return;
    };
    reload.credentials(("credentials", &path.0), passwords, move |old, new| {
        for (peer, principal) in authenticator.authenticated() {
            let valid = new.contains_key(&principal);
            if valid != old.contains_key(&principal) {
                let scheduler = Destination::Driver(pid_of(&peer));
                // Fails only if the master is shutting down.
                let _ = inputs
                    .blocking_send(Input::Event(Event::CredentialChanged { scheduler, valid }));
            }
        }
    });
}

/// `--acls`.
pub(crate) fn acls(
    reload: &mut Reload,
    flags: &SecurityFlags,
    authorizer: &SharedAuthorizer,
    inputs: Inputs,
    subscribers: Subscribers,
) {
    reload.acls(flags.acls.as_ref(), authorizer, move |new| {
        // A stream shows what its reader was allowed to see when it began.
        subscribers.disconnect();
        inputs
            .blocking_send(Input::Event(Event::Acls(new)))
            .map_err(|_| "the master is ending".to_owned())
    });
}

/// `--rate_limits`.
pub(crate) fn rate_limits(reload: &mut Reload, flags: &SecurityFlags, inputs: Inputs) {
    let by_principal = |all: &RateLimits| -> BTreeMap<_, _> {
        let shared = (
            "aggregate_default".to_owned(),
            (all.aggregate_default_qps, all.aggregate_default_capacity),
        );
        all.limits
            .iter()
            .map(|limit| (limit.principal.clone(), (limit.qps, limit.capacity)))
            .chain([shared])
            .collect()
    };
    reload.flag(
        "rate_limits",
        flags.rate_limits.as_ref(),
        move |old, new| {
            check_rates(new)?;
            inputs
                .blocking_send(Input::Event(Event::RateLimits(Box::new(new.clone()))))
                .map_err(|_| "the master is ending".to_owned())?;
            Ok(changes(&by_principal(old), &by_principal(new)))
        },
    );
}
