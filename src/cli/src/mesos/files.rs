//! The files that a daemon serves, read directly or through the master.
//!
//! Start here for the route to a file. `sandbox` finds a task's files, and `task_output` decides
//! which lines are the task's own.

pub(super) mod executor_log;
mod rotation;
pub(super) mod sandbox;
pub(super) mod task_output;

use std::time::Duration;

use libprocess::http::{StatusCode, percent_encode};
use serde::{Deserialize, Serialize};

pub use self::rotation::Cursor;
use super::client::Server;
use super::cluster::Cluster;
use super::output::{note, print};
use super::{Failure, Kind};

/// How often a followed file is asked for more.
pub const INTERVAL: Duration = Duration::from_millis(500);
/// The most that a daemon returns at once. Apache Mesos and the master's proxy return less.
const PIECE: u64 = 1 << 20;
/// How long an agent may take to accept a connection before the master is asked instead.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const PROXY: &str = "/master/agent-proxy";
const NO_PROXY: &str = "cannot proxy file reads to agents: it runs without --agent_proxy, or is \
                        Apache Mesos, which has no such endpoint";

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
        let Some(closed) = why_proxy_is_closed(&master).await? else {
            return Ok((master, Some(id.to_owned())));
        };

        // Callers wait for an agent that restarts, so its failure decides the kind.
        Err(match out_of_reach {
            Some(failure) => failure.and(&closed.to_string()),
            None => closed,
        })
    }
}

/// `None` if the master forwards reads to agents.
async fn why_proxy_is_closed(master: &Server) -> Result<Option<Failure>, Failure> {
    let response = master.probe(PROXY, master.headers()?).await?;
    Ok(match response.status {
        StatusCode::NOT_FOUND => Some(Failure::new(format!("{master} {NO_PROXY}"))),
        StatusCode::FORBIDDEN => {
            let failure = master.accepted(PROXY, response).await.err();
            failure.filter(Failure::is_by_firewall_rule)
        }
        _ => None,
    })
}

/// Takes the bytes of a file.
pub type Sink<'a> = &'a mut dyn FnMut(&[u8]) -> Result<(), Failure>;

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
#[derive(Clone)]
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

    /// Another file in the same directory.
    pub fn sibling(&self, name: &str) -> Self {
        let (directory, _) = self.path.rsplit_once('/').unwrap_or_default();
        Self {
            path: format!("{directory}/{name}"),
            ..self.clone()
        }
    }

    /// For a series of reads. A follower that waits holds no connection, as there can be thousands.
    fn on_one_connection(&self) -> Self {
        Self {
            server: self.server.on_one_connection(),
            ..self.clone()
        }
    }

    fn url(&self, verb: &str, query: &str) -> String {
        let query = format!("path={}{query}", percent_encode(&self.path));
        match self.behind.as_deref().map(percent_encode) {
            Some(id) => format!("{PROXY}?agent_id={id}&endpoint=/files/{verb}&{query}"),
            None => format!("/files/{verb}?{query}"),
        }
    }

    async fn fetch(&self, verb: &str, query: &str) -> Result<Vec<u8>, Failure> {
        self.server
            .read_as(&self.path, &self.url(verb, query))
            .await
    }

    /// The entries of a directory; none for a file.
    pub async fn entries(&self) -> Result<Vec<Entry>, Failure> {
        self.server.parse(&self.fetch("browse", "").await?)
    }

    fn parse_piece(&self, body: &[u8]) -> Result<Piece, Failure> {
        serde_json::from_slice(body).map_err(|error| self.server.malformed(error))
    }

    pub async fn size(&self) -> Result<u64, Failure> {
        let body = self.fetch("read", "&offset=-1").await?;
        Ok(self.parse_piece(&body)?.offset)
    }

    /// Up to `length` bytes.
    pub async fn read(&self, offset: u64, length: u64) -> Result<Vec<u8>, Failure> {
        let url = self.url(
            "read",
            &format!("&offset={offset}&length={length}&raw=true"),
        );
        let (headers, body) = self.server.read_with_headers(&self.path, &url).await?;
        // Apache Mesos ignores `raw`.
        match headers.get("Content-Type") {
            Some(kind) if kind == "application/octet-stream" => Ok(body),
            _ => Ok(self.parse_piece(&body)?.data),
        }
    }

    /// The bytes from `start` to `end`, or to the end of a file that is shorter.
    async fn read_range(&self, start: u64, end: u64) -> Result<Vec<u8>, Failure> {
        let mut bytes = Vec::new();
        let mut offset = start;
        while offset < end {
            let piece = self.read(offset, end - offset).await?;
            if piece.is_empty() {
                break;
            }
            offset += piece.len() as u64;
            bytes.extend(piece);
        }
        Ok(bytes)
    }

    /// Prints the whole file, and returns its length.
    pub async fn download(&self) -> Result<u64, Failure> {
        self.download_to(&mut print).await
    }

    async fn download_to(&self, sink: Sink<'_>) -> Result<u64, Failure> {
        let url = self.url("download", "");
        let (mut response, mut length) = (self.server.open(&self.path, &url).await?, 0);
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
        let mut cursor = match extent.tail {
            Some(lines) => Cursor::before_last(self, lines).await?,
            None if !extent.follow => return self.download_to(sink).await.map(drop),
            None => {
                let (start, mut end) = (Cursor::at(self, 0, 0).await?, Cursor::default());
                let mut tracking = |bytes: &[u8]| {
                    end.advance(bytes);
                    sink(bytes)
                };
                if self.download_to(&mut tracking).await? == 0 {
                    start
                } else {
                    end
                }
            }
        };
        let mut failing = false;
        loop {
            let last = !extent.follow || ended().await;
            match cursor.catch_up(self, sink).await {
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
