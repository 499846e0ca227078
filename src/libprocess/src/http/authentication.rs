//! Who asks: realms, their authenticators, and authorization of whole endpoints.
//!
//! Upstream: `3rdparty/libprocess/src/authenticator.cpp`, `authenticator_manager.cpp`,
//! `include/process/authenticator.hpp`.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use ::http::{HeaderMap, HeaderValue, Method, header};
use base64::Engine as _;
use proto::json;

use super::Response;
use super::passwords::{Login, Passwords};

/// Who was authenticated: a name, or claims, or both.
#[derive(Clone, Debug, Default)]
pub struct Principal {
    pub value: Option<String>,
    pub claims: BTreeMap<String, String>,
    /// Set by [`BasicAuthenticator`].
    pub login: Option<Login>,
    /// What the realm's [`Admission`] has found out about the principal.
    pub attachment: Option<Arc<dyn std::any::Any + Send + Sync>>,
}

/// As upstream's texts name it: by its name, or as JSON if there are claims.
impl std::fmt::Display for Principal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.value {
            Some(value) if self.claims.is_empty() => f.write_str(value),
            value => f.write_str(&json::object(|o| {
                o.optional("value", value.as_ref());
                if !self.claims.is_empty() {
                    o.object("claims", |o| self.claims.iter().for_each(|(name, value)| o.field(name, value)));
                }
            })),
        }
    }
}

/// What an authenticator looks at.
#[derive(Clone, Debug)]
pub struct RequestHead {
    pub method: Method,
    /// The path from the root, after delegation.
    pub full_path: String,
    pub headers: HeaderMap,
}

/// What came of an authentication.
#[derive(Debug)]
pub enum Authentication {
    Authenticated(Principal),
    /// The answer to send instead: 401 with a challenge, 403, or 503 if no decision could be made.
    Refused(Box<Response>),
}

pub type AuthenticationFuture = Pin<Box<dyn Future<Output = Authentication> + Send>>;

/// Tells who sent a request.
pub trait Authenticator: Send + Sync + 'static {
    fn authenticate(&self, request: RequestHead) -> AuthenticationFuture;
}

pub type AdmissionFuture = Pin<Box<dyn Future<Output = Result<Option<Principal>, Box<Response>>> + Send>>;

/// Runs after authentication for each request of a realm, anonymous ones included. The error is the response.
pub type Admission = Arc<dyn Fn(Option<Principal>) -> AdmissionFuture + Send + Sync>;

pub type AuthorizationFuture = Pin<Box<dyn Future<Output = bool> + Send>>;

/// Decides whether a principal may use an endpoint at all.
pub type AuthorizationCallback =
    Arc<dyn Fn(RequestHead, Option<Arc<Principal>>) -> AuthorizationFuture + Send + Sync>;

/// HTTP basic authentication.
#[derive(Clone, Debug)]
pub struct BasicAuthenticator {
    realm: String,
    credentials: Passwords,
}

impl BasicAuthenticator {
    pub fn new(realm: impl Into<String>, credentials: Passwords) -> BasicAuthenticator {
        BasicAuthenticator { realm: realm.into(), credentials }
    }

    fn principal(&self, headers: &HeaderMap) -> Option<Principal> {
        let (name, secret) = basic_credentials(headers.get(header::AUTHORIZATION)?)?;
        let login = self.credentials.log_in(&name, &secret)?;
        Some(Principal { value: Some(name), login: Some(login), ..Principal::default() })
    }
}

/// The name and the password in an `Authorization` header.
pub(super) fn basic_credentials(header: &HeaderValue) -> Option<(String, String)> {
    let encoded = header.to_str().ok()?.strip_prefix("Basic ")?.trim();
    let text = String::from_utf8(base64::engine::general_purpose::STANDARD.decode(encoded).ok()?).ok()?;
    text.split_once(':').map(|(name, secret)| (name.to_owned(), secret.to_owned()))
}

impl Authenticator for BasicAuthenticator {
    fn authenticate(&self, request: RequestHead) -> AuthenticationFuture {
        let result = match self.principal(&request.headers) {
            Some(principal) => Authentication::Authenticated(principal),
            None => {
                let challenge = format!("Basic realm=\"{}\"", self.realm);
                Authentication::Refused(Box::new(Response::unauthorized(&[challenge])))
            }
        };
        Box::pin(async move { result })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn ask(authorization: Option<&str>) -> Authentication {
        let mut headers = HeaderMap::new();
        if let Some(value) = authorization {
            headers.insert(header::AUTHORIZATION, value.parse().unwrap());
        }
        let credentials = [("ops".to_owned(), "ops-s".to_owned())].into();
        let request = RequestHead { method: Method::GET, full_path: "/master/state".into(), headers };
        BasicAuthenticator::new("mesos-master-readonly", credentials).authenticate(request).await
    }

    // upstream: HttpAuthenticationTest.Basic
    #[tokio::test]
    async fn only_a_known_name_with_its_secret_passes() {
        // "ops:ops-s" and "ops:wrong"
        assert!(matches!(ask(Some("Basic b3BzOm9wcy1z")).await, Authentication::Authenticated(p) if p.value.as_deref() == Some("ops")));
        for refused in [None, Some("Basic b3BzOndyb25n"), Some("Basic !"), Some("Bearer x"), Some("")] {
            let Authentication::Refused(response) = ask(refused).await else { panic!("{refused:?}") };
            assert_eq!(response.status, 401);
            assert_eq!(response.headers["WWW-Authenticate"], "Basic realm=\"mesos-master-readonly\"");
        }
    }
}
