//! The resolver for Vault's key/value engines: `name` is a path in the engine, and `key` a field of that secret.
//!
//! Like image pulls it uses `curl`. The token goes through curl's standard input, and the response through its output.

use std::collections::BTreeMap;
use std::net::IpAddr;

use bytes::Bytes;
use launch::curl::option;
use proto::json::{self, Json, Value};
use proto::mesos::secret::Reference;
use stout::Duration;
use stout::flags::FilePath;

use super::{Error, MAX_SIZE, Requester, components, stated_per_role};
use crate::concurrency::blocking::{self, Dependency};
use crate::config::module_parameters::{load, required};
use crate::host::program::{self, Limiter, Output};
use crate::provisioner::program::confined;

/// Characters of an error text that go into a status.
const LONGEST_REASON: usize = 300;

/// The pauses before the retries of a request.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(500), Duration::from_millis(1500)];
/// The exit codes of curl for a connection that is refused, or closed before the response is complete.
const CONNECTION_FAILURES: [i32; 5] = [7, 18, 52, 55, 56];

/// The fields of the secrets that one launch has read, by URL: a user name and its password are of the same version.
pub(super) type Documents = BTreeMap<String, BTreeMap<String, Value>>;

stout::flags! {
    /// The parameters of the module.
    pub struct VaultFlags {
        /// URL of the server, such as `https://vault.example.com:8200`.
        address: Option<String>, Implemented;
        /// File with the token. It is read for every request.
        token_file: Option<FilePath>, Implemented;
        /// CA certificates for the server, instead of the system's.
        ca_file: Option<FilePath>, Implemented;
        /// The namespace of the engine.
        namespace: Option<String>, Implemented;
        /// Where the engine is mounted.
        mount: String = "secret", Implemented;
        /// The version of the engine: 1 or 2.
        kv_version: u16 = 2u16, Implemented;
        /// Resolve the references of a role below the path with its name.
        per_role: Option<bool>, Implemented;
        /// The deadline of one request.
        timeout: Duration = Duration::from_secs(10), Implemented;
    }
}

/// The module `mesos_VaultSecretResolver`.
#[derive(Debug)]
pub struct VaultResolver {
    /// The URL that the paths of secrets are appended to.
    engine: String,
    token_file: String,
    per_role: bool,
    flags: VaultFlags,
    calls: Limiter,
}

fn url_path(components: &[&str]) -> String {
    components
        .iter()
        .flat_map(|part| {
            [
                "/".to_owned(),
                libprocess::http::percent_encode(part).replace('\x7f', "%7F"),
            ]
        })
        .collect()
}

/// Whether the host of a URL is `localhost` or a loopback address.
fn is_loopback(url: &str) -> bool {
    let authority = url.split('/').nth(2).unwrap_or_default();
    let host = authority.rsplit('@').next().unwrap_or_default();
    let host = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next(),
        None => host.split(':').next(),
    };
    let host = host.unwrap_or_default();
    host.eq_ignore_ascii_case("localhost")
        || host
            .parse::<IpAddr>()
            .is_ok_and(|address| address.to_canonical().is_loopback())
}

/// Whether a later attempt can succeed. 412 comes from a standby that lags, and 501 from a Vault that is not initialized.
fn is_transient(curl: &Output) -> bool {
    match curl.status.code() {
        Some(0) => matches!(response(curl).0, 412 | 429 | 500 | 502..=599),
        code => code.is_some_and(|code| CONNECTION_FAILURES.contains(&code)),
    }
}

/// curl prints the status after the body.
fn response(curl: &Output) -> (u16, &[u8]) {
    let (body, status) = curl.stdout.split_at(curl.stdout.len().saturating_sub(3));
    (
        String::from_utf8_lossy(status).parse().unwrap_or_default(),
        body,
    )
}

fn one_line(text: &str) -> String {
    text.split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
        .chars()
        .take(LONGEST_REASON)
        .collect()
}

