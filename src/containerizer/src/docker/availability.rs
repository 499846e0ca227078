//! Asks whether the Docker daemon can run commands, as the executors do before a command check.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

use super::{Settings, cli};

const TIMEOUT: Duration = Duration::from_secs(10);
/// The rest of a longer response is ignored.
const MAX_RESPONSE: u64 = 64 << 10;

/// Why Docker is unavailable.
#[derive(Debug, thiserror::Error)]
pub enum Unavailable {
    #[error("cannot connect to '{socket}': {}", stout::strerror(.error))]
    Connect { socket: String, error: io::Error },
    #[error("it closes the connection without a response")]
    Closed,
    #[error("it does not respond within {} s", TIMEOUT.as_secs())]
    TimedOut,
    #[error("it cannot reach containerd")]
    Containerd,
}

impl Settings {
    /// Reads `/_ping` and `/version`.
    pub async fn ping(&self) -> Result<(), Unavailable> {
        let pinged = tokio::time::timeout(TIMEOUT, ping(&self.docker.socket)).await;
        pinged.unwrap_or(Err(Unavailable::TimedOut))
    }

    /// Whether the program of `--docker` reaches a daemon. It may be a wrapper that needs no
    /// socket.
    pub async fn client_works(&self) -> bool {
        let listed = cli::ask(self, &self.docker.list_running()).await;
        listed.is_ok_and(|output| output.result.is_ok())
    }
}

pub(super) async fn is_podman(socket: &str) -> Result<bool, Unavailable> {
    let (head, _) = send(socket, "GET", "/_ping", "").await?;
    let head = head.to_ascii_lowercase();
    Ok(head.contains(&format!("\r\n{}:", docker::PODMAN_HEADER)))
}

async fn ping(socket: &str) -> Result<(), Unavailable> {
    let Some(path) = docker::path_after_ping(is_podman(socket).await?) else {
        return Ok(());
    };

    match send(socket, "GET", path, "").await? {
        (_, body) if docker::lacks_containerd(&body) => Err(Unavailable::Containerd),
        _ => Ok(()),
    }
}

/// Returns the head and the body of the response. The request's `body` is JSON or empty. With
/// HTTP/1.0, the response has no chunks, and ends with the connection.
pub(super) async fn send(
    socket: &str,
    method: &str,
    path: &str,
    body: &str,
) -> Result<(String, Vec<u8>), Unavailable> {
    send_for(socket, method, path, body, 0).await
}

/// As [`send`], for a response with up to `more` further bytes.
pub(super) async fn send_for(
    socket: &str,
    method: &str,
    path: &str,
    body: &str,
    more: u64,
) -> Result<(String, Vec<u8>), Unavailable> {
    let connected = UnixStream::connect(socket).await;
    let mut stream = connected.map_err(|error| Unavailable::Connect {
        socket: socket.to_owned(),
        error,
    })?;

    let mut request = format!("{method} {path} HTTP/1.0\r\nHost: docker\r\nConnection: close\r\n");
    if method == "POST" {
        request += "Content-Type: application/json\r\n";
        request += &format!("Content-Length: {}\r\n", body.len());
    }
    request += &format!("\r\n{body}");

    // Any response counts, even if the connection then breaks.
    let mut response = Vec::new();
    let _ = stream.write_all(request.as_bytes()).await;
    let _ = stream
        .take(MAX_RESPONSE + more)
        .read_to_end(&mut response)
        .await;

    if response.is_empty() {
        return Err(Unavailable::Closed);
    }
    let end = response.windows(4).position(|bytes| bytes == b"\r\n\r\n");
    let body = response.split_off(end.map_or(response.len(), |end| end + 4));
    Ok((String::from_utf8_lossy(&response).into_owned(), body))
}
