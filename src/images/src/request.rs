//! Questions to registries, asked with `curl`.
//!
//! Upstream: `curl` and `download` in `src/uri/fetchers/docker.cpp`.

use std::path::Path;
use std::time::SystemTime;

use stout::Duration;

use super::challenge::{self, Challenge};
use crate::host::{Access, Host};

/// What came back; the body is in a file.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// `200`
    pub status: u16,
    /// Without parameters.
    pub content_type: String,
    /// What the registry wants to know first.
    pub challenges: Vec<Challenge>,
    /// Where a redirection leads, as a whole URL.
    pub location: Option<String>,
    /// How long a busy server wants to be left alone.
    pub retry_after: Option<std::time::Duration>,
}

/// Why a request has no response.
#[derive(Debug, PartialEq, Eq)]
pub enum Failure {
    /// The connection was refused or broke: a retry may succeed.
    Transient(String),
    /// Any other cause.
    Permanent(String),
}

/// Exit codes of `curl`: no connection, HTTP/2 framing, partial body, TLS handshake, empty reply, send, receive, HTTP/2 stream.
const TRANSIENT: [i32; 8] = [7, 16, 18, 35, 52, 55, 56, 92];

/// Gets `url` into the file `to`, or posts a percent-encoded `form` to it. Neither they nor headers appear in the list of processes.
pub async fn send(
    host: &dyn Host,
    url: &str,
    headers: &[(&str, &str)],
    form: Option<&str>,
    to: &Path,
    stall_timeout: Duration,
) -> Result<Answer, Failure> {
    if url.contains(|letter: char| letter.is_control() || "\"\\".contains(letter)) {
        return Err(Failure::Permanent(format!("Invalid URL {url:?}")));
    }
    let mut config = format!("url = \"{url}\"\n");
    config.extend(form.map(|form| format!("data = \"{form}\"\n")));
    // The query of a redirection is often a signature.
    let url = url.split('?').next().unwrap_or(url);
    for (name, value) in headers {
        if value.contains(|letter: char| letter.is_control()) {
            return Err(Failure::Permanent(format!(
                "Invalid value of header '{name}'"
            )));
        }
        config += &format!(
            "header = \"{name}: {}\"\n",
            value.replace('\\', "\\\\").replace('"', "\\\"")
        );
    }
    let heads = to.with_extension("head");
    let seconds = (stall_timeout.as_nanos() / 1_000_000_000).to_string();
    let text = |path: &Path| path.to_string_lossy().into_owned();
    // The agent's `.curlrc` applies (CA, proxy), except for options that would hide responses or follow redirections.
    let arguments = [
        "--no-location",
        "--no-fail",
        "--no-include",
        "--no-verbose",
        "-s",
        "-S",
        "-g",
        "--proto",
        "=http,https",
        "-w",
        "%{redirect_url}",
        "-y",
        &seconds,
        "-K",
        "-",
        "-D",
        &text(&heads),
        "-o",
        &text(to),
    ];
    let output = host
        .run(host.confined("curl").args(arguments).input(config))
        .await;
    let output =
        output.map_err(|error| Failure::Permanent(format!("Failed to execute 'curl': {error}")))?;
    if !output.status.success() {
        let message = format!(
            "Failed to perform 'curl' for '{url}': {}",
            output.stderr.trim()
        );
        let transient = output
            .status
            .code()
            .is_some_and(|code| TRANSIENT.contains(&code));
        return Err(if transient {
            Failure::Transient(message)
        } else {
            Failure::Permanent(message)
        });
    }
    let answer = parse(&read(host, &heads).await.map_err(Failure::Permanent)?);
    let location = String::from_utf8(output.stdout)
        .ok()
        .filter(|location| !location.is_empty());
    answer
        .map(|answer| Answer { location, ..answer })
        .ok_or_else(|| Failure::Permanent(format!("Unexpected answer for '{url}'")))
}

/// [`read_short`] on another thread.
pub(crate) async fn read(host: &dyn Host, path: &Path) -> Result<Vec<u8>, String> {
    host.access(Access::Brief, path, read_short).await?
}

/// Reads a file that nobody has reason to make long.
pub fn read_short(path: &Path) -> Result<Vec<u8>, String> {
    const LIMIT: u64 = 16 << 20;
    let failed = |why: &str| {
        format!(
            "Failed to read '{}': {why}",
            path.file_name().unwrap_or_default().to_string_lossy()
        )
    };
    match std::fs::metadata(path) {
        Ok(metadata) if metadata.len() > LIMIT => Err(failed("it is too long")),
        _ => std::fs::read(path).map_err(|error| failed(&stout::strerror(&error))),
    }
}

/// Seconds, or a date.
fn delay(value: &str) -> Option<std::time::Duration> {
    let until = || {
        Some(
            httpdate::parse_http_date(value)
                .ok()?
                .duration_since(SystemTime::now())
                .unwrap_or_default(),
        )
    };
    value
        .parse()
        .ok()
        .map(std::time::Duration::from_secs)
        .or_else(until)
}

/// The last of several heads counts: others are of proxies.
pub fn parse(heads: &[u8]) -> Option<Answer> {
    let text = String::from_utf8_lossy(heads);
    let mut answer = None;
    for line in text.lines() {
        if line.starts_with("HTTP/") {
            let status = line.split_whitespace().nth(1)?.parse().ok()?;
            answer = Some(Answer {
                status,
                ..Answer::default()
            });
        } else if let (Some(answer), Some((name, value))) = (&mut answer, line.split_once(':')) {
            let value = value.trim();
            match name.to_ascii_lowercase().as_str() {
                "content-type" => {
                    answer.content_type = value
                        .split(';')
                        .next()
                        .unwrap_or_default()
                        .trim()
                        .to_owned()
                }
                "www-authenticate" => answer.challenges.extend(challenge::parse(value)),
                "retry-after" => answer.retry_after = delay(value),
                _ => {}
            }
        }
    }
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_head_is_that_of_the_answer() {
        let heads = b"HTTP/1.1 307 Temporary Redirect\r\nContent-Type: text/html\r\n\r\nHTTP/2 401 \r\n\
                      www-authenticate: Bearer realm=\"x\"\r\nContent-Type: application/json; charset=utf-8\r\n\r\n";
        let challenges = challenge::parse("Bearer realm=x");
        let answer = Answer {
            status: 401,
            content_type: "application/json".to_owned(),
            challenges,
            ..Answer::default()
        };
        assert_eq!(parse(heads), Some(answer));
        assert_eq!(parse(b""), None);
    }

    #[tokio::test]
    async fn a_header_cannot_smuggle_options() {
        let answer = send(
            &crate::tests::Inline,
            "http://127.0.0.1:1/",
            &[("A", "b\"\noutput = \"/x")],
            None,
            Path::new("/tmp/x"),
            Duration::ZERO,
        )
        .await;
        assert_eq!(
            answer,
            Err(Failure::Permanent("Invalid value of header 'A'".to_owned()))
        );
    }
}
