//! Requests to reload: SIGHUP, or `mesos service reload`, which also learns the result.
//!
//! That command sends one line over a Unix socket, and gets one JSON value back.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::Path;
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::{sleep, timeout};

use super::hangups::Hangups;
use crate::mesos::run::reporting::service_log::Log;
use crate::mesos::{Failure, Kind};

/// The socket of the package's unit.
pub const DEFAULT_SOCKET: &str = "/run/mesos-services/control";
const REQUEST: &[u8; 7] = b"reload\n";
/// For a process that is starting, and for a client's request or its reading of the answer.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

type Answer = Result<String, String>;

pub struct Reloads {
    hangups: Hangups,
    listener: Option<UnixListener>,
    pending: Option<Request>,
}

/// A signal has no client.
#[derive(Default)]
pub struct Request(Option<UnixStream>);

impl Reloads {
    pub fn listen(socket: Option<&Path>) -> Result<Self, Failure> {
        let hangups = Hangups::listen()?;
        let listener = socket.map(|path| bind(path).map_err(|e| Failure::of_file(path, &e)));
        Ok(Self {
            hangups,
            listener: listener.transpose()?,
            pending: None,
        })
    }

    /// Returns once a request is pending.
    pub async fn wait(&mut self) {
        if self.pending.is_none() {
            self.pending = Some(tokio::select! {
                () = self.hangups.receive() => Request(None),
                client = accept(self.listener.as_ref()) => Request(Some(client)),
            });
        }
    }

    pub fn take(&mut self) -> Request {
        self.pending.take().unwrap_or_default()
    }
}

impl Request {
    pub async fn answer(self, result: Result<String, Failure>) {
        let answer: Answer = result.map_err(|failure| failure.to_string());
        let text = match &answer {
            Ok(text) => format!("Reloaded. {text}"),
            Err(text) => format!("The reload failed. {text}"),
        };
        Log::default().lines(&text);

        if let (Some(mut client), Ok(json)) = (self.0, serde_json::to_vec(&answer)) {
            let _ = timeout(PEER_TIMEOUT, client.write_all(&json)).await;
        }
    }
}

fn bind(path: &Path) -> io::Result<UnixListener> {
    // A process that has ended leaves its socket behind.
    let is_socket = fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket());
    let connected = std::os::unix::net::UnixStream::connect(path);
    if is_socket && connected.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused) {
        fs::remove_file(path)?;
    }

    let listener = UnixListener::bind(path)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
    Ok(listener)
}

async fn accept(listener: Option<&UnixListener>) -> UnixStream {
    let Some(listener) = listener else {
        return std::future::pending().await;
    };
    loop {
        let Ok((mut client, _)) = listener.accept().await else {
            sleep(RETRY_INTERVAL).await;
            continue;
        };

        // A connection alone is no request: a second process connects to see whether this one runs.
        let mut line = [0; REQUEST.len()];
        let _ = timeout(PEER_TIMEOUT, client.read_exact(&mut line)).await;
        if line == *REQUEST {
            return client;
        }
    }
}

/// Asks the process that listens on `socket` to reload, and returns its report.
pub async fn request_reload(socket: &Path) -> Result<String, Failure> {
    let mut process = connect(socket).await?;
    let mut json = Vec::new();
    if process.write_all(REQUEST).await.is_ok() {
        let _ = process.read_to_end(&mut json).await;
    }

    match serde_json::from_slice::<Answer>(&json) {
        Ok(answer) => answer.map_err(Failure::new),
        Err(_) => Err(Failure::new(
            "The process has stopped or no longer leads, and may have applied only some \
             definitions. Reload again",
        )),
    }
}

async fn connect(socket: &Path) -> Result<UnixStream, Failure> {
    let started = Instant::now();
    loop {
        let error = match UnixStream::connect(socket).await {
            Ok(process) => return Ok(process),
            Err(error) => error,
        };
        let failure = Failure::of_file(socket, &error);
        if error.kind() == ErrorKind::PermissionDenied {
            return Err(Kind::Denied.because(failure.to_string()));
        }
        if started.elapsed() >= PEER_TIMEOUT {
            let failure =
                failure.and("Is 'mesos run --file' or 'mesos proxy' running with this --control?");
            return Err(Kind::Unreachable.because(failure.to_string()));
        }
        sleep(RETRY_INTERVAL).await;
    }
}
