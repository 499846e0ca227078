//! Why a master with a valid plan could not start.

/// A failure that shows only when it is tried.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Listen(#[from] daemon::ListenError),
    #[error(transparent)]
    Bind(#[from] libprocess::BindError),
    #[error(transparent)]
    Process(#[from] libprocess::SpawnError),
    /// An HTTP authenticator cannot be installed.
    #[error("{0}")]
    Authentication(String),
    #[error("{0}")]
    AuditLog(String),
    #[error("Failed to create work directory '{0}': {1}")]
    WorkDirectory(String, String),
    /// The replicated log cannot be opened: the text names the file and the remedy.
    #[error("Failed to recover the log: {0}")]
    Log(#[from] state_store::LogError),
    #[error("Failed to initialize: {0}")]
    Runtime(#[from] std::io::Error),
}
