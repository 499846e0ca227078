//! HTTP requests that state claims in a token, as executors do (upstream: 3rdparty/libprocess/src/jwt_authenticator.cpp).

use std::time::{SystemTime, UNIX_EPOCH};

use libprocess::http::authentication::{Authentication, AuthenticationFuture, Authenticator, Principal, RequestHead};
use libprocess::http::{Response, header};

use crate::jwt;

/// Tokens that were signed with a key. The principal has claims and no name.
pub struct BearerAuthenticator {
    realm: String,
    key: Vec<u8>,
}

impl BearerAuthenticator {
    /// For one realm.
    pub fn new(realm: impl Into<String>, key: impl Into<Vec<u8>>) -> Self {
        Self { realm: realm.into(), key: key.into() }
    }

    fn principal(&self, request: &RequestHead, now: i64) -> Result<Principal, String> {
        let realm = &self.realm;
        let refused = |why: &str| format!("Bearer realm=\"{realm}\", error=\"invalid_token\", error_description=\"{why}\"");
        let Some(value) = request.headers.get(header::AUTHORIZATION) else { return Err(format!("Bearer realm=\"{realm}\"")) };
        let value = value.to_str().unwrap_or_default();
        let Some((scheme, token)) = value.split_once(' ').filter(|(_, token)| !token.contains(' ')) else {
            return Err(refused("Malformed 'Authorization' header"));
        };
        if scheme != "Bearer" {
            return Err(refused(&format!("Scheme '{scheme}' unsupported")));
        }
        let claims = jwt::verify(token, &self.key, now).map_err(|error| refused(&format!("Invalid JWT: {error}")))?;
        if claims.is_empty() { Err(refused("JWT claims missing")) } else { Ok(Principal { claims, ..Principal::default() }) }
    }
}

impl Authenticator for BearerAuthenticator {
    fn authenticate(&self, request: RequestHead) -> AuthenticationFuture {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let result = match self.principal(&request, i64::try_from(now).unwrap_or(i64::MAX)) {
            Ok(principal) => Authentication::Authenticated(principal),
            Err(challenge) => Authentication::Refused(Box::new(Response::unauthorized(&[challenge]))),
        };
        Box::pin(std::future::ready(result))
    }
}