impl VaultResolver {
    /// Checks the parameters. Neither the server nor the token is needed before the first launch.
    pub fn new(parameters: impl Iterator<Item = (String, String)>) -> Result<Self, String> {
        let trimmed: Vec<_> = parameters
            .map(|(name, value)| (name, value.trim().to_owned()))
            .collect();
        if let Some((name, _)) = trimmed
            .iter()
            .find(|(_, value)| value.contains(char::is_control))
        {
            return Err(format!(
                "The parameter '{name}' contains a control character"
            ));
        }
        let flags = load(
            VaultFlags::defaults(),
            trimmed.into_iter(),
            stout::flags::no_files,
        )?;
        let address = required("address", flags.address.as_deref())?.trim_end_matches('/');
        if !address.starts_with("https://") && !address.starts_with("http://") {
            return Err("The parameter 'address' must start with https:// or http://".to_owned());
        }
        if flags.ca_file.is_some() && !address.starts_with("https://") {
            return Err(
                "The parameter 'ca_file' needs an 'address' that starts with https://".to_owned(),
            );
        }
        if flags.timeout < Duration::from_millis(1) {
            return Err("The parameter 'timeout' must be at least 1ms".to_owned());
        }
        let mount = components(flags.mount.trim_matches('/'))
            .map_err(|error| format!("The parameter 'mount' is invalid: {error}"))?;
        let engine = match flags.kv_version {
            1 => format!("{address}/v1{}", url_path(&mount)),
            2 => format!("{address}/v1{}/data", url_path(&mount)),
            _ => return Err("The parameter 'kv_version' must be 1 or 2".to_owned()),
        };
        Ok(Self {
            engine,
            token_file: required("token_file", flags.token_file.clone())?.0,
            per_role: stated_per_role(flags.per_role)?,
            flags,
            calls: Limiter::default(),
        })
    }

    pub(super) async fn read(
        &self,
        reference: &Reference,
        requester: &Requester<'_>,
        documents: &mut Documents,
    ) -> Result<Bytes, Error> {
        let (role, name) = requester.path(&reference.name, self.per_role)?;
        let url = format!("{}{}{}", self.engine, url_path(&role), url_path(&name));
        if !documents.contains_key(&url) {
            let output = self.get_with_retries(&url).await?;
            let (status, body) = response(&output);
            documents.insert(url.clone(), fields(status, body, self.flags.kv_version)?);
        }
        let fields = &documents[&url];
        let mut text = String::new();
        match reference
            .key
            .as_ref()
            .map(|key| fields.get(key).ok_or(Error::NoKey))
            .transpose()?
        {
            Some(Value::String(value)) => text.clone_from(value),
            Some(value) => value.write(&mut text),
            None => Value::Object(fields.clone()).write(&mut text),
        }
        Ok(text.into())
    }

    async fn token(&self) -> Result<String, Error> {
        let failed = |why: &str| {
            Error::Store(format!(
                "cannot read the Vault token from '{}': {why}",
                self.token_file
            ))
        };
        let path = std::path::PathBuf::from(&self.token_file);
        let bytes = blocking::run(Dependency::file_system(&path), move || std::fs::read(path))
            .await
            .map_err(|error| failed(&error.to_string()))?
            .map_err(|error| failed(&stout::strerror(&error)))?;
        let text = stout::text::decode(&bytes).map_err(|error| failed(&error.to_string()))?;
        let token = text.trim().to_owned();
        if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(failed("the file must contain one token and nothing else"));
        }
        Ok(token)
    }

    async fn get_with_retries(&self, url: &str) -> Result<Output, Error> {
        let mut output = self.get(url).await?;
        for pause in RETRY_PAUSES {
            if !is_transient(&output) {
                break;
            }
            tokio::time::sleep(pause.to_std()).await;
            output = self.get(url).await?;
        }
        if !output.status.success() {
            return Err(Error::Store(format!(
                "the request to Vault failed: {}",
                one_line(&output.stderr)
            )));
        }
        Ok(output)
    }

    /// Runs curl once. Redirects are not followed, so the token reaches no other server.
    async fn get(&self, url: &str) -> Result<Output, Error> {
        let timeout = self.flags.timeout.to_std();
        let late = || {
            Error::Store(format!(
                "Vault did not answer within {}",
                self.flags.timeout
            ))
        };
        let token = tokio::time::timeout(timeout, self.token())
            .await
            .map_err(|_| late())??;
        let mut config = option("url", url) + &option("header", &format!("X-Vault-Token: {token}"));
        // Vault Agent and Vault Proxy can require it.
        config += &option("header", "X-Vault-Request: true");
        config.extend(
            self.flags
                .namespace
                .as_ref()
                .map(|name| option("header", &format!("X-Vault-Namespace: {name}"))),
        );
        // Without `capath`, curl also trusts the system's directory of certificates.
        config.extend(
            self.flags
                .ca_file
                .as_ref()
                .map(|file| option("cacert", &file.0) + &option("capath", "/dev/null")),
        );
        config.extend(is_loopback(url).then(|| option("noproxy", "*")));
        config += &option("max-filesize", &(8 * MAX_SIZE).to_string());
        // The agent can end before its deadline does.
        config += &option(
            "max-time",
            &(self.flags.timeout.to_std().as_secs() + 10).to_string(),
        );
        let arguments = ["-q", "-s", "-S", "-g", "-w", "%{http_code}", "-K", "-"];
        let call = confined("curl", &arguments).input(config).timeout(timeout);
        self.calls
            .run("read", call)
            .await
            .map_err(|error| match error {
                program::Error::TimedOut(_) => late(),
                program::Error::TooMuchOutput(limit) => {
                    Error::Store(format!("Vault answered with more than {limit} bytes"))
                }
                error => Error::Store(format!("Failed to execute 'curl': {error}")),
            })
    }
}

