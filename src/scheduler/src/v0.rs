//! The v0 driver: a libprocess process `scheduler-<uuid>` that registers a framework and calls a [`Scheduler`].
//!
//! ```text
//! NOT_STARTED --start--> RUNNING --abort, error--> ABORTED
//!      |                    |                         |
//!      +--start fails-----------> ABORTED             |
//!                           +---------stop------------+--> STOPPED
//! ```
//!
//! Every call returns the status after it, and does nothing unless the driver is running; only `stop` returns
//! ABORTED for a driver that was aborted, and still ends its framework.
//!
//! Callbacks come one after the other, on a thread of the driver. They may call the driver.
//! Statuses are acknowledged when their callback returns, unless acknowledgements are explicit.
//!
//! Upstream: `src/sched/sched.cpp`.

mod complete;
pub mod core;
mod flags;
pub mod message;
mod process;

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use proto::mesos::offer::{Operation, operation};
use proto::mesos::scheduler::OfferConstraints;
use proto::mesos::{
    ExecutorId, Filters, FrameworkId, FrameworkInfo, MasterInfo, Offer, OfferId, Request, SlaveId, Status, TaskId, TaskInfo,
    TaskStatus,
};
use tokio::sync::mpsc;

use self::core::{Command, Options};
use process::Process;

/// What a framework does about what it hears.
#[allow(unused_variables)]
pub trait Scheduler: Send {
    /// The framework is registered, under this id.
    fn registered(&mut self, driver: &Driver, id: FrameworkId, master: MasterInfo) {}
    /// Another master knows it now.
    fn reregistered(&mut self, driver: &Driver, master: MasterInfo) {}
    /// The master is gone; the driver looks for the next.
    fn disconnected(&mut self, driver: &Driver) {}
    /// Offers came.
    fn resource_offers(&mut self, driver: &Driver, offers: Vec<Offer>) {}
    /// An offer is no more.
    fn offer_rescinded(&mut self, driver: &Driver, offer: OfferId) {}
    /// A task changed.
    fn status_update(&mut self, driver: &Driver, status: TaskStatus) {}
    /// An executor says something.
    fn framework_message(&mut self, driver: &Driver, executor: ExecutorId, agent: SlaveId, data: &[u8]) {}
    /// An agent is gone.
    fn agent_lost(&mut self, driver: &Driver, agent: SlaveId) {}
    /// An executor ended with this wait status.
    fn executor_lost(&mut self, driver: &Driver, executor: ExecutorId, agent: SlaveId, status: i32) {}
    /// The driver was aborted because of this.
    fn error(&mut self, driver: &Driver, message: &str) {}
}

/// What a driver needs to start.
struct Setup {
    scheduler: Box<dyn Scheduler>,
    framework: FrameworkInfo,
    master: String,
    options: Options,
    commands: mpsc::UnboundedReceiver<Command>,
}

struct Life {
    status: Status,
    /// Nothing more is called or sent, until a stop. True before the start.
    over: bool,
}

struct Shared {
    setup: Mutex<Option<Setup>>,
    life: Mutex<Life>,
    ended: Condvar,
    commands: mpsc::UnboundedSender<Command>,
}

impl Shared {
    fn life(&self) -> MutexGuard<'_, Life> {
        self.life.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Leaves the running state.
    fn abort(&self) {
        let mut life = self.life();
        if life.status == Status::DriverRunning {
            life.status = Status::DriverAborted;
        }
    }

    fn over(&self) {
        self.life().over = true;
        self.ended.notify_all();
    }
}

/// A driver. Clones are the same driver; when the last one is dropped it ends without a word to the master.
#[derive(Clone)]
pub struct Driver(Arc<Shared>);

impl Driver {
    /// A driver that will register `framework` with `master` (see [`crate::detector::parse`]) and call `scheduler`.
    pub fn new(scheduler: Box<dyn Scheduler>, framework: FrameworkInfo, master: &str, options: Options) -> Driver {
        let (sender, commands) = mpsc::unbounded_channel();
        Driver(Arc::new(Shared {
            setup: Mutex::new(Some(Setup { scheduler, framework, master: master.to_owned(), options, commands })),
            life: Mutex::new(Life { status: Status::DriverNotStarted, over: true }),
            ended: Condvar::new(),
            commands: sender,
        }))
    }

    /// Starts it, once. When it cannot start it is aborted, after [`Scheduler::error`] was called on this thread.
    pub fn start(&self) -> Status {
        let mut setup = self.0.setup.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(Setup { mut scheduler, framework, master, options, commands }) = setup.take() else {
            return self.0.life().status;
        };
        let prepared = match process::prepare(&master, options) {
            Ok(prepared) => prepared,
            Err(error) => {
                self.0.life().status = Status::DriverAborted;
                drop(setup);
                scheduler.error(self, &error.to_string());
                return Status::DriverAborted;
            }
        };
        *self.0.life() = Life { status: Status::DriverRunning, over: false };
        if let Err(error) = Process::spawn(Arc::downgrade(&self.0), scheduler, framework, prepared, commands) {
            tracing::error!("Failed to start the thread of the driver: {error}");
            *self.0.life() = Life { status: Status::DriverAborted, over: true };
        }
        self.0.life().status
    }

