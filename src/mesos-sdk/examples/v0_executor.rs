//! An executor with callbacks, which counts the words in the `data` of each task. Needs the feature `executor`.
//!
//! An agent starts it: see the example `v0_scheduler`.

use std::process::ExitCode;

use mesos_sdk::executor::types::{Status, TaskInfo, TaskState, TaskStatus};
use mesos_sdk::executor::{Driver, Executor};

struct Counter;

impl Executor for Counter {
    /// Callbacks wait for each other: longer work belongs on a thread, with a clone of the driver.
    fn launch_task(&mut self, driver: &Driver, task: TaskInfo) {
        let report = |state: TaskState, message| {
            driver.send_status_update(TaskStatus {
                task_id: task.task_id.clone(),
                state: state.into(),
                message,
                ..Default::default()
            })
        };
        report(TaskState::TaskRunning, None);
        let words = String::from_utf8_lossy(task.data())
            .split_whitespace()
            .count();
        report(TaskState::TaskFinished, Some(format!("{words} words")));
    }

    fn shutdown(&mut self, driver: &Driver) {
        driver.stop();
    }

    fn error(&mut self, _: &Driver, message: &str) {
        eprintln!("{message}");
    }
}

fn main() -> ExitCode {
    match Driver::new(Box::new(Counter)).run() {
        Status::DriverStopped => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}
