//! Root file systems for containers, made of the layers of images:
//!
//! ```text
//! <work_dir>/provisioner/containers/<id>/layers                                  what it is made of
//!                                       /backends/<backend>/rootfses/<uuid>      the root file system
//!                                       /containers/<child>/...                  those of containers in it
//! ```
//!
//! Nothing is kept in memory about them: a container's root file systems are what its directory has.
//!
//! Upstream: `src/slave/containerizer/mesos/provisioner/{provisioner,paths}.cpp`.

mod backend;
pub mod docker;
pub(crate) mod program;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use linux::mounts;
use proto::docker::spec::v1::ImageManifest;
use proto::mesos::slave::ContainerLayers;
use proto::mesos::{Image, image};
use tokio::sync::RwLock;

use crate::blocking::{self, Dependency};
use crate::keyed_lock::KeyedLock;
use crate::{ContainerId, checkpoint, paths};
use backend::Backend;

/// How often a removal of images looks whether all pulls have ended.
const PRUNE_POLL: std::time::Duration = std::time::Duration::from_millis(20);

/// From the agent's flags.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// `--image_provisioner_backend`.
    pub backend: Option<String>,
    /// Where docker images come from; `None` if `--image_providers` does not have them.
    pub docker: Option<docker::Settings>,
}

impl Settings {
    /// Refuses values that no machine supports.
    pub(crate) fn check(&self) -> Result<(), String> {
        self.backend.as_deref().map(Backend::named).transpose()?;
        self.docker.as_ref().map_or(Ok(()), docker::Settings::check)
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
}

/// An image in a store.
#[derive(Debug, Clone, PartialEq)]
pub struct Layers {
    /// Their directories, the lowest first.
    pub paths: Vec<PathBuf>,
    /// A file of the store that must stay while the image is used.
    pub config: Option<PathBuf>,
    /// What the image says about itself.
    pub manifest: ImageManifest,
}

/// Makes root file systems, and removes them.
#[derive(Debug)]
pub struct Provisioner {
    root: PathBuf,
    backend: Backend,
    docker: Option<Arc<docker::Store>>,
    /// Held for writing while images are removed, so that none loses a layer between its pull and its use.
    images: Arc<RwLock<()>>,
    /// The directories of the containers whose root file systems are being mounted or removed.
    changing: Arc<KeyedLock<PathBuf>>,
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
        let docker = settings.docker.clone().map(|docker| docker::Store::new(docker, work_dir).map(Arc::new)).transpose();
        let docker = docker.map_err(|error| format!("Failed to create image stores: {error}"))?;
        Ok(Provisioner { root, backend, docker, images: Arc::default(), changing: Arc::new(KeyedLock::new()), remove_errors: AtomicU64::new(0) })
    }

    fn directory(&self, id: &ContainerId) -> PathBuf {
        paths::container(&self.root, &id.to_string())
    }

    /// Gets an image and makes a root file system of it. Dropping this gives up; what was made by then is removed with
    /// [`Provisioner::destroy`].
    pub async fn provision(&self, id: &ContainerId, image: &Image) -> Result<Provisioned, String> {
        let _span = crate::timeline::during(crate::Phase::Pull);
        let _images = self.images.read().await;
        let store = self.docker.as_ref().filter(|_| image.r#type() == image::Type::Docker);
        let remedy = if image.r#type() == image::Type::Appc { "; the appc format is discontinued, use a Docker image" } else { "" };
        let store = store.ok_or_else(|| format!("Unsupported container image type: {}{remedy}", image.r#type().as_str_name()))?;
        let layers = store.get(image, self.backend).await?;

        let (container, backend) = (self.directory(id), self.backend);
        let directory = container.join("backends").join(backend.name());
        let rootfs = directory.join("rootfses").join(uuid::Uuid::new_v4().to_string());
        tracing::info!("Provisioning image rootfs '{}' for container {id} using {} backend", rootfs.display(), backend.name());
        let layers = Arc::new(layers);
        let (wanted, changing, target) = (Arc::downgrade(&layers), Arc::clone(&self.changing), rootfs.clone());
        let made = blocking::run(Dependency::Local, move || {
            // If the future is dropped, `destroy` either waits for this lock, or nothing is made.
            let _changing = changing.lock(container.clone());
            let layers = wanted.upgrade().ok_or("The launch was cancelled")?;
            record_layers(&container, &layers)?;
            backend.create(&layers.paths, &target, &directory)
        });
        let ephemeral_volumes = made.await??;
        backend.fill(&layers.paths, &rootfs).await?;
        Ok(Provisioned { rootfs, ephemeral_volumes, manifest: layers.manifest.clone() })
    }

    /// Removes the root file systems of a container, and of those in it. One that has none is no error. Blocks.
    pub fn destroy(&self, id: &ContainerId) -> Result<(), String> {
        let directory = self.directory(id);
        let _changing = self.changing.lock(directory.clone());
        if !directory.exists() {
            return Ok(());
        }
        tracing::info!("Destroying container rootfs at '{}' for container {id}", directory.display());
        // First what is mounted: the layers below it are of others, too.
        let removed = mounts::detach_below(&directory, false).and_then(|()| {
            backend::remove_links(&directory);
            // Before `layers`: a root file system without that file disables pruning. The next call reports errors.
            let _ = guards::Held::trusted(&directory).and_then(|container| container.remove_all("backends"));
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

    /// Removes all images but `kept` and those that containers use.
    pub async fn prune(&self, kept: &[Image]) -> Result<(), String> {
        // Waiting in the lock's queue would put every later launch behind the slowest pull.
        let images = loop {
            if let Ok(images) = Arc::clone(&self.images).try_write_owned() {
                break images;
            }
            tokio::time::sleep(PRUNE_POLL).await;
        };
        let Some(store) = self.docker.clone() else { return Ok(()) };
        let (root, kept) = (self.root.clone(), kept.to_vec());
        let pruned = blocking::run(Dependency::Local, move || {
            store.prune(&kept, &used_layers(&root)?)?;
            drop(images);
            store.remove_pruned();
            Ok(())
        });
        pruned.await?
    }
}

/// Adds an image to the `layers` file of a container. Blocks.
fn record_layers(container: &Path, layers: &Layers) -> Result<(), String> {
    let text = |path: &PathBuf| path.to_string_lossy().into_owned();
    let mut used = ContainerLayers { paths: layers.paths.iter().map(text).collect(), config: layers.config.as_ref().map(text) };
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
        let layers: Option<ContainerLayers> = checkpoint::read_message(&path)
            .map_err(|error| format!("Failed to recover layers for container '{id}': {error}"))?;
        // Agents before 1.5 did not record which layers a container uses.
        if layers.is_none() && path.with_file_name("backends").exists() {
            return Err(format!("Container {id} does not have ContainerConfig checkpointed. Image pruning is disabled"));
        }
        let layers = layers.unwrap_or_default();
        used.extend(layers.paths.into_iter().chain(layers.config).map(PathBuf::from));
    }
    Ok(used)
}
