//! What the endpoints of every daemon ask of `--acls` or of an authorizer plug-in (upstream: src/common/authorization.cpp).

use std::sync::{Arc, PoisonError, RwLock};

use authorizer::{Action, Approver, Authorizer, Permissions, Subject};
use libprocess::Node;
use libprocess::http::Response;
use libprocess::http::authentication::Principal;
use libprocess::processes::Authorized;
use plugins::{Host, Kind};
use proto::mesos::AcLs;
use stout::flags::Warning;

use crate::authorizer_plugin::{AuthorizerPlugin, Identity};
use crate::outage::unavailable;

/// The endpoints of `get_endpoints` that every daemon has.
const ENDPOINTS: [&str; 3] = ["/files/debug", "/logging/toggle", "/metrics/snapshot"];

/// The name of the authorizer that applies `--acls`.
pub const LOCAL: &str = "local";

/// The authorizer that a core begins with. The local one is open without `--acls`. The error is upstream's text.
pub fn create(name: &str, acls: Option<&AcLs>) -> Result<Authorizer, String> {
    if name != LOCAL {
        tracing::info!("Creating '{name}' authorizer");
        return Ok(Authorizer::delegated());
    }
    let Some(acls) = acls else { return Ok(Authorizer::default()) };
    tracing::info!("Creating default 'local' authorizer");
    Authorizer::new(acls).map_err(|error| format!("Could not create 'local' authorizer: {error}"))
}

/// The warning for `--acls` beside a plug-in, which overrides it as a module does in Apache Mesos.
pub fn unused_acls(name: &str, acls: Option<&AcLs>) -> Option<Warning> {
    (name != LOCAL && acls.is_some()).then(|| Warning(format!("Flag 'acls' has no effect: the authorizer is '{name}'")))
}

/// The plug-in that the name stands for, unless it is the local authorizer.
pub fn plugin(name: &str, plugins: &Host) -> Result<Option<AuthorizerPlugin>, String> {
    match name {
        LOCAL => Ok(None),
        _ if name.contains(',') => Err("Multiple authorizers not supported".to_owned()),
        _ => match plugins.plugin(name, Kind::Authorizer) {
            Some(plugin) => Ok(Some(AuthorizerPlugin::new(plugin))),
            None => Err(format!("Could not create '{name}' authorizer: it is neither 'local' nor a plug-in program in --modules")),
        },
    }
}

/// The authorizer that HTTP handlers ask. A reload replaces it for all clones; the cores get theirs as an event.
#[derive(Debug, Clone)]
pub struct SharedAuthorizer(Arc<RwLock<Authorizer>>, Option<AuthorizerPlugin>);

impl SharedAuthorizer {
    pub fn new(authorizer: Authorizer, plugin: Option<AuthorizerPlugin>) -> Self {
        Self(Arc::new(RwLock::new(authorizer)), plugin)
    }

    /// The plug-in that decides, if one does.
    pub fn plugin(&self) -> Option<&AuthorizerPlugin> {
        self.1.as_ref()
    }

    /// What the plug-in granted to a request's principal when the request was admitted.
    pub fn permissions(&self, principal: Option<&Principal>) -> Option<Permissions> {
        match principal {
            Some(principal) => attached(principal).cloned(),
            None => self.current().permissions(None).cloned(),
        }
    }

    /// Fetches permissions before the handlers of these realms run, so that those can decide without waiting.
    pub fn fetch_before(&self, node: &Node, realms: &[&str]) {
        for realm in realms.iter().filter(|_| self.plugin().is_some()) {
            let authorizer = self.clone();
            node.set_admission(realm, Arc::new(move |principal| Box::pin(authorizer.clone().admit(principal))));
        }
    }

    async fn admit(self, mut principal: Option<Principal>) -> Result<Option<Principal>, Box<Response>> {
        // A principal without a name has a token of this daemon, whose claims alone say what it may do.
        let has_own_token = principal.as_ref().is_some_and(|principal| principal.value.is_none());
        let Some(plugin) = self.plugin().filter(|_| !has_own_token) else { return Ok(principal) };
        let answer = plugin.permissions(&identity(principal.as_ref())).await.ok_or_else(|| unavailable("authorizer"))?;
        match &mut principal {
            Some(principal) => principal.attachment = Some(Arc::new(answer.permissions)),
            None => self.0.write().unwrap_or_else(PoisonError::into_inner).set_permissions(None, Some(answer.permissions)),
        }
        Ok(principal)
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
        Some(principal) => {
            let by_name = principal.value.as_deref().map_or(Subject::Unnamed, Subject::Named);
            attached(principal).map_or(by_name, Subject::Granted)
        }
    }
}

/// Who sent a request, as a plug-in knows it.
pub fn identity(principal: Option<&Principal>) -> Identity {
    principal.map(|principal| Identity { name: principal.value.clone(), claims: principal.claims.clone() }).unwrap_or_default()
}

fn attached(principal: &Principal) -> Option<&Permissions> {
    principal.attachment.as_ref()?.downcast_ref()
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
