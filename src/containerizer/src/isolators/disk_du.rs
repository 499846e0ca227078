//! `disk/du`: measures sandboxes and persistent volumes with the program `du`, and ends containers that use more than
//! they asked for if the operator wants that.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/posix/disk.cpp`.

mod images;
mod rounds;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use proto::mesos::resource::disk_info::source;
use proto::mesos::slave::ContainerLimitation;
use proto::mesos::task_status::Reason;
use proto::mesos::{DiskStatistics, Resource, ResourceStatistics};
use resources::Resources;
use stout::Bytes;
use tokio::sync::watch;

use self::images::ImageWrites;
pub use self::rounds::Enforcement;
use crate::error::Error;
use crate::ContainerId;
use crate::isolator::{Isolator, Limited, Processes, Update};

/// A directory with a quota.
#[derive(Debug)]
struct Quota {
    resources: Vec<Resource>,
    used: Option<Bytes>,
    /// Since when it has waited for its turn.
    queued: Instant,
    /// From when on it may be measured out of turn.
    stale_at: Instant,
    /// How long its last measurement took.
    took: Duration,
}

impl Quota {
    fn limit(&self) -> Bytes {
        let disk = Resources::from_proto(&self.resources).disk();
        Bytes::megabytes(disk.map_or(0, |disk| disk.whole()))
    }

    /// A disk of its own has its limit in itself.
    fn is_mount(&self) -> bool {
        let sources = self.resources.iter().filter_map(|resource| resource.disk.as_ref()?.source.as_ref());
        sources.into_iter().any(|source| source.r#type() == source::Type::Mount)
    }
}

#[derive(Debug, Default)]
struct Container {
    sandbox: PathBuf,
    paths: BTreeMap<PathBuf, Quota>,
    exceeded: watch::Sender<Option<ContainerLimitation>>,
}

/// The roots and IDs of PATH and MOUNT disks.
type Disks = BTreeSet<(String, String)>;

impl Container {
    /// The disks that `du` accesses for a path. In a sandbox, it examines the mount points of volumes before it skips them.
    fn disks(&self, path: &Path) -> Disks {
        let quotas = self.paths.iter().filter(|(other, _)| *other == path || path == self.sandbox);
        let sources = quotas.flat_map(|(_, quota)| &quota.resources).filter_map(|resource| resource.disk.as_ref()?.source.as_ref());
        let named = sources.filter_map(|source| {
            let root = source.path.as_ref().map(source::Path::root).or(source.mount.as_ref().map(source::Mount::root))?;
            Some((root.to_owned(), source.id().to_owned()))
        });
        named.collect()
    }
}

#[derive(Debug, Default)]
struct Shared {
    work_dir: PathBuf,
    runtime_dir: PathBuf,
    /// Whether writes into image volumes and nested containers' images can kill. With Apache Mesos
    /// they cannot, and a switch must not end its tasks.
    enforces_all_images: bool,
    containers: Mutex<HashMap<ContainerId, Container>>,
    /// Wakes the measuring thread when this isolator goes.
    ended: Condvar,
}

impl Shared {
    fn containers(&self) -> MutexGuard<'_, HashMap<ContainerId, Container>> {
        self.containers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// `disk/du`.
#[derive(Debug)]
pub struct DiskDu(Arc<Shared>);

impl DiskDu {
    /// Starts a round of measurements each `interval`.
    pub fn new(
        work_dir: &Path,
        runtime_dir: &Path,
        interval: Duration,
        enforcement: Enforcement,
    ) -> Result<DiskDu, String> {
        let shared = Arc::new(Shared {
            work_dir: work_dir.to_owned(),
            runtime_dir: runtime_dir.to_owned(),
            enforces_all_images: enforcement == Enforcement::Fast,
            ..Shared::default()
        });
        let measured = Arc::downgrade(&shared);
        let thread = std::thread::Builder::new().name("disk/du".to_owned());
        thread.spawn(move || rounds::run(&measured, interval, enforcement)).map_err(|error| stout::strerror(&error))?;
        Ok(DiskDu(shared))
    }
}

impl Drop for DiskDu {
    fn drop(&mut self) {
        self.0.ended.notify_all();
    }
}

fn measure(shared: &Shared, id: &ContainerId, path: &Path, enforce: bool) {
    let (excluded, is_sandbox): (Vec<PathBuf>, bool) = match shared.containers().get(id) {
        Some(container) if container.sandbox == path => {
            (container.paths.keys().filter(|other| *other != path).cloned().collect(), true)
        }
        Some(_) => (Vec::new(), false),
        None => return,
    };
    let in_images = if is_sandbox {
        ImageWrites::of(&shared.work_dir, &shared.runtime_dir, id)
    } else {
        ImageWrites::default()
    };
    let start = Instant::now();
    let used = disk_usage(path, &in_images, &excluded)
        .inspect_err(|error| tracing::error!("Checking disk usage at '{}' for container {} has failed: {error}", path.display(), id));
    let mut containers = shared.containers();
    let Some(container) = containers.get_mut(id) else { return };
    let Some(quota) = container.paths.get_mut(path) else { return };
    quota.took = start.elapsed();
    quota.stale_at = start + quota.took * rounds::REST_FACTOR;
    let Ok(usage) = used else { return };
    quota.used = Some(usage.total);
    let used = if shared.enforces_all_images { usage.total } else { usage.without_other_images };
    let limit = quota.limit();
    if enforce && used > limit && !quota.is_mount() {
        let limitation = ContainerLimitation {
            resources: quota.resources.clone(),
            message: Some(format!("Disk usage ({used}) exceeds quota ({limit})")),
            reason: Some(Reason::ContainerLimitationDisk as i32),
        };
        container.exceeded.send_replace(Some(limitation));
    }
}

/// The result of one measurement.
struct Usage {
    total: Bytes,
    without_other_images: Bytes,
}

/// Blocks that are used below `path`, which may be a link to a directory, and in `images`.
fn disk_usage(path: &Path, images: &ImageWrites, excluded: &[PathBuf]) -> Result<Usage, Error> {
    let mut call = crate::host::program::Call::from(launch::program::binary("du")).args(["-k", "-s", "-0"]);
    for path in excluded {
        call = call.args(["--exclude", &launch::program::literal_pattern(&path.to_string_lossy())]);
    }
    let output = call
        .args(["--"])
        .args([path.join("")])
        .args(&images.own)
        .args(&images.others)
        .run()
        .map_err(Error::from)?;
    let text = output.text();
    // Files that vanish meanwhile make `du` fail, but it gives a number all the same.
    let lines = text.split('\0').filter_map(|line| line.split_once('\t'));
    let sizes = lines
        .filter_map(|(kilobytes, path)| Some((kilobytes.parse::<u64>().ok()?, Path::new(path))));
    let total = sizes.clone().map(|(kilobytes, _)| kilobytes).reduce(u64::saturating_add);
    let total = total.ok_or_else(|| Error::program(output.stderr.trim()))?;

    let own = sizes
        .filter(|(_, path)| !images.others.contains(*path))
        .map(|(kilobytes, _)| kilobytes)
        .fold(0, u64::saturating_add);
    Ok(Usage { total: Bytes::kilobytes(total), without_other_images: Bytes::kilobytes(own) })
}

/// Where the disk resources of a container are used: in the sandbox, or in the volume that they are for.
fn quotas(sandbox: &Path, resources: &[Resource]) -> BTreeMap<PathBuf, Vec<Resource>> {
    let mut quotas: BTreeMap<PathBuf, Vec<Resource>> = BTreeMap::new();
    for resource in resources.iter().filter(|resource| resource.name == "disk") {
        let mut asked = resource.clone();
        let volume = asked.disk.as_mut().and_then(|disk| disk.volume.as_mut());
        let at = volume.map(|volume| {
            // Frameworks see the resource in a limitation.
            volume.host_path = None;
            crate::placement::sandbox_path(resource).unwrap_or(&volume.container_path).to_owned()
        });
        // A volume that is not mounted must not be charged for a directory of the host.
        if at.as_ref().is_some_and(|at| at.starts_with('/') || at.split('/').any(|name| name == "..")) {
            continue;
        }
        let path = at.map_or(sandbox.to_owned(), |at| sandbox.join(at));
        quotas.entry(path).or_default().push(asked);
    }
    quotas
}

impl Isolator for DiskDu {
    fn name(&self) -> &'static str {
        "disk/du"
    }

