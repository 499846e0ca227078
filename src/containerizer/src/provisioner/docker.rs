//! Docker images on this machine, in the places where agents of Apache Mesos look for them:
//!
//! ```text
//! <docker_store_dir>/storedImages            which images there are, and their layers
//!                   /layers/<id>/rootfs...   the files of a layer, for each kind of backend
//!                   /layers/<id>/json        what it says about itself (of images without a configuration)
//!                   /layers/<digest>         the configuration of an image
//!                   /staging                 what is being fetched
//!                   /gc                      what is being removed
//! ```
//!
//! An image that several containers wait for is fetched once, and only as long as one waits.
//!
//! Upstream: `src/slave/containerizer/mesos/provisioner/docker/{store,metadata_manager,paths}.cpp`.

mod archive;
pub mod challenge;
mod client;
pub(crate) mod credentials;
mod digest;
mod hdfs;
mod layer;
pub mod reference;
mod registry;
pub mod request;
pub mod signed;
mod sync;
pub(super) mod whiteout;
mod zstd;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use guards::{Guard, Held};
use proto::docker::spec::ImageReference;
use proto::docker::spec::v1::ImageManifest;
use proto::mesos::internal::slave::docker::{Image, Images};
use stout::Duration;
use tokio::sync::{broadcast, watch};
use tokio::task::AbortHandle;

use super::backend::Backend;
use super::{Layers, program};
use crate::queues::{self, Job, Queue};
use crate::{checkpoint, store_dir};
pub use credentials::Credentials;
use layer::Condition;

/// From the agent's flags.
#[derive(Debug, Clone)]
pub struct Settings {
    /// `--docker_registry`: a URL, or a directory of images that `docker save` wrote, which can be on HDFS.
    pub registry: String,
    /// `--hadoop_home`.
    pub hadoop_home: Option<String>,
    /// `--docker_store_dir`.
    pub store_dir: PathBuf,
    /// `--docker_config`.
    pub credentials: Credentials,
    /// `--fetcher_stall_timeout`.
    pub stall_timeout: Duration,
    /// Who wants to know how long it took to get an image.
    pub pulls: broadcast::Sender<std::time::Duration>,
}

impl Settings {
    pub(super) fn check(&self) -> Result<(), String> {
        if self.registry.starts_with(hdfs::SCHEME) { hdfs::directory(&self.registry).map(drop) } else { registry::check(&self.registry) }
    }
}

/// An image that is being fetched, as long as somebody holds this.
#[derive(Debug)]
struct Pull {
    result: watch::Receiver<Option<Result<Image, String>>>,
    task: AbortHandle,
    job: Job,
}

