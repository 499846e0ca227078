//! Lets `mesos plugin test` see every call, including those whose failure the daemon handles itself.

use std::fmt::Debug;
use std::time::Duration;

use crate::Error;

/// A completed call.
#[derive(Debug, Clone)]
pub struct Call {
    /// The name without the service.
    pub method: &'static str,
    /// Includes the time in a queue.
    pub took: Duration,
    pub error: Option<Error>,
}

/// See [`Host::observe`](crate::Host::observe). Its methods must be quick.
pub trait Observer: Debug + Send + Sync {
    fn called(&self, call: Call);

    /// The response of a call that was reported without an error is invalid.
    fn found_invalid(&self, method: Option<&str>, error: &Error);
}
