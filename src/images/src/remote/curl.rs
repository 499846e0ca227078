//! One HTTP exchange, with `curl`. The body comes through a pipe, so it is limited and hashed while it arrives, and `curl`
//! cannot write to the store after the agent has died.
//! The headers come through a pipe too, because AppArmor can forbid `curl` to write files.
//!
//! Upstream: `curl` and `download` in `src/uri/fetchers/docker.cpp`.

use std::io;
use std::time::Duration;

use launch::program::Output;
use nix::fcntl::{FcntlArg, fcntl};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;

use crate::error::{Error, Kind};
use crate::pull::Pull;
use crate::pull::progress;
use crate::remote::limits;
use crate::remote::request::{self, Answer, Body, Request};
use crate::unpack;

/// The agent's `.curlrc` applies (CA, proxy), except for options that would hide or change responses, or follow redirects.
const OPTIONS: &str = "--no-location --no-fail --no-include --no-verbose --no-buffer -s -S -g --proto =http,https -K - -o -";
/// Exit codes: no connection, HTTP/2 framing, partial body, TLS handshake, empty reply, send, receive, HTTP/2 stream.
const CONNECTION_FAILURES: [i32; 8] = [7, 16, 18, 35, 52, 55, 56, 92];
/// The name of the proxy, or of the host.
const LOOKUP_FAILURES: [i32; 2] = [5, 6];
const TIMED_OUT: i32 = 28;
/// The response is not the requested range. `curl` then prints no body.
const NOT_THE_RANGE: i32 = 33;

/// A download is written when this much has arrived, or after [`BATCH_TIME`].
const BATCH_BYTES: usize = 1 << 20;
const BATCH_TIME: Duration = Duration::from_millis(200);
/// How much of a download stays in memory, in case it is an error page.
const EXCERPT_BYTES: usize = 16 << 10;
/// Older versions of `curl` have no limit of their own.
const MAX_HEADER_BYTES: u64 = 8 << 20;

/// The parts of a request that must not appear in the list of processes.
#[derive(Clone, Copy)]
pub struct Target<'a> {
    pub url: &'a str,
    pub authorization: Option<&'a str>,
    /// Percent-encoded. It makes the request a POST.
    pub form: Option<&'a str>,
}

impl<'a> Target<'a> {
    pub fn get(url: &'a str, authorization: Option<&'a str>) -> Self {
        Target {
            url,
            authorization,
            form: None,
        }
    }

    fn config(self, accept: &str) -> Result<String, String> {
        let url = self.url;
        if url.contains(|letter: char| letter.is_control() || "\"\\".contains(letter)) {
            return Err(format!("Invalid URL {:?}", stout::secrets::uri(url)));
        }
        let mut config = format!("url = \"{url}\"\nheader = \"Accept: {accept}\"\n");
        config.extend(self.form.map(|form| format!("data = \"{form}\"\n")));
        if let Some(value) = self.authorization {
            if value.contains(char::is_control) {
                return Err("Invalid value of header 'Authorization'".to_owned());
            }
            let value = value.replace('\\', "\\\\").replace('"', "\\\"");
            config += &format!("header = \"Authorization: {value}\"\n");
        }
        Ok(config)
    }
}

/// Returns a response of any status. A file keeps only the bytes of successful responses, even if they break off.
pub async fn send(pull: &Pull, target: Target<'_>, request: Request<'_>) -> Result<Answer, Error> {
    let Body::Appended(file, _) = request.body else {
        return run(pull, target, request).await?.into_answer(target.url);
    };
    loop {
        let before = file.end();
        let exchange = run(pull, target, request).await?;
        let status = exchange.answer.as_ref().map(|answer| answer.status);
        let is_range_refused = match status {
            Some(200 | 416 | 501) => true,
            Some(206) => exchange.output.status.code() == Some(NOT_THE_RANGE),
            _ => false,
        };
        // If the connection failed, a 200 may be a proxy's response to CONNECT.
        if before.length > 0 && is_range_refused && exchange.is_complete() {
            file.clear(pull.host()).await?;
            continue;
        }
        if !matches!(status, Some(200 | 206)) {
            file.truncate(pull.host(), before).await?;
        }
        return exchange.into_answer(target.url);
    }
}

struct Exchange {
    output: Output,
    answer: Option<Answer>,
}

impl Exchange {
    fn is_complete(&self) -> bool {
        matches!(self.output.status.code(), Some(0 | NOT_THE_RANGE))
    }

    fn into_answer(self, url: &str) -> Result<Answer, Error> {
        // The query of a redirect is often a signature.
        let shown = stout::secrets::uri(url);
        if !self.is_complete() {
            let kind = match self.output.status.code() {
                Some(code) if CONNECTION_FAILURES.contains(&code) => Kind::Connection,
                Some(code) if LOOKUP_FAILURES.contains(&code) => Kind::Lookup,
                Some(TIMED_OUT) => Kind::Stalled,
                _ => Kind::Other,
            };
            let cause = self.output.stderr.trim();
            return Err(Error::new(
                kind,
                format!("Failed to perform 'curl' for '{shown}': {cause}"),
            ));
        }
        let mut answer = self
            .answer
            .ok_or_else(|| format!("Unexpected answer for '{shown}'"))?;
        answer.location = answer
            .location
            .map(|location| request::redirect_target(url, &location));
        Ok(answer)
    }
}

