//! `mesos-log replica`: a member of the log without a master, found by the others in ZooKeeper.

use libprocess::{Config, Node};
use state_store::{Log, LogConfig};
use stout::flags::Loaded;
use zookeeper::{ReplicaGroup, Url};

use super::{Command, initialize};

/// As upstream's.
const SESSION_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);

stout::flags! {
    /// The flags of `mesos-log replica`.
    pub struct ReplicaFlags {
        /// Prints this help message
        help: bool = false, Implemented;
        /// Number of replicas that must acknowledge a write.
        quorum: Option<usize>, Implemented;
        /// Directory of the replicated log.
        path: Option<String>, Implemented;
        /// The ZooKeeper servers: `host:port,host:port`.
        servers: Option<String>, Implemented;
        /// ZooKeeper path under which the replicas register, such as
        /// `/mesos/log_replicas`.
        znode: Option<String>, Implemented;
        /// Initialize the log first. The log must be empty.
        initialize: bool = true, Implemented;
    }
}

impl Default for ReplicaFlags {
    fn default() -> Self {
        Self::defaults()
    }
}

impl Command for ReplicaFlags {
    fn wants_help(&self) -> bool {
        self.help
    }
}

pub fn run(flags: &Loaded<ReplicaFlags>) -> Result<(), String> {
    let missing = |name: &str| flags.usage(Some(&format!("Missing required option --{name}")));
    let quorum = flags.quorum.ok_or_else(|| missing("quorum"))?;
    let path = super::path(flags, flags.path.as_ref())?;
    let servers = flags.servers.as_ref().ok_or_else(|| missing("servers"))?;
    let znode = flags.znode.as_ref().ok_or_else(|| missing("znode"))?;
    if quorum == 0 {
        return Err(flags.usage(Some("The quorum must be greater than zero")));
    }
    let url = Url::parse(&format!("zk://{servers}{znode}")).map_err(|error| error.to_string())?;
    if flags.initialize {
        initialize::initialize(&path)?;
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.map_err(|error| error.to_string())?.block_on(serve(url, LogConfig { path, quorum, auto_initialize: false }))
}

async fn serve(url: Url, config: LogConfig) -> Result<(), String> {
    let node = Node::bind(Config::from_env().map_err(|error| error.to_string())?).await.map_err(|error| error.to_string())?;
    let log = Log::start(node, config).await.map_err(|error| error.to_string())?;
    let group = ReplicaGroup::at(url, SESSION_TIMEOUT);
    Err(format!("Failed to participate in ZooKeeper group: {}", log.join(&group).await))
}
