//! The status that each call of a driver returns, in each state. No master is needed for that.

use std::sync::mpsc::{Sender, channel};

use proto::mesos::{FrameworkInfo, Status, TaskId};
use scheduler::v0::core::Options;
use scheduler::v0::{Driver, Scheduler};

struct Errors(Sender<String>);

impl Scheduler for Errors {
    fn error(&mut self, driver: &Driver, message: &str) {
        assert_eq!(driver.join(), Status::DriverAborted);
        self.0.send(message.to_owned()).unwrap();
    }
}

struct Quiet;

impl Scheduler for Quiet {}

fn driver() -> Driver {
    // Nobody listens there; the driver goes on trying.
    Driver::new(Box::new(Quiet), FrameworkInfo::default(), "127.0.0.1:9", Options::default())
}

fn kill(driver: &Driver) -> Status {
    driver.kill_task(TaskId::default())
}

#[test]
fn a_driver_that_was_not_started_does_nothing() {
    let driver = driver();
    let statuses = [driver.stop(false), driver.abort(), driver.join(), kill(&driver)];
    assert_eq!(statuses, [Status::DriverNotStarted; 4]);
}

#[test]
fn a_driver_runs_until_it_is_stopped() {
    let driver = driver();
    assert_eq!([driver.start(), driver.start(), kill(&driver)], [Status::DriverRunning; 3]);
    assert_eq!([driver.stop(true), driver.join(), driver.abort(), kill(&driver), driver.start()], [Status::DriverStopped; 5]);
}

#[test]
fn stopping_an_aborted_driver_says_that_it_was_aborted() {
    let driver = driver();
    driver.start();
    assert_eq!([driver.abort(), driver.join(), kill(&driver), driver.stop(false)], [Status::DriverAborted; 4]);
    assert_eq!([driver.stop(false), driver.join()], [Status::DriverStopped; 2]);
}

#[test]
fn a_master_that_cannot_be_detected_aborts_the_start() {
    for master in ["nonsense", "localhost"] {
        let (errors, heard) = channel();
        let driver = Driver::new(Box::new(Errors(errors)), FrameworkInfo::default(), master, Options::default());
        assert_eq!(driver.run(), Status::DriverAborted);
        let expected = format!("Failed to create a master detector for '{master}': Failed to parse '{master}'");
        assert_eq!(heard.recv().unwrap(), expected);
    }
}
