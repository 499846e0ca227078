//! A task's exit status. The schema has no field for it; the built-in executors put it into the message of the last status.

use std::ffi::CStr;

use proto::mesos::v1::{TaskState, TaskStatus, task_status::Source};

/// As a shell reports it: 128 plus the number for a signal.
pub fn of(status: &TaskStatus) -> Option<u8> {
    let ended = matches!(
        status.state(),
        TaskState::TaskFinished | TaskState::TaskFailed | TaskState::TaskKilled
    );
    from_message(status.message()).filter(|_| ended && status.source() == Source::Executor)
}

fn from_message(message: &str) -> Option<u8> {
    let end = message
        .strip_prefix("Command ")
        .or_else(|| message.strip_prefix("Container "))?;
    let end = end.split([':', '(', ';']).next()?.trim_end();
    if let Some(number) = end.strip_prefix("exited with status ") {
        return number.parse().ok();
    }
    let description = end.strip_prefix("terminated with signal ")?;
    let signal = (1..32u8).find(|signal| {
        // SAFETY: for the standard signals `strsignal` returns a constant C string.
        let known = unsafe { CStr::from_ptr(nix::libc::strsignal((*signal).into())) };
        known.to_bytes() == description.as_bytes()
    });
    Some(128 + signal?)
}

#[cfg(test)]
mod tests {
    use super::from_message;

    #[test]
    fn the_messages_of_the_built_in_executors_are_read() {
        for (message, status) in [
            ("Command exited with status 3", Some(3)),
            ("Container exited with status 125: port is taken", Some(125)),
            ("Command terminated with signal Killed: too much", Some(137)),
            (
                "Command terminated with signal Aborted (core dumped)",
                Some(134),
            ),
            ("Command exited with status 256", None),
            ("Failed to fetch: curl exited with status 6", None),
        ] {
            assert_eq!(from_message(message), status, "{message}");
        }
    }
}