/// The fields of the secret in a response.
fn fields(status: u16, body: &[u8], version: u16) -> Result<BTreeMap<String, Value>, Error> {
    let object = |value| match value {
        Some(Value::Object(members)) => Some(members),
        _ => None,
    };
    let mut response = object(json::parse_value(body).ok()).unwrap_or_default();
    if status == 200 {
        let data = object(response.remove("data"));
        let data = if version == 1 {
            data
        } else {
            data.and_then(|mut data| object(data.remove("data")))
        };
        return data.ok_or_else(|| {
            Error::Store(format!(
                "the response is not that of a Vault KV engine of version {version}"
            ))
        });
    }
    let first = |list| match response.get(list) {
        Some(Value::Array(texts)) => texts.iter().find_map(|text| {
            if let Value::String(text) = text {
                Some(one_line(text))
            } else {
                None
            }
        }),
        _ => None,
    };
    match first("errors").or_else(|| first("warnings")) {
        Some(reason) => Err(Error::Store(format!(
            "Vault answered with status {status}: {reason}"
        ))),
        None if status == 404 => Err(Error::NotFound),
        None => Err(Error::Store(format!("Vault answered with status {status}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unexpected_response_is_not_quoted() {
        for body in [
            "hunter2",
            r#"{"data": "hunter2"}"#,
            r#"{"data": {"password": "hunter2"}}"#,
            r#"{"data": {"data": hunter2"#,
            "",
        ] {
            for status in [0, 200, 307, 404, 500] {
                let error = fields(status, body.as_bytes(), 2).unwrap_err().to_string();
                assert!(!error.contains("hunter2"), "{error}");
            }
        }
    }

    #[test]
    fn wrong_parameters_are_named() {
        let error = |name: &str, value: &str| {
            let mut all = BTreeMap::from([("address", "http://127.0.0.1:1"), ("token_file", "/t")]);
            all.insert(name, value);
            VaultResolver::new(
                all.into_iter()
                    .map(|(name, value)| (name.to_owned(), value.to_owned())),
            )
            .unwrap_err()
        };
        let wrong = [
            ("address", "host:8200"),
            ("kv_version", "3"),
            ("mount", "a/../b"),
            ("namespace", "a\nb"),
            ("ca_file", "/ca"),
            ("timeout", "0secs"),
            ("token", "x"),
        ];
        for (name, value) in wrong {
            assert!(
                error(name, value).contains(&format!("'{name}'")),
                "{}",
                error(name, value)
            );
        }
    }

    #[test]
    fn only_local_addresses_bypass_the_proxy() {
        for host in [
            "127.0.0.1:8200",
            "127.1.2.3",
            "LocalHost:1",
            "[::1]:8200",
            "me:pw@localhost",
        ] {
            assert!(is_loopback(&format!("http://{host}/v1/a@b")), "{host}");
        }
        for host in [
            "10.0.0.1:8200",
            "localhost.example.com",
            "127.0.0.1.example.com",
            "localhost:pw@example.com",
            "[fd00::1]",
        ] {
            assert!(!is_loopback(&format!("http://{host}/v1/a")), "{host}");
        }
    }
}
