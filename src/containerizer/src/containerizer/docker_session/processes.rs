//! Ends what a session has started. Docker cannot do that, and leaves the command running when its client is killed, so
//! the processes are found by a variable in their environment.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::Sessions;
use crate::ContainerId;
use crate::host::process;

/// Its value is the session's ID.
const PREFIX: &str = "MESOS_SESSION_ID=";
/// How long killed processes may take to end.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
/// When to look again for a command that the daemon may have been about to start.
const LATE_STARTS: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(30)];

/// The variable for the session's command.
pub(super) fn marker(id: &str) -> String {
    format!("{PREFIX}{id}")
}

fn session_of(pid: i32) -> Option<String> {
    let environment = std::fs::read(format!("/proc/{pid}/environ")).ok()?;
    let id = environment
        .split(|byte| *byte == 0)
        .find_map(|entry| entry.strip_prefix(PREFIX.as_bytes()))?;
    String::from_utf8(id.to_vec()).ok()
}

fn kill_tree(pid: i32) {
    if let Err(error) = process::kill_all(pid, KILL_TIMEOUT) {
        tracing::warn!("Failed to kill process {pid} of a session: {error}");
    }
}

/// Kills the processes of the chosen sessions, their descendants, and the process groups and sessions that they lead.
async fn kill_marked(is_chosen: impl Fn(&str) -> bool + Send + 'static) {
    let kill = move || {
        let pids = linux::process::pids().unwrap_or_default().into_iter();
        pids.filter(|pid| session_of(*pid).is_some_and(|id| is_chosen(&id)))
            .for_each(kill_tree);
    };
    // Reading the environment of any process of the machine can block.
    let _ = tokio::time::timeout(KILL_TIMEOUT, tokio::task::spawn_blocking(kill)).await;
}

/// `pid` is a child that has not been reaped. It may be a script around Docker's client.
pub(super) async fn kill_client(pid: i32) {
    let _ = tokio::task::spawn_blocking(move || kill_tree(pid)).await;
}

/// Kills the processes of a session whose client has ended.
pub(super) async fn end(sessions: &Arc<Sessions>, id: &str, client_was_killed: bool) {
    let own = id.to_owned();
    kill_marked(move |other| other == own).await;
    if !client_was_killed {
        return;
    }
    let (sessions, id) = (Arc::clone(sessions), id.to_owned());
    let ended = sessions.get(&id);
    tokio::spawn(async move {
        for delay in LATE_STARTS {
            tokio::time::sleep(delay).await;
            let (sessions, id, ended) = (Arc::clone(&sessions), id.clone(), ended.clone());
            // A caller may have used the ID again.
            let is_same = move |id: &str| {
                sessions.get(id).as_ref().map(Arc::as_ptr) == ended.as_ref().map(Arc::as_ptr)
            };
            kill_marked(move |other| other == id && is_same(other)).await;
        }
    });
}

/// Kills the sessions that an earlier agent started in the recovered containers. Their clients have lost their connections.
pub(crate) async fn end_leftovers(sessions: Arc<Sessions>, recovered: BTreeSet<String>) {
    kill_marked(move |id| {
        let parent = ContainerId::parse(id).parent;
        parent.is_some_and(|parent| recovered.contains(&parent.to_string()))
            && sessions.get(id).is_none()
    })
    .await;
}
