//! The executors and tasks that an agent's checkpoints show as running. They need no password.

use agent_core::recovered::{
    RecoveredExecutor, RecoveredFramework, RecoveredRun, RecoveredSlave, RecoveredTask,
};
use agent_core::task::is_terminal;
use proto::mesos::{ExecutorInfo, container_info, executor_info};

use super::executors::Key;

/// The latest run of an executor. Its process may have ended without the agent's knowledge.
pub struct Run<'a> {
    pub key: Key,
    pub run: &'a RecoveredRun,
    framework: &'a RecoveredFramework,
    executor: &'a RecoveredExecutor,
}

/// The runs that a restarted agent would wait for.
pub fn runs(agent: &RecoveredSlave) -> Vec<Run<'_>> {
    let mut runs = Vec::new();
    for framework in &agent.frameworks {
        for executor in &framework.executors {
            let mut open = executor.runs.iter().filter(|run| !run.completed);
            let latest = open.find(|run| executor.latest.as_ref() == Some(&run.id));

            runs.extend(latest.map(|run| Run {
                key: (framework.id.to_string(), executor.id.to_string()),
                run,
                framework,
                executor,
            }));
        }
    }
    runs
}

impl Run<'_> {
    pub fn framework_name(&self) -> Option<String> {
        Some(self.framework.info.as_ref()?.name.clone())
    }

    pub fn framework_user(&self) -> Option<&str> {
        Some(&self.framework.info.as_ref()?.user)
    }

    /// That of a task with a command has the task's container and variables.
    pub fn executor(&self) -> Option<&ExecutorInfo> {
        self.executor.info.as_ref()
    }

    /// `None` if the agent has generated the executor for a task with a command.
    pub fn own_executor(&self) -> Option<&ExecutorInfo> {
        let info = self.executor.info.as_ref();
        info.filter(|_| !self.executor.generated_for_command_task)
    }

    /// Its name in `--containerizers`. `None` if the executor's checkpoint is damaged.
    pub fn containerizer(&self) -> Option<&'static str> {
        let container = self.executor.info.as_ref()?.container.as_ref();
        match container.map(|container| container.r#type()) {
            Some(container_info::Type::Docker) => Some("docker"),
            _ => Some("mesos"),
        }
    }

    /// Whether `--default_container_info` applied at its launch. The checkpoint omits that value.
    pub fn has_default_container(&self) -> bool {
        let info = self.executor.info.as_ref();
        info.is_some_and(|info| info.container.is_none())
    }

    /// Other executors than the default one show their API only when they subscribe.
    pub fn uses_http(&self) -> bool {
        let kind = self.executor.info.as_ref().map(|info| info.r#type());
        self.run.http || kind == Some(executor_info::Type::Default)
    }

    /// The tasks that have not ended.
    pub fn tasks(&self) -> impl Iterator<Item = &RecoveredTask> {
        let tasks = self.run.tasks.iter();
        tasks.filter(|task| !last_state(task).is_some_and(is_terminal))
    }
}

/// Whether the task's executor has not reported on it yet.
pub fn is_staging(task: &RecoveredTask) -> bool {
    last_state(task).is_none() && !task.gaps
}

fn last_state(task: &RecoveredTask) -> Option<i32> {
    let mut records = task.records.iter().rev();
    records.find_map(|record| Some(record.update.as_ref()?.status.state))
}
