//! Who the agent is to registries: docker's configuration, `{"auths": {"<registry>": {"auth": "<base64>"}}}` or what is in it.
//!
//! Upstream: `parseAuthConfig` in `src/docker/spec.cpp`, `getAuthHeaderBasic` in `src/uri/fetchers/docker.cpp`.

use std::collections::BTreeMap;
use std::fmt;

use base64::Engine as _;
use launch::program;
use proto::json::Value;
use proto::mesos::{Secret, secret};

use crate::Host;

/// Under this name docker keeps the login to Docker Hub.
const HUB: &str = "https://index.docker.io/v1/";
/// How long a credential helper may take.
const HELPER_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);

/// What proves to one registry who asks.
#[derive(Clone, PartialEq, Eq)]
pub enum Login {
    /// `user:password` in base64.
    Basic(String),
    /// An OAuth2 refresh token.
    IdentityToken(String),
}

/// By registry.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Credentials {
    logins: BTreeMap<String, Login>,
    /// `credHelpers`; an empty name stands for none.
    helpers: BTreeMap<String, String>,
    /// `credsStore`: the helper for all other registries.
    store: Option<String>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.logins.keys()).finish()
    }
}

/// Whether it is a `.dockercfg`, which holds nothing but what is now in `auths`.
pub fn is_old_format(config: &BTreeMap<String, Value>) -> bool {
    !["auths", "credsStore", "credHelpers"]
        .iter()
        .any(|name| config.contains_key(*name))
}

/// Whether `host` or `host:443` is one of Docker Hub.
fn is_hub(host: &str) -> bool {
    let host = host.strip_suffix(":443").unwrap_or(host);
    let plain = host
        .bytes()
        .all(|letter| letter.is_ascii_alphanumeric() || b".-".contains(&letter));
    plain && (host == "docker.io" || host.ends_with(".docker.io"))
}

/// The same for all ways to name a registry.
fn key(url: &str) -> String {
    let host = url
        .split_once("://")
        .map_or(url, |(_, rest)| rest)
        .split('/')
        .next()
        .unwrap_or_default();
    if is_hub(host) { HUB } else { host }.to_owned()
}

fn text<'a>(members: &'a BTreeMap<String, Value>, name: &str) -> Option<&'a str> {
    match members.get(name) {
        Some(Value::String(text)) if !text.is_empty() => Some(text),
        _ => None,
    }
}

impl Login {
    fn new(user: &str, secret: &str) -> Login {
        match user {
            "<token>" => Login::IdentityToken(secret.to_owned()),
            _ => Login::Basic(
                base64::engine::general_purpose::STANDARD.encode(format!("{user}:{secret}")),
            ),
        }
    }

    fn of(entry: &BTreeMap<String, Value>) -> Option<Login> {
        let token =
            text(entry, "identitytoken").map(|token| Login::IdentityToken(token.to_owned()));
        let basic = text(entry, "auth").map(|auth| Login::Basic(auth.to_owned()));
        token.or(basic).or_else(|| {
            Some(Login::new(
                text(entry, "username")?,
                text(entry, "password")?,
            ))
        })
    }

    /// Asks a credential helper. What it prints on its standard output is never shown.
    async fn from_helper(
        host: &dyn Host,
        helper: &str,
        registry: &str,
    ) -> Result<Option<Login>, String> {
        let output = host
            .run(
                host.confined(helper)
                    .args(["get"])
                    .input(registry)
                    .timeout(HELPER_TIMEOUT),
            )
            .await;
        let output = output.map_err(|error| match error {
            program::Error::TimedOut(_) => "it timed out".to_owned(),
            error => format!("Failed to execute '{helper}': {error}"),
        })?;
        match proto::json::parse_value(&output.stdout) {
            Ok(Value::Object(found)) => Ok(text(&found, "Username")
                .zip(text(&found, "Secret"))
                .map(|(user, secret)| Login::new(user, secret))),
            _ if output.stdout.starts_with(b"credentials not found") => Ok(None),
            _ => Err(format!("{}: {}", output.status, output.stderr.trim())),
        }
    }
}

