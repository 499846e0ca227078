//! The files that a daemon serves, read directly or through the master.

use std::time::Duration;

use bytes::Bytes;
use libprocess::http::client::Answer;
use libprocess::http::{StatusCode, percent_encode};
use serde::{Deserialize, Serialize};

use super::client::Server;
use super::cluster::Cluster;
use super::output::{note, print};
use super::{Failure, Kind};

/// How often a followed file is asked for more.
const INTERVAL: Duration = Duration::from_millis(500);
/// The most that a daemon returns at once.
const PIECE: u64 = 1 << 16;
/// How long an agent may take to accept a connection before the master is asked instead.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const NO_PROXY: &str = "cannot proxy file reads to agents (Apache Mesos has no such endpoint)";

#[derive(Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
enum Via {
    #[default]
    Auto,
    Agent,
    Master,
}

#[derive(Clone, Copy, Default, clap::Args)]
pub struct Route {
    /// Where to read files; auto uses the master if the agent is unreachable
    #[arg(long, default_value = "auto")]
    via: Via,
}

impl Route {
    /// Whom to ask, with the agent's ID if that is the master in front of it.
    pub async fn to_agent(
        self,
        cluster: &Cluster,
        id: &str,
    ) -> Result<(Server, Option<String>), Failure> {
        let agent = cluster.agent_of(id).await?;
        let mut probe = agent.clone();
        probe.access.timeout.get_or_insert(PROBE_TIMEOUT);
        let out_of_reach = if self.via == Via::Auto {
            probe.connect().await.err()
        } else {
            None
        };
        if self.via != Via::Master && out_of_reach.is_none() {
            return Ok((agent, None));
        }
        let master = cluster.master.clone();
        let response = master
            .send("/master/agent-proxy", master.headers()?, Bytes::new())
            .await?;
        if response.status == StatusCode::NOT_FOUND {
            let text = format!("{master} {NO_PROXY}");
            return Err(out_of_reach.map_or(Failure::new(&text), |failure| failure.and(&text)));
        }
        Ok((master, Some(id.to_owned())))
    }
}

/// Takes the bytes of a file.
type Sink<'a> = &'a mut dyn FnMut(&[u8]) -> Result<(), Failure>;

#[derive(Clone, Copy, clap::Args)]
pub struct Extent {
    /// Keep printing as the file grows
    #[arg(short, long)]
    pub follow: bool,
    /// Print only the last lines
    #[arg(short = 'n', long, value_name = "LINES")]
    pub tail: Option<usize>,
}

#[derive(Deserialize, Serialize)]
pub struct Entry {
    pub path: String,
    pub mode: String,
    pub uid: String,
    pub gid: String,
    pub size: u64,
    pub mtime: f64,
}

#[derive(Deserialize)]
struct Piece {
    #[serde(deserialize_with = "raw_string")]
    data: Vec<u8>,
    offset: u64,
}

/// `/files/read` puts any bytes into a JSON string.
fn raw_string<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
    struct Raw;
    impl serde::de::Visitor<'_> for Raw {
        type Value = Vec<u8>;
        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a string")
        }
        fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
            Ok(bytes.to_vec())
        }
    }
    from.deserialize_bytes(Raw)
}

/// A file or directory of a daemon, by its virtual path.
pub struct Remote {
    server: Server,
    /// The id of the agent, if `server` is the master in front of it.
    behind: Option<String>,
    path: String,
}

impl Remote {
    pub fn new(server: Server, path: String) -> Self {
        Self {
            server,
            behind: None,
            path,
        }
    }

    pub async fn on_agent(
        cluster: &Cluster,
        id: &str,
        path: String,
        route: Route,
    ) -> Result<Self, Failure> {
        let (server, behind) = route.to_agent(cluster, id).await?;
        Ok(Self {
            server,
            behind,
            path,
        })
    }

    async fn open(&self, verb: &str, query: &str) -> Result<Answer, Failure> {
        let query = format!("path={}{query}", percent_encode(&self.path));
        let url = match self.behind.as_deref().map(percent_encode) {
            Some(id) => format!("/master/agent-proxy?agent_id={id}&endpoint=/files/{verb}&{query}"),
            None => format!("/files/{verb}?{query}"),
        };
        let response = self
            .server
            .send(&url, self.server.headers()?, Bytes::new())
            .await?;
        self.server.accepted(&self.path, response).await
    }

