//! Root file systems for containers, made of the layers of images:
//!
//! ```text
//! <work_dir>/provisioner/containers/<id>/layers                                  what it is made of
//!                                       /backends/<backend>/rootfses/<uuid>      the root file system
//!                                       /containers/<child>/...                  those of containers in it
//! ```
//!
//! A container's root file systems are what its directory has. The layers come from the crate `images`.
//!
//! Upstream: `src/slave/containerizer/mesos/provisioner/{provisioner,paths}.cpp`.

mod backend;
mod file_capabilities;
mod host;
pub(crate) mod program;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use images::{Lease, Store};
use linux::mounts;
use proto::docker::spec::v1::ImageManifest;
use proto::mesos::slave::ContainerLayers;
use proto::mesos::{Image, image};

use crate::concurrency::blocking::{self, Dependency};
use crate::concurrency::keyed_lock::KeyedLock;
use crate::concurrency::queues::Job;
use crate::files::{checkpoint, paths, store_dir};
use crate::ContainerId;
use backend::Backend;
pub(crate) use file_capabilities::Program;

/// A failure within this time after provisioning may be caused by a damaged image.
const EARLY: Duration = Duration::from_secs(300);

/// From the agent's flags.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// `--image_provisioner_backend`.
    pub backend: Option<String>,
    /// Where docker images come from; `None` if `--image_providers` does not have them.
    pub docker: Option<images::Settings>,
}

impl Settings {
    /// Refuses values that no machine supports.
    pub(crate) fn check(&self) -> Result<(), String> {
        self.backend.as_deref().map(Backend::named).transpose()?;
        self.docker.as_ref().map_or(Ok(()), images::Settings::check)
    }
}

/// A root file system.
#[derive(Debug, Clone, PartialEq)]
pub struct Provisioned {
    /// Where it is.
    pub rootfs: PathBuf,
    /// Directories that hold what its container changes.
    pub ephemeral_volumes: Vec<PathBuf>,
    /// What the image says about itself.
    pub manifest: ImageManifest,
    /// What it was made of.
    layers: Option<file_capabilities::Layers>,
}

/// The images of a container that this agent started.
#[derive(Debug, Default)]
struct Leases {
    images: Vec<Lease>,
    /// When the last was provisioned. `None` once a failure has been reported.
    since: Option<Instant>,
}

impl Leases {
    fn add(&mut self, image: Lease) {
        self.images.push(image);
        self.since = Some(Instant::now());
    }
}

/// Makes root file systems, and removes them.
#[derive(Debug)]
pub struct Provisioner {
    root: PathBuf,
    backend: Backend,
    docker: Option<Store>,
    /// By the container's directory.
    leases: Arc<Mutex<BTreeMap<PathBuf, Leases>>>,
    /// The directories of the containers whose root file systems are being mounted or removed.
    changing: Arc<KeyedLock<PathBuf>>,
    capabilities: Arc<file_capabilities::Known>,
    /// `containerizer/mesos/provisioner/remove_container_errors`
    pub remove_errors: AtomicU64,
}

/// The directories with what a container and those in it have written to their root file systems.
pub(crate) fn changes(work_dir: &Path, id: &ContainerId) -> Vec<PathBuf> {
    let entries = |directory: PathBuf| std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let (mut queue, mut found) = (vec![paths::container(&work_dir.join("provisioner"), &id.to_string())], Vec::new());
    while let Some(container) = queue.pop() {
        found.extend(entries(container.join("backends/overlay/scratch")).map(|scratch| scratch.join("upperdir")));
        queue.extend(entries(container.join("containers")));
    }
    found
}

/// Unmounts a container's root file systems in a work directory that the agent no longer uses. Blocks.
pub(crate) fn detach_in(work_dir: &Path, id: &ContainerId) -> Result<(), String> {
    let directory = paths::container(&work_dir.join("provisioner"), &id.to_string());
    mounts::detach_below(&directory, false).map_err(|error| format!("Failed to unmount '{}': {}", directory.display(), stout::strerror(&error)))
}

/// The error of the caller's launch, which was cancelled while it waited for `image`. It tells how far the pull was.
pub(crate) fn interrupted(image: &str) -> String {
    let progress = Job::current().timeline.pull().describe().map(|progress| format!(": {progress}"));
    format!("Container is being destroyed during provisioning of {image}{}", progress.unwrap_or_default())
}

