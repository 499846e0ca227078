//! One start of the plug-in, by the daemons' supervisor.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cli::mesos::Failure;
use cli::mesos::plugin::Daemon;
use daemon::modules::Named;
use plugins::{Host, Kind, Module, Plugin};
use tokio::runtime::{Builder, Runtime};

use super::journal::Journal;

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

/// Dropping it kills the program, as the end of a daemon does.
pub(super) struct Run {
    pub loaded: Arc<Loaded>,
    /// The supervisor runs until its runtime ends.
    runtime: Option<Runtime>,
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
        host.start();
        drop(entered);
        let loaded = Loaded {
            name: name.to_owned(),
            named,
            host,
            journal,
        };
        Ok(Self {
            loaded: Arc::new(loaded),
            runtime: Some(runtime),
        })
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