    /// What nested containers use counts for the one that they are in.
    fn nests(&self) -> bool {
        false
    }

    fn watch(&self, id: &ContainerId) -> Limited {
        let mut exceeded = self.0.containers().entry(id.clone()).or_default().exceeded.subscribe();
        Box::pin(async move {
            let found = exceeded.wait_for(Option::is_some).await.ok().and_then(|limitation| limitation.clone());
            match found {
                Some(limitation) => limitation,
                None => std::future::pending().await,
            }
        })
    }

    /// A group's tasks are killed before their executor, which may still report them.
    fn exceeded(&self, id: &ContainerId) -> Option<ContainerLimitation> {
        self.0.containers().get(id.root())?.exceeded.borrow().clone()
    }

    fn update(&self, id: &ContainerId, update: &Update<'_>) -> Result<(), Error> {
        let mut containers = self.0.containers();
        let container = containers.entry(id.clone()).or_default();
        container.sandbox = update.directory.to_owned();
        let mut before = std::mem::take(&mut container.paths);
        let now = quotas(update.directory, update.resources).into_iter().map(|(path, resources)| {
            let quota = match before.remove(&path) {
                Some(known) => Quota { resources, ..known },
                None => Quota { resources, used: None, queued: Instant::now(), stale_at: Instant::now(), took: Duration::ZERO },
            };
            (path, quota)
        });
        container.paths = now.collect();
        Ok(())
    }

