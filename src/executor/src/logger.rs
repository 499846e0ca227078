//! Detects a failed container logger. The executor shares its standard output and error with the task.

use proto::mesos::executor::Call;

use crate::command::status::is_terminal;

/// A message for the task's status if one of the two streams is a pipe without a reader.
pub fn failure() -> Option<String> {
    let is_broken = |fd| {
        let mut stream = libc::pollfd {
            fd,
            events: 0,
            revents: 0,
        };
        // SAFETY: one live structure, and no waiting.
        let ready = unsafe { libc::poll(&mut stream, 1, 0) };
        ready == 1 && stream.revents & libc::POLLERR != 0
    };
    let streams = [
        (libc::STDOUT_FILENO, "stdout"),
        (libc::STDERR_FILENO, "stderr"),
    ];
    let (_, name) = streams.into_iter().find(|(fd, _)| is_broken(*fd))?;
    Some(format!(
        "the container logger for '{name}' has failed (see --container_logger and the agent's log)"
    ))
}

/// Appends [`failure`] to the message of a terminal status update.
pub fn with_failure(mut call: Call) -> Call {
    if let Some(update) = &mut call.update
        && is_terminal(update.status.state())
        && let Some(failure) = failure()
    {
        update.status.message = Some(format!("{}: {failure}", update.status.message()));
    }
    call
}