    /// The entries of a directory; none for a file.
    pub async fn entries(&self) -> Result<Vec<Entry>, Failure> {
        self.server
            .parse(&self.server.body(self.open("browse", "").await?).await?)
    }

    async fn piece(&self, query: &str) -> Result<Piece, Failure> {
        let body = self.server.body(self.open("read", query).await?).await?;
        serde_json::from_slice(&body).map_err(|error| self.server.malformed(error))
    }

    pub async fn size(&self) -> Result<u64, Failure> {
        Ok(self.piece("&offset=-1").await?.offset)
    }

    /// Up to `length` bytes.
    pub async fn read(&self, offset: u64, length: u64) -> Result<Vec<u8>, Failure> {
        Ok(self
            .piece(&format!("&offset={offset}&length={length}"))
            .await?
            .data)
    }

    /// Prints the whole file, and returns its length.
    pub async fn download(&self) -> Result<u64, Failure> {
        self.download_to(&mut print).await
    }

    async fn download_to(&self, sink: Sink<'_>) -> Result<u64, Failure> {
        let (mut response, mut length) = (self.open("download", "").await?, 0);
        while let Some(piece) = self
            .server
            .piece(&mut response, self.server.response_timeout())
            .await?
        {
            length += piece.len() as u64;
            sink(&piece)?;
        }
        Ok(length)
    }

    /// Where the last `lines` lines of a file of this size begin.
    async fn start_of_last(&self, mut lines: usize, size: u64) -> Result<u64, Failure> {
        if lines == 0 {
            return Ok(size);
        }
        // A line break at the very end begins no line.
        let mut end = size.saturating_sub(1);
        while end > 0 {
            let start = end.saturating_sub(PIECE);
            let data = self.read(start, end - start).await?;
            for index in (0..data.len()).rev().filter(|index| data[*index] == b'\n') {
                lines -= 1;
                if lines == 0 {
                    return Ok(start + index as u64 + 1);
                }
            }
            end = start;
        }
        Ok(0)
    }

    /// Prints from `offset` to the present end, or from the beginning if the file has shrunk.
    async fn catch_up(&self, offset: &mut u64, sink: Sink<'_>) -> Result<(), Failure> {
        let size = self.size().await?;
        if size < *offset {
            note("The file was truncated or rotated");
            *offset = 0;
        }
        while *offset < size {
            let data = self.read(*offset, PIECE).await?;
            if data.is_empty() {
                break;
            }
            *offset += data.len() as u64;
            sink(&data)?;
        }
        Ok(())
    }

    /// Prints the file. Following goes on over restarts of the daemon, until the writer has `ended`.
    pub async fn print(
        &self,
        extent: Extent,
        ended: impl AsyncFnMut() -> bool,
    ) -> Result<(), Failure> {
        self.copy(extent, ended, &mut print).await
    }

    /// Like [`Remote::print`], into `sink`.
    pub async fn copy(
        &self,
        extent: Extent,
        mut ended: impl AsyncFnMut() -> bool,
        sink: Sink<'_>,
    ) -> Result<(), Failure> {
        let mut offset = match extent.tail {
            Some(lines) => self.start_of_last(lines, self.size().await?).await?,
            None => self.download_to(sink).await?,
        };
        let mut failing = false;
        loop {
            let last = !extent.follow || ended().await;
            match self.catch_up(&mut offset, sink).await {
                result if last => return result,
                Ok(()) => failing = false,
                Err(failure) if matches!(failure.kind, Kind::Unreachable | Kind::NotFound) => {
                    if !std::mem::replace(&mut failing, true) {
                        note(&failure.and("Retrying").to_string());
                    }
                }
                Err(failure) => return Err(failure),
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Prints a daemon's own log.
    pub async fn print_log(&self, extent: Extent) -> Result<(), Failure> {
        self.print(extent, async || false)
            .await
            .map_err(|failure| match failure.kind {
                Kind::NotFound => {
                    failure.and("The daemon serves its log only if it runs with --log_dir or --external_log_file")
                }
                _ => failure,
            })
    }
}
