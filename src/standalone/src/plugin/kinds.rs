//! The calls of each kind, made through the code that the daemons use for it.

mod access;
mod agent_hook;
mod isolator;
mod launch;
mod master_hook;
mod policies;

use std::sync::Arc;

use cli::mesos::Failure;
use cli::mesos::plugin::Daemon;
use plugins::{Kind, Plugin};
use proto::mesos::{Labels, Resource};
use resources::Resources;

pub(super) use self::isolator::Containers;
use super::run::Loaded;
use super::sample::{Case, Sample};
use super::verdict::Outcome;

/// Longer lists are cut.
const MAX_LISTED: usize = 10;

pub(super) fn is_for(kind: Kind, daemon: Daemon) -> bool {
    match kind {
        Kind::UnknownKind => false,
        Kind::Hook | Kind::HttpAuthenticator | Kind::Authorizer => true,
        Kind::AllocationPolicy => daemon == Daemon::Master,
        Kind::Isolator
        | Kind::ContainerLogger
        | Kind::SecretResolver
        | Kind::ResourceEstimator
        | Kind::QosController => daemon == Daemon::Agent,
    }
}

/// One kind of one process.
pub(super) enum Caller {
    AgentHook(containerizer::hooks::Hooks),
    MasterHook(master::hooks::Hooks, Arc<Loaded>),
    Isolator(Arc<isolator::Attached>),
    Logger(Plugin),
    SecretResolver(Plugin),
    Estimator(Plugin),
    QosController(Plugin),
    Authenticator(Plugin, Daemon),
    Authorizer(Plugin),
    AllocationPolicy(Plugin),
}

impl Caller {
    pub(super) fn new(
        kind: Kind,
        daemon: Daemon,
        loaded: &Arc<Loaded>,
        containers: &Arc<Containers>,
    ) -> Result<Self, Failure> {
        let (
            Loaded {
                name, named, host, ..
            },
            plugin,
        ) = (&**loaded, loaded.plugin(kind));
        Ok(match (kind, daemon) {
            (Kind::Hook, Daemon::Agent) => {
                Self::AgentHook(agent::hooks::create(name, named, host).map_err(Failure::new)?)
            }
            (Kind::Hook, Daemon::Master) => Self::MasterHook(
                master::hooks::Hooks::start(Some(name), host),
                loaded.clone(),
            ),
            (Kind::Isolator, _) => Self::Isolator(containers.attach(loaded)?),
            (Kind::ContainerLogger, _) => Self::Logger(plugin),
            (Kind::SecretResolver, _) => Self::SecretResolver(plugin),
            (Kind::ResourceEstimator, _) => Self::Estimator(plugin),
            (Kind::QosController, _) => Self::QosController(plugin),
            (Kind::HttpAuthenticator, _) => Self::Authenticator(plugin, daemon),
            (Kind::Authorizer, _) => Self::Authorizer(plugin),
            (Kind::AllocationPolicy, _) => Self::AllocationPolicy(plugin),
            (Kind::UnknownKind, _) => return Err(Failure::new("No daemon calls UNKNOWN_KIND")),
        })
    }

    /// The other kinds get one call at a time, so their burst is one large request.
    pub(super) fn is_concurrent(&self) -> bool {
        !matches!(
            self,
            Self::Estimator(_) | Self::QosController(_) | Self::AllocationPolicy(_)
        )
    }

    pub(super) async fn call(&self, sample: &Sample, case: Case) -> Vec<Outcome> {
        match self {
            Self::AgentHook(hooks) => agent_hook::call(&*hooks[0], sample, case).await,
            Self::MasterHook(hooks, loaded) => master_hook::call(hooks, loaded, sample, case).await,
            Self::Isolator(isolator) => isolator.call(sample, case).await,
            Self::Logger(plugin) => vec![launch::logs(plugin, sample, case).await],
            Self::SecretResolver(plugin) => vec![launch::secret(plugin, sample, case).await],
            Self::Estimator(plugin) => vec![policies::estimate(plugin, sample, case).await],
            Self::QosController(plugin) => vec![policies::correct(plugin, sample, case).await],
            Self::Authenticator(plugin, daemon) => {
                vec![access::authenticate(plugin, *daemon, sample, case).await]
            }
            Self::Authorizer(plugin) => vec![access::permissions(plugin, sample, case).await],
            Self::AllocationPolicy(plugin) => vec![policies::order(plugin, case).await],
        }
    }
}

/// `a, b`, or `none`.
pub(super) fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    match items.len() {
        0 => "none".to_owned(),
        1..=MAX_LISTED => items.join(", "),
        all => format!(
            "{} and {} more",
            items[..MAX_LISTED].join(", "),
            all - MAX_LISTED
        ),
    }
}

const UNCHANGED: &str = "No change";

/// A response that replaces a list. Authors often return only what they want to add.
fn replaced(
    method: &'static str,
    what: &str,
    shown: String,
    before: Vec<&str>,
    after: Vec<&str>,
) -> Outcome {
    let dropped: Vec<&str> = before
        .into_iter()
        .filter(|name| !after.contains(name))
        .collect();
    if dropped.is_empty() {
        return Outcome::ok(method, format!("New {what}: {shown}"));
    }
    let dropped = list(dropped);
    Outcome::warning(
        method,
        format!(
            "The response replaces all {what}, and drops {dropped}. To keep them, return them with yours"
        ),
    )
}

fn labels_replaced(
    method: &'static str,
    before: Option<&Labels>,
    after: Option<&Labels>,
) -> Outcome {
    fn keys(labels: Option<&Labels>) -> Vec<&str> {
        labels
            .iter()
            .flat_map(|all| &all.labels)
            .map(|label| &*label.key)
            .collect()
    }
    let Some(new) = after.filter(|_| after != before) else {
        return Outcome::ok(method, UNCHANGED);
    };
    let shown = list(
        new.labels
            .iter()
            .map(|label| format!("{}={}", label.key, label.value())),
    );
    replaced(method, "labels", shown, keys(before), keys(after))
}

fn resources_replaced(method: &'static str, before: &[Resource], after: &[Resource]) -> Outcome {
    fn names(resources: &[Resource]) -> Vec<&str> {
        resources.iter().map(|resource| &*resource.name).collect()
    }
    if before == after {
        return Outcome::ok(method, UNCHANGED);
    }
    let shown = Resources::from_proto(after).unallocated().to_string();
    replaced(method, "resources", shown, names(before), names(after))
}

/// Only the names, since values may be secret.
fn variable_names(environment: Option<&proto::mesos::Environment>) -> String {
    list(
        environment
            .iter()
            .flat_map(|all| &all.variables)
            .map(|variable| &variable.name),
    )
}
