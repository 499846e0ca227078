//! The executor driver's methods and callbacks, by their names in the C interface.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use executor::driver::{Driver, Executor};
use prost::Message;
use proto::mesos::{ExecutorInfo, FrameworkInfo, SlaveInfo, Status, TaskId, TaskInfo};

use super::arguments::{Arguments, Error};
use super::events::Sender;
use super::handle::Methods;

struct ExecutorDriver {
    driver: Driver,
    /// Unless empty, these replace the `MESOS_*` variables of the process.
    variables: BTreeMap<String, String>,
}

pub fn new(events: Sender, args: &Arguments) -> Result<Arc<dyn Methods>, Error> {
    let mut variables = BTreeMap::new();
    for text in args.texts(0)? {
        let (name, value) = text
            .split_once('=')
            .ok_or(Error::Invalid(0, "NAME=VALUE"))?;
        variables.insert(name.to_owned(), value.to_owned());
    }
    let driver = Driver::new(Box::new(events));
    Ok(Arc::new(ExecutorDriver { driver, variables }))
}

impl ExecutorDriver {
    fn start(&self) -> Status {
        line_buffer_stdout();
        let mut environment = scheduler::program::environment();
        environment.retain(|name, _| self.variables.is_empty() || !name.starts_with("MESOS_"));
        environment.extend(self.variables.clone());
        self.driver.start_with(&environment)
    }
}

/// Executors often end by SIGKILL, which would lose buffered output.
fn line_buffer_stdout() {
    unsafe extern "C" {
        static stdout: *mut libc::FILE;
    }
    // SAFETY: the C library locks its stream in both calls, and keeps its own buffer.
    unsafe {
        libc::setvbuf(stdout, std::ptr::null_mut(), libc::_IOLBF, 0);
        libc::fflush(stdout);
    }
}

impl Methods for ExecutorDriver {
    fn call(&self, method: &str, args: &Arguments) -> Result<Status, Error> {
        Ok(match method {
            "start" => self.start(),
            "stop" => self.driver.stop(),
            "abort" => self.driver.abort(),
            "sendStatusUpdate" => self.driver.send_status_update(args.message(0)?),
            "sendFrameworkMessage" => self.driver.send_framework_message(args.bytes(0)?),
            _ => return Err(Error::UnknownMethod(method.to_owned())),
        })
    }

    fn join_for(&self, timeout: Duration) -> Status {
        self.driver.join_timeout(timeout)
    }
}

impl Executor for Sender {
    fn registered(
        &mut self,
        _: &Driver,
        executor: ExecutorInfo,
        framework: FrameworkInfo,
        agent: SlaveInfo,
    ) {
        let values = [
            executor.encode_to_vec(),
            framework.encode_to_vec(),
            agent.encode_to_vec(),
        ];
        self.send(c"registered", values);
    }

    fn reregistered(&mut self, _: &Driver, agent: SlaveInfo) {
        self.send(c"reregistered", [agent.encode_to_vec()]);
    }

    fn launch_task(&mut self, _: &Driver, task: TaskInfo) {
        self.send(c"launchTask", [task.encode_to_vec()]);
    }

    fn kill_task(&mut self, _: &Driver, task: TaskId) {
        self.send(c"killTask", [task.encode_to_vec()]);
    }

    fn framework_message(&mut self, _: &Driver, data: &[u8]) {
        self.send(c"frameworkMessage", [data.into()]);
    }

    fn shutdown(&mut self, _: &Driver) {
        self.send(c"shutdown", []);
    }

    fn error(&mut self, _: &Driver, message: &str) {
        self.send(c"error", [message.into()]);
    }
}
