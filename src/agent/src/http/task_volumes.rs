//! Shows the volumes of a task in a group below that task's sandbox in `/files`.
//!
//! The agent cannot see them there: a mount exists only in the task's namespace, and a link leaves
//! the sandbox. Each request consults the tasks that run now, so that a volume that has passed to
//! another framework is never shown under the ACL of its former user.

use std::ffi::OsStr;
use std::path::{Component, Path, PathBuf};

use agent_core::Snapshot;
use agent_core::ids::{ExecutorId, FrameworkId, TaskId};
use agent_core::state::Executor;
use containerizer::volume_path;
use guards::Held;
use libprocess::processes::{Detour, Location};
use proto::mesos::volume::source::sandbox_path;
use proto::mesos::{Resource, Task, Volume, executor_info};

use super::Context;

/// What a task has at one of its paths.
enum Source {
    /// The directory of one of its own persistent volumes.
    Own(PathBuf),
    /// A path in its executor's sandbox, which may lead into one of the executor's `volumes`.
    Parent {
        path: PathBuf,
        volumes: Vec<PathBuf>,
    },
}

/// A request for a file in a task's volume.
struct Request {
    /// The executor's sandbox.
    sandbox: PathBuf,
    /// Where the volume appears in `sandbox`.
    mount_point: PathBuf,
    /// The task has the volume in its image, and not in its sandbox.
    is_in_image: bool,
    source: Source,
    /// The file's path in the volume.
    file: PathBuf,
}

pub(super) fn install(context: &Context) {
    // Not the handle, which would keep the agent's loop alive.
    let snapshots = context.handle.watch();
    let work_dir = PathBuf::from(&context.work_dir);

    context.files.set_detours(move |wanted| {
        let snapshot = snapshots.borrow().clone();
        let request = Request::of(&snapshot, &work_dir, wanted)?;
        Some(Detour {
            key: request.sandbox.join(&request.mount_point),
            locate: Box::new(move || request.locate()),
        })
    });
}

impl Request {
    fn of(snapshot: &Snapshot, work_dir: &Path, wanted: &Location) -> Option<Request> {
        let executor = default_executor(snapshot, &wanted.root)?;
        let mut parts = wanted.rest.iter();
        let (directory, name) = (parts.next()?, parts.next()?);
        let task = task_at(executor, directory.to_str()?, name.to_str()?)?;

        // Of volumes inside each other, the inner one has the file.
        let candidates = volumes(executor, task, work_dir).filter_map(|(path, source)| {
            let relative = relative(path)?;
            let file = parts.as_path().strip_prefix(&relative).ok()?;
            Some(Request {
                sandbox: wanted.root.clone(),
                mount_point: Path::new(directory).join(name).join(relative),
                is_in_image: path.starts_with('/'),
                source,
                file: file.to_owned(),
            })
        });
        candidates.min_by_key(|request| request.file.iter().count())
    }

    /// Blocks.
    fn locate(self) -> Option<Location> {
        if !self.is_hidden() {
            return None;
        }

        let (root, rest) = match self.source {
            Source::Own(volume) => (volume, PathBuf::new()),
            Source::Parent { path, volumes } => parent_source(self.sandbox, &path, volumes)?,
        };
        Some(Location {
            root,
            rest: rest.iter().chain(&self.file).collect(),
        })
    }

    /// A task that runs without its volume writes to its sandbox. Those files must stay readable,
    /// because they are the only copy of its data.
    fn is_hidden(&self) -> bool {
        let found = Held::trusted(&self.sandbox).and_then(|held| held.follow(&self.mount_point));
        match found {
            Ok(directory) => directory.list().is_ok_and(|mut all| all.next().is_none()),
            Err(error) => guards::is_refusal(&error) || self.is_in_image,
        }
    }
}

