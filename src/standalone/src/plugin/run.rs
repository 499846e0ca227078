//! One start of the plug-in, by the daemons' supervisor.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::mesos::Failure;
use cli::mesos::plugin::Daemon;
use daemon::modules::Named;
use plugins::{Host, Kind, Module, Plugin};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

use super::journal::Journal;

/// A child that has called `setsid` can keep the output open.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(5);

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Why the program is not up.
#[derive(Debug, thiserror::Error)]
pub(super) enum StartError {
    #[error(transparent)]
    Plugin(plugins::Error),
    #[error("The program did not listen on $MESOS_PLUGIN_SOCKET and answer Initialize within {}", stout::Duration::from(*.0))]
    Timeout(Duration),
}

/// The module as a daemon has it after reading `--modules`.
#[derive(Debug)]
pub(super) struct Loaded {
    pub name: String,
    pub named: Named,
    pub host: Host,
    pub journal: Arc<Journal>,
}

impl Loaded {
    pub(super) fn plugin(&self, kind: Kind) -> Plugin {
        self.host
            .plugin(&self.name, kind)
            .expect("the host has this module")
    }

    /// The kinds that the module declares.
    pub(super) async fn started(&self, limit: Option<Duration>) -> Result<Vec<Kind>, StartError> {
        let plugin = self.plugin(Kind::UnknownKind);
        let limit = limit.unwrap_or(Duration::MAX);
        let kinds = tokio::time::timeout(limit, plugin.declared_kinds()).await;
        kinds
            .map_err(|_| StartError::Timeout(limit))?
            .map_err(StartError::Plugin)
    }
}

/// A supervised program.
pub(super) struct Run {
    pub loaded: Arc<Loaded>,
    supervisor: JoinSet<()>,
    /// Apart from the callers', so that its remaining tasks show whether all output is logged.
    runtime: Runtime,
}

impl Run {
    pub(super) fn start(
        name: &str,
        module: &Module,
        daemon: Daemon,
        work_dir: &Path,
    ) -> Result<Self, Failure> {
        let named = Named {
            programs: [(name.to_owned(), module.clone())].into(),
            ..Named::default()
        };
        let daemon = match daemon {
            Daemon::Agent => plugins::Daemon::Agent,
            Daemon::Master => plugins::Daemon::Master,
        };
        let host = named.host(daemon, Some(&work_dir.to_string_lossy()));
        let journal = Arc::new(Journal::default());
        host.observe(journal.clone());
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let entered = runtime.enter();
        let supervisor = host.start_owned();
        drop(entered);
        let loaded = Arc::new(Loaded {
            name: name.to_owned(),
            named,
            host,
            journal,
        });
        Ok(Self {
            loaded,
            supervisor,
            runtime,
        })
    }

    /// Kills the program, as the end of a daemon does, and waits for the end of its output.
    pub(super) async fn kill(mut self) {
        self.supervisor.shutdown().await;
        let began = Instant::now();
        while self.runtime.metrics().num_alive_tasks() > 0 && began.elapsed() < OUTPUT_TIMEOUT {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        self.runtime.shutdown_background();
    }
}
