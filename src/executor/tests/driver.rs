//! The executor driver where there is no agent. With one, compat-tests/suites/frameworks/java_driver.py runs it.

use std::sync::mpsc::{Sender, channel};

use executor::driver::{Driver, Executor};
use proto::mesos::{Status, TaskStatus};

struct Errors(Sender<String>);

impl Executor for Errors {
    fn error(&mut self, driver: &Driver, message: &str) {
        assert_eq!(driver.join(), Status::DriverAborted);
        self.0.send(message.to_owned()).unwrap();
    }
}

#[test]
fn outside_of_an_agents_environment_the_driver_is_aborted_and_the_program_goes_on() {
    let (errors, heard) = channel();
    let driver = Driver::new(Box::new(Errors(errors)));
    let update = |driver: &Driver| driver.send_status_update(TaskStatus::default());
    assert_eq!([driver.stop(), driver.abort(), driver.join(), update(&driver)], [Status::DriverNotStarted; 4]);
    assert_eq!([driver.run(), driver.start(), update(&driver), driver.stop()], [Status::DriverAborted; 4]);
    assert_eq!(driver.stop(), Status::DriverStopped);
    assert_eq!(heard.recv().unwrap(), "Expecting 'MESOS_SLAVE_PID' to be set in the environment");
}