impl Provisioner {
    /// Chooses a backend that works in `work_dir`. Blocks.
    pub fn new(work_dir: &Path, settings: &Settings) -> Result<Provisioner, String> {
        let root = work_dir.join("provisioner");
        let made = std::fs::create_dir_all(&root).and_then(|()| root.canonicalize());
        let root = made.map_err(|error| {
            format!("Failed to create provisioner root directory '{}': {}", root.display(), stout::strerror(&error))
        })?;
        let backend = Backend::choose(settings.backend.as_deref(), &root)?;
        tracing::info!("Using default backend '{}'", backend.name());
        let docker = settings.docker.clone().map(|docker| open_store(docker, work_dir, &root, backend)).transpose();
        let docker = docker.map_err(|error| format!("Failed to create image stores: {error}"))?;
        Ok(Provisioner { root, backend, docker, leases: Arc::default(), changing: Arc::new(KeyedLock::new()), capabilities: Arc::default(), remove_errors: AtomicU64::new(0) })
    }

    fn directory(&self, id: &ContainerId) -> PathBuf {
        paths::container(&self.root, &id.to_string())
    }

    /// Gets an image and makes a root file system of it. Dropping this gives up; what was made by then is removed with
    /// [`Provisioner::destroy`].
    pub async fn provision(&self, id: &ContainerId, image: &Image) -> Result<Provisioned, String> {
        let _span = crate::container::timeline::during(crate::Phase::Pull);
        let store = self.docker.as_ref().filter(|_| image.r#type() == image::Type::Docker);
        let remedy = match image.r#type() {
            image::Type::Appc => "; the appc format is discontinued, use a Docker image",
            image::Type::Docker => {
                "; start the agent as root with --image_providers=docker and with filesystem/linux,docker/runtime in --isolation, \
                 or mesos-local with --images"
            }
        };
        let store = store.ok_or_else(|| format!("Unsupported container image type: {}{remedy}", image.r#type().as_str_name()))?;
        let layers = store.get(image, &Job::current().timeline.pull()).await?;

        let (container, backend) = (self.directory(id), self.backend);
        let directory = container.join("backends").join(backend.name());
        let rootfs = directory.join("rootfses").join(uuid::Uuid::new_v4().to_string());
        tracing::info!("Provisioning image rootfs '{}' for container {id} using {} backend", rootfs.display(), backend.name());
        let (layers, leases) = (Arc::new(layers), Arc::clone(&self.leases));
        let (wanted, changing, target) = (Arc::downgrade(&layers), Arc::clone(&self.changing), rootfs.clone());
        let made = blocking::run(Dependency::Local, move || {
            // If the future is dropped, `destroy` either waits for this lock, or nothing is made.
            let _changing = changing.lock(container.clone());
            let layers = wanted.upgrade().ok_or("The launch was cancelled")?;
            record_layers(&container, &layers)?;
            lock(&leases).entry(container).or_default().add(layers.without_paths());
            backend.create(&layers.paths, &target, &directory).map(|changes| (changes, file_capabilities::Layers::at(&layers.paths)))
        });
        let (ephemeral_volumes, versions) = made.await??;
        backend.fill(&layers.paths, &rootfs).await?;
        let provisioned = Provisioned { rootfs, ephemeral_volumes, manifest: ImageManifest::clone(&layers.manifest), layers: versions };
        if !guards::Guard::FileCapabilities.is_on() {
            let failed = |error| format!("Failed to remove the image's file capabilities: {error}");
            let (programs, rootfs) = (self.programs_with_capabilities(&provisioned).await.map_err(failed)?, provisioned.rootfs.clone());
            let remove = move || file_capabilities::remove(backend, &rootfs, &programs).map_err(|error| stout::strerror(&error));
            blocking::run(Dependency::Local, remove).await?.map_err(failed)?;
        }
        Ok(provisioned)
    }

    /// The files with capabilities in a root file system that no container uses yet.
    pub(crate) async fn programs_with_capabilities(&self, provisioned: &Provisioned) -> Result<Arc<[Program]>, String> {
        let (known, layers, rootfs) = (Arc::clone(&self.capabilities), provisioned.layers.clone(), provisioned.rootfs.clone());
        let search = move || known.programs(layers, &rootfs).map_err(|error| stout::strerror(&error));
        blocking::run(Dependency::Local, search).await?
    }

    /// Removes the root file systems of a container, and of those in it. One that has none is no error. Blocks.
    pub fn destroy(&self, id: &ContainerId) -> Result<(), String> {
        let directory = self.directory(id);
        let _changing = self.changing.lock(directory.clone());
        let _leases = lock(&self.leases).remove(&directory);
        if !directory.exists() {
            return Ok(());
        }
        tracing::info!("Destroying container rootfs at '{}' for container {id}", directory.display());
        // First what is mounted: the layers below it are of others, too.
        let removed = mounts::detach_below(&directory, false).and_then(|()| {
            backend::remove_links(&directory);
            // Before `layers`: a root file system without that file disables pruning.
            guards::Held::trusted(&directory)?.remove_all("backends")?;
            std::fs::remove_dir_all(&directory)
        });
        removed.map_err(|error| {
            self.remove_errors.fetch_add(1, Ordering::Relaxed);
            let directory = directory.display();
            format!("Failed to remove the provisioned container directory at '{directory}': {}", stout::strerror(&error))
        })
    }

    /// The IDs of all containers with a root file system, and of their ancestors. Blocks.
    pub fn containers(&self) -> Vec<String> {
        paths::list(&self.root)
    }

    /// Reports that a container or its task has failed. The first early failure has its images checked.
    pub fn report_failure(&self, id: &ContainerId) {
        if let (Some(store), Some(leases)) = (&self.docker, lock(&self.leases).get_mut(&self.directory(id)))
            && leases.since.take().is_some_and(|since| since.elapsed() < EARLY)
        {
            leases.images.iter().for_each(|image| store.recheck(image));
        }
    }

    /// Starts the store's background work.
    pub(crate) fn start_checks(&self, job: Job) {
        if let Some(store) = self.docker.as_ref() {
            tokio::spawn(job.run(store.maintain()));
        }
    }

    /// Removes all images but `kept` and those that containers use. Blocks.
    pub fn prune(&self, kept: &[Image]) -> Result<(), String> {
        self.docker.as_ref().map_or(Ok(()), |store| store.prune(kept))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The image store inside a work directory.
pub fn store_in(work_dir: &Path) -> PathBuf {
    store_dir::inside(work_dir, "docker")
}

/// Whether a container of `work_dir` is made of layers in `store`. Blocks.
pub fn has_containers_of(work_dir: &Path, store: &Path) -> bool {
    let root = work_dir.join("provisioner");
    let layers = |id: String| checkpoint::read_message::<ContainerLayers>(&paths::container(&root, &id).join("layers")).ok()?;
    let mut used = paths::list(&root).into_iter().filter_map(layers).flat_map(|layers| layers.paths).map(PathBuf::from);
    // A reboot can remove the store, but not the containers' records.
    store.join("layers").exists() && used.any(|layer| layer.starts_with(store))
}

/// Blocks.
fn open_store(mut settings: images::Settings, work_dir: &Path, root: &Path, backend: Backend) -> Result<Store, String> {
    settings.store_dir = store_dir::choose("docker_store_dir", &settings.store_dir, work_dir, "docker");
    let host = host::Agent { work_dir: work_dir.to_owned(), provisioner_dir: root.to_owned(), store_dir: settings.store_dir.clone() };
    // A check costs little compared with a copy.
    let needs = images::Needs { format: backend.format(), always_check: backend == Backend::Copy, max_layers: backend.max_layers(root) };
    Store::open(Arc::new(host), settings, needs)
}

/// Adds an image to the `layers` file of a container. Blocks.
fn record_layers(container: &Path, layers: &Lease) -> Result<(), String> {
    let text = |path: &PathBuf| path.to_string_lossy().into_owned();
    let mut used = ContainerLayers { paths: layers.final_paths.iter().map(text).collect(), config: layers.config.as_ref().map(text) };
    let path = container.join("layers");
    // A container with image volumes has several images, and pruning must spare them all.
    if let Ok(Some(earlier)) = checkpoint::read_message::<ContainerLayers>(&path) {
        used.paths.extend(earlier.paths);
    }
    checkpoint::write_message(&path, &used)
        .map_err(|error| format!("Failed to checkpoint layers to '{}': {}", path.display(), stout::strerror(&error)))
}

/// What the `layers` files of all containers list. Blocks.
fn used_layers(root: &Path) -> Result<BTreeSet<PathBuf>, String> {
    let mut used = BTreeSet::new();
    for id in paths::list(root) {
        let path = paths::container(root, &id).join("layers");
        // Tested before and after the read, because containers start and end meanwhile.
        let has_rootfs = || path.with_file_name("backends").exists();
        let had_rootfs = has_rootfs();
        let layers: Option<ContainerLayers> = checkpoint::read_message(&path)
            .map_err(|error| format!("Failed to recover layers for container '{id}': {error}"))?;
        // Agents before 1.5 did not record which layers a container uses.
        if layers.is_none() && had_rootfs && has_rootfs() {
            return Err(format!("Container {id} does not have ContainerConfig checkpointed. Image pruning is disabled"));
        }
        let layers = layers.unwrap_or_default();
        used.extend(layers.paths.into_iter().chain(layers.config).map(PathBuf::from));
    }
    Ok(used)
}
