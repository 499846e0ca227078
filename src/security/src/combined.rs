//! Realms with several HTTP authenticators (upstream: src/authentication/http/combined_authenticator.cpp).

use std::sync::Arc;

use libprocess::http::authentication::{
    Authentication, AuthenticationFuture, Authenticator, RequestHead,
};
use libprocess::http::{Body, Response, StatusCode, header};

/// Asks authenticators in order until one accepts the request. Each has the name of its scheme.
pub struct CombinedAuthenticator(pub Vec<(String, Arc<dyn Authenticator>)>);

impl Authenticator for CombinedAuthenticator {
    fn authenticate(&self, request: RequestHead) -> AuthenticationFuture {
        let authenticators = self.0.clone();
        Box::pin(async move {
            let mut refusals = Vec::new();
            for (scheme, authenticator) in authenticators {
                match authenticator.authenticate(request.clone()).await {
                    Authentication::Authenticated(principal) => {
                        return Authentication::Authenticated(principal);
                    }
                    Authentication::Refused(response) => refusals.push((scheme, response)),
                }
            }
            Authentication::Refused(Box::new(combine(&refusals)))
        })
    }
}

/// 503 overrides 401, because the authenticator that is unavailable might have accepted the request. 401 overrides 403.
fn combine(refusals: &[(String, Box<Response>)]) -> Response {
    let occurs = |status: &StatusCode| {
        refusals
            .iter()
            .any(|(_, response)| response.status == *status)
    };
    let status = [StatusCode::SERVICE_UNAVAILABLE, StatusCode::UNAUTHORIZED]
        .into_iter()
        .find(occurs)
        .unwrap_or(StatusCode::FORBIDDEN);
    let (mut challenges, mut texts) = (Vec::new(), Vec::new());
    for (scheme, response) in refusals
        .iter()
        .filter(|(_, response)| response.status == status)
    {
        challenges.extend(
            response
                .headers
                .get(header::WWW_AUTHENTICATE)
                .and_then(|value| value.to_str().ok()),
        );
        if let Body::Bytes(text) = &response.body {
            texts.push(format!(
                "\"{scheme}\" authenticator returned:\n{}",
                String::from_utf8_lossy(text)
            ));
        }
    }
    let mut response = Response::text(status, texts.join("\n\n"));
    if status == StatusCode::UNAUTHORIZED {
        response.set(header::WWW_AUTHENTICATE, &challenges.join(","));
    }
    response
}
