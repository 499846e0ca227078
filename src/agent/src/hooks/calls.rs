//! Runs the hook calls of the core off its loop. A failed hook changes nothing unless it is mandatory, and the core always gets its answer.
//!
//! Upstream: `src/hook/manager.cpp`.

use std::collections::{BTreeMap, HashMap};

use agent_core::Event;
use agent_core::hooks::{HookCall, decorate};
use containerizer::hooks::{Hook, Hooks, TaskLaunch, or_fail_launch, or_warn};
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::JoinHandle;

/// The calls in progress.
pub(crate) struct HookCalls {
    hooks: Hooks,
    /// The latest call for each subject. Hooks see the calls for one subject in order, while subjects do not wait for
    /// each other.
    latest: HashMap<Subject, JoinHandle<()>>,
    /// Finished calls are removed when there are this many entries.
    sweep_at: usize,
}

/// With the ID of its framework.
#[derive(PartialEq, Eq, Hash)]
enum Subject {
    Task(String, String),
    Executor(String, String),
}

fn subject(call: &HookCall) -> Subject {
    match call {
        HookCall::TaskStatus {
            framework, status, ..
        } => Subject::Task(framework.value.clone(), status.task_id.value.clone()),
        HookCall::TaskLabels {
            framework,
            executor,
            ..
        }
        | HookCall::ExecutorRemoved {
            framework,
            executor,
        } => {
            let framework = framework.id.clone().unwrap_or_default();
            Subject::Executor(framework.value, executor.executor_id.value.clone())
        }
    }
}

impl HookCalls {
    pub(crate) fn new(hooks: Hooks) -> Self {
        Self {
            hooks,
            latest: HashMap::new(),
            sweep_at: 0,
        }
    }

    /// Returns at once; the answer goes to `answered`.
    pub(crate) fn start(&mut self, call: HookCall, answered: UnboundedSender<Event>) {
        if self.latest.len() >= self.sweep_at {
            self.latest.retain(|_, call| !call.is_finished());
            self.sweep_at = 2 * self.latest.len() + 16;
        }
        let subject = subject(&call);
        let (hooks, earlier) = (Hooks::clone(&self.hooks), self.latest.remove(&subject));
        let started = tokio::spawn(async move {
            if let Some(earlier) = earlier {
                let _ = earlier.await;
            }
            if let Some(answer) = run(&hooks, call).await {
                // The loop may have ended.
                let _ = answered.send(answer);
            }
        });
        self.latest.insert(subject, started);
    }
}

/// Each hook sees the changes of the hooks before it.
async fn run(hooks: &[Box<dyn Hook>], call: HookCall) -> Option<Event> {
    match call {
        HookCall::TaskLabels {
            ticket,
            tasks,
            executor,
            framework,
            agent,
        } => {
            let mut labels = BTreeMap::new();
            for mut task in tasks {
                for hook in hooks {
                    let launch = TaskLaunch {
                        task: &task,
                        executor: &executor,
                        framework: &framework,
                        agent: &agent,
                    };
                    let answer = hook.task_labels(launch).await;
                    match or_fail_launch("label decorator", &**hook, answer) {
                        Ok(labels) => task.labels = labels.or(task.labels),
                        Err(failure) => {
                            let message = failure.to_string();
                            return Some(Event::TaskLabelsFailed { ticket, message });
                        }
                    }
                }
                labels.extend(task.labels.map(|new| ((&task.task_id).into(), new)));
            }
            Some(Event::TaskLabels { ticket, labels })
        }
        HookCall::TaskStatus {
            ticket,
            framework,
            mut status,
        } => {
            for hook in hooks {
                if let Some(answer) = or_warn(
                    "TaskStatus decorator",
                    &**hook,
                    hook.task_status(&framework, &status).await,
                ) {
                    decorate(&mut status, &answer);
                }
            }
            Some(Event::StatusDecorated { ticket, status })
        }
        HookCall::ExecutorRemoved {
            framework,
            executor,
        } => {
            for hook in hooks {
                or_warn(
                    "remove executor",
                    &**hook,
                    hook.executor_removed(&framework, &executor).await,
                );
            }
            None
        }
    }
}
