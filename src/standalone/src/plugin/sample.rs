//! The imaginary cluster that requests are about: an agent, a framework and its tasks.

use std::path::{Path, PathBuf};

use cli::mesos::options::Options;
use cli::mesos::plugin::Test;
use cli::mesos::{Failure, output};
use containerizer::ContainerId;
use libprocess::http::{HeaderMap, HeaderValue, header};
use prost::{Message, Name};
use proto::evolve::reinterpret;
use proto::mesos::slave::ContainerConfig;
use proto::mesos::{ExecutorId, ExecutorInfo, FrameworkInfo, Resource, SlaveInfo, TaskInfo, v1};
use resources::Resources;
use serde_json::{Value, json};

pub(super) const ROLE: &str = "shop";
const USER: &str = "nobody";
const CLUSTER: &str = "6f1c7d52-93ab-4e0f-8c1d-2b7a5e9d4c30";

/// Which requests to send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Case {
    Typical,
    /// Without labels, variables, image, credentials and other optional fields.
    Minimal,
    /// One of this many at the same time.
    Burst(usize),
}

/// A message from the JSON in this program's source.
pub(super) fn message<M: Message + Name + Default>(value: Value) -> M {
    proto::json::from_str(value.to_string().as_bytes()).expect("a sample fits its message")
}

/// Unreserved resources, from text in this program's source.
pub(super) fn resources(text: &str) -> Resources {
    Resources::parse_combined(text, "*").expect("a sample has valid resources")
}

/// The same as a task has them.
pub(super) fn allocated(text: &str) -> Vec<Resource> {
    let mut resources = resources(text);
    resources.allocate(ROLE);
    resources.to_proto()
}

/// One task with its executor and container.
#[derive(Debug)]
pub(super) struct Launch {
    pub framework: FrameworkInfo,
    pub task: TaskInfo,
    pub executor: ExecutorInfo,
    pub container: ContainerId,
    pub sandbox: PathBuf,
}

impl Launch {
    pub(super) fn config(&self) -> ContainerConfig {
        ContainerConfig {
            task_info: self.task.executor.is_none().then(|| self.task.clone()),
            executor_info: Some(self.executor.clone()),
            command_info: self.executor.command.clone().unwrap_or_default(),
            container_info: self.executor.container.clone(),
            resources: self.task.resources.clone(),
            directory: self.sandbox.to_string_lossy().into_owned(),
            user: Some(self.framework.user.clone()),
            ..ContainerConfig::default()
        }
    }
}

#[derive(Debug)]
pub(super) struct Sample {
    pub agent: SlaveInfo,
    pub work_dir: PathBuf,
    pub reference: String,
    pub headers: HeaderMap,
    pub principal: String,
    task: TaskInfo,
    /// Counts the launches, so that their IDs differ.
    launches: std::sync::atomic::AtomicUsize,
}

impl Sample {
    pub(super) fn new(test: &Test, options: &Options, work_dir: PathBuf) -> Result<Self, Failure> {
        let mut headers: HeaderMap = test.headers.iter().cloned().collect();
        if headers.is_empty() {
            headers.insert(
                header::AUTHORIZATION,
                HeaderValue::from_static("Bearer sample-token"),
            );
        }
        std::fs::create_dir_all(&work_dir).map_err(|error| Failure::of_file(&work_dir, &error))?;
        Ok(Self {
            agent: agent(),
            work_dir,
            reference: test.reference.clone(),
            headers,
            principal: options
                .principal
                .clone()
                .unwrap_or_else(|| "alice".to_owned()),
            task: test
                .task
                .as_deref()
                .map_or_else(|| Ok(typical_task()), read_task)?,
            launches: Default::default(),
        })
    }

    /// A launch with new IDs and an empty sandbox.
    pub(super) fn launch(&self, case: Case) -> Launch {
        let number = self
            .launches
            .fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let mut task = if case == Case::Minimal {
            minimal_task()
        } else {
            self.task.clone()
        };
        task.task_id.value = format!("{}.{number}", task.task_id.value);
        task.slave_id = self.agent.id.clone().unwrap_or_default();
        let framework = framework(0, case);
        let mut executor = task
            .executor
            .clone()
            .unwrap_or_else(|| command_executor(&task));
        executor.framework_id.clone_from(&framework.id);
        // The process ID keeps simultaneous tests apart in an isolator's state.
        let container = ContainerId::top_level(format!(
            "{:08x}-7e57-4000-8000-{number:012x}",
            std::process::id()
        ));
        let sandbox = self.work_dir.join("sandboxes").join(&container.value);
        // A plug-in that needs the sandbox reports that it is missing.
        let _ = std::fs::create_dir_all(&sandbox);
        Launch {
            framework,
            task,
            executor,
            container,
            sandbox,
        }
    }
}

