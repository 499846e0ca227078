//! Requests to a registry, through its redirections, challenges and busy times.
//!
//! Every server is first asked without credentials, and gets only its own: a redirection carries none along.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use libprocess::http::percent_encode;
use proto::json::Value;

use super::challenge::Challenge;
use super::credentials::{Credentials, Login};
use super::manifest::member;
use super::request::{self, Answer, Failure};
use crate::Host;

const MOST_REDIRECTIONS: usize = 10;
/// How often a request is repeated.
const RETRIES: u32 = 5;
/// The first wait when it names none; doubled each time.
const BACKOFF: Duration = Duration::from_millis(500);
/// A server that asks for a longer wait fails the pull at once.
const LONGEST_WAIT: Duration = Duration::from_secs(120);
/// Characters of a registry's reason that go into a status.
const LONGEST_REASON: usize = 500;

/// For one repository.
#[derive(Clone)]
pub struct Client {
    host: Arc<dyn Host>,
    repository: String,
    credentials: Credentials,
    stall_timeout: stout::Duration,
    /// What each origin has accepted.
    authorizations: BTreeMap<String, String>,
}

/// `scheme://host:port`
fn origin(url: &str) -> &str {
    let start = url.find("://").map_or(0, |at| at + 3);
    url[start..]
        .find(['/', '?', '#'])
        .map_or(url, |end| &url[..start + end])
}

/// Whether going on to `next` leaves TLS behind.
fn downgrades(first: &str, next: &str) -> bool {
    first.starts_with("https://") && !next.starts_with("https://")
}

/// What the body of a refusal says.
fn reason(body: &[u8]) -> Option<String> {
    let body = proto::json::parse_value(body).ok()?;
    let found = match member(&body, "errors") {
        Some(Value::Array(errors)) => member(errors.first()?, "message"),
        _ => member(&body, "details"),
    };
    let Some(Value::String(message)) = found else {
        return None;
    };
    Some(message.chars().take(LONGEST_REASON).collect())
}

/// Anything but 200 is an error with the server's reason.
async fn succeeded(
    host: &dyn Host,
    answer: Answer,
    purpose: &str,
    body: &Path,
) -> Result<Answer, String> {
    if answer.status == 200 {
        return Ok(answer);
    }
    let mut text = format!(
        "Unexpected HTTP response '{}' when trying to {purpose}",
        answer.status
    );
    let body = request::read(host, body).await.unwrap_or_default();
    text.extend(reason(&body).map(|reason| format!(": {reason}")));
    text.extend(
        answer
            .retry_after
            .map(|wait| format!(" (Retry-After: {} seconds)", wait.as_secs())),
    );
    Err(text)
}

impl Client {
    /// Nothing is sent yet.
    pub fn new(
        host: Arc<dyn Host>,
        repository: String,
        credentials: Credentials,
        stall_timeout: stout::Duration,
    ) -> Client {
        Client {
            host,
            repository,
            credentials,
            stall_timeout,
            authorizations: BTreeMap::new(),
        }
    }

    /// Gets `first` into the file `to`. `purpose` completes "when trying to" in errors.
    pub async fn get(
        &mut self,
        first: &str,
        accept: &str,
        to: &Path,
        purpose: &str,
    ) -> Result<Answer, String> {
        let mut url = first.to_owned();
        for _ in 0..MOST_REDIRECTIONS {
            let known = self.authorizations.get(origin(&url)).map(String::as_str);
            let mut answer = self.send(&url, accept, known, None, to).await?;
            // Object storage behind the registry's own address refuses a signed URL that also has credentials.
            if url != first && known.is_some() && matches!(answer.status, 400 | 403) {
                answer = self.send(&url, accept, None, None, to).await?;
            }
            // Some registries hide a private repository from strangers and send no challenge.
            if answer.status == 401 || (known.is_none() && matches!(answer.status, 400 | 403 | 404))
            {
                let login = if downgrades(first, &url) {
                    None
                } else {
                    self.credentials.of(&*self.host, origin(&url)).await
                };
                answer = self
                    .authenticate(&url, accept, login.as_ref(), answer, to)
                    .await?;
            }
            match answer.location.take() {
                Some(location) => url = location,
                None => return succeeded(&*self.host, answer, purpose, to).await,
            }
        }
        Err(format!("Too many redirections when trying to {purpose}"))
    }

    /// Asks again with a token for each Bearer challenge, then with the password, until one is accepted.
    async fn authenticate(
        &mut self,
        url: &str,
        accept: &str,
        login: Option<&Login>,
        refusal: Answer,
        to: &Path,
    ) -> Result<Answer, String> {
        let challenges = refusal.challenges.clone();
        let bearers = challenges
            .iter()
            .filter(|challenge| challenge.scheme == "bearer");
        let basic = bearers.clone().next().is_none()
            || challenges
                .iter()
                .any(|challenge| challenge.scheme == "basic");
        let mut last = Ok(refusal);
        for bearer in bearers.map(Some).chain([None]) {
            let authorization = match (bearer, login) {
                (Some(challenge), _) => match self
                    .token(url, challenge, login, &to.with_extension("token"))
                    .await
                {
                    Ok(token) => format!("Bearer {token}"),
                    Err(error) => {
                        last = Err(error);
                        continue;
                    }
                },
                (None, Some(Login::Basic(auth))) if basic => format!("Basic {auth}"),
                (None, _) => break,
            };
            let answer = self
                .send(url, accept, Some(&authorization), None, to)
                .await?;
            if answer.status != 401 {
                self.authorizations
                    .insert(origin(url).to_owned(), authorization);
                return Ok(answer);
            }
            last = Ok(answer);
        }
        last
    }

