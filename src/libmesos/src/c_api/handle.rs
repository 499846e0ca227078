//! The life cycle of a `mesos_driver`: start, join and close.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use proto::mesos::Status;

use super::arguments::{Arguments, Error};
use super::events::{Channel, Delivery, Sender};

/// How often `join` releases the driver, so that `close` can end it.
const JOIN_INTERVAL: Duration = Duration::from_millis(500);

/// A scheduler driver or an executor driver.
pub trait Methods: Send + Sync {
    fn call(&self, method: &str, arguments: &Arguments) -> Result<Status, Error>;
    fn join_for(&self, timeout: Duration) -> Status;
}

type Constructor = fn(Sender, &Arguments) -> Result<Arc<dyn Methods>, Error>;

pub struct Handle {
    /// `None` after `close`.
    driver: Mutex<Option<Arc<dyn Methods>>>,
    events: Arc<Channel>,
}

impl Handle {
    pub fn new(construct: Constructor, arguments: Arguments) -> Result<Handle, Error> {
        crate::log_lines::start();
        ignore_sigpipe();
        let events = Arc::new(Channel::default());
        let driver = Mutex::new(Some(construct(Sender(events.clone()), &arguments)?));
        Ok(Handle { driver, events })
    }

    fn driver(&self) -> MutexGuard<'_, Option<Arc<dyn Methods>>> {
        self.driver.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn call(&self, method: &str, arguments: &Arguments) -> Result<Status, Error> {
        let forward = || {
            let driver = self.driver().clone();
            driver.map_or(Ok(Status::DriverAborted), |driver| {
                driver.call(method, arguments)
            })
        };
        match method {
            "start" => self.events.while_starting(forward),
            "join" => Ok(self.join(arguments.optional(0, Arguments::number)?)),
            "close" => Ok(self.close()),
            "stop" | "abort" => forward().inspect(|status| {
                if *status != Status::DriverNotStarted {
                    self.events.end();
                }
            }),
            _ => forward(),
        }
    }

    pub fn next_event(&self) -> Option<Delivery> {
        self.events.receive()
    }

    fn join(&self, milliseconds: Option<u32>) -> Status {
        let timeout =
            milliseconds.map_or(Duration::MAX, |count| Duration::from_millis(count.into()));
        let started = Instant::now();
        loop {
            let Some(driver) = self.driver().clone() else {
                return Status::DriverAborted;
            };
            let rest = || timeout.saturating_sub(started.elapsed()).min(JOIN_INTERVAL);
            let status = driver.join_for(rest());
            // The callback that has stopped the driver may still run.
            if status != Status::DriverRunning && self.events.catch_up(rest()) {
                return status;
            }
            if started.elapsed() >= timeout {
                return Status::DriverRunning;
            }
        }
    }

    fn close(&self) -> Status {
        *self.driver() = None;
        self.events.close();
        Status::DriverAborted
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.close();
    }
}

/// Keeps a write to a lost master or agent from killing a C or C++ program. A program's own handler stays.
fn ignore_sigpipe() {
    // SAFETY: reads the disposition into a plain C struct, and installs no handler.
    unsafe {
        let mut current: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGPIPE, std::ptr::null(), &mut current);
        if current.sa_sigaction == libc::SIG_DFL {
            libc::signal(libc::SIGPIPE, libc::SIG_IGN);
        }
    }
}
