//! Why an agent with a valid plan could not start.

/// A step of the start that failed.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The plan was made without reading the files that the flags name.
    #[error("The plan was made for another machine")]
    RemotePlan,
    /// A discovery command or its result.
    #[error(transparent)]
    Listen(#[from] daemon::ListenError),
    /// A `LIBPROCESS_*` variable.
    #[error(transparent)]
    Environment(#[from] libprocess::ConfigError),
    #[error(transparent)]
    Bind(#[from] libprocess::BindError),
    #[error(transparent)]
    Process(#[from] libprocess::SpawnError),
    /// An HTTP authenticator cannot be installed.
    #[error("{0}")]
    Authentication(String),
    /// The agent cannot enter the cgroups of `--agent_subsystems`.
    #[error("{0}")]
    Cgroups(String),
    /// The work directory or the directory of a PATH disk.
    #[error(
        "Failed to create {what} directory '{path}': {}",
        stout::strerror(source)
    )]
    Directory {
        what: &'static str,
        path: String,
        source: std::io::Error,
    },
    /// The work directory cannot be locked.
    #[error("{0}")]
    WorkDirLock(String),
    /// The socket of `--http_executor_domain_sockets` cannot be opened.
    #[error("{0}")]
    ExecutorSocket(String),
    /// A hook failed to decorate the agent's resources or attributes.
    #[error("{0}")]
    Hook(String),
    #[error("Failed to create a master detector: {0}")]
    Detector(#[from] zookeeper::DetectorError),
    /// The launcher, the provisioner, an isolator or the Docker client.
    #[error("Failed to create a containerizer: {0}")]
    Containerizer(String),
    /// `--launcher_dir` has no helper program.
    #[error("{0}")]
    LauncherDir(String),
    /// `--csi_plugin_config_dir` has disappeared.
    #[error("Failed to initialize the CSI server: {0}")]
    PluginVolumes(String),
    /// `--resource_provider_config_dir` has disappeared.
    #[error("Failed to create local resource provider daemon: {0}")]
    LocalProviders(String),
    #[error("Failed to initialize: {0}")]
    Runtime(#[from] std::io::Error),
}
