//! Parts of sentences that master and agent share.

use std::fmt::{self, Display, Formatter};

use proto::json;
use proto::mesos::internal::StatusUpdate;
use proto::mesos::{Resource, TaskStatus, task_status};

/// Text that a closure writes when it is needed.
pub struct Written<F>(F);

/// See [`Written`].
pub fn written<F: Fn(&mut Formatter<'_>) -> fmt::Result>(write: F) -> Written<F> {
    Written(write)
}

impl<F: Fn(&mut Formatter<'_>) -> fmt::Result> Display for Written<F> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.0(f)
    }
}

/// `a, b, c`
pub fn list(items: impl IntoIterator<Item: Display> + Clone) -> impl Display {
    written(move |f| {
        for (index, item) in items.clone().into_iter().enumerate() {
            if index > 0 {
                f.write_str(", ")?;
            }
            item.fmt(f)?;
        }
        Ok(())
    })
}

/// `6f63a3cd-9705-47f3-bf42-5d71fd3a8634`
pub fn uuid(bytes: &[u8]) -> impl Display {
    written(move |f| {
        let mut text = [b'-'; 36];
        let places = [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34];
        let digit = |half: u8| b"0123456789abcdef"[usize::from(half)];
        for (place, byte) in places.into_iter().zip(bytes) {
            (text[place], text[place + 1]) = (digit(byte >> 4), digit(byte & 15));
        }
        f.write_str(str::from_utf8(&text).unwrap_or_default())
    })
}

/// `TASK_RUNNING (Status UUID: ...) for task T of framework F`
pub fn update(update: &StatusUpdate) -> impl Display {
    written(move |f| {
        let (status, framework) = (&update.status, &update.framework_id.value);
        let (state, task) = (status.state().as_str_name(), &status.task_id.value);
        let health = match status.healthy {
            None => "",
            Some(true) => " in health state healthy",
            Some(false) => " in health state unhealthy",
        };
        let rest = format_args!("for task {task}{health} of framework {framework}");
        match &update.uuid {
            Some(bytes) => write!(f, "{state} (Status UUID: {}) {rest}", uuid(bytes)),
            None => write!(f, "{state} {rest}"),
        }
    })
}

/// The sentence that says why a task has ended.
pub fn task_end(update: &StatusUpdate) -> impl Display {
    written(move |f| {
        let (status, framework) = (&update.status, &update.framework_id.value);
        let (state, task) = (status.state().as_str_name(), &status.task_id.value);
        let causes = list(
            [Some(status.source().as_str_name()), reason(status)]
                .into_iter()
                .flatten(),
        );
        write!(
            f,
            "Task {task} of framework {framework} is {state} ({causes}): '{}'",
            message(status)
        )
    })
}

/// The message of a status, without the infos that some quote below a rule: their variables may be secrets.
pub fn message(status: &TaskStatus) -> &str {
    status.message().split("\n-----").next().unwrap_or_default()
}

pub(crate) fn reason(status: &TaskStatus) -> Option<&'static str> {
    Some(
        task_status::Reason::try_from(status.reason?)
            .ok()?
            .as_str_name(),
    )
}

/// Resources as they came in a message: 1.11.0 logs those as JSON.
pub fn resources(resources: &[Resource]) -> String {
    json::array(|array| {
        for resource in resources {
            array.element(&json::Sorted(resource));
        }
    })
}

/// How a process has ended, from its wait status.
pub fn wait_status(status: i32) -> impl Display {
    written(move |f| match (status, status & 0x7f) {
        (..0, _) => write!(f, "wait status {status}"),
        (_, 0) => write!(f, "exited with status {}", (status >> 8) & 0xff),
        (_, 6) => f.write_str("terminated with signal Aborted"),
        (_, 9) => f.write_str("terminated with signal Killed"),
        (_, 11) => f.write_str("terminated with signal Segmentation fault"),
        (_, 15) => f.write_str("terminated with signal Terminated"),
        (_, signal) => write!(f, "terminated with signal {signal}"),
    })
}
