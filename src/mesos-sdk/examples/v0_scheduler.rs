//! Has a custom executor count the words of a text: `v0_scheduler MASTER EXECUTOR TEXT`. Needs the feature `v0`.
//!
//! `EXECUTOR` is the path, on the agents, of the example `v0_executor` or `v1_executor`.

use std::process::ExitCode;

use mesos_sdk::v0::types::{
    CommandInfo, ExecutorId, ExecutorInfo, Filters, FrameworkInfo, Offer, Resource, Status, TaskId,
    TaskInfo, TaskState, TaskStatus, value,
};
use mesos_sdk::v0::{Driver, Options, Scheduler};

/// The task, until it is launched.
struct WordCount(Option<TaskInfo>);

/// So much of one of the offer's resources.
fn part(offer: &Offer, name: &str, value: f64) -> Option<Resource> {
    let mut named = offer.resources.iter().filter(|one| one.name == name);
    let whole = named.find(|one| one.scalar.is_some_and(|there| there.value >= value))?;
    Some(Resource {
        scalar: Some(value::Scalar { value }),
        ..whole.clone()
    })
}

impl Scheduler for WordCount {
    fn resource_offers(&mut self, driver: &Driver, offers: Vec<Offer>) {
        for offer in offers {
            if let (Some(cpus), Some(mem)) = (part(&offer, "cpus", 0.1), part(&offer, "mem", 32.0))
                && let Some(task) = self.0.take()
            {
                let task = TaskInfo {
                    slave_id: offer.slave_id,
                    resources: vec![cpus, mem],
                    ..task
                };
                driver.launch_tasks(vec![offer.id], vec![task], Filters::default());
            } else {
                driver.decline_offer(offer.id, Filters::default());
            }
        }
    }

    /// The driver acknowledges the status when this returns.
    fn status_update(&mut self, driver: &Driver, status: TaskStatus) {
        println!("{} {}", status.state().as_str_name(), status.message());
        match status.state() {
            TaskState::TaskStaging | TaskState::TaskStarting | TaskState::TaskRunning => return,
            TaskState::TaskFinished => driver.stop(false),
            _ => driver.abort(),
        };
    }

    fn error(&mut self, _: &Driver, message: &str) {
        eprintln!("{message}");
    }
}

fn main() -> ExitCode {
    let Ok([_, master, executor, text]) = <[String; 4]>::try_from(Vec::from_iter(std::env::args()))
    else {
        eprintln!("usage: v0_scheduler MASTER EXECUTOR TEXT");
        return ExitCode::from(2);
    };
    let executor = ExecutorInfo {
        executor_id: ExecutorId {
            value: "counter".into(),
        },
        command: Some(CommandInfo {
            value: Some(executor),
            ..Default::default()
        }),
        ..Default::default()
    };
    let task = TaskInfo {
        name: "count".into(),
        task_id: TaskId {
            value: "count".into(),
        },
        executor: Some(executor),
        data: Some(text.into()),
        ..Default::default()
    };
    // The driver fills in the user.
    let framework = FrameworkInfo {
        name: "v0 example".into(),
        ..Default::default()
    };
    match Driver::new(
        Box::new(WordCount(Some(task))),
        framework,
        &master,
        Options::default(),
    )
    .run()
    {
        Status::DriverStopped => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}
