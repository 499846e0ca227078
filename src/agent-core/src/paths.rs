//! Where things lie under the work directory.
//!
//! Upstream: src/slave/paths.cpp.

use crate::effect::RunPath;
use crate::ids::{ExecutorId, FrameworkId, SlaveId, TaskId};

/// The subtree of checkpoints.
pub fn meta(work_dir: &str) -> String {
    format!("{work_dir}/meta")
}

/// `slaves/<sid>` under `root`, which is the work directory or its meta directory.
pub fn slave(root: &str, slave: &SlaveId) -> String {
    [root, "/slaves/", slave.as_str()].concat()
}

/// The link to the newest agent life.
pub fn latest_slave(root: &str) -> String {
    format!("{root}/slaves/latest")
}

/// A framework's directory.
pub fn framework(root: &str, slave_id: &SlaveId, framework: &FrameworkId) -> String {
    [&slave(root, slave_id), "/frameworks/", framework.as_str()].concat()
}

/// An executor's directory.
pub fn executor(root: &str, slave_id: &SlaveId, framework_id: &FrameworkId, executor: &ExecutorId) -> String {
    [&framework(root, slave_id, framework_id), "/executors/", executor.as_str()].concat()
}

/// One run of an executor; under the work directory this is the sandbox.
pub fn run(root: &str, run: &RunPath) -> String {
    let executor = executor(root, &run.slave, &run.framework, &run.executor);
    [&executor, "/runs/", run.container.as_str()].concat()
}

/// The link to the newest run of an executor.
pub fn latest_run(root: &str, run: &RunPath) -> String {
    format!("{}/runs/latest", executor(root, &run.slave, &run.framework, &run.executor))
}

/// Where the process id of the run's first process is kept.
pub fn forked_pid(root: &str, path: &RunPath) -> String {
    format!("{}/pids/forked.pid", run(root, path))
}

/// A task's directory within a run.
pub fn task(root: &str, path: &RunPath, task: &TaskId) -> String {
    format!("{}/tasks/{task}", run(root, path))
}

/// The name under `/files` of an executor's newest sandbox.
pub fn virtual_sandbox(framework: &FrameworkId, executor: &ExecutorId) -> String {
    format!("/frameworks/{framework}/executors/{executor}/runs/latest")
}
