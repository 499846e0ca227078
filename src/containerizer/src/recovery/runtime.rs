//! Which files of a container's runtime directory are damaged after a restart.

use std::path::Path;

use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo, ContainerTermination};

use crate::files::checkpoint::{self, read_sound, report_damage};
use crate::files::paths;

/// Names what is damaged. `alive` is the first process as the agent's own checkpoints have it.
pub(super) fn examine(runtime_dir: &Path, id: &str, alive: Option<i32>) {
    let directory = paths::container(runtime_dir, id);
    let [config, info, termination, pid, status] = [
        paths::CONFIG,
        paths::LAUNCH_INFO,
        paths::TERMINATION,
        paths::PID,
        paths::STATUS,
    ]
    .map(|name| directory.join(name));
    let nesting =
        "the container keeps running; restart its task if nested containers fail to launch";
    if let Err(why) = read_sound::<ContainerConfig>(&config) {
        report_damage(&config, &why, nesting);
    }
    if let Err(why) = read_sound::<ContainerLaunchInfo>(&info) {
        report_damage(&info, &why, nesting);
    }
    if let Err(why) = read_sound::<ContainerTermination>(&termination) {
        report_damage(
            &termination,
            &why,
            "the container's termination reason is lost",
        );
    }
    match (checkpoint::read_pid(&pid), alive) {
        (Ok(None), _) | (Ok(_), None) => {}
        (Ok(found), _) if found == alive => {}
        (Err(why), None) => {
            report_damage(&pid, &why, "the container counts as ended; launch it again")
        }
        (_, Some(alive)) => {
            report_damage(
                &pid,
                &format!("the process is {alive}"),
                "it is rewritten, nothing is lost",
            );
            if let Err(error) = checkpoint::write(&pid, alive.to_string().as_bytes()) {
                tracing::warn!("Failed to write '{}': {error}", pid.display());
            }
        }
    }
    match checkpoint::read_number(&status) {
        Ok(Some(_)) => {}
        // Empty while the command runs, and after a SIGKILL: a loss cannot be told from those.
        Ok(None) => tracing::info!(
            "Container {id} has no exit status in '{}'",
            status.display()
        ),
        Err(why) => report_damage(&status, &why, "the container's exit status is not known"),
    }
}
