//! The v0 driver as a library: registers an executor with its agent and calls an [`Executor`].
//!
//! Statuses are those of the scheduler's driver: every call returns the status after it and does nothing unless
//! the driver is running; `stop` returns ABORTED for a driver that was aborted. Callbacks come one after the other,
//! on a thread of the driver, and may call it. After [`Executor::shutdown`] there are no more, and the process group
//! is killed when the grace period is over.
//!
//! Upstream: `MesosExecutorDriver` in `src/exec/exec.cpp`.

use std::collections::BTreeMap;
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use proto::mesos::executor::{Call, Event, call, event};
use proto::mesos::{ExecutorId, ExecutorInfo, FrameworkId, FrameworkInfo, SlaveInfo, Status, TaskId, TaskInfo, TaskStatus};

use crate::client::{self, Handle};
use crate::environment::Environment;
use crate::transport::{Failed, Notice};
use crate::v0;

/// What an executor does about what it hears.
#[allow(unused_variables)]
pub trait Executor: Send {
    /// The agent knows this executor.
    fn registered(&mut self, driver: &Driver, executor: ExecutorInfo, framework: FrameworkInfo, agent: SlaveInfo) {}
    /// The agent came back and knows it again.
    fn reregistered(&mut self, driver: &Driver, agent: SlaveInfo) {}
    /// Run this.
    fn launch_task(&mut self, driver: &Driver, task: TaskInfo) {}
    /// End this.
    fn kill_task(&mut self, driver: &Driver, task: TaskId) {}
    /// The scheduler says something.
    fn framework_message(&mut self, driver: &Driver, data: &[u8]) {}
    /// End all tasks, and then the program.
    fn shutdown(&mut self, driver: &Driver) {}
    /// The driver was aborted because of this.
    fn error(&mut self, driver: &Driver, message: &str) {}
}

struct Life {
    status: Status,
    /// Whoever joins need not wait. True before the start.
    over: bool,
    /// To the agent, from the start to the stop.
    agent: Option<Agent>,
}

struct Agent {
    handle: Handle,
    framework_id: FrameworkId,
    executor_id: ExecutorId,
}

struct Shared {
    executor: Mutex<Option<Box<dyn Executor>>>,
    life: Mutex<Life>,
    ended: Condvar,
}

/// A driver. Clones are the same driver; it ends when the last one is dropped.
#[derive(Clone)]
pub struct Driver(Arc<Shared>);

impl Driver {
    /// A driver that will call `executor`.
    pub fn new(executor: Box<dyn Executor>) -> Driver {
        Driver(Arc::new(Shared {
            executor: Mutex::new(Some(executor)),
            life: Mutex::new(Life { status: Status::DriverNotStarted, over: true, agent: None }),
            ended: Condvar::new(),
        }))
    }

    fn life(&self) -> MutexGuard<'_, Life> {
        self.0.life.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers with the agent that the environment names, once. When that cannot be, the driver is aborted, after
    /// [`Executor::error`] was called on this thread.
    pub fn start(&self) -> Status {
        let variables = std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        self.start_with(&variables.collect())
    }

    /// Like [`Driver::start`], with `variables` in place of the process's environment.
    pub fn start_with(&self, variables: &BTreeMap<String, String>) -> Status {
        let mut executor = self.0.executor.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(mut waiting) = executor.take() else { return self.life().status };
        match connect(variables) {
            Ok((agent, notices)) => {
                *self.life() = Life { status: Status::DriverRunning, over: false, agent: Some(agent) };
                let shared = Arc::downgrade(&self.0);
                let started = std::thread::Builder::new().name("callbacks".to_owned());
                if let Err(error) = started.spawn(move || listen(shared, waiting, &notices)) {
                    launch::error!("Failed to start the thread of the driver: {}", stout::strerror(&error));
                    *self.life() = Life { status: Status::DriverAborted, over: true, agent: None };
                }
                self.life().status
            }
            Err(Failed(message)) => {
                self.life().status = Status::DriverAborted;
                drop(executor);
                waiting.error(self, &message);
                Status::DriverAborted
            }
        }
    }

    /// Starts it and waits for its end.
    pub fn run(&self) -> Status {
        let status = self.start();
        if status == Status::DriverRunning { self.join() } else { status }
    }

    /// Waits until the driver is stopped, and has sent what it had to, or aborted. Not for callbacks.
    pub fn join(&self) -> Status {
        let mut life = self.life();
        while !life.over {
            life = self.0.ended.wait(life).unwrap_or_else(PoisonError::into_inner);
        }
        life.status
    }

    /// Like [`Driver::join`], but returns RUNNING if the driver has not finished within `timeout`.
    pub fn join_timeout(&self, timeout: Duration) -> Status {
        let waited = self.0.ended.wait_timeout_while(self.life(), timeout, |life| !life.over);
        let (life, _) = waited.unwrap_or_else(PoisonError::into_inner);
        if life.over { life.status } else { Status::DriverRunning }
    }

