//! The persistent volumes of a pod's task whose user is not its executor's.
//!
//! Without `volume/sandbox_path`, such a task gets a link to a directory of another user. The agent
//! opens that directory for the task only if the volume is exclusive and empty.

use serde_json::Value;

use super::{Concern, Isolators, Lack, Launch, Wanted};
use crate::workload::{Task, Volume, elements};

/// What an agent needs so that all users of a pod can write to its volumes, also on Apache Mesos.
pub const SHARE_BY_GROUP: &str =
    "give the agent filesystem/linux, volume/sandbox_path and --volume_gid_range";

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
    if isolators.parent_volumes || !launch.has_other_user() {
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

        Some(concern(Wanted::persistent(&volume.id, path), reason))
    });
    concerns.collect()
}

fn concern(volume: Wanted, reason: &str) -> Concern {
    let text = format!(
        "{} at the next launch, because its task's user is not its executor's, and {reason}. If \
         the task only reads, use the mode RO. Otherwise give the pod one user, or \
         {SHARE_BY_GROUP}",
        volume.is("may not be writable")
    );
    Concern {
        cause: "pod_users",
        volume,
        text,
    }
}

impl Launch<'_> {
    /// Whether it is a pod's task that runs neither as root nor as its executor's user.
    fn has_other_user(&self) -> bool {
        let user = self.task.map(|task| user_of(self, task));
        let is_other = user.is_some_and(|user| user != "root" && user != self.group.user);
        self.nested.is_some() && self.agent.switches_user && is_other
    }

    /// The same, on an agent that does not let the task join the groups of its volumes.
    fn needs_group(&self) -> bool {
        self.has_other_user() && !(self.agent.next.mounts && self.agent.has_volume_groups)
    }

    /// The exclusive volumes that an agent of this release can give to the task's user, but that
    /// Apache Mesos keeps for the executor's. Each has its path in the task's sandbox.
    pub fn handed_over(&self) -> Vec<(&Volume, &str)> {
        let Some(container) = self.nested.as_ref().filter(|_| self.needs_group()) else {
            return Vec::new();
        };
        let of_executor = self.group.executor_volumes().iter();
        let of_executor = of_executor.filter_map(|one| Some((one, written_at(one, container)?)));
        let own = self.task_volumes().iter().map(|one| (one, &*one.path));
        let all = of_executor.chain(own);
        all.filter(|(one, _)| one.is_writable && !one.is_shared)
            .collect()
    }

    /// The directories of the executor's sandbox that `volume/sandbox_path` gives to the task,
    /// although its user may not write there. Without that isolator, it writes to its own sandbox.
    pub fn unwritable_scratch(&self) -> Vec<Concern> {
        let is_concerned = self.agent.next.parent_volumes && self.needs_group();
        let Some(container) = self.nested.as_ref().filter(|_| is_concerned) else {
            return Vec::new();
        };
        let persistent = self
            .group
            .volumes()
            .flat_map(|one| one.entrances(container));
        let persistent = Vec::from_iter(persistent);

        let written = elements(&container["volumes"]).filter(|one| one["mode"] != "RO");
        let scratch = written.filter(|one| !persistent.contains(one));
        let wanted = scratch.filter_map(|one| {
            let source =
                Some(&one["source"]["sandbox_path"]).filter(|it| it["type"] == "PARENT")?;
            let (name, path) = (source["path"].as_str()?, one["container_path"].as_str()?);
            Some(Wanted::new("PARENT path", name, path))
        });
        let reason = "volume/sandbox_path gives it a directory of that executor";
        wanted.map(|volume| concern(volume, reason)).collect()
    }
}