/// The running default executor whose sandbox is `.../F/executors/E/runs/C`.
fn default_executor<'a>(snapshot: &'a Snapshot, sandbox: &Path) -> Option<&'a Executor> {
    let mut names = sandbox.iter().rev().step_by(2).map(OsStr::to_str);
    let (container, executor, framework) = (names.next()??, names.next()??, names.next()??);

    let framework = snapshot.frameworks.get(&FrameworkId::new(framework))?;
    let executor = framework.executors.get(&ExecutorId::new(executor))?;
    let is_default = executor.info.r#type() == executor_info::Type::Default;
    (is_default && executor.container.as_str() == container).then_some(&**executor)
}

/// The running task whose sandbox is `tasks/TASK` or `containers/CONTAINER`.
fn task_at<'a>(executor: &'a Executor, directory: &str, name: &str) -> Option<&'a Task> {
    let tasks = &executor.launched_tasks;
    let task = match directory {
        "tasks" => tasks.get(&TaskId::new(name)),
        "containers" => tasks.values().find(|task| container_of(task) == Some(name)),
        _ => None,
    };
    task.map(|task| &**task)
}

fn container_of(task: &Task) -> Option<&str> {
    let status = task.statuses.last()?.container_status.as_ref()?;
    Some(&status.container_id.as_ref()?.value)
}

/// The task's volumes, each with its `container_path`.
fn volumes<'a>(
    executor: &'a Executor,
    task: &'a Task,
    work_dir: &'a Path,
) -> impl Iterator<Item = (&'a str, Source)> {
    let own = persistent(&task.resources, work_dir);
    let own = own.map(|(path, directory)| (path, Source::Own(directory)));

    let declared = task.container.iter().flat_map(|info| &info.volumes);
    let of_parent = declared.filter_map(move |volume| {
        let source = Source::Parent {
            path: relative(parent_path(volume)?)?,
            volumes: directories_of(executor, work_dir),
        };
        Some((volume.container_path.as_str(), source))
    });

    own.chain(of_parent)
}

/// The `container_path` and the directory of each persistent volume.
fn persistent<'a>(
    resources: &'a [Resource],
    work_dir: &'a Path,
) -> impl Iterator<Item = (&'a str, PathBuf)> {
    resources.iter().filter_map(move |resource| {
        let disk = resource.disk.as_ref()?;
        let volume = disk.persistence.as_ref().and(disk.volume.as_ref())?;
        Some((
            volume.container_path.as_str(),
            volume_path(work_dir, resource)?,
        ))
    })
}

/// The directories of all persistent volumes in an executor's sandbox, including its tasks'.
fn directories_of(executor: &Executor, work_dir: &Path) -> Vec<PathBuf> {
    let of_tasks = executor.launched_tasks.values().map(|task| &task.resources);
    of_tasks
        .chain([&executor.info.resources])
        .flat_map(|resources| persistent(resources, work_dir))
        .map(|(_, directory)| directory)
        .collect()
}

/// `None` unless it is a PARENT volume.
fn parent_path(volume: &Volume) -> Option<&str> {
    let source = volume.source.as_ref()?.sandbox_path.as_ref()?;
    (source.r#type() == sandbox_path::Type::Parent).then_some(&source.path)
}

/// The directory in which `path` of the executor's sandbox really is, and its path there. Blocks.
fn parent_source(
    sandbox: PathBuf,
    path: &Path,
    volumes: Vec<PathBuf>,
) -> Option<(PathBuf, PathBuf)> {
    // Tasks can replace these links, so only the sandbox and its own volumes are accepted.
    let real = sandbox.join(path).canonicalize().ok()?;
    [sandbox].into_iter().chain(volumes).find_map(|root| {
        let root = root.canonicalize().ok()?;
        let rest = real.strip_prefix(&root).ok()?.to_owned();
        Some((root, rest))
    })
}

/// A path without its leading `/` and its `.`. `None` if it has `..`.
fn relative(path: &str) -> Option<PathBuf> {
    let mut relative = PathBuf::new();
    for part in Path::new(path).components() {
        match part {
            Component::Normal(name) => relative.push(name),
            Component::ParentDir => return None,
            Component::RootDir | Component::CurDir | Component::Prefix(_) => {}
        }
    }
    Some(relative)
}
