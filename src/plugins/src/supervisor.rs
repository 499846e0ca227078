//! Keeps one program running.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use proto::mesos::v1::Parameter;
use tokio::net::UnixStream;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::connection::{self, Connection};
use crate::instance::{Instance, MAX_MISSES};
use crate::process::Process;
use crate::program_file::{self, FileError, Version};
use crate::v1::InitializeRequest;
use crate::v1::plugin::INITIALIZE;
use crate::{CONTRACT_VERSION, Daemon, Error, Kind, Module, SOCKET_VARIABLE};

/// The time in which a program must listen and answer `Initialize` for all its modules.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// The time that calls in flight get before a replaced program is stopped.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait for the exit status, which says more than a closed connection.
const EXIT_TIMEOUT: Duration = Duration::from_millis(200);

const MIN_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// A program that was up for this long restarts after the shortest backoff.
const STABLE_AFTER: Duration = Duration::from_secs(10);

/// See the diagram in the crate's documentation.
#[derive(Debug, Clone)]
pub(crate) enum State {
    Starting,
    Up(Arc<Instance>),
    /// With the reason why the last start failed.
    Down(String),
}

/// Why a process ended or has to end. The texts follow the program's name.
#[derive(Debug, thiserror::Error)]
enum End {
    #[error("was replaced on disk")]
    Replaced,
    #[error(transparent)]
    File(#[from] FileError),
    #[error("could not be executed: the interpreter that it names does not exist")]
    NoInterpreter,
    #[error("could not be executed: {}", stout::strerror(.0))]
    Spawn(io::Error),
    #[error("did not listen on ${SOCKET_VARIABLE} and answer Initialize within {} seconds", START_TIMEOUT.as_secs())]
    StartTimeout,
    #[error("failed to initialize: {0}")]
    Initialize(Error),
    #[error(
        "implements version {0} of the plug-in contract, but this daemon supports version {CONTRACT_VERSION}"
    )]
    Contract(u32),
    #[error("ended ({0})")]
    Exited(ExitStatus),
    #[error("closed its connection")]
    Disconnected,
    #[error("missed {MAX_MISSES} deadlines in a row")]
    Stuck,
}

#[derive(Debug)]
pub(crate) struct Supervisor {
    pub(crate) file: PathBuf,
    pub(crate) modules: Vec<Module>,
    pub(crate) daemon: Daemon,
    pub(crate) work_dir: Option<String>,
    pub(crate) state: watch::Sender<State>,
    /// The number of successful starts.
    pub(crate) generation: watch::Sender<u64>,
}

impl Supervisor {
    /// Runs until the runtime ends.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut backoff = MIN_BACKOFF;
        loop {
            let version = Version::of(&self.file).await;
            let (began, generation) = (Instant::now(), *self.generation.borrow());
            let mut process = None;
            let end = tokio::select! {
                Err(end) = self.serve(&mut process) => end,
                () = program_file::replaced(&self.file, version) => End::Replaced,
            };
            let was_up = *self.generation.borrow() > generation;
            if matches!(end, End::Replaced) || was_up && began.elapsed() >= STABLE_AFTER {
                backoff = MIN_BACKOFF;
            }
            self.retire(process, end, was_up).await;
            tokio::select! {
                () = sleep(backoff) => backoff = (backoff * 2).min(MAX_BACKOFF),
                () = program_file::replaced(&self.file, version) => backoff = MIN_BACKOFF,
            }
        }
    }

    /// Starts the program and offers it to callers. The process is left in `slot`, since this future may be cancelled.
    async fn serve(&self, slot: &mut Option<Process>) -> Result<std::convert::Infallible, End> {
        program_file::check_async(&self.file).await?;
        let process = slot.insert(Process::spawn(&self.file).map_err(
            |error| match error.kind() {
                io::ErrorKind::NotFound => End::NoInterpreter,
                _ => End::Spawn(error),
            },
        )?);
        let listening = process.connect();
        let (instance, closed) = tokio::select! {
            started = timeout(START_TIMEOUT, self.initialize(listening)) => started.map_err(|_| End::StartTimeout)??,
            status = process.exited() => return Err(status.map_or(End::Disconnected, End::Exited)),
        };
        process.remove_socket().await;
        self.generation.send_replace(instance.generation);
        self.state.send_replace(State::Up(instance.clone()));
        tracing::info!(
            "Plug-in program '{}' is ready (pid {})",
            self.file.display(),
            process.pid()
        );
        Err(tokio::select! {
            status = process.exited() => status.map_or(End::Disconnected, End::Exited),
            _ = closed => End::Disconnected,
            () = instance.stuck.notified() => End::Stuck,
        })
    }

    async fn initialize(
        &self,
        listening: impl Future<Output = UnixStream>,
    ) -> Result<(Arc<Instance>, JoinHandle<hyper::Result<()>>), End> {
        let (connection, closed) = Connection::open(listening.await)
            .await
            .map_err(|_| End::Disconnected)?;
        let mut kinds = BTreeMap::new();
        for module in &self.modules {
            kinds.insert(
                module.name.clone(),
                self.initialize_module(&connection, module).await?,
            );
        }
        let generation = *self.generation.borrow() + 1;
        Ok((
            Arc::new(Instance::new(generation, connection, kinds)),
            closed,
        ))
    }

    async fn initialize_module(
        &self,
        connection: &Connection,
        module: &Module,
    ) -> Result<Vec<Kind>, End> {
        let request = InitializeRequest {
            module: module.name.clone(),
            parameters: module
                .parameters
                .iter()
                .cloned()
                .map(|(key, value)| Parameter { key, value })
                .collect(),
            contract_version: CONTRACT_VERSION,
            daemon: Some(self.daemon.into()),
            work_dir: self.work_dir.clone(),
        };
        let answer = connection
            .call(
                &module.name,
                INITIALIZE.path,
                request.encode_to_vec().into(),
                START_TIMEOUT,
            )
            .await;
        let answer = answer.and_then(|bytes| connection::decode(INITIALIZE, &bytes));
        let answer = answer
            .map_err(|error| End::Initialize(error.of(&module.name, Some(INITIALIZE.name()))))?;
        if answer.contract_version != CONTRACT_VERSION {
            return Err(End::Contract(answer.contract_version));
        }
        Ok(answer.kinds().collect())
    }

    /// Withdraws the program from callers, and ends its process.
    async fn retire(&self, mut process: Option<Process>, mut end: End, was_up: bool) {
        let expect_success = was_up || matches!(end, End::Replaced);
        let previous = expect_success.then(|| self.state.send_replace(State::Starting));
        if let (End::Disconnected, Some(process)) = (&end, &mut process)
            && let Ok(Ok(status)) = timeout(EXIT_TIMEOUT, process.exited()).await
        {
            end = End::Exited(status);
        }
        if !expect_success {
            self.state
                .send_replace(State::Down(format!("its program {end}")));
        }
        if matches!(end, End::Replaced) {
            tracing::info!(
                "Plug-in program '{}' {end}; restarting it",
                self.file.display()
            );
            if let Some(State::Up(instance)) = previous {
                let _ = timeout(DRAIN_TIMEOUT, instance.calls.write()).await;
            }
        } else {
            tracing::warn!(
                "Plug-in program '{}' {end}; restarting it",
                self.file.display()
            );
        }
        if let Some(process) = process {
            process.stop().await;
        }
    }
}
