//! The program `mesos-local`: a master and agents in one process, to try things.
//!
//! Master and agents read their flags from the `MESOS_` environment; ports and directories are set here:
//! the agents listen on ports of their own, and `--work_dir` holds `master` and `agents/<n>/{work,run}`.
//!
//! Differences from upstream: an agent has a node of its own, so its process is `slave(1)` at another port, and
//! what containers print goes to their sandboxes; flags that this program does not know are refused.
//!
//! Upstream: `src/local/{main,local}.cpp`.

mod directory;
mod images;
mod members;
mod temporary;

use std::collections::BTreeMap;

use agent::shell::{Input, Inputs};
use agent_core::Event;
use agent_core::event::Signal;
use agent_core::state::AgentState;
use daemon::hardening::Access;
use daemon::{LogControl, Signals};
use logging::Logging;
use stout::flags::{FlagsError, LoggingFlags, Source};
use tokio::task::JoinSet;

stout::flags! {
    /// What only this program knows.
    pub struct ClusterFlags {
        /// Prints this help message
        help: bool = false, Implemented;
        /// Directory for the cluster's state. The next run recovers that state, or moves
        /// it aside if it cannot be used.
        work_dir: String = directory::default(), Implemented;
        /// Number of agents to start.
        num_slaves: i32 = 1, Implemented;
        /// The master's port.
        port: u16 = 5050u16, Implemented;
        /// The address to listen on. The default is all addresses; with 127.0.0.1, only this
        /// machine can use the cluster.
        ip: Option<String>, Implemented;
        /// Let tasks run in Docker and OCI images. Needs root, cgroups, curl and tar, but no
        /// Docker daemon.
        images: bool = false, Implemented;
        /// Print only the master's address. When standard input ends or the parent process
        /// exits, kill all tasks and exit. The default work directory is then a new one,
        /// which is removed at the end.
        temporary: bool = false, Implemented;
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

/// How long the start waits for an agent to register.
const REGISTRATION: std::time::Duration = std::time::Duration::from_secs(30);

/// How long the program waits for blocking calls before it touches the work directory.
const LAST_WRITES: std::time::Duration = std::time::Duration::from_secs(2);
/// How long a temporary cluster waits for its tasks to end.
const SHUTDOWN: std::time::Duration = std::time::Duration::from_secs(120);

/// Why a cluster could not start.
#[derive(Debug, thiserror::Error)]
pub enum LocalError {
    /// The master's flags.
    #[error("Failed to start a local cluster while loading master flags from the environment: {0}")]
    MasterFlags(#[source] FlagsError),
    /// The agents' flags.
    #[error("Failed to start a local cluster while loading agent flags from the environment: {0}")]
    AgentFlags(#[source] FlagsError),
    /// What the machine lacks.
    #[error("--images needs {0}")]
    Images(String),
    /// A directory.
    #[error("Failed to create the directory '{0}': {1}")]
    Directory(String, String),
    /// The master.
    #[error("{0}")]
    Master(#[from] master::program::StartError),
    /// An agent.
    #[error("{0}")]
    Agent(#[from] agent::program::StartError),
    /// The work directory is locked.
    #[error(
        "Another mesos-local is running in '{0}': stop it, or give this one its own --work_dir and --port"
    )]
    InUse(String),
    /// The master ended during the start.
    #[error("{0}")]
    MasterStart(String),
    /// An agent ended during the start.
    #[error("{0}")]
    AgentStart(String),
    /// A member of the running cluster ended.
    #[error("{0}")]
    Ended(String),
    /// The runtime.
    #[error("Failed to initialize: {0}")]
    Runtime(#[from] std::io::Error),
}

/// Runs the program; gives its exit status.
pub fn main() -> i32 {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    let arguments: Vec<String> = std::env::args_os().map(text).collect();
    let environment = std::env::vars_os()
        .map(|(name, value)| (text(name), text(value)))
        .collect();
    let read_file = |path: &str| stout::text::of_file(std::fs::read(path));
    let prefix = Some("MESOS_");
    let source = Source {
        argv: &arguments,
        environment: &environment,
        prefix,
        read_file: &read_file,
    };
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
    let ended = if flags.cluster.temporary && flags.cluster.work_dir == directory::default() {
        temporary::create_directory().and_then(|work_dir| {
            let cluster = ClusterFlags {
                work_dir,
                ..flags.cluster.clone()
            };
            let ended = run_in_work_dir(&cluster, environment, &logging);
            temporary::remove_directory(&cluster.work_dir);
            ended
        })
    } else {
        run_in_work_dir(&flags.cluster, environment, &logging)
    };
    if let Err(error) = &ended {
        daemon::report_failure(1, &error.to_string(), flags.logging.quiet);
    }
    logging::flush();
    i32::from(ended.is_err())
}

fn run_in_work_dir(
    flags: &ClusterFlags,
    environment: BTreeMap<String, String>,
    logging: &Logging,
) -> Result<(), LocalError> {
    if flags.images {
        images::check_machine()?;
    }
    let directory = directory::Directory::lock(&flags.work_dir)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?;
    let ended = runtime.block_on(run(flags, environment, logging));
    // A write that is under way would leave files in a directory that is then removed or moved.
    if flags.temporary || ended.is_err() {
        runtime.shutdown_timeout(LAST_WRITES);
    } else {
        runtime.shutdown_background();
    }
    if let Err(
        failure @ (LocalError::MasterStart(_)
        | LocalError::AgentStart(_)
        | LocalError::Master(master::program::StartError::Log(_))),
    ) = &ended
        && let Err(error) = directory.retry(failure)
    {
        logging::errln!("Failed to restart in '{}': {error}", flags.work_dir);
    }
    ended
}

async fn run(
    flags: &ClusterFlags,
    environment: BTreeMap<String, String>,
    logging: &Logging,
) -> Result<(), LocalError> {
    let mut signals = Signals::new()?;
    let parent = nix::unistd::getppid();
    let mut cluster = tokio::select! {
        started = Cluster::start(flags, environment, logging) => started?,
        _ = signals.receive() => return Ok(()),
    };
    let ended = tokio::select! {
        (_, text) = cluster.ended() => Err(LocalError::Ended(text)),
        _ = signals.receive() => Ok(()),
        () = temporary::owner_gone(parent), if flags.temporary => Ok(()),
    };
    if flags.temporary
        && tokio::time::timeout(SHUTDOWN, cluster.shut_down())
            .await
            .is_err()
    {
        tracing::warn!("Exiting although some tasks have not ended");
    }
    ended
}

fn warn_of_open_access(address: &str, accesses: &[Access]) {
    let unset = accesses.iter().filter(|(is_set, ..)| !is_set);
    let mut variables: Vec<_> = unset
        .map(|(.., flag)| format!("MESOS_{}", flag.to_uppercase()))
        .collect();
    variables.sort();
    variables.dedup();
    if !variables.is_empty() {
        logging::errln!(
            "Warning: mesos-local listens on {address} without full authentication, so other machines may be able to run \
             commands here. Use --ip=127.0.0.1, or set {}",
            variables.join(", ")
        );
    }
}

enum Member {
    Master,
    Agent,
}

/// A cluster at work in this process.
pub struct Cluster {
    /// Each gives its last words.
    members: JoinSet<(Member, String)>,
    agents: Vec<Inputs>,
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

        let (master_flags, plan) = members::master_flags(flags, &environment)?;
        let master = master::program::start(&master_flags, plan, log.clone()).await?;
        let address = master.node.address().to_string();
        let listening = master.node.listening();
        let mut accesses = master_flags.security.accesses().to_vec();
        let mut runs_images = false;
        members.spawn(async move {
            match master.ended.await {
                Ok(ended) => (Member::Master, format!("the master ended: {ended}")),
                Err(error) => (Member::Master, format!("the master failed: {error}")),
            }
        });
        let (mut agents, mut inputs) = (Vec::new(), Vec::new());
        for index in 0..flags.num_slaves {
            let (agent_flags, plan) = members::agent_flags(flags, &environment, index, &address)?;
            let agent = agent::program::start(&agent_flags, plan, log.clone()).await?;
            accesses.extend(agent_flags.security.accesses());
            runs_images |= agent_flags.images.image_providers.is_some();
            agents.push(agent.handle.watch());
            inputs.push(agent.handle.inputs().clone());
            members.spawn(async move {
                match agent.ended.await {
                    Ok(ended) => (
                        Member::Agent,
                        format!("agent {index} ended: {}", ended.text),
                    ),
                    Err(error) => (Member::Agent, format!("agent {index} failed: {error}")),
                }
            });
        }
        let registered = async {
            for mut agent in agents {
                if agent
                    .wait_for(|agent| agent.state == AgentState::Running)
                    .await
                    .is_err()
                {
                    // Its task is about to report why.
                    std::future::pending::<()>().await;
                }
            }
        };
        let mut cluster = Cluster {
            members,
            agents: inputs,
        };
        tokio::select! {
            ended = cluster.ended() => return Err(match ended {
                (Member::Master, text) => LocalError::MasterStart(text),
                (Member::Agent, text) => LocalError::AgentStart(text),
            }),
            _ = tokio::time::timeout(REGISTRATION, registered) => {}
        }
        logging::flush();
        // The daemons log this too, but `--quiet` hides their lines.
        if !listening.ip().is_loopback() {
            warn_of_open_access(&listening.to_string(), &accesses);
        }
        if flags.temporary {
            logging::outln!("{address}");
            return Ok(cluster);
        }
        logging::outln!(
            "Web UI: http://{address}/\nRun a task: mesos run --master={address} -- echo hello"
        );
        if !runs_images {
            logging::outln!("To run images, start mesos-local as root with --images");
        }
        Ok(cluster)
    }

    /// Returns when the agents have killed their tasks and ended.
    async fn shut_down(&self) {
        for agent in &self.agents {
            // It may have ended already.
            let _ = agent.send(Input::Event(Event::Signal(Signal::Usr1))).await;
        }
        for agent in &self.agents {
            agent.closed().await;
        }
    }

    /// Waits until the first member ends.
    async fn ended(&mut self) -> (Member, String) {
        match self.members.join_next().await {
            Some(Ok(ended)) => ended,
            Some(Err(error)) => (Member::Master, error.to_string()),
            None => (Member::Master, "there is no cluster".to_owned()),
        }
    }
}
