//! Frameworks, executors, runs and tasks in their directories.
//!
//! Upstream: `FrameworkState::recover`, `ExecutorState::recover`, `RunState::recover`, `TaskState::recover`.

use std::path::Path;

use agent_core::effect::RunPath;
use agent_core::ids::{ContainerId, ExecutorId, FrameworkId, Pid, SlaveId, TaskId};
use agent_core::paths;
use agent_core::recovered::{RecoveredExecutor, RecoveredFramework, RecoveredRun, RecoveredTask};
use agent_core::task::create_task;
use containerizer::{checkpoint, process};
use proto::mesos;
use proto::mesos::slave::ContainerConfig;
use resources::Resources;

use super::history::Executors;
use super::reader::{Found, RESTORED, Reader};
use super::{directories, plausible, updates};

const EXECUTOR_LOST: &str = "the executor is ended and its tasks are reported as lost; launch them again";

/// Where a process listens.
fn address(reader: &mut Reader, path: &Path, cost: &str) -> Result<Option<Pid>, String> {
    let is_right = |text: &str| text.contains('@') && text.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let found = reader.text(path, is_right)?;
    Ok(reader.or_lose(path, found, cost).map(Pid::new))
}

/// What the runtime directory has of a container.
fn launched_with(reader: &Reader, container: &ContainerId) -> Option<ContainerConfig> {
    let runtime = containerizer::paths::container(&reader.runtime_dir, container.as_str());
    checkpoint::read_sound(&runtime.join(containerizer::paths::CONFIG)).ok()?
}

/// One message, or for a damaged one what `rebuild` makes; a missing file is nothing, and worth a warning.
fn message<M: prost::Message + prost::Name + Default + PartialEq>(
    reader: &mut Reader,
    (what, path): (&str, &Path),
    check: impl Fn(&M) -> Result<(), String>,
    rebuild: impl FnOnce(&Reader) -> Option<M>,
    cost: &str,
) -> Result<Option<M>, String> {
    let found = reader.message(path)?.check(&check);
    match found {
        Found::Nothing => tracing::warn!("Failed to find or empty {what} file '{}'", path.display()),
        Found::Sound(_) => {}
        Found::Damaged(_) => {
            if let Some(rebuilt) = rebuild(reader).filter(|rebuilt| check(rebuilt).is_ok()) {
                reader.renew(path, found, &rebuilt);
                return Ok(Some(rebuilt));
            }
        }
    }
    Ok(reader.or_lose(path, found, cost))
}

pub(super) fn framework(
    reader: &mut Reader,
    directory: &Path,
    slave: &SlaveId,
    name: &str,
    rebooted: bool,
) -> Result<RecoveredFramework, String> {
    let (id, path) = (FrameworkId::new(name), directory.join("framework.info"));
    let info = reader.twice(&path, |info| plausible::framework(info, name))?;
    if matches!(info, Found::Nothing) {
        tracing::warn!("Failed to find or empty framework info file '{}'", path.display());
    }
    let info = reader.or_lose(&path, info, "the framework's executors here are ended and their tasks reported as lost; launch them again");
    let pid = address(reader, &directory.join("framework.pid"), "the master sends it again, nothing is lost")?;
    let (mut executors, mut ended, all) = (Vec::new(), Vec::new(), Executors::of(directory));
    for name in directories(&directory.join("executors")) {
        // An inspection reads everything at once.
        if reader.repairs && all.has_ended(&name) {
            ended.push(ExecutorId::new(name));
            continue;
        }
        let (executor_id, directory) = (ExecutorId::new(name.as_str()), directory.join("executors").join(&name));
        let run_path = |container| RunPath { slave: slave.clone(), framework: id.clone(), executor: executor_id.clone(), container };
        executors.push(executor(reader, &directory, (&id, &name), run_path, rebooted)?);
    }
    Ok(RecoveredFramework { id, info, pid, executors, ended })
}

/// That of a command task, which was launched with the task's resources on top of its own.
fn command_executor(config: ContainerConfig) -> Option<mesos::ExecutorInfo> {
    let (mut info, task) = (config.executor_info?, config.task_info?);
    info.resources = (Resources::from_proto(&info.resources) - Resources::from_proto(&task.resources)).to_proto();
    Some(info)
}