impl Credentials {
    /// From the members of the JSON object.
    pub fn parse(config: &BTreeMap<String, Value>) -> Result<Credentials, String> {
        let section = |name: &str| match config.get(name) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::Object(members)) => Ok(Some(members)),
            Some(_) => Err(format!(
                "Failed to parse docker config: '{name}' is not an object"
            )),
        };
        let auths = if is_old_format(config) {
            Some(config)
        } else {
            section("auths")?
        };
        let mut credentials = Credentials {
            store: text(config, "credsStore").map(str::to_owned),
            ..Credentials::default()
        };
        for (registry, value) in auths.into_iter().flatten() {
            let Value::Object(value) = value else {
                return Err(format!(
                    "Failed to parse docker config: '{registry}' is not an object"
                ));
            };
            if let Some(login) = Login::of(value) {
                credentials.logins.entry(key(registry)).or_insert(login);
            }
        }
        if let Some(helpers) = section("credHelpers")? {
            credentials.helpers = helpers
                .keys()
                .map(|name| {
                    (
                        key(name),
                        text(helpers, name).unwrap_or_default().to_owned(),
                    )
                })
                .collect();
        }
        Ok(credentials)
    }

    /// From what the user of an image sent.
    pub fn from_secret(secret: &Secret) -> Result<Credentials, String> {
        if secret.r#type() == secret::Type::Unknown {
            return Err("Secret has unknown type".to_owned());
        }
        let value = launch::secrets::value(secret).map_err(|error| error.to_string())?;
        match stout::flags::json::parse_secret(&stout::text::decode_lossy(value)) {
            Ok(Value::Object(config)) => Credentials::parse(&config),
            Ok(_) => Err("Failed to parse docker config: it is not an object".to_owned()),
            Err(error) => Err(format!("Failed to parse docker config: {error}")),
        }
    }

    /// The logins of a framework count more. Its helpers are not run: they would hand out what is root's.
    pub fn extend(&mut self, framework: Credentials) {
        if framework.store.is_some() || !framework.helpers.is_empty() {
            tracing::warn!(
                "Ignoring 'credsStore' and 'credHelpers' in the secret of an image: only --docker_config may name helpers"
            );
        }
        self.helpers.extend(
            framework
                .logins
                .keys()
                .map(|registry| (registry.clone(), String::new())),
        );
        self.logins.extend(framework.logins);
    }

    /// What to tell the server at `origin`, `https://host` or `http://host:port`.
    pub async fn of(&self, host: &dyn Host, origin: &str) -> Option<Login> {
        let registry = key(origin);
        if registry == HUB && !origin.starts_with("https://") {
            return None;
        }
        if let Some(name) = self
            .helpers
            .get(&registry)
            .or(self.store.as_ref())
            .filter(|name| !name.is_empty())
        {
            let helper = format!("docker-credential-{name}");
            match Login::from_helper(host, &helper, &registry).await {
                Ok(Some(login)) => return Some(login),
                Ok(None) => {}
                Err(error) => tracing::warn!(
                    "'{helper}' of --docker_config gave no credentials for '{}': {error}",
                    stout::secrets::address(&registry)
                ),
            }
        }
        let with_default_port = format!(
            "{registry}:{}",
            if origin.starts_with("https://") {
                443
            } else {
                80
            }
        );
        self.logins
            .get(&registry)
            .or_else(|| self.logins.get(&with_default_port))
            .cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // upstream: DockerSpecTest.ParseDockerConfig
    #[tokio::test]
    async fn a_registry_is_found_by_its_host_and_that_of_docker_by_any_of_its_names() {
        let text = br#"{"auths": {"https://index.docker.io/v1/": {"auth": "a"}, "https://quay.io/v2": {"auth": "b"}, "localhost:5000": {"auth": "c"}}}"#;
        let Ok(Value::Object(config)) = proto::json::parse_value(text) else {
            panic!()
        };
        let credentials = Credentials::parse(&config).unwrap();
        for (origin, auth) in [
            ("https://registry-1.docker.io", "a"),
            ("https://docker.io:443", "a"),
            ("https://quay.io", "b"),
            ("http://localhost:5000", "c"),
        ] {
            assert!(
                credentials.of(&crate::tests::Inline, origin).await
                    == Some(Login::Basic(auth.to_owned())),
                "{origin}"
            );
        }
        let others = [
            "https://docker.io.test",
            "https://mydocker.io",
            "https://a.test#.docker.io",
            "http://docker.io",
            "http://docker.io:80",
            "https://localhost",
        ];
        for origin in others {
            assert!(
                credentials
                    .of(&crate::tests::Inline, origin)
                    .await
                    .is_none(),
                "{origin}"
            );
        }
        assert!(!format!("{credentials:?}").contains("\"b\""));
    }
}
