//! One start of a program: from its file to a process that has answered `Initialize`.

use std::collections::BTreeMap;
use std::io;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use proto::mesos::v1::Parameter;
use tokio::net::UnixStream;
use tokio::time::timeout;

use crate::connection;
use crate::exchange::Exchange;
use crate::instance::{Instance, MAX_MISSES};
use crate::link::Link;
use crate::process::Process;
use crate::program_file::{self, FileError};
use crate::socket::Socket;
use crate::supervisor::Supervisor;
use crate::v1::InitializeRequest;
use crate::v1::plugin::INITIALIZE;
use crate::{CONTRACT_VERSION, Error, Kind, Module, SOCKET_VARIABLE};

/// The time in which a program must listen and answer `Initialize` for all its modules.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// How long to wait for the exit status, which says more than a closed connection.
const EXIT_TIMEOUT: Duration = Duration::from_millis(200);

/// Why a process ended or has to end. The texts follow the program's name.
#[derive(Debug, thiserror::Error)]
pub(crate) enum End {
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
    #[error("does not declare the kind {} for module '{}'", .1.as_str_name(), .0)]
    KindDropped(String, Kind),
    #[error("failed to take over: {0}")]
    Handover(Error),
    #[error("ended ({0})")]
    Exited(ExitStatus),
    #[error("closed its connection")]
    Disconnected,
    #[error("missed {MAX_MISSES} deadlines in a row")]
    Stuck,
}

impl End {
    /// Completes when the process exits.
    pub(crate) async fn exit_of(process: &mut Process) -> Self {
        let status = process.exited().await;
        status.map_or(Self::Disconnected, Self::Exited)
    }

    /// Replaces a closed connection with the exit that caused it.
    pub(crate) async fn explained(self, process: Option<&mut Process>) -> Self {
        match (self, process) {
            (Self::Disconnected, Some(process)) => timeout(EXIT_TIMEOUT, Self::exit_of(process))
                .await
                .unwrap_or(Self::Disconnected),
            (end, _) => end,
        }
    }
}

impl Supervisor {
    /// Starts a process that callers do not see yet. It is left in `slot`, since this future may be cancelled.
    pub(crate) async fn start(&self, slot: &mut Option<Process>) -> Result<Arc<Instance>, End> {
        program_file::check_async(&self.file).await?;
        let process = Process::spawn(&self.file).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => End::NoInterpreter,
            _ => End::Spawn(error),
        })?;
        let process = slot.insert(process);
        let listening = process.listening();
        let instance = tokio::select! {
            started = timeout(START_TIMEOUT, self.initialize(listening)) => started.map_err(|_| End::StartTimeout)??,
            end = End::exit_of(process) => return Err(end),
        };
        process.remove_socket().await;
        Ok(Arc::new(instance))
    }

    async fn initialize(
        &self,
        listening: impl Future<Output = (Socket, UnixStream)>,
    ) -> Result<Instance, End> {
        let (socket, stream) = listening.await;
        let link = Link::open(socket, stream).await.ok_or(End::Disconnected)?;
        let mut instance = Instance::new(*self.generation.borrow() + 1, link);
        let mut kinds = BTreeMap::new();
        for module in &self.modules {
            let declared = self.initialize_module(&instance, module).await?;
            if module.settings.mandatory && !declared.contains(&Kind::Hook) {
                tracing::warn!(
                    "The parameter 'plugin_mandatory' applies only to hooks, and module '{}' does not declare the kind HOOK",
                    module.name
                );
            }
            kinds.insert(module.name.clone(), declared);
        }
        instance.kinds = kinds;
        Ok(instance)
    }

    async fn initialize_module(
        &self,
        instance: &Instance,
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
        let exchange = Exchange {
            module: &module.name,
            path: INITIALIZE.path,
            request: request.encode_to_vec().into(),
            deadline: START_TIMEOUT,
            queue_timeout: Duration::ZERO,
        };
        let answer = exchange.run(instance).await.map_err(Error::from);
        let answer = answer.and_then(|bytes| connection::decode(INITIALIZE, &bytes));
        let answer = answer
            .map_err(|error| End::Initialize(error.of(&module.name, Some(INITIALIZE.name()))))?;
        if answer.contract_version != CONTRACT_VERSION {
            return Err(End::Contract(answer.contract_version));
        }
        Ok(answer.kinds().collect())
    }
}
