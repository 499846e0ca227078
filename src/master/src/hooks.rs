//! `--hooks`: the calls to the plug-ins. [`master_core::hooks`] decides their order and merges the answers.
//!
//! Hooks get one call at a time for each framework. Later hooks do not see a rejected task, and its
//! resources count as declined. `--offer_timeout` does not rescind an offer whose launch waits for
//! hooks. If anything else does, the tasks get TASK_DROPPED or TASK_LOST. After a teardown or a
//! change of leader, nothing is launched.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

use daemon::modules::{COMMAND_HOOK, DOCKERCFG_REMOVER, Named, is_instance_of};
use master_core::Event;
use master_core::hooks::{Decorator, HookAnswer, HookCall, LaunchHooks, Refusal};
use plugins::v1::master_hook::{AGENT_LOST, DECORATE_LAUNCH_LABELS, DECORATE_LAUNCH_RESOURCES};
use plugins::v1::{AgentLostRequest, LaunchLabelsRequest, LaunchResourcesRequest};
use plugins::{Error, ErrorKind, Host, Kind, Method, Plugin};
use prost::Message;
use proto::evolve::reinterpret;
use proto::mesos::SlaveInfo;
use tokio::sync::mpsc;

use crate::shell::{Input, Inputs};

/// Short, because all calls of the framework wait meanwhile.
const DEADLINE: Duration = Duration::from_secs(2);

/// The longest text of a rejection, in bytes.
const MAX_REJECTION: usize = 1024;

/// How many lost agents may be queued for one module.
const MAX_LOST_AGENTS: usize = 100_000;

/// Matches no process.
const UNKNOWN_GENERATION: u64 = u64::MAX;

fn names(flag: Option<&str>) -> impl Iterator<Item = &str> {
    flag.unwrap_or_default()
        .split(',')
        .map(str::trim)
        .filter(|name| !name.is_empty())
}

/// The built-in hooks are all for agents. Masters accept them because both daemons may share their flags.
fn is_built_in_hook(name: &str) -> bool {
    name == DOCKERCFG_REMOVER || is_instance_of(name, COMMAND_HOOK)
}

/// What is wrong with `--hooks`.
pub(crate) fn errors(flag: Option<&str>, modules: &Named) -> Vec<String> {
    let mut seen = std::collections::BTreeSet::new();
    let errors = names(flag).filter_map(|name| {
        if !seen.insert(name) {
            return Some(format!("Hook module '{name}' already loaded"));
        }
        let is_hook = modules.programs.contains_key(name)
            || modules.built_in.contains_key(name) && is_built_in_hook(name);
        (!is_hook).then(|| format!("No hook module named '{name}' available"))
    });
    errors
        .map(|error| format!("Error installing hooks: {error}"))
        .collect()
}

/// One hook of one module.
struct Hook<Q, A> {
    plugin: Plugin,
    method: Method<Q, A>,
    /// The generation of the program that does not implement it, or 0 after a response.
    missing_in: AtomicU64,
    /// Whether any process has implemented it.
    has_responded: AtomicBool,
}

impl<Q: Message, A: Message + Default> Hook<Q, A> {
    fn new(plugin: &Plugin, method: Method<Q, A>) -> Self {
        Self {
            plugin: plugin.clone(),
            method,
            missing_in: AtomicU64::new(0),
            has_responded: AtomicBool::new(false),
        }
    }

    fn is_missing(&self) -> bool {
        self.missing_in.load(Ordering::Relaxed) != 0
    }

    fn has_responded(&self) -> bool {
        self.has_responded.load(Ordering::Relaxed)
    }

    /// Returns the empty response if the program lacks this hook, and does not call it again until it restarts.
    async fn call(&self, request: impl FnOnce() -> Q) -> Result<A, Error> {
        let generation = self.plugin.generation();
        if generation == Some(self.missing_in.load(Ordering::Relaxed)) {
            return Ok(A::default());
        }
        let response = self
            .plugin
            .call_optional(self.method, &request(), DEADLINE)
            .await?;
        let missing_in = if response.is_some() {
            self.has_responded.store(true, Ordering::Relaxed);
            0
        } else {
            // The current generation would be wrong: an upgrade that adds the hook may have ended during the call.
            generation.unwrap_or(UNKNOWN_GENERATION)
        };
        self.missing_in.store(missing_in, Ordering::Relaxed);
        Ok(response.unwrap_or_default())
    }
}