    async fn token(
        &self,
        challenger: &str,
        challenge: &Challenge,
        login: Option<&Login>,
        to: &Path,
    ) -> Result<String, String> {
        let realm = challenge
            .parameters
            .get("realm")
            .ok_or("Missing 'realm' in header WWW-Authenticate")?;
        let query = self.token_query(challenge);
        let mut url = format!(
            "{realm}{}{query}",
            if realm.contains('?') { '&' } else { '?' }
        );
        let (mut basic, mut form) = (None, None);
        match login {
            None => {}
            Some(_) if downgrades(challenger, realm) => {
                tracing::warn!("Not sending credentials to '{realm}', which has no TLS")
            }
            Some(Login::Basic(auth)) => basic = Some(format!("Basic {auth}")),
            Some(Login::IdentityToken(token)) => {
                url.clone_from(realm);
                form = Some(format!(
                    "{query}&client_id=mesos&grant_type=refresh_token&refresh_token={}",
                    percent_encode(token)
                ));
            }
        }
        for _ in 0..MOST_REDIRECTIONS {
            let mut answer = self
                .send(&url, "*/*", basic.as_deref(), form.as_deref(), to)
                .await?;
            let Some(location) = answer.location.take() else {
                let withheld = login.is_some() && downgrades(challenger, realm);
                let note = if withheld {
                    " without credentials, because it has no TLS"
                } else {
                    ""
                };
                succeeded(&*self.host, answer, &format!("GET '{url}'{note}"), to).await?;
                return read_token(&request::read(&*self.host, to).await?);
            };
            if origin(&location) != origin(realm) {
                (basic, form) = (None, None);
            }
            url = location;
        }
        Err(format!(
            "Too many redirections when trying to GET '{realm}'"
        ))
    }

    fn token_query(&self, challenge: &Challenge) -> String {
        let pull = format!("repository:{}:pull", self.repository);
        let scopes = challenge
            .parameters
            .get("scope")
            .unwrap_or(&pull)
            .split_whitespace()
            .map(|scope| ("scope", scope));
        let service = challenge
            .parameters
            .get("service")
            .map(|service| ("service", service.as_str()));
        let pairs = service
            .into_iter()
            .chain(scopes)
            .map(|(name, value)| format!("{name}={}", percent_encode(value)));
        pairs.collect::<Vec<_>>().join("&")
    }

    /// One request, repeated while the server is busy or the connection breaks.
    async fn send(
        &self,
        url: &str,
        accept: &str,
        authorization: Option<&str>,
        form: Option<&str>,
        to: &Path,
    ) -> Result<Answer, String> {
        let mut headers = vec![("Accept", accept)];
        headers.extend(authorization.map(|value| ("Authorization", value)));
        let mut retries = 0;
        loop {
            let backoff = BACKOFF * 2u32.pow(retries);
            let answer =
                match request::send(&*self.host, url, &headers, form, to, self.stall_timeout).await
                {
                    Ok(answer) => answer,
                    Err(Failure::Transient(error)) if retries < RETRIES => {
                        tracing::warn!("{error}; retrying in {backoff:?}");
                        tokio::time::sleep(backoff).await;
                        retries += 1;
                        continue;
                    }
                    Err(Failure::Transient(error) | Failure::Permanent(error)) => {
                        return Err(error);
                    }
                };
            let wait = answer.retry_after.unwrap_or(backoff);
            if !matches!(answer.status, 408 | 429 | 500 | 502..=504)
                || retries == RETRIES
                || wait > LONGEST_WAIT
            {
                return Ok(answer);
            }
            tracing::warn!(
                "The registry of '{}' responded with {}; retrying in {wait:?}",
                self.repository,
                answer.status
            );
            tokio::time::sleep(wait).await;
            retries += 1;
        }
    }
}

fn read_token(body: &[u8]) -> Result<String, String> {
    let value = proto::json::parse_value(body).map_err(|_| "Parsing the JSON object failed")?;
    match member(&value, "token").or_else(|| member(&value, "access_token")) {
        Some(Value::String(token)) => Ok(token.clone()),
        _ => Err("Failed to find token in JSON object".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_origin_is_where_the_connection_goes() {
        for rest in ["", "/v2/b", "?.docker.io/v2", "#.docker.io/v2"] {
            assert_eq!(
                origin(&format!("https://a.test:1{rest}")),
                "https://a.test:1"
            );
        }
    }
}
