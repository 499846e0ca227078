//! One call to one process: its deadline, and sending it again if the process did not accept it.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep, timeout_at};

use crate::connection::Failure;
use crate::instance::Instance;
use crate::{Error, ErrorKind};

/// Added to the deadline that a plug-in is told, so that its own timer does not expire before ours.
const ANNOUNCED_SLACK: Duration = Duration::from_millis(100);

const RESEND_INTERVAL: Duration = Duration::from_millis(10);

pub(crate) struct Exchange<'a> {
    pub(crate) module: &'a str,
    pub(crate) path: &'static str,
    pub(crate) request: Bytes,
    /// For the program's work.
    pub(crate) deadline: Duration,
    /// For the wait behind other calls.
    pub(crate) queue_timeout: Duration,
}

impl Exchange<'_> {
    /// [`Failure::NotAccepted`] means that the process is gone, and that it never saw the call.
    pub(crate) async fn run(&self, instance: &Instance) -> Result<Bytes, Failure> {
        let began = Instant::now();
        let (mut started, limit) = (began, began + self.queue_timeout + self.deadline);
        loop {
            let connection = instance.link.connection().ok_or(Failure::NotAccepted)?;
            let place = instance.enter_queue();
            let announced = limit - Instant::now() + ANNOUNCED_SLACK;
            let mut call =
                pin!(connection.call(self.module, self.path, self.request.clone(), announced));
            loop {
                let answer = timeout_at(limit.min(started + self.deadline), &mut call).await;
                started = started.max(place.started().unwrap_or(started));
                let now = Instant::now();
                let late = now >= limit.min(started + self.deadline);
                match answer {
                    Err(_) if !late => {}
                    Ok(Err(Failure::NotAccepted)) if !late => break,
                    // An error after the limit is the plug-in's own timer.
                    Ok(answer @ (Ok(_) | Err(Failure::Failed(_))))
                        if answer.is_ok() || now < limit =>
                    {
                        place.responded();
                        return answer;
                    }
                    _ => {
                        instance.record_miss(began);
                        return Err(self.timeout(started + self.deadline > limit).into());
                    }
                }
            }
            sleep(RESEND_INTERVAL).await;
        }
    }

    fn timeout(&self, queued: bool) -> Error {
        let deadline = stout::Duration::from(self.deadline);
        let text = if queued && !self.queue_timeout.is_zero() {
            let queue = stout::Duration::from(self.queue_timeout);
            format!("within {deadline}, after {queue} behind other calls")
        } else {
            format!("within {deadline}")
        };
        Error::new(ErrorKind::Timeout, text)
    }
}
