//! An HTTP authenticator that asks a plug-in. See docs/plugins/kinds.md#http-authenticators.
//!
//! Calls with the same `Mesos-Stream-Id` stay in order, however long each takes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use libprocess::http::authentication::{
    Authentication, AuthenticationFuture, Authenticator, Principal, RequestHead,
};
use libprocess::http::{Response, StatusCode, header};
use plugins::v1::{AuthenticateRequest, AuthenticateResponse, http_authenticator};
use plugins::{Error, Plugin};

use crate::outage::{OutageLog, unavailable};

const DEADLINE: Duration = Duration::from_secs(5);

/// Of a principal with its claims, and of the challenges. Both are copied into logs or headers.
const MAX_BYTES: usize = 16 * 1024;

/// Authenticates the requests of one realm.
pub struct PluginAuthenticator {
    plugin: Plugin,
    realm: String,
    log: Arc<OutageLog>,
}

impl PluginAuthenticator {
    /// `realm` is passed on to the plug-in.
    pub fn new(plugin: Plugin, realm: &str) -> Self {
        Self {
            plugin,
            realm: realm.to_owned(),
            log: Arc::default(),
        }
    }
}

impl Authenticator for PluginAuthenticator {
    fn authenticate(&self, head: RequestHead) -> AuthenticationFuture {
        let (plugin, log, request) = (
            self.plugin.clone(),
            self.log.clone(),
            request(&self.realm, head),
        );
        Box::pin(async move {
            let failure = match plugin
                .call(http_authenticator::AUTHENTICATE, &request, DEADLINE)
                .await
                .map(decision)
            {
                Ok(Ok(authentication)) => return authentication,
                Ok(Err(why)) => plugin.invalid(why).to_string(),
                Err(error) => without_text(&plugin, &error),
            };
            log.warn(failure);
            Authentication::Refused(unavailable("authenticator"))
        })
    }
}

/// The plug-in's own text is left out, because it may quote the credentials.
fn without_text(plugin: &Plugin, error: &Error) -> String {
    let status = error
        .code()
        .map(|code| format!(", gRPC status {code:?}"))
        .unwrap_or_default();
    format!(
        "Plug-in '{}' failed to authenticate a request ({:?}{status})",
        plugin.name(),
        error.kind()
    )
}

fn request(realm: &str, head: RequestHead) -> AuthenticateRequest {
    let mut headers = BTreeMap::new();
    for name in head.headers.keys() {
        let values: Vec<_> = head
            .headers
            .get_all(name)
            .iter()
            .map(|value| String::from_utf8_lossy(value.as_bytes()))
            .collect();
        headers.insert(
            name.to_string(),
            values.join(if name == header::COOKIE { "; " } else { ", " }),
        );
    }
    AuthenticateRequest {
        realm: realm.to_owned(),
        method: head.method.to_string(),
        path: head.full_path,
        headers,
    }
}

/// The error says why the answer is invalid, without quoting it.
fn decision(answer: AuthenticateResponse) -> Result<Authentication, &'static str> {
    let response = |status, body: Option<String>| {
        body.map_or_else(
            || Response::plain(status),
            |body| Response::text(status, body),
        )
    };
    let refusal = match (answer.principal, answer.unauthorized, answer.forbidden) {
        (Some(principal), None, None) => {
            // A principal without a name would be taken for an executor or a resource provider.
            if principal.value.is_empty() || principal.value.contains(char::is_control) {
                return Err("the principal's value is empty or has control characters");
            }
            let claims: usize = principal
                .claims
                .iter()
                .map(|(name, value)| name.len() + value.len())
                .sum();
            if principal.value.len() + claims > MAX_BYTES {
                return Err("the principal is larger than 16 KB");
            }
            let principal = Principal {
                value: Some(principal.value),
                claims: principal.claims,
                ..Principal::default()
            };
            return Ok(Authentication::Authenticated(principal));
        }
        (None, Some(unauthorized), None) => {
            let challenges = unauthorized.challenges.join(", ");
            let printable = challenges
                .bytes()
                .all(|byte| byte == b' ' || byte.is_ascii_graphic());
            if challenges.is_empty() || challenges.len() > MAX_BYTES || !printable {
                return Err(
                    "the challenges are missing, larger than 16 KB, or not printable ASCII",
                );
            }
            response(StatusCode::UNAUTHORIZED, unauthorized.body)
                .with_header(header::WWW_AUTHENTICATE, &challenges)
        }
        (None, None, Some(forbidden)) => response(StatusCode::FORBIDDEN, forbidden.body),
        _ => return Err("exactly one of principal, unauthorized and forbidden must be set"),
    };
    Ok(Authentication::Refused(Box::new(refusal)))
}
