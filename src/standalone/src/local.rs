//! The program `mesos-local`: a master and agents in one process, to try things.
//!
//! Master and agents read their flags from the `MESOS_` environment; ports and directories are set here:
//! the agents listen on ports of their own, and `--work_dir` holds `master` and `agents/<n>/{work,run}`.
//!
//! Differences from upstream: an agent has a node of its own, so its process is `slave(1)` at another port, and
//! what containers print goes to their sandboxes; flags that this program does not know are refused.
//!
//! Upstream: `src/local/{main,local}.cpp`.

mod members;

use std::collections::BTreeMap;

use daemon::LogControl;
use logging::Logging;
use stout::flags::{FlagsError, LoggingFlags, Source};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;

stout::flags! {
    /// What only this program knows.
    pub struct ClusterFlags {
        /// Prints this help message
        help: bool = false, Implemented;
        /// Where the cluster keeps what it has to remember. A place that is
        /// cleaned from time to time will do here, and nowhere else.
        work_dir: String = temporary_work_dir(), Implemented;
        /// How many agents.
        num_slaves: i32 = 1, Implemented;
        /// The master's port.
        port: u16 = 5050u16, Implemented;
        /// The address to listen on.
        ip: Option<String>, Implemented;
    }
}

stout::flag_groups! {
    /// All flags of `mesos-local`.
    pub struct LocalFlags {
        /// Where log lines go.
        logging: LoggingFlags = LoggingFlags::defaults();
        /// The cluster.
        cluster: ClusterFlags = ClusterFlags::defaults();
    }
}

fn temporary_work_dir() -> String {
    std::env::temp_dir().join("mesos/work").to_string_lossy().into_owned()
}

/// Why a cluster could not start.
#[derive(Debug, thiserror::Error)]
pub enum LocalError {
    /// The master's flags.
    #[error("Failed to start a local cluster while loading master flags from the environment: {0}")]
    MasterFlags(#[source] FlagsError),
    /// The agents' flags.
    #[error("Failed to start a local cluster while loading agent flags from the environment: {0}")]
    AgentFlags(#[source] FlagsError),
    /// A directory.
    #[error("Failed to create the directory '{0}': {1}")]
    Directory(String, String),
    /// The master.
    #[error("{0}")]
    Master(#[from] master::program::StartError),
    /// An agent.
    #[error("{0}")]
    Agent(#[from] agent::program::StartError),
    /// The runtime.
    #[error("Failed to initialize: {0}")]
    Runtime(#[from] std::io::Error),
}

/// Runs the program; gives its exit status.
pub fn main() -> i32 {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    let arguments: Vec<String> = std::env::args_os().map(text).collect();
    let environment = std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect();
    let read_file = |path: &str| stout::text::of_file(std::fs::read(path));
    let prefix = Some("MESOS_");
    let source = Source { argv: &arguments, environment: &environment, prefix, read_file: &read_file };
    let (flags, loaded) = stout::flags::load(LocalFlags::defaults(), &source);
    if flags.cluster.help {
        logging::outln!("{}", flags.usage(None));
        return 0;
    }
    if let Err(error) = loaded {
        logging::errln!("{}", flags.usage(Some(&error.to_string())));
        return 1;
    }
    let logging = match Logging::start("mesos-local", &flags.logging) {
        Ok(logging) => logging,
        Err(error) => {
            logging::errln!("{error}");
            return 1;
        }
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let ended = match runtime {
        Ok(runtime) => {
            let ended = runtime.block_on(run(&flags.cluster, environment, &logging));
            runtime.shutdown_background();
            ended
        }
        Err(error) => Err(error.into()),
    };
    match &ended {
        Ok(text) => tracing::warn!("{text}"),
        Err(error) => tracing::error!("EXIT with status 1: {error}"),
    }
    logging::flush();
    i32::from(ended.is_err())
}

async fn run(flags: &ClusterFlags, environment: BTreeMap<String, String>, logging: &Logging) -> Result<String, LocalError> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut cluster = Cluster::start(flags, environment, logging).await?;
    tokio::select! {
        text = cluster.ended() => Ok(text),
        _ = terminate.recv() => Ok("Received SIGTERM; exiting".to_owned()),
        _ = interrupt.recv() => Ok("Received SIGINT; exiting".to_owned()),
    }
}

/// A cluster at work in this process.
pub struct Cluster {
    /// Each gives its last words.
    members: JoinSet<String>,
}

impl Cluster {
    /// Starts a master, then the agents, which are told where it is.
    pub async fn start(
        flags: &ClusterFlags,
        environment: BTreeMap<String, String>,
        logging: &Logging,
    ) -> Result<Cluster, LocalError> {
        let environment = members::environment(environment);
        let log = LogControl::new(logging, None);
        let mut members = JoinSet::new();

        let master_flags = members::master_flags(flags, &environment)?;
        let master = master::program::start(&master_flags, log.clone()).await?;
        let address = master.node.address().to_string();
        members.spawn(async move {
            match master.ended.await {
                Ok(ended) => format!("the master ended: {ended}"),
                Err(error) => format!("the master failed: {error}"),
            }
        });
        for index in 0..flags.num_slaves {
            let agent_flags = members::agent_flags(flags, &environment, index, &address)?;
            let agent = agent::program::start(&agent_flags, log.clone()).await?;
            members.spawn(async move {
                match agent.ended.await {
                    Ok(ended) => format!("agent {index} ended: {}", ended.text),
                    Err(error) => format!("agent {index} failed: {error}"),
                }
            });
        }
        logging::flush();
        logging::outln!("Web UI: http://{address}/\nRun a task: mesos-execute --master={address} --name=hello --command='echo hello'");
        Ok(Cluster { members })
    }

    /// Waits until the first member ends.
    pub async fn ended(&mut self) -> String {
        match self.members.join_next().await {
            Some(Ok(text)) => text,
            Some(Err(error)) => error.to_string(),
            None => "there is no cluster".to_owned(),
        }
    }
}
