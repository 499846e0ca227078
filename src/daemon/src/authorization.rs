//! What the endpoints of every daemon ask of `--acls` (upstream: src/common/authorization.cpp).

use std::sync::{Arc, PoisonError, RwLock};

use authorizer::{Action, Approver, Authorizer, Subject};
use libprocess::Node;
use libprocess::http::authentication::Principal;
use libprocess::processes::Authorized;
use proto::mesos::AcLs;

/// The endpoints of `get_endpoints` that every daemon has.
const ENDPOINTS: [&str; 3] = ["/files/debug", "/logging/toggle", "/metrics/snapshot"];

/// The local authorizer; open without `--acls`. The error is upstream's text.
pub fn local(acls: Option<&AcLs>) -> Result<Authorizer, String> {
    let Some(acls) = acls else { return Ok(Authorizer::default()) };
    tracing::info!("Creating default 'local' authorizer");
    Authorizer::new(acls).map_err(|error| format!("Could not create 'local' authorizer: {error}"))
}

/// The authorizer that HTTP handlers ask. A reload replaces it for all clones; the cores get theirs as an event.
#[derive(Debug, Clone)]
pub struct SharedAuthorizer(Arc<RwLock<Authorizer>>);

impl SharedAuthorizer {
    pub fn new(authorizer: Authorizer) -> Self {
        Self(Arc::new(RwLock::new(authorizer)))
    }

    /// The one in force now.
    pub fn current(&self) -> Authorizer {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn replace(&self, authorizer: Authorizer) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = authorizer;
    }

    /// See [`Authorizer::is_open`]. A reload does not change it.
    pub fn is_open(&self) -> bool {
        self.current().is_open()
    }

    /// See [`Authorizer::approves`].
    pub fn approves(&self, subject: Subject<'_>, action: Action, object: Option<&str>) -> bool {
        self.current().approves(subject, action, object)
    }

    /// See [`Authorizer::approver`].
    pub fn approver(&self, subject: Subject<'_>, action: Action) -> Approver {
        self.current().approver(subject, action)
    }
}

/// Who sent a request, as the authorizer knows it.
pub fn subject(principal: Option<&Principal>) -> Subject<'_> {
    match principal {
        None => Subject::Anyone,
        Some(principal) => principal.value.as_deref().map_or(Subject::Unnamed, Subject::Named),
    }
}

/// Asks before the endpoints that have no action of their own are used.
pub fn guard(node: &Node, authorizer: &SharedAuthorizer) {
    if authorizer.is_open() {
        return;
    }
    for path in ENDPOINTS {
        let authorizer = authorizer.clone();
        node.set_authorization(
            path,
            Arc::new(move |head, principal| {
                let name = principal.as_ref().map_or_else(|| "ANY".to_owned(), ToString::to_string);
                tracing::info!("Authorizing principal '{name}' to {} the '{path}' endpoint", head.method);
                let allowed = authorizer.approves(subject(principal.as_deref()), Action::GetEndpoint, Some(path));
                Box::pin(std::future::ready(allowed))
            }),
        );
    }
}

/// Asks who wants to see a file, or nothing where everything is allowed. `object` is as the action says.
pub fn readers(authorizer: &SharedAuthorizer, action: Action, object: Option<String>) -> Option<Authorized> {
    if authorizer.is_open() {
        return None;
    }
    let authorizer = authorizer.clone();
    Some(Arc::new(move |principal| {
        let allowed = authorizer.approves(subject(principal.as_deref()), action, object.as_deref());
        Box::pin(std::future::ready(allowed))
    }))
}
