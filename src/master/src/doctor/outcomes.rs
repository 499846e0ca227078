//! How the tasks that the master remembers have fared, and which of them are alike.

use master_core::State;
use master_core::state::{Framework, Task};
use proto::mesos::{TaskState, TaskStatus};
use proto::numbers::mesos::task_status as number;

/// Failures count for this long.
pub(super) const WINDOW_SECONDS: f64 = 600.0;

/// Live and completed tasks, also those of completed frameworks.
pub(super) fn all_tasks(state: &State) -> impl Iterator<Item = (&Framework, &Task)> {
    let completed = state
        .completed_frameworks
        .iter()
        .map(|(_, framework)| framework);
    state
        .frameworks
        .values()
        .chain(completed)
        .flat_map(|framework| {
            let tasks = framework
                .completed_tasks
                .iter()
                .chain(framework.tasks.values());
            tasks.map(move |task| (&**framework, &**task))
        })
}

/// By the clock of the task's agent; 0 without a status.
pub(super) fn last_update_time(task: &Task) -> f64 {
    let last = task.statuses().last();
    last.and_then(|mut status| status.double(number::TIMESTAMP))
        .unwrap_or_default()
}

/// The terminal status of a task that has ended within the window, other than by finishing.
pub(super) fn recent_end(task: &Task, now: f64) -> Option<TaskStatus> {
    use TaskState::{TaskDropped, TaskError, TaskFailed, TaskGone, TaskKilled, TaskLost};
    let bad = matches!(
        task.state,
        TaskFailed | TaskDropped | TaskLost | TaskError | TaskGone | TaskKilled
    );
    if !bad || now - last_update_time(task) > WINDOW_SECONDS {
        return None;
    }
    let status: TaskStatus = task.statuses().last()?.decode();
    (status.state() == task.state).then_some(status)
}

/// Whether its command was ever started.
pub(super) fn has_run(task: &Task) -> bool {
    let running = Some(TaskState::TaskRunning as i32);
    matches!(task.state, TaskState::TaskRunning | TaskState::TaskFinished)
        || task
            .statuses()
            .any(|mut status| status.integer(number::STATE) == running)
}

fn starts_with_uuid(text: &[u8]) -> bool {
    let fits = |(index, byte): (usize, &u8)| match index {
        8 | 13 | 18 | 23 => matches!(byte, b'-' | b'_'),
        _ => byte.is_ascii_hexdigit(),
    };
    text.get(..36)
        .is_some_and(|head| head.iter().enumerate().all(fits))
}

/// A name or a message without what differs between replicas and attempts: UUIDs, hashes and numbers.
pub(super) fn family(mut text: &str) -> String {
    let mut family = String::with_capacity(text.len());
    while let Some(first) = text.chars().next() {
        let hexadecimal = text.bytes().take_while(u8::is_ascii_hexdigit).count();
        let (run, _) = text.split_at(hexadecimal);
        let length = if starts_with_uuid(text.as_bytes()) {
            36
        } else if hexadecimal >= 7 && run.contains(|letter: char| letter.is_ascii_digit()) {
            hexadecimal
        } else {
            let kept = &text[..hexadecimal.max(first.len_utf8())];
            family.extend(kept.chars().filter(|letter| !letter.is_ascii_digit()));
            kept.len()
        };
        text = &text[length..];
    }
    family
}

#[cfg(test)]
mod tests {
    use super::family;

    #[test]
    fn numbers_hashes_and_uuids_do_not_tell_tasks_apart() {
        let names = [
            "web.7",
            "web.0f3c9a1e-abcd-4dea-beef-12ab34cd56ef",
            "web.abcdefab_abcd_abcd_abcd_abcdefabcdef",
            "web.9fceb02d",
        ];
        assert_eq!(names.map(family), ["web."; 4]);
    }

    #[test]
    fn words_stay_even_if_they_look_hexadecimal() {
        assert_eq!(
            ["db-1", "cafe2", "défaced", ""].map(family),
            ["db-", "cafe", "défaced", ""]
        );
    }
}