/// What a module says about a task.
enum Verdict {
    Accepted(Option<HookAnswer>),
    Rejected(String),
}

struct Module {
    plugin: Plugin,
    resources: Hook<LaunchResourcesRequest, plugins::v1::LaunchResourcesResponse>,
    labels: Hook<LaunchLabelsRequest, plugins::v1::LaunchLabelsResponse>,
    lost_agents: mpsc::Sender<Box<SlaveInfo>>,
    no_decorator_warning: Once,
}

impl Module {
    fn start(plugin: Plugin) -> Self {
        let (lost_agents, queue) = mpsc::channel(MAX_LOST_AGENTS);
        tokio::spawn(report_lost_agents(Hook::new(&plugin, AGENT_LOST), queue));
        Self {
            resources: Hook::new(&plugin, DECORATE_LAUNCH_RESOURCES),
            labels: Hook::new(&plugin, DECORATE_LAUNCH_LABELS),
            lost_agents,
            no_decorator_warning: Once::new(),
            plugin,
        }
    }

    /// An upgrade that loses both decorators must not turn a mandatory rule off. A module that never had one may be meant for agents.
    fn check_decorators(&self) -> Result<(), Error> {
        let unspecified = self.plugin.is_mandatory() && self.plugin.required_methods().is_empty();
        if !(unspecified && self.resources.is_missing() && self.labels.is_missing()) {
            return Ok(());
        }
        const NEITHER: &str = "implements neither DecorateLaunchResources nor DecorateLaunchLabels";
        if self.resources.has_responded() || self.labels.has_responded() {
            let why = format_args!("its program {NEITHER}, but an earlier version did");
            return Err(self.plugin.invalid(why));
        }
        self.no_decorator_warning.call_once(|| {
            let name = self.plugin.name();
            tracing::warn!(
                "The mandatory hook '{name}' checks no launch on the master: it {NEITHER}"
            );
        });
        Ok(())
    }

    async fn decorate(&self, launch: &LaunchHooks, call: HookCall<'_>) -> Result<Verdict, Error> {
        // The tasks of a group have its executor too.
        let executor = || call.task.executor.as_ref().map(reinterpret);
        let (answer, rejection) = match call.decorator {
            Decorator::Resources => {
                let request = || LaunchResourcesRequest {
                    task: reinterpret(call.task),
                    executor: executor(),
                    agent_resources: launch
                        .agent_resources
                        .to_proto()
                        .iter()
                        .map(reinterpret)
                        .collect(),
                };
                let response = self.resources.call(request).await?;
                let answer = response.resources.map(|list| {
                    HookAnswer::Resources(list.resources.iter().map(reinterpret).collect())
                });
                (answer, response.rejection)
            }
            Decorator::Labels => {
                let request = || LaunchLabelsRequest {
                    task: reinterpret(call.task),
                    executor: executor(),
                    framework: reinterpret(&*launch.framework),
                    agent: reinterpret(&launch.agent),
                };
                let response = self.labels.call(request).await?;
                self.check_decorators()?;
                let labels = response.labels.as_ref().map(reinterpret);
                (labels.map(HookAnswer::Labels), response.rejection)
            }
        };
        Ok(rejection.map_or(Verdict::Accepted(answer), Verdict::Rejected))
    }
}

/// A program that hangs while it starts is reported as down, but costs the same time.
fn is_late(error: &Error, took: Duration, plugin: &Plugin) -> bool {
    error.kind() == ErrorKind::Timeout
        || error.kind() == ErrorKind::Down && took >= plugin.deadline(DEADLINE)
}