    /// Starts it and waits for its end.
    pub fn run(&self) -> Status {
        let status = self.start();
        if status == Status::DriverRunning { self.join() } else { status }
    }

    /// Waits until the driver is stopped or aborted and has sent what it had to. Not for callbacks.
    pub fn join(&self) -> Status {
        let mut life = self.0.life();
        while !life.over {
            life = self.0.ended.wait(life).unwrap_or_else(PoisonError::into_inner);
        }
        life.status
    }

    /// Like [`Driver::join`], but returns RUNNING if the driver has not finished within `timeout`.
    pub fn join_timeout(&self, timeout: Duration) -> Status {
        let waited = self.0.ended.wait_timeout_while(self.0.life(), timeout, |life| !life.over);
        let (life, _) = waited.unwrap_or_else(PoisonError::into_inner);
        if life.over { life.status } else { Status::DriverRunning }
    }

    /// The current status.
    pub fn status(&self) -> Status {
        self.0.life().status
    }

    /// Ends the driver, and the framework unless another scheduler takes over.
    pub fn stop(&self, failover: bool) -> Status {
        let mut life = self.0.life();
        match life.status {
            before @ (Status::DriverRunning | Status::DriverAborted) => {
                life.status = Status::DriverStopped;
                self.send(Command::Stop { failover });
                if before == Status::DriverAborted { before } else { Status::DriverStopped }
            }
            status @ (Status::DriverNotStarted | Status::DriverStopped) => status,
        }
    }

    /// Ends the driver; the framework stays, without offers, until [`Driver::stop`].
    pub fn abort(&self) -> Status {
        let mut life = self.0.life();
        if life.status == Status::DriverRunning {
            life.status = Status::DriverAborted;
            self.send(Command::Abort);
        }
        life.status
    }

    fn command(&self, command: Command) -> Status {
        let life = self.0.life();
        if life.status == Status::DriverRunning {
            self.send(command);
        }
        life.status
    }

    /// With the lock on `life` held, so that nothing overtakes an end.
    fn send(&self, command: Command) {
        // The receiver is gone once the driver was stopped, or could not start.
        let _ = self.0.commands.send(command);
    }

    /// Launches tasks on offers of one agent.
    pub fn launch_tasks(&self, offers: Vec<OfferId>, tasks: Vec<TaskInfo>, filters: Filters) -> Status {
        let launch = operation::Launch { task_infos: tasks };
        let kind = Some(operation::Type::Launch as i32);
        self.accept_offers(offers, vec![Operation { r#type: kind, launch: Some(launch), ..Operation::default() }], filters)
    }

    /// Performs operations on offers of one agent.
    pub fn accept_offers(&self, offers: Vec<OfferId>, operations: Vec<Operation>, filters: Filters) -> Status {
        self.command(Command::AcceptOffers(offers, operations, filters))
    }

    /// Gives an offer back.
    pub fn decline_offer(&self, offer: OfferId, filters: Filters) -> Status {
        self.command(Command::DeclineOffer(offer, filters))
    }

    /// Ends a task.
    pub fn kill_task(&self, task: TaskId) -> Status {
        self.command(Command::KillTask(task))
    }

    /// Asks for resources.
    pub fn request_resources(&self, requests: Vec<Request>) -> Status {
        self.command(Command::RequestResources(requests))
    }

    /// Asks for offers again, to these roles or all.
    pub fn revive_offers(&self, roles: Vec<String>) -> Status {
        self.command(Command::ReviveOffers(roles))
    }

    /// Wants no offers, to these roles or any.
    pub fn suppress_offers(&self, roles: Vec<String>) -> Status {
        self.command(Command::SuppressOffers(roles))
    }

    /// Acknowledges a status, when acknowledgements are explicit.
    pub fn acknowledge_status_update(&self, status: TaskStatus) -> Status {
        self.command(Command::AcknowledgeStatusUpdate(Box::new(status)))
    }

    /// Says something to an executor.
    pub fn send_framework_message(&self, executor: ExecutorId, agent: SlaveId, data: impl Into<bytes::Bytes>) -> Status {
        self.command(Command::SendFrameworkMessage(executor, agent, data.into()))
    }

    /// Asks for the state of these tasks, or of all.
    pub fn reconcile_tasks(&self, statuses: Vec<TaskStatus>) -> Status {
        self.command(Command::ReconcileTasks(statuses))
    }

    /// Changes what the master knows of the framework. An empty user or host name is filled in, as at the start.
    pub fn update_framework(&self, info: FrameworkInfo, suppressed: Vec<String>, constraints: OfferConstraints) -> Status {
        let info = complete::complete(info);
        self.command(Command::UpdateFramework(Box::new(info), suppressed, Box::new(constraints)))
    }
}