async fn run(pull: &Pull, target: Target<'_>, request: Request<'_>) -> Result<Exchange, Error> {
    let host = pull.host();
    let config = target.config(request.accept)?;
    let (header_reader, header_writer) = io::pipe().map_err(pipe_error)?;
    let stall_seconds = pull.context.settings.stall_timeout.as_nanos() / 1_000_000_000;
    let (reader, writer) = io::pipe().map_err(pipe_error)?;
    let mut call = host
        .confined("curl")
        .args(OPTIONS.split(' '))
        .args(["-w", "", "-y", &stall_seconds.to_string()])
        .args(["-D", "/proc/self/fd/2"])
        .stderr(header_writer);
    match request.body {
        Body::Omitted => call = call.args(["--head"]),
        Body::InMemory(_) => {}
        Body::Appended(file, _) => {
            let _ = fcntl(&writer, FcntlArg::F_SETPIPE_SZ(unpack::PIPE_BYTES));
            let offset = file.end().length;
            if offset > 0 {
                call = call.args(["-C", &offset.to_string()]);
            }
        }
    }
    let reader = Receiver::from_owned_fd(reader.into()).map_err(pipe_error)?;
    pull.progress.note_traffic();
    let _open = pull.progress.open_requests.raise();
    let curl = async {
        let output = host.run(call.input(config).stdout(writer)).await;
        output.map_err(|error| Error::from(format!("Failed to execute 'curl': {error}")))
    };
    let (mut output, body, headers) = tokio::try_join!(
        curl,
        receive(pull, reader, request),
        receive_headers(header_reader, request)
    )?;

    let answer = request::parse(headers.as_bytes());
    // The error message follows the headers, which may contain signed URLs.
    output.stderr = match headers.rfind("curl: (") {
        Some(start) => headers[start..].to_owned(),
        None if answer.is_none() => headers,
        None => output.ending(),
    };
    Ok(Exchange {
        output,
        answer: answer.map(|answer| Answer { body, ..answer }),
    })
}

fn pipe_error(error: io::Error) -> Error {
    Error::io("read from 'curl'", &error)
}

/// Returns the standard error, which has the headers and then any error message.
async fn receive_headers(pipe: io::PipeReader, request: Request<'_>) -> Result<String, Error> {
    let pipe = Receiver::from_owned_fd(pipe.into()).map_err(pipe_error)?;
    let mut limited = pipe.take(MAX_HEADER_BYTES);
    let mut text = Vec::new();
    limited.read_to_end(&mut text).await.map_err(pipe_error)?;

    if limited.limit() == 0 {
        let purpose = request.purpose;
        return Err(format!("The response headers are too long when trying to {purpose}").into());
    }
    Ok(String::from_utf8_lossy(&text).into_owned())
}

/// Returns the body, or its start if it goes to a file.
async fn receive(pull: &Pull, mut pipe: Receiver, request: Request<'_>) -> Result<Vec<u8>, Error> {
    let too_long = |limit| {
        let limit = progress::size(limit);
        Error::from(format!(
            "The response is too long (more than {limit}) when trying to {}",
            request.purpose
        ))
    };
    let mut body = Vec::new();
    loop {
        let batch = next_batch(&mut pipe).await.map_err(pipe_error)?;
        if batch.is_empty() {
            return Ok(body);
        }
        pull.progress.note_traffic();
        match request.body {
            Body::Omitted => {}
            Body::InMemory(limit) if (body.len() + batch.len()) as u64 > limit => {
                return Err(too_long(limit));
            }
            Body::InMemory(_) => body.extend(batch),
            Body::Appended(file, limit) => {
                // The status is not known yet, and an error page can be longer than a small layer.
                if file.end().length + batch.len() as u64 > limit.max(limits::SHORT_BODY_BYTES) {
                    file.clear(pull.host()).await?;
                    return Err(too_long(limit));
                }
                body.extend(batch.iter().take(EXCERPT_BYTES - body.len()));
                file.append(pull.host(), batch).await?;
            }
        }
    }
}

/// Empty at the end of the body.
async fn next_batch(pipe: &mut Receiver) -> io::Result<Vec<u8>> {
    let mut batch = Vec::with_capacity(BATCH_BYTES);
    pipe.read_buf(&mut batch).await?;
    let fill = async {
        while batch.len() < BATCH_BYTES && pipe.read_buf(&mut batch).await? > 0 {}
        io::Result::Ok(())
    };
    tokio::time::timeout(BATCH_TIME, fill)
        .await
        .unwrap_or(Ok(()))?;
    Ok(batch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_header_nor_a_url_can_smuggle_options() {
        let hostile = "b\"\noutput = \"/x";
        assert!(
            Target::get("http://a.test/", Some(hostile))
                .config("*/*")
                .is_err()
        );
        assert!(Target::get(hostile, None).config("*/*").is_err());
    }
}
