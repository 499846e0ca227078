//! The persistent volumes of a pod's task whose user is not its executor's.
//!
//! Without `volume/sandbox_path`, such a task gets a link to a directory of another user. The agent
//! opens that directory for the task only if the volume is exclusive and empty.

use serde_json::Value;

use super::{Concern, Isolators, Lack, Launch, Wanted};
use crate::workload::{Task, Volume};

const LEFT_OUT: &str = "it was empty when a release before 0.11.0 started its task";

fn user_of<'a>(launch: &Launch<'a>, task: &'a Task) -> &'a str {
    task.user.as_deref().unwrap_or(launch.group.user)
}

/// The volumes to which the task wants to write, and that no earlier release opens for its user.
/// Each has its path in the task's sandbox.
fn closed<'a>(launch: &'a Launch<'_>, isolators: Isolators) -> Vec<(&'a Volume, &'a str)> {
    let (Some(task), Some(container)) = (launch.task, &launch.nested) else {
        return Vec::new();
    };
    let user = user_of(launch, task);
    let is_other = launch.agent.switches_user && user != "root" && user != launch.group.user;
    if isolators.parent_volumes || !is_other {
        return Vec::new();
    }

    let of_executor = launch.group.executor_volumes().iter();
    let of_executor = of_executor.filter_map(|one| Some((one, written_at(one, container)?)));
    let own = task.volumes.iter();
    let shared = own.filter(|one| one.is_shared && one.is_writable);
    of_executor
        .chain(shared.map(|one| (one, one.path.as_str())))
        .collect()
}

/// The path of a PARENT volume in the mode RW that leads into `volume`.
fn written_at<'a>(volume: &'a Volume, container: &'a Value) -> Option<&'a str> {
    let mut entrances = volume.entrances(container);
    entrances.find(|entrance| entrance["mode"] != "RO")?["container_path"].as_str()
}

/// Release 0.10.0 runs the task without such a volume if that is empty.
pub fn left_out(launch: &Launch<'_>) -> Vec<Lack> {
    let closed = closed(launch, launch.agent.running).into_iter();
    let wanted = closed.map(|(volume, path)| Wanted::persistent(&volume.id, path));
    wanted.map(|one| launch.lack(one, Some(LEFT_OUT))).collect()
}

/// Whether a task of another user can put files into the executor's volume first.
fn has_other_writer(launch: &Launch<'_>, volume: &Volume) -> bool {
    let user = launch.task.map(|task| user_of(launch, task));
    let others = launch.group.tasks.iter();
    let mut others = others.filter(|task| Some(user_of(launch, task)) != user);
    others.any(|task| written_at(volume, &task.container.value()).is_some())
}

pub fn unwritable(launch: &Launch<'_>) -> Vec<Concern> {
    let closed = closed(launch, launch.agent.next).into_iter();
    let concerns = closed.filter_map(|(volume, path)| {
        let reason = match volume.is_shared {
            true => "the volume is shared",
            false if has_other_writer(launch, volume) => "another user's files may be there first",
            false => return None,
        };

        let text = format!(
            "{} at the next launch, because its task's user is not its executor's, and {reason}. \
             If the task only reads, use the mode RO. Otherwise give the pod one user, or give the \
             agent filesystem/linux, volume/sandbox_path and --volume_gid_range",
            Wanted::persistent(&volume.id, path).is("may not be writable")
        );
        Some(Concern {
            cause: "pod_users",
            text,
        })
    });
    concerns.collect()
}