impl Drop for Pull {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The images.
#[derive(Debug)]
pub struct Store {
    settings: Arc<Settings>,
    work_dir: PathBuf,
    images: Arc<Index>,
    pulls: Mutex<HashMap<(String, &'static str), Weak<Pull>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The contents of `storedImages`.
#[derive(Debug)]
struct Index {
    /// Runtime threads take this lock, so the file is written under the other one.
    by_name: Mutex<BTreeMap<String, Image>>,
    writing: Mutex<()>,
}

impl Index {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Image>> {
        lock(&self.by_name)
    }

    /// Blocks.
    fn persist(&self, directory: &Path) -> Result<(), String> {
        let _writing = lock(&self.writing);
        let all = Images { images: self.lock().values().cloned().collect() };
        checkpoint::write_message(&directory.join("storedImages"), &all)
            .map_err(|error| format!("Failed to save state of Docker images: {}", stout::strerror(&error)))
    }
}

/// Makes the store's directories: at the start, and again after a cleaner has removed them.
fn make_directories(directory: &Path, work_dir: &Path) -> Result<(), String> {
    let made = ["staging", "layers", "gc"].into_iter().map(|name| directory.join(name)).try_for_each(|path| {
        store_dir::make(&path, work_dir)?;
        // Images have programs that would give every user of this machine the rights of others.
        Held::trusted(path)?.chmod(0o700)
    });
    made.map_err(|error| format!("Failed to create Docker store directory: {}", stout::strerror(&error)))
}

impl Store {
    /// Opens the store, or makes one. Blocks.
    pub fn new(mut settings: Settings, work_dir: &Path) -> Result<Store, String> {
        settings.check()?;
        settings.store_dir = store_dir::choose("docker_store_dir", &settings.store_dir, work_dir, "docker");
        let directory = &settings.store_dir;
        // What was being fetched is fetched again.
        let _ = Held::trusted(directory).and_then(|store| store.remove_all("staging"));
        if let Err(error) = make_directories(directory, work_dir) {
            tracing::warn!("{error}; launches with images fail until '{}' can be made", directory.display());
        }
        let path = directory.join("storedImages");
        let stored: Option<Images> = checkpoint::read_sound(&path).unwrap_or_else(|error| {
            checkpoint::report_damage(&path, &error, "images are pulled again");
            None
        });
        let images: BTreeMap<String, Image> =
            stored.unwrap_or_default().images.into_iter().map(|image| (reference::text(&image.reference), image)).collect();
        tracing::info!("Successfully loaded {} Docker images", images.len());
        let images = Arc::new(Index { by_name: Mutex::new(images), writing: Mutex::default() });
        Ok(Store { settings: Arc::new(settings), work_dir: work_dir.to_owned(), images, pulls: Mutex::default() })
    }

    /// The layers of an image, which is fetched if it is not there or its user wants it anew.
    pub async fn get(&self, image: &proto::mesos::Image, backend: Backend) -> Result<Layers, String> {
        let docker = image.docker.clone().unwrap_or_default();
        let reference = reference::parse(&docker.name)
            .map_err(|error| format!("Failed to parse docker image '{}': {error}", docker.name))?;
        let name = reference::text(&reference);
        let secret = docker.config.as_ref().and_then(|secret| launch::secrets::value(secret).ok()).filter(|_| Guard::ImageSecrets.is_on());
        let own = secret.map_or_else(|| reference.clone(), |secret| reference::for_secret(&reference, secret));
        let stored = [&reference::text(&own), &name].into_iter().find_map(|name| self.images.lock().get(name).cloned());
        let of_any_secret = || self.images.lock().values().find(|image| reference::without_secret(&image.reference) == reference).cloned();
        let stored = if Guard::ImageSecrets.is_on() { stored } else { stored.or_else(of_any_secret) };
        let was_cached = stored.is_some();
        let (stored, work_dir) = (stored.filter(|_| image.cached()), self.work_dir.clone());
        let cached = program::access(&self.settings.store_dir, move |directory| {
            make_directories(directory, &work_dir)?;
            stored.filter(|stored| is_whole(directory, stored, backend)).map(|stored| layers(directory, &stored, backend)).transpose()
        });
        if let Some(cached) = cached.await?? {
            tracing::info!("Using cached image '{name}'");
            return Ok(cached);
        }
        let mut credentials = self.settings.credentials.clone();
        if let Some(secret) = &docker.config {
            credentials.extend(Credentials::from_secret(secret)?);
        }
        let pulled = self.pull(name, own, credentials, backend).await;
        let pulled = pulled.map_err(|error| if image.cached() { self.explain_pull(error, &reference, was_cached) } else { error })?;
        program::access(&self.settings.store_dir, move |directory| layers(directory, &pulled, backend)).await?
    }

    /// Adds to the error of a pull why a cached copy was not used.
    fn explain_pull(&self, error: String, asked: &ImageReference, damaged: bool) -> String {
        if damaged {
            format!("{error}; the copy in --docker_store_dir has lost files")
        } else if Guard::ImageSecrets.is_on() && self.images.lock().values().any(|image| reference::without_secret(&image.reference) == *asked) {
            Guard::ImageSecrets.refusal(format!("{error}; the cached copy was pulled with a secret that this task does not have"))
        } else {
            error
        }
    }

    async fn pull(
        &self,
        name: String,
        reference: ImageReference,
        credentials: Credentials,
        backend: Backend,
    ) -> Result<Image, String> {
        let pull = {
            let mut pulls = lock(&self.pulls);
            pulls.retain(|_, pull| pull.strong_count() > 0);
            let key = (reference::text(&reference), backend.layer_directory());
            match pulls.get(&key).and_then(Weak::upgrade).filter(|pull| pull.result.borrow().is_none()) {
                Some(pull) => pull,
                None => {
                    tracing::info!("Pulling image '{name}'");
                    let (sender, result) = watch::channel(None);
                    let (settings, images) = (Arc::clone(&self.settings), Arc::clone(&self.images));
                    let job = Job::shared();
                    let task = tokio::spawn(job.clone().run(async move {
                        let began = Instant::now();
                        let fetched = fetch(&settings, &images, name, reference, credentials, backend).await;
                        // Perhaps nobody does.
                        let _ = settings.pulls.send(began.elapsed());
                        sender.send_replace(Some(fetched));
                    }));
                    let pull = Arc::new(Pull { result, task: task.abort_handle(), job });
                    pulls.insert(key, Arc::downgrade(&pull));
                    pull
                }
            }
        };
        let mut result = pull.result.clone();
        let done = pull.job.join(async { result.wait_for(Option::is_some).await.map(|result| result.clone()) }).await;
        done.ok().flatten().unwrap_or_else(|| Err("internal failure: the pull ended".to_owned()))
    }

    /// Removes images but `kept` and what `used` has of them. No image is being fetched. Blocks.
    pub fn prune(&self, kept: &[proto::mesos::Image], used: &BTreeSet<PathBuf>) -> Result<(), String> {
        let mut names = BTreeSet::new();
        for docker in kept.iter().filter_map(|image| image.docker.as_ref()) {
            let reference = reference::parse(&docker.name)
                .map_err(|error| format!("Failed to parse docker image '{}': {error}", docker.name))?;
            names.insert(reference::text(&reference));
        }
        let directory = &self.settings.store_dir;
        make_directories(directory, &self.work_dir)?;
        let mut retained: BTreeSet<String> = BTreeSet::new();
        {
            let mut images = self.images.lock();
            images.retain(|_, image| names.contains(&reference::text(&reference::without_secret(&image.reference))));
            retained.extend(images.values().flat_map(|image| image.layer_ids.iter().chain(&image.config_digest)).cloned());
        }
        // A full disk is a reason to go on: an image that is listed without its layers is pulled again.
        self.images.persist(directory).unwrap_or_else(|error| tracing::warn!("{error}"));
        let failed = |error: std::io::Error| format!("Failed to remove layers: {}", stout::strerror(&error));
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        for entry in std::fs::read_dir(directory.join("layers")).map_err(failed)? {
            let (path, name) = entry.map(|entry| (entry.path(), entry.file_name().to_string_lossy().into_owned())).map_err(failed)?;
            // By name: an earlier agent may have reached the store by another path.
            if !retained.contains(&name) && !used.iter().flatten().any(|part| part == name.as_str()) {
                std::fs::rename(&path, directory.join("gc").join(format!("{name}.{now}"))).map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Deletes the layers that [`Store::prune`] has put aside. Blocks.
    pub fn remove_pruned(&self) {
        let path = self.settings.store_dir.join("gc");
        let Ok(pruned) = Held::trusted(&path) else { return };
        for name in pruned.list().into_iter().flatten().flatten().map(|entry| entry.file_name()) {
            if let Err(error) = pruned.remove_all(&name) {
                tracing::warn!("Failed to delete '{}': {}", path.join(name).display(), stout::strerror(&error));
            }
        }
    }
}

/// Whether the store has all files of an image. Blocks.
fn is_whole(directory: &Path, image: &Image, backend: Backend) -> bool {
    let layers = directory.join("layers");
    let config = image.config_digest.as_ref().filter(|digest| !layer::has_content(&layers.join(digest)));
    let hole = config.or_else(|| image.layer_ids.iter().find(|id| layer::check(&layers.join(id), backend) == Condition::Damaged));
    let Some(hole) = hole else { return true };
    tracing::warn!(
        "Files of '{}' are missing, so its image is pulled again. Keep --docker_store_dir where no cleaner removes files",
        layers.join(hole).display()
    );
    false
}

/// Paths and manifest of a stored image. Blocks.
fn layers(directory: &Path, image: &Image, backend: Backend) -> Result<Layers, String> {
    let directory = directory.join("layers");
    let paths: Vec<PathBuf> = image.layer_ids.iter().map(|id| directory.join(id).join(backend.layer_directory())).collect();
    let config = image.config_digest.as_ref().map(|digest| directory.join(digest));
    let last = image.layer_ids.last().ok_or("The image has no layers")?;
    let path = config.clone().unwrap_or_else(|| directory.join(last).join("json"));
    let text = std::fs::read(&path)
        .map_err(|error| format!("Failed to read manifest from '{}': {}", path.display(), stout::strerror(&error)))?;
    let manifest: ImageManifest = proto::json::from_str(&text)
        .map_err(|error| format!("Failed to parse docker v1 manifest from '{}': {error}", path.display()))?;
    Ok(Layers { paths, config, manifest })
}

/// A directory for what is being fetched, which goes with this.
struct Staging(PathBuf);

impl Drop for Staging {
    fn drop(&mut self) {
        // What is large goes on a thread of its own; what stays is removed when the agent starts.
        let path = std::mem::take(&mut self.0);
        let _ = std::thread::Builder::new().spawn(move || std::fs::remove_dir_all(path));
    }
}

async fn fetch(
    settings: &Arc<Settings>,
    images: &Arc<Index>,
    name: String,
    reference: ImageReference,
    credentials: Credentials,
    backend: Backend,
) -> Result<Image, String> {
    let staging = settings.store_dir.join("staging").join("XXXXXX");
    let staging = program::access(&staging, |pattern| nix::unistd::mkdtemp(pattern).map(Staging)).await?;
    let staging = staging.map_err(|errno| format!("Failed to create a staging directory: {}", errno.desc()))?;
    let granted = Arc::new(granted_layers(&images.lock(), &reference));
    let place = Place { settings: Arc::clone(settings), staging: staging.0.clone(), backend, granted };
    let asked = reference::without_secret(&reference);
    let image = if settings.registry.starts_with('/') || settings.registry.starts_with(hdfs::SCHEME) {
        archive::fetch(&place, &name, &asked).await?
    } else {
        registry::fetch(&place, &asked, &credentials).await?
    };
    let image = Image { reference, ..image };
    let kept = program::access(&settings.store_dir, move |_| {
        // It must not be emptied meanwhile, even if nobody waits any more.
        let _staging = staging;
        place.keep(&image).map(|()| image)
    });
    let (image, images) = (kept.await??, Arc::clone(images));
    images.lock().insert(reference::text(&image.reference), image.clone());
    program::access(&settings.store_dir, move |directory| images.persist(directory)).await??;
    Ok(image)
}

/// The layers of the images that are cached for everybody, or for the secret that `asked` is pulled with, and those
/// from the same repository: its registry has sent them before, and decides who gets a manifest that names them.
fn granted_layers(images: &BTreeMap<String, Image>, asked: &ImageReference) -> BTreeSet<String> {
    let own = reference::secret(asked);
    let repository = |of: &ImageReference| (of.registry.clone(), reference::without_secret(of).repository);
    // Such a version could make the manifest's URL that of another repository.
    let escapes = reference::version(asked).contains(['/', '%']);
    let granted = images.values().filter(|image| {
        reference::secret(&image.reference).is_none_or(|secret| Some(secret) == own) || (!escapes && repository(&image.reference) == repository(asked))
    });
    granted.flat_map(|image| image.layer_ids.clone()).collect()
}

/// Where an image is put together.
#[derive(Clone)]
struct Place {
    settings: Arc<Settings>,
    staging: PathBuf,
    backend: Backend,
    /// Layers that the store may supply. Any manifest can name the others, so its registry has to show that it has them.
    granted: Arc<BTreeSet<String>>,
}

impl Place {
    /// Whether the store has a layer already.
    async fn has(&self, id: &str) -> bool {
        let (path, backend) = (self.settings.store_dir.join("layers").join(id), self.backend);
        program::access(&path, move |path| layer::check(path, backend) == Condition::Whole).await.unwrap_or(false)
    }

    /// Unpacks the files of a layer. `id` must be [`is_plain`].
    async fn unpack(&self, archive: &Path, id: &str) -> Result<(), String> {
        let rootfs = self.staging.join(id).join(self.backend.layer_directory());
        let failed = |error: std::io::Error| format!("Failed to unpack layer '{id}': {}", stout::strerror(&error));
        std::fs::create_dir_all(&rootfs).map_err(failed)?;
        untar(archive, &rootfs).await?;
        let overlay = self.backend == Backend::Overlay;
        program::access(&rootfs, move |rootfs| whiteout::tidy(rootfs, overlay)).await?.map_err(failed)
    }

    /// Moves what was fetched into the store.
    fn keep(&self, image: &Image) -> Result<(), String> {
        let layers = self.settings.store_dir.join("layers");
        let pulled = image.layer_ids.iter().chain(&image.config_digest).map(|id| self.staging.join(id)).filter(|path| path.exists());
        sync::trees(&self.staging, pulled.collect()).map_err(|error| format!("Failed to sync the image: {}", stout::strerror(&error)))?;
        for id in image.layer_ids.iter().chain(&image.config_digest) {
            let (source, target) = (self.staging.join(id), layers.join(id));
            if !source.exists() {
                continue;
            }
            layer::fill_in(&self.staging, &layers, id).map_err(|error| {
                format!("Failed to move layer from '{}' to '{}': {}", source.display(), target.display(), stout::strerror(&error))
            })?;
            layer::note_whole(&target, self.backend);
        }
        Ok(())
    }
}

/// `tar` leaves the directory by no name and through no link in the archive.
async fn untar(archive: &Path, directory: &Path) -> Result<(), String> {
    let text = |path: &Path| path.to_string_lossy().into_owned();
    // Not `trusted.*`: those steer overlay file systems.
    let options = ["--numeric-owner", "--xattrs", "--xattrs-include=security.capability", "--xattrs-include=user.*"];
    let piped = program::access(archive, zstd::is_compressed).await?;
    let files = ["-C", &text(directory), "-x", "-f", &text(if piped { Path::new("-") } else { archive })].map(str::to_owned);
    let arguments: Vec<String> = options.map(str::to_owned).into_iter().chain(files).collect();
    let _turn = queues::enter(Queue::Unpack).await;
    if piped { zstd::pipe_to_tar(archive, &arguments).await } else { program::succeed("tar", &arguments).await }
}

/// Whether a layer's id or a digest, which strangers choose, is a file name and nothing else.
fn is_plain(id: &str) -> bool {
    let known = |letter: u8| letter.is_ascii_alphanumeric() || b":-_+".contains(&letter);
    !id.is_empty() && id.len() <= 200 && id.bytes().all(known)
}