    fn usage(&self, id: &ContainerId, _: i32, _: &Processes) -> Result<ResourceStatistics, Error> {
        let containers = self.0.containers();
        let container = containers.get(id).ok_or_else(|| Error::unknown_container("Unknown container"))?;
        let mut usage = ResourceStatistics::default();
        for (_, quota) in container.paths.iter().filter(|(path, _)| **path != container.sandbox) {
            let disk = quota.resources.first().and_then(|resource| resource.disk.clone()).unwrap_or_default();
            usage.disk_statistics.push(DiskStatistics {
                source: disk.source,
                persistence: disk.persistence,
                limit_bytes: Some(quota.limit().bytes()),
                used_bytes: quota.used.map(Bytes::bytes),
            });
        }
        if let Some(quota) = container.paths.get(&container.sandbox) {
            usage.disk_limit_bytes = Some(quota.limit().bytes());
            usage.disk_used_bytes = Some(quota.used.unwrap_or_default().bytes());
            usage.disk_statistics.push(DiskStatistics {
                limit_bytes: usage.disk_limit_bytes,
                used_bytes: usage.disk_used_bytes,
                ..DiskStatistics::default()
            });
        }
        Ok(usage)
    }

    fn cleanup(&self, id: &ContainerId) -> Result<(), Error> {
        self.0.containers().remove(id);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn update<'a>(directory: &'a Path, resources: &'a [Resource]) -> Update<'a> {
        static NO_LIMITS: BTreeMap<String, proto::mesos::value::Scalar> = BTreeMap::new();
        Update { directory, before: &[], resources, limits: &NO_LIMITS }
    }

    // upstream: DiskQuotaEnforcement.DiskUsageExceedsQuota
    #[tokio::test]
    async fn a_sandbox_beyond_its_quota_is_told() {
        let temporary = tempfile::tempdir().unwrap();
        let sandbox = temporary.path().to_owned();
        std::fs::write(sandbox.join("file"), vec![1; 2 << 20]).unwrap();
        let id = ContainerId::top_level("c");
        let isolator = DiskDu::new(
            &sandbox,
            &sandbox,
            Duration::from_millis(5),
            Enforcement::InTurn,
        )
        .unwrap();
        let limited = isolator.watch(&id);
        let resources = Resources::parse("disk:1", "*").unwrap();
        isolator.update(&id, &update(&sandbox, &resources)).unwrap();
        let limitation = tokio::time::timeout(Duration::from_secs(10), limited).await.expect("nothing was told");
        assert!(limitation.message().starts_with("Disk usage (") && limitation.message().ends_with("exceeds quota (1MB)"));
        assert_eq!(limitation.resources, resources);
        let usage = isolator.usage(&id, 1, &Processes::default()).unwrap();
        assert_eq!(usage.disk_limit_bytes, Some(1 << 20));
        assert!(usage.disk_used_bytes > Some(2 << 20));
    }

    /// A sandbox with 1 MB, and a volume `data` in it that holds 2 MB; what is known once both were measured, and whether the
    /// container was told to end.
    async fn measured(volume: &str) -> (ResourceStatistics, bool) {
        let temporary = tempfile::tempdir().unwrap();
        let sandbox = temporary.path().join("sandbox");
        std::fs::create_dir_all(sandbox.join("data")).unwrap();
        std::fs::write(sandbox.join("data/file"), vec![1; 2 << 20]).unwrap();
        let id = ContainerId::top_level("c");
        let isolator = DiskDu::new(
            &sandbox,
            &sandbox,
            Duration::from_millis(5),
            Enforcement::InTurn,
        )
        .unwrap();
        let limited = isolator.watch(&id);
        let mut resources = Resources::parse("disk:1", "*").unwrap();
        resources.push(proto::json::from_str(volume.as_bytes()).unwrap());
        isolator.update(&id, &update(&sandbox, &resources)).unwrap();
        let usage = tokio::time::timeout(Duration::from_secs(20), async {
            loop {
                let usage = isolator.usage(&id, 1, &Processes::default()).unwrap();
                if usage.disk_used_bytes > Some(0) && usage.disk_statistics.iter().all(|one| one.used_bytes.is_some()) {
                    return usage;
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        });
        let usage = usage.await.expect("both are measured");
        let told = tokio::time::timeout(Duration::ZERO, limited).await.is_ok();
        (usage, told)
    }

    // upstream: DiskUsageCollectorTest.ExcludeRelativePath
    #[tokio::test]
    async fn what_is_in_a_volume_does_not_count_for_the_sandbox() {
        let volume = r#"{"name":"disk","type":"SCALAR","scalar":{"value":10},"disk":{
            "persistence":{"id":"v"},"volume":{"container_path":"data","mode":"RW"}}}"#;
        let (usage, told) = measured(volume).await;
        assert!(usage.disk_used_bytes < Some(1 << 20), "{usage:?}");
        assert!(!told);
    }

    #[tokio::test]
    async fn a_disk_that_is_mounted_sets_its_own_limit() {
        let volume = r#"{"name":"disk","type":"SCALAR","scalar":{"value":1},"disk":{
            "source":{"type":"MOUNT","mount":{"root":"/"}},"persistence":{"id":"v"},"volume":{"container_path":"data","mode":"RW"}}}"#;
        let (usage, told) = measured(volume).await;
        assert!(usage.disk_statistics.iter().any(|one| one.used_bytes > one.limit_bytes), "{usage:?}");
        assert!(!told);
    }
}