    /// Ends the driver.
    pub fn stop(&self) -> Status {
        let mut life = self.life();
        match life.status {
            before @ (Status::DriverRunning | Status::DriverAborted) => {
                life.status = Status::DriverStopped;
                // Its thread sends what waits, and ends.
                life.agent = None;
                if before == Status::DriverAborted { before } else { Status::DriverStopped }
            }
            status @ (Status::DriverNotStarted | Status::DriverStopped) => status,
        }
    }

    /// No more callbacks. The connection to the agent stays until [`Driver::stop`].
    pub fn abort(&self) -> Status {
        let mut life = self.life();
        if life.status == Status::DriverRunning {
            life.status = Status::DriverAborted;
            life.over = true;
            self.0.ended.notify_all();
        }
        life.status
    }

    /// Tells the scheduler, by way of the agent, how a task is. Repeated until the agent has it.
    pub fn send_status_update(&self, status: TaskStatus) -> Status {
        // The driver's own.
        let status = TaskStatus { uuid: None, ..status };
        self.send(call::Type::Update, |call| call.update = Some(call::Update { status }))
    }

    /// Says something to the scheduler, at most once.
    pub fn send_framework_message(&self, data: impl Into<Bytes>) -> Status {
        self.send(call::Type::Message, |call| call.message = Some(call::Message { data: data.into() }))
    }

    fn send(&self, kind: call::Type, fill: impl FnOnce(&mut Call)) -> Status {
        let mut life = self.life();
        let running = life.status == Status::DriverRunning;
        if let Some(agent) = life.agent.as_mut().filter(|_| running) {
            let (framework_id, executor_id) = (agent.framework_id.clone(), agent.executor_id.clone());
            let mut call = Call { r#type: Some(kind as i32), framework_id, executor_id, ..Call::default() };
            fill(&mut call);
            agent.handle.send(call);
        }
        life.status
    }
}

fn connect(variables: &BTreeMap<String, String>) -> Result<(Agent, Receiver<Notice>), Failed> {
    let environment = Environment::parse(variables)?;
    let framework_id = FrameworkId { value: environment.framework_id.clone() };
    let executor_id = ExecutorId { value: environment.executor_id.clone() };
    let driver = v0::Driver::start(environment, Instant::now())?;
    let (handle, notices) = client::spawn(driver)
        .map_err(|error| Failed(format!("Failed to start the thread of the driver: {}", stout::strerror(&error))))?;
    Ok((Agent { handle, framework_id, executor_id }, notices))
}

/// Tells who joins that nothing comes any more, however the thread ends.
struct Over(Weak<Shared>);

impl Drop for Over {
    fn drop(&mut self) {
        let Some(driver) = self.0.upgrade().map(Driver) else { return };
        let mut life = driver.life();
        life.over = true;
        if life.status == Status::DriverRunning {
            life.status = Status::DriverAborted;
        }
        driver.0.ended.notify_all();
    }
}

/// Calls the executor until the connection ends.
fn listen(shared: Weak<Shared>, mut executor: Box<dyn Executor>, notices: &Receiver<Notice>) {
    let over = Over(shared);
    let mut known = false;
    for notice in notices {
        let Some(driver) = over.0.upgrade().map(Driver) else { return };
        // As in upstream, an agent that is away is no news for the executor.
        let Notice::Event(event) = notice else { continue };
        if driver.life().status == Status::DriverRunning {
            tell(&mut *executor, &driver, *event, &mut known);
        }
    }
}

fn tell(executor: &mut dyn Executor, driver: &Driver, event: Event, known: &mut bool) {
    match event.r#type() {
        event::Type::Subscribed => {
            let Some(subscribed) = event.subscribed else { return };
            if std::mem::replace(known, true) {
                executor.reregistered(driver, subscribed.slave_info);
            } else {
                executor.registered(driver, subscribed.executor_info, subscribed.framework_info, subscribed.slave_info);
            }
        }
        event::Type::Launch => {
            if let Some(launch) = event.launch {
                executor.launch_task(driver, launch.task);
            }
        }
        event::Type::Kill => {
            if let Some(kill) = event.kill {
                executor.kill_task(driver, kill.task_id);
            }
        }
        event::Type::Message => {
            if let Some(message) = event.message {
                executor.framework_message(driver, &message.data);
            }
        }
        event::Type::Shutdown => executor.shutdown(driver),
        event::Type::Error => {
            driver.abort();
            executor.error(driver, event.error.as_ref().map(|error| error.message.as_str()).unwrap_or_default());
        }
        event::Type::LaunchGroup | event::Type::Acknowledged | event::Type::Heartbeat | event::Type::Unknown => {}
    }
}