fn read_task(path: &Path) -> Result<TaskInfo, Failure> {
    let bytes = std::fs::read(path).map_err(|error| Failure::of_file(path, &error))?;
    let invalid = |cause| Failure::new(format!("{}: {cause}", path.display()));
    let warn = |remark| output::note(&format!("Warning: {}: {remark}", path.display()));
    let task: v1::TaskInfo = stout::flags::json::message(&bytes, warn).map_err(invalid)?;
    let mut task: TaskInfo = reinterpret(&task);
    resources::validate(&task.resources).map_err(invalid)?;
    resources::upgrade_resources(&mut task.resources);
    let mut own = Resources::from_proto(&task.resources);
    own.allocate(ROLE);
    task.resources = own.to_proto();
    Ok(task)
}

fn agent() -> SlaveInfo {
    SlaveInfo {
        resources: resources("cpus:16;mem:65536;disk:500000;ports:[31000-32000]").to_proto(),
        ..message(json!({
            "id": {"value": format!("{CLUSTER}-S0")},
            "hostname": "agent1.example.org",
            "port": 5051,
            "checkpoint": true,
            "attributes": [{"name": "rack", "type": "TEXT", "text": {"value": "r1"}}],
        }))
    }
}

pub(super) fn framework(number: usize, case: Case) -> FrameworkInfo {
    let minimal: FrameworkInfo = message(json!({
        "id": {"value": format!("{CLUSTER}-{number:04}")},
        "name": format!("scheduler-{number}"),
        "user": USER,
        "roles": [ROLE],
        "capabilities": [{"type": "MULTI_ROLE"}],
    }));
    if case == Case::Minimal {
        return minimal;
    }
    FrameworkInfo {
        principal: Some("shop-scheduler".to_owned()),
        hostname: Some("scheduler.example.org".to_owned()),
        checkpoint: Some(true),
        failover_timeout: Some(604_800.0),
        ..minimal
    }
}

fn minimal_task() -> TaskInfo {
    TaskInfo {
        resources: allocated("cpus:0.1;mem:32"),
        ..message(
            json!({"name": "job", "task_id": {"value": "job"}, "slave_id": {"value": ""}, "command": {"value": "true"}}),
        )
    }
}

fn typical_task() -> TaskInfo {
    // Its bulk makes a container's configuration about 6 KB, as for a task of Marathon.
    let options = "-Dshop.feature.flag=enabled ".repeat(60);
    TaskInfo {
        resources: allocated("cpus:1;mem:512;disk:1024;ports:[31000-31000]"),
        ..message(json!({
            "name": "web",
            "task_id": {"value": "web"},
            "slave_id": {"value": ""},
            "command": {
                "value": "./serve --port=$PORT",
                "environment": {"variables": [{"name": "PORT", "value": "31000"}, {"name": "JAVA_OPTS", "value": options}]},
            },
            "container": {
                "type": "MESOS",
                "mesos": {"image": {"type": "DOCKER", "docker": {"name": "registry.example.org/shop/web:1.4"}}},
            },
            "labels": {"labels": [{"key": "team", "value": "shop"}, {"key": "canary"}]},
        }))
    }
}

fn command_executor(task: &TaskInfo) -> ExecutorInfo {
    let mut command: proto::mesos::CommandInfo = message(
        json!({"value": "/usr/libexec/mesos/mesos-executor", "shell": false, "arguments": ["mesos-executor"]}),
    );
    command.environment = task
        .command
        .as_ref()
        .and_then(|own| own.environment.clone());
    ExecutorInfo {
        executor_id: ExecutorId {
            value: task.task_id.value.clone(),
        },
        name: Some(format!("Command Executor (Task: {})", task.task_id.value)),
        command: Some(command),
        container: task.container.clone(),
        labels: task.labels.clone(),
        resources: allocated("cpus:0.1;mem:32"),
        ..ExecutorInfo::default()
    }
}
