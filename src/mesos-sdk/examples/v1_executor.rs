//! An executor of the HTTP API, which counts the words in the `data` of each task. Needs the feature `executor`.
//!
//! An agent starts it: see the example `v0_scheduler`.

use std::error::Error;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use mesos_sdk::executor::http::{
    self, Connection, Environment, Handle, Notice, Session, UuidSource, now,
};
use mesos_sdk::executor::types::executor::event::Type;
use mesos_sdk::executor::types::{TaskInfo, TaskState};

fn count(task: &TaskInfo, session: &mut Session, agent: &mut Handle) {
    let mut report = |state, message| {
        let mut status = session.status(task, state);
        status.message = message;
        agent.send(session.update(now(Instant::now()), &mut status));
    };
    report(TaskState::TaskRunning, None);
    let words = String::from_utf8_lossy(task.data())
        .split_whitespace()
        .count();
    report(TaskState::TaskFinished, Some(format!("{words} words")));
}

fn main() -> Result<(), Box<dyn Error>> {
    let environment = Environment::parse(&std::env::vars().collect())?;
    // It keeps updates until they are acknowledged, and repeats them to an agent that has restarted.
    let mut session = Session::new(
        &environment.framework_id,
        &environment.executor_id,
        UuidSource::random()?,
    );
    let (mut agent, notices) = http::spawn(Connection::start(environment, Instant::now())?)?;
    loop {
        let until_retry = session
            .next_timeout()
            .map_or(Duration::MAX, |at| at - Instant::now());
        match notices.recv_timeout(until_retry) {
            Ok(Notice::Connected) | Err(RecvTimeoutError::Timeout) => {
                agent.send(session.subscribe(now(Instant::now()), vec![]))
            }
            Ok(Notice::Disconnected) => session.disconnected(),
            Ok(Notice::Event(event)) => match event.r#type() {
                Type::Subscribed => session.subscribed(),
                Type::Launch => count(
                    &event.launch.unwrap_or_default().task,
                    &mut session,
                    &mut agent,
                ),
                Type::Acknowledged => {
                    session.acknowledged(&event.acknowledged.unwrap_or_default().uuid);
                }
                Type::Shutdown => return Ok(()),
                Type::Error => return Err(event.error.unwrap_or_default().message.into()),
                _ => {}
            },
            Err(error) => return Err(error.into()),
        }
    }
}
