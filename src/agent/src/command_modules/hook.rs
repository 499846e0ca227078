//! `com_criteo_mesos_CommandHook`: scripts for three of the agent's hooks.

use containerizer::hooks::{Answer, Hook, TaskLaunch};
use daemon::modules::Parameters;
use proto::json::{Sorted, object};
use proto::mesos::{Environment, ExecutorInfo, FrameworkInfo, Labels};
use tokio::sync::Mutex;

use super::script::Script;

#[derive(Debug)]
pub(crate) struct CommandHook {
    name: String,
    labels: Option<Script>,
    environment: Option<Script>,
    removed: Option<Script>,
    /// Apache Mesos runs one hook at a time, and scripts may rely on that.
    turn: Mutex<()>,
}

impl CommandHook {
    pub(crate) fn new(name: &str, parameters: &Parameters) -> Result<Self, String> {
        Ok(Self {
            name: name.to_owned(),
            labels: Script::named(parameters, "hook_slave_run_task_label_decorator")?,
            environment: Script::named(parameters, "hook_slave_executor_environment_decorator")?,
            removed: Script::named(parameters, "hook_slave_remove_executor_hook")?,
            turn: Mutex::default(),
        })
    }
}

impl Hook for CommandHook {
    fn name(&self) -> &str {
        &self.name
    }

    fn task_labels<'a>(&'a self, launch: TaskLaunch<'a>) -> Answer<'a, Labels> {
        Box::pin(async move {
            let Some(script) = &self.labels else {
                return Ok(None);
            };
            let input = object(|input| {
                input.field("executor_info", &Sorted(launch.executor));
                input.field("framework_info", &Sorted(launch.framework));
                input.field("slave_info", &Sorted(launch.agent));
                input.field("task_info", &Sorted(launch.task));
            });
            let _turn = self.turn.lock().await;
            Ok(script.ask(&input).await?)
        })
    }

    fn executor_environment<'a>(&'a self, executor: &'a ExecutorInfo) -> Answer<'a, Environment> {
        Box::pin(async move {
            let Some(script) = &self.environment else {
                return Ok(None);
            };
            let input = object(|input| input.field("executor_info", &Sorted(executor)));
            let _turn = self.turn.lock().await;
            Ok(script.ask(&input).await?)
        })
    }

    fn executor_removed<'a>(
        &'a self,
        framework: &'a FrameworkInfo,
        executor: &'a ExecutorInfo,
    ) -> Answer<'a, ()> {
        Box::pin(async move {
            let Some(script) = &self.removed else {
                return Ok(None);
            };
            let input = object(|input| {
                input.field("executor_info", &Sorted(executor));
                input.field("framework_info", &Sorted(framework));
            });
            let _turn = self.turn.lock().await;
            script.run(&input).await?;
            Ok(None)
        })
    }
}