pub(super) fn executor(
    reader: &mut Reader,
    directory: &Path,
    (framework, name): (&FrameworkId, &str),
    run_path: impl Fn(ContainerId) -> RunPath,
    rebooted: bool,
) -> Result<RecoveredExecutor, String> {
    let runs_directory = directory.join("runs");
    // Without one its collection was interrupted, and will be finished.
    let latest = reader.latest(&runs_directory.join("latest")).map(ContainerId::new);
    if latest.is_none() && reader.repairs {
        // A link to nothing would keep Apache Mesos from starting here.
        let _ = std::fs::remove_file(runs_directory.join("latest"));
    }
    if let Some(latest) = &latest {
        // The link among the sandboxes follows a move, too.
        reader.latest(paths::latest_run(&reader.work_dir.to_string_lossy(), &run_path(latest.clone())).as_ref());
    }
    let check = |info: &mesos::ExecutorInfo| plausible::executor(info, framework.as_str(), name);
    let rebuild = |reader: &Reader| command_executor(launched_with(reader, latest.as_ref()?)?);
    let mut info = message(reader, ("executor info", &directory.join("executor.info")), check, rebuild, EXECUTOR_LOST)?;
    if let Some(info) = &mut info {
        resources::upgrade_resources(&mut info.resources);
    }
    let path = directory.join("executor_generated_for_command_task");
    let kind = reader.text(&path, |text| matches!(text, "0" | "1"))?;
    let generated_for_command_task = match reader.or_lose(&path, kind, "it is derived from the executor's info, nothing is lost") {
        Some(text) => text == "1",
        None => info.as_ref().is_some_and(looks_generated),
    };
    let mut runs = Vec::new();
    for name in directories(&runs_directory) {
        let directory = runs_directory.join(&name);
        let id = ContainerId::new(name);
        // An earlier run is only collected.
        runs.push(if reader.repairs && Some(&id) != latest.as_ref() && directory.join("executor.sentinel").exists() {
            RecoveredRun { id, forked_pid: None, libprocess_pid: None, http: false, completed: true, tasks: Vec::new() }
        } else {
            run(reader, &directory, &run_path(id), rebooted)?
        });
    }
    Ok(RecoveredExecutor { id: ExecutorId::new(name), info, generated_for_command_task, latest, runs })
}

/// For checkpoints of agents that did not write down who made the executor.
fn looks_generated(info: &mesos::ExecutorInfo) -> bool {
    let command = info.command.as_ref().and_then(|command| command.value.as_deref()).unwrap_or_default();
    info.name().starts_with("Command Executor") && command.ends_with("mesos-executor")
}

/// The first process of a container that may still run. The runtime directory names it, too.
fn forked_pid(reader: &mut Reader, path: &Path, container: &str) -> Result<Option<i32>, String> {
    let runtime = containerizer::paths::container(&reader.runtime_dir, container).join(containerizer::paths::PID);
    let found = reader.judge(path, checkpoint::read_pid(path))?;
    let second = checkpoint::read_pid(&runtime).ok().flatten();
    let differs = |second: &i32| match found {
        Found::Nothing => false,
        Found::Sound(pid) => pid != *second && process::bears_name(*second, container) && !process::bears_name(pid, container),
        Found::Damaged(_) => !process::is_stranger(*second, &runtime, container),
    };
    if let Some(pid) = second.filter(differs) {
        reader.report(path, &format!("the process is {pid}"), RESTORED);
        reader.repair(path, || checkpoint::write(path, pid.to_string().as_bytes()));
        return Ok(Some(pid));
    }
    Ok(reader.or_lose(path, found, EXECUTOR_LOST).filter(|pid| !process::is_stranger(*pid, path, container)))
}

fn run(reader: &mut Reader, directory: &Path, path: &RunPath, rebooted: bool) -> Result<RecoveredRun, String> {
    let forked = directory.join("pids/forked.pid");
    let completed = directory.join("executor.sentinel").exists();
    if rebooted && reader.repairs {
        // Its process is gone, and its number may be another's.
        let _ = std::fs::remove_file(&forked);
    }
    let (forked_pid, libprocess_pid) = if rebooted || completed {
        (None, None)
    } else {
        let pid = forked_pid(reader, &forked, path.container.as_str())?.and_then(|pid| u32::try_from(pid).ok());
        (pid, address(reader, &directory.join("pids/libprocess.pid"), EXECUTOR_LOST)?)
    };
    let mut tasks = Vec::new();
    for name in directories(&directory.join("tasks")) {
        tasks.push(task(reader, &directory.join("tasks").join(&name), path, &name)?);
    }
    let http = directory.join("http.marker").exists();
    Ok(RecoveredRun { id: path.container.clone(), forked_pid, libprocess_pid, http, completed, tasks })
}

fn task(reader: &mut Reader, directory: &Path, run: &RunPath, name: &str) -> Result<RecoveredTask, String> {
    let rebuild = |reader: &Reader| {
        Some(create_task(&launched_with(reader, &run.container)?.task_info?, mesos::TaskState::TaskStaging, &run.framework))
    };
    let cost = "the task is killed and reported as lost; launch it again";
    let mut info = message(reader, ("task info", &directory.join("task.info")), |info| plausible::task(info, run, name), rebuild, cost)?;
    if let Some(info) = &mut info {
        resources::upgrade_resources(&mut info.resources);
    }
    let updates::Updates { records, superseded, gaps } = updates::read(reader, &directory.join("task.updates"), run, name)?;
    Ok(RecoveredTask { id: TaskId::new(name), info, records, superseded, gaps })
}