fn rejection(module: &str, task: &str, text: &str) -> Refusal {
    let end = (0..=MAX_REJECTION).rfind(|end| text.is_char_boundary(*end));
    let text = &text[..end.unwrap_or_default()];
    let colon = if text.is_empty() { "" } else { ": " };
    Refusal::Rejected(format!(
        "Hook '{module}' rejected task '{task}'{colon}{text}"
    ))
}

async fn report_lost_agents(
    hook: Hook<AgentLostRequest, plugins::v1::AgentLostResponse>,
    mut queue: mpsc::Receiver<Box<SlaveInfo>>,
) {
    while let Some(agent) = queue.recv().await {
        if let Err(error) = hook
            .call(|| AgentLostRequest {
                agent: reinterpret(&*agent),
            })
            .await
        {
            tracing::warn!(
                "Master agent-lost hook failed for agent {:?}: {error}",
                agent.hostname
            );
        }
    }
}

/// The plug-ins of `--hooks`, in order.
#[derive(Clone, Default)]
pub struct Hooks(Arc<[Module]>);

impl Hooks {
    pub fn start(flag: Option<&str>, host: &Host) -> Self {
        for name in names(flag).filter(|name| is_built_in_hook(name)) {
            tracing::warn!(
                "Hook module '{name}' has no effect on a master: it has only agent hooks"
            );
        }
        Self(
            names(flag)
                .filter_map(|name| host.plugin(name, Kind::Hook))
                .map(Module::start)
                .collect(),
        )
    }

    pub(crate) fn module_count(&self) -> usize {
        self.0.len()
    }

    /// Calls the hooks in the background, and then hands the result to the loop.
    pub(crate) fn decorate(&self, mut launch: Box<LaunchHooks>, inputs: Inputs) {
        let hooks = self.clone();
        tokio::spawn(async move {
            hooks.call_all(&mut launch).await;
            // Fails only if the master is shutting down.
            let _ = inputs.send(Input::Event(Event::Decorated(launch))).await;
        });
    }

    pub async fn call_all(&self, launch: &mut LaunchHooks) {
        while let Some(call) = launch.next_call() {
            let (position, index, task) =
                (call.module, call.index, call.task.task_id.value.clone());
            let (module, began) = (&self.0[position], Instant::now());
            let plugin = &module.plugin;
            let (answer, error) = match module.decorate(launch, call).await {
                Ok(Verdict::Accepted(answer)) => (answer.unwrap_or(HookAnswer::Unchanged), None),
                Ok(Verdict::Rejected(text)) => {
                    launch.refuse(index, rejection(plugin.name(), &task, &text));
                    continue;
                }
                Err(error) if is_late(&error, began.elapsed(), plugin) => {
                    (HookAnswer::TimedOut, Some(error))
                }
                Err(error) => (HookAnswer::Unchanged, Some(error)),
            };
            let late = matches!(answer, HookAnswer::TimedOut);
            let invalid = launch.answer(answer).err().map(|why| plugin.invalid(why));
            let Some(error) = error.or(invalid) else {
                continue;
            };
            let framework = launch.framework.id.as_ref().map_or("", |id| &id.value);
            let scope = if late {
                " and the launches queued behind it"
            } else {
                ""
            };
            if !plugin.is_mandatory() {
                tracing::warn!(
                    "Skipping a master hook for task {task:?} of framework {framework}{scope}: {error}"
                );
                continue;
            }
            tracing::warn!(
                "A mandatory master hook fails task {task:?} of framework {framework}{scope}: {error}"
            );
            let refusal = Refusal::HookFailed(format!("A mandatory hook failed: {error}"));
            if late {
                launch.refuse_from(index, position, refusal);
            } else {
                launch.refuse(index, refusal);
            }
        }
    }

    pub fn agent_lost(&self, agent: &SlaveInfo) {
        for module in self.0.iter() {
            if module
                .lost_agents
                .try_send(Box::new(agent.clone()))
                .is_err()
            {
                let name = module.plugin.name();
                tracing::warn!(
                    "Master agent-lost hook skipped for agent {:?}: too many calls are queued for '{name}'",
                    agent.hostname
                );
            }
        }
    }
}
