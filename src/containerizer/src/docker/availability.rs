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
    let response = ask(socket, "GET", "/_ping").await?.to_ascii_lowercase();
    Ok(response.contains(&format!("\r\n{}:", docker::PODMAN_HEADER)))
}

async fn ping(socket: &str) -> Result<(), Unavailable> {
    let Some(path) = docker::path_after_ping(is_podman(socket).await?) else {
        return Ok(());
    };

    let response = ask(socket, "GET", path).await?;
    match response.split_once("\r\n\r\n") {
        Some((_, body)) if docker::lacks_containerd(body.as_bytes()) => {
            Err(Unavailable::Containerd)
        }
        _ => Ok(()),
    }
}

/// With HTTP/1.0, the response has no chunks, and ends with the connection.
pub(super) async fn ask(socket: &str, method: &str, path: &str) -> Result<String, Unavailable> {
    send(socket, method, path, "").await
}

/// As [`ask`], with a body in JSON unless that is empty.
pub(super) async fn send(
    socket: &str,
    method: &str,
    path: &str,
    body: &str,
) -> Result<String, Unavailable> {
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
    let _ = stream.take(MAX_RESPONSE).read_to_end(&mut response).await;

    if response.is_empty() {
        return Err(Unavailable::Closed);
    }
    Ok(String::from_utf8_lossy(&response).into_owned())
}
