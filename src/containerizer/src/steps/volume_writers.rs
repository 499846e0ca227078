//! Opens an executor's empty persistent volumes to the users of a group's tasks.
//!
//! This happens before the executor gets the group. It starts all tasks at once, so a later step
//! could not tell which is the first, and one task's files would keep the next one out.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use proto::mesos::volume::Mode;

use super::volume_admission::TaskRequest;
use crate::Config;
use crate::concurrency::blocking::{self, Dependency};
use crate::container::Container;
use crate::host::users;
use crate::isolators::filesystem_posix::{has_same_directory, volume_path};
use crate::isolators::shared_mounts;
use crate::placement::access::{self, Writer};
use crate::placement::{self, Placement, reach};

/// A user directory or a disk that hangs holds up the executor's later tasks no longer.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);

/// The volumes that a task has in mode RW, each with the directory in it that the task gets.
fn written<'a>(held: &'a [Placement], task: &TaskRequest) -> Vec<(&'a Placement, PathBuf)> {
    let own = task.volumes.iter();
    let own = own.filter(|volume| !placement::is_read_only(volume));
    let own = own.filter_map(|volume| placement::placement_in(held, volume));

    let declared = task.declared.iter().filter(|one| one.mode() == Mode::Rw);
    let reached = declared.flat_map(|volume| reach::all(held, volume));

    // Another task's volume is for that task's user, also if a PARENT volume leads there.
    let is_executors = |held: &Placement| task.executor_volumes.iter().any(|one| held.is_of(one));
    let reached = reached.filter(|one| is_executors(one.held));
    let reached = reached.filter(|one| !placement::is_read_only(&one.held.resource));

    let own = own.map(|held| (held, PathBuf::new()));
    own.chain(reached.map(|one| (one.held, one.part))).collect()
}

pub async fn open_volumes(agent: &Arc<Config>, executor: &Container, tasks: &[&TaskRequest]) {
    // With `--volume_gid_range`, the tasks join the volume's group instead.
    if agent.volume_groups.is_some() && shared_mounts::mounts_volumes(agent) {
        return;
    }

    let open = tokio::time::timeout(OPEN_TIMEOUT, open(agent, executor, tasks));
    if open.await.is_err() {
        tracing::warn!(
            "The volumes of container {} were not opened to its tasks' users within {} s",
            executor.id,
            OPEN_TIMEOUT.as_secs()
        );
    }
}

async fn open(agent: &Arc<Config>, executor: &Container, tasks: &[&TaskRequest]) {
    let held = executor.volumes.get().unwrap_or_default();
    let mut volumes: Vec<(&Placement, Vec<Writer>)> = Vec::new();

    for task in tasks {
        let written = written(&held, task);
        let Some(name) = task.user.clone().filter(|_| !written.is_empty()) else {
            continue;
        };
        // The task's own launch reports an unknown user.
        let Ok(user) = users::look_up(name, false).await else {
            continue;
        };
        let user = (user.uid, user.gid);

        for (held, part) in written {
            let mut known = volumes.iter_mut();
            match known.find(|(other, _)| has_same_directory(&other.resource, &held.resource)) {
                Some((_, writers)) => writers.push(Writer { part, user }),
                None => volumes.push((held, vec![Writer { part, user }])),
            }
        }
    }

    let Some(sandbox) = &executor.sandbox else {
        return;
    };
    for (held, writers) in volumes {
        let dependency = Dependency::file_systems(volume_path(&agent.work_dir, &held.resource));
        let (agent, sandbox, volume) = (Arc::clone(agent), sandbox.clone(), held.resource.clone());
        let open = move || access::open_to(&agent, &sandbox, &volume, &writers);

        // Only the end of the container cancels the call.
        let _ = blocking::run_as("look", dependency, open).await;
    }
}
