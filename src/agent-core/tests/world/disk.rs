//! The work directory, in memory.

use std::collections::BTreeMap;

use agent_core::effect::{RunPath, Write};
use agent_core::ids::{ContainerId, ExecutorId, FrameworkId, SlaveId, TaskId};
use agent_core::recovered::{
    RecoveredExecutor, RecoveredFramework, RecoveredRun, RecoveredSlave, RecoveredState, RecoveredTask,
};
use proto::mesos;

#[derive(Default)]
pub struct Disk {
    latest: Option<(SlaveId, mesos::SlaveInfo)>,
    drain: Option<mesos::DrainConfig>,
    resources: Vec<mesos::Resource>,
    pub operations: Vec<mesos::Operation>,
    frameworks: BTreeMap<FrameworkId, RecoveredFramework>,
    pub resource_providers: proto::mesos::resource_provider::registry::Registry,
}

impl Disk {
    pub fn write(&mut self, write: Write) {
        match write {
            Write::SlaveInfo { slave, info } => self.latest = Some((slave, *info)),
            Write::ForgetLatestSlave => self.latest = None,
            Write::Framework { framework, info, pid, .. } => {
                let entry = self.framework(&framework);
                entry.info = Some(*info);
                entry.pid = Some(pid);
            }
            Write::Executor { run, info, generated_for_command_task } => {
                let executor = self.executor(&run);
                executor.info = Some(*info);
                executor.generated_for_command_task = generated_for_command_task;
                executor.latest = Some(run.container.clone());
                self.run(&run);
            }
            Write::LibprocessPid { run, pid } => self.run(&run).libprocess_pid = Some(pid),
            Write::HttpMarker { run } => self.run(&run).http = true,
            Write::Sentinel { run } => self.run(&run).completed = true,
            Write::Task { run, task } => {
                let id = TaskId::from(&task.task_id);
                let entry = self.task(&run, &id);
                entry.info = Some(*task);
                entry.records.clear();
            }
            Write::AppendUpdate { run, task, record } => self.task(&run, &task).records.push(*record),
            Write::DrainConfig { config, .. } => self.drain = config.map(|config| *config),
            Write::Resources { resources, operations } => {
                self.resources = resources;
                self.operations = operations;
            }
            Write::ResourceProviders { registry, .. } => self.resource_providers = *registry,
            Write::BootId | Write::Sandbox { .. } | Write::Touch { .. } => {}
        }
    }

    pub fn forked(&mut self, framework: &FrameworkId, executor: &ExecutorId, container: &ContainerId) {
        let run = RunPath {
            slave: SlaveId::new(""),
            framework: framework.clone(),
            executor: executor.clone(),
            container: container.clone(),
        };
        self.run(&run).forked_pid = Some(42);
    }

    pub fn recover(&self, rebooted: bool) -> RecoveredState {
        let slave = self.latest.as_ref().map(|(id, info)| RecoveredSlave {
            id: id.clone(),
            info: info.clone(),
            drain_config: self.drain,
            resource_providers: self.resource_providers.clone(),
            frameworks: self.frameworks.values().cloned().collect(),
        });
        let (resources, operations) = (self.resources.clone(), self.operations.clone());
        RecoveredState { rebooted, resources, operations, slave, ..RecoveredState::default() }
    }

    /// What is written about one task's updates.
    pub fn records(&self, framework: &str, task: &str) -> Vec<mesos::internal::StatusUpdateRecord> {
        let framework = self.frameworks.get(&FrameworkId::new(framework));
        let runs = framework.into_iter().flat_map(|f| &f.executors).flat_map(|e| &e.runs);
        let tasks = runs.flat_map(|run| &run.tasks).filter(|t| t.id == TaskId::new(task));
        tasks.flat_map(|task| task.records.clone()).collect()
    }

    fn framework(&mut self, id: &FrameworkId) -> &mut RecoveredFramework {
        self.frameworks.entry(id.clone()).or_insert_with(|| RecoveredFramework {
            id: id.clone(),
            info: None,
            pid: None,
            executors: Vec::new(),
            ended: Vec::new(),
        })
    }

    fn executor(&mut self, run: &RunPath) -> &mut RecoveredExecutor {
        let executors = &mut self.framework(&run.framework).executors;
        let at = executors.iter().position(|e| e.id == run.executor).unwrap_or_else(|| {
            executors.push(RecoveredExecutor {
                id: run.executor.clone(),
                info: None,
                generated_for_command_task: false,
                latest: None,
                runs: Vec::new(),
            });
            executors.len() - 1
        });
        &mut executors[at]
    }

    fn run(&mut self, path: &RunPath) -> &mut RecoveredRun {
        let runs = &mut self.executor(path).runs;
        let at = runs.iter().position(|r| r.id == path.container).unwrap_or_else(|| {
            runs.push(RecoveredRun {
                id: path.container.clone(),
                forked_pid: None,
                libprocess_pid: None,
                http: false,
                completed: false,
                tasks: Vec::new(),
            });
            runs.len() - 1
        });
        &mut runs[at]
    }

    fn task(&mut self, path: &RunPath, id: &TaskId) -> &mut RecoveredTask {
        let tasks = &mut self.run(path).tasks;
        let at = tasks.iter().position(|t| t.id == *id).unwrap_or_else(|| {
            tasks.push(RecoveredTask { id: id.clone(), info: None, records: Vec::new(), superseded: Vec::new(), gaps: false });
            tasks.len() - 1
        });
        &mut tasks[at]
    }
}
