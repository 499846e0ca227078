//! Looks up, pulls and prunes images.
//!
//! Upstream: `src/slave/containerizer/mesos/provisioner/docker/store.cpp`.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use guards::{Guard, Held};
use proto::docker::spec::ImageReference;
use proto::docker::spec::v1::ImageManifest;
use proto::mesos::internal::slave::docker::Image;

use crate::host::{Access, Host};
use crate::index::{self, Index};
use crate::install::Installer;
use crate::layer::Condition;
use crate::layers::{self, Layers, Pin};
use crate::pull::{Context, Pull};
use crate::shared::{Shared, WeakMap};
use crate::{Credentials, Format, Settings, archive, reference, registry};

/// Leaves the disk to the agent's recovery.
const FIRST_SWEEP: Duration = Duration::from_secs(60);
const SWEEP_INTERVAL: Duration = Duration::from_secs(3600);

/// A stored image, which is not pruned until this is dropped.
#[derive(Debug, Clone)]
pub struct Lease {
    /// The directories of its layers, the lowest first.
    pub paths: Vec<PathBuf>,
    /// The file with its configuration.
    pub config: Option<PathBuf>,
    /// Its parsed configuration.
    pub manifest: Arc<ImageManifest>,
    layer_ids: Vec<String>,
    pins: Vec<Pin>,
}

/// The images of one agent.
pub struct Store {
    context: Arc<Context>,
    /// By name and secret.
    pulls: WeakMap<Shared<Lease>>,
    /// Pins by image name.
    in_use: WeakMap<()>,
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Store")
            .field(&self.context.settings)
            .finish()
    }
}

impl Store {
    /// Opens or creates the store. With `always_check`, no launch relies on an earlier check of its layers. Blocks.
    pub fn open(
        host: Arc<dyn Host>,
        settings: Settings,
        format: Format,
        always_check: bool,
    ) -> Result<Store, String> {
        settings.check()?;
        let directory = &settings.store_dir;
        let _ = Held::trusted(directory).and_then(|store| store.remove_all("staging"));
        if let Err(error) = make_directories(&*host, directory) {
            tracing::warn!(
                "{error}; launches with images fail until '{}' can be made",
                directory.display()
            );
        }
        let max_age = if always_check {
            Duration::ZERO
        } else {
            layers::max_age(directory)
        };
        let layers = Arc::new(Layers::new(Arc::clone(&host), directory, format, max_age));
        let context = Context {
            index: Arc::new(Index::load(Arc::clone(&host), directory)),
            installer: Arc::new(Installer::new(Arc::clone(&layers), directory)),
            downloads: Default::default(),
            layers,
            host,
            settings,
        };
        Ok(Store {
            context: Arc::new(context),
            pulls: WeakMap::default(),
            in_use: WeakMap::default(),
        })
    }

    /// Pulls the image if it is missing or damaged, or if the task asks for that.
    pub async fn get(&self, image: &proto::mesos::Image) -> Result<Lease, String> {
        let (context, docker) = (&self.context, image.docker.clone().unwrap_or_default());
        let public = parse_name(&docker.name)?;
        let name = reference::text(&public);
        let secret = docker
            .config
            .as_ref()
            .and_then(|secret| launch::secrets::value(secret).ok());
        let with_secret = secret.map_or_else(
            || public.clone(),
            |secret| reference::for_secret(&public, secret),
        );
        let own = if Guard::ImageSecrets.is_on() {
            &with_secret
        } else {
            &public
        };

        let pin = self.in_use.get_or_default(&name);
        let host = Arc::clone(&context.host);
        context
            .host
            .access(
                Access::Brief,
                &context.settings.store_dir,
                move |directory| make_directories(&*host, directory),
            )
            .await??;
        let stored = context.index.find(own).filter(|_| image.cached());
        let mut lease = if let Some(stored) = &stored
            && let Some(lease) = self.cached(stored).await?
        {
            tracing::info!("Using cached image '{name}'");
            lease
        } else {
            let mut credentials = context.settings.credentials.clone();
            if let Some(secret) = &docker.config {
                credentials.extend(Credentials::from_secret(secret)?);
            }
            let start = || self.start_pull(name, own.clone(), credentials);
            let pull = self.pulls.find_or_insert(
                &reference::text(&with_secret),
                Shared::is_running,
                start,
            );
            pull.result().await.map_err(|error| {
                if image.cached() {
                    self.explain(error, &public, stored.is_some())
                } else {
                    error
                }
            })?
        };
        lease.pins.push(pin);
        Ok(lease)
    }

    /// `None` if the image is damaged.
    async fn cached(&self, image: &Image) -> Result<Option<Lease>, String> {
        let layers = &self.context.layers;
        let damaged = match lease(layers, image).await {
            Ok(lease) => match layers
                .find_damaged(&image.layer_ids, Instant::now())
                .await?
            {
                None => return Ok(Some(lease)),
                Some(id) => layers.directory.join(id),
            },
            Err(LeaseError::Missing(path)) => path,
            Err(LeaseError::Other(error)) => return Err(error),
        };
        tracing::warn!(
            "Files of '{}' are missing, so its image is pulled again. Keep --docker_store_dir where no cleaner removes files",
            damaged.display()
        );
        // The same cause may have damaged the other layers.
        image.layer_ids.iter().for_each(|id| layers.suspect(id));
        Ok(None)
    }

    fn start_pull(
        &self,
        name: String,
        reference: ImageReference,
        credentials: Credentials,
    ) -> Shared<Lease> {
        let context = Arc::clone(&self.context);
        Shared::start(&*self.context.host, async move {
            tracing::info!("Pulling image '{name}'");
            let began = Instant::now();
            let pulled = fetch(
                Pull::new(Arc::clone(&context), name, reference).await?,
                credentials,
            )
            .await;
            let _ = context.settings.pulls.send(began.elapsed());
            pulled
        })
    }

    /// Adds to the error of a pull why a cached copy was not used.
    fn explain(&self, error: String, public: &ImageReference, damaged: bool) -> String {
        if damaged {
            format!("{error}; the copy in --docker_store_dir has lost files")
        } else if Guard::ImageSecrets.is_on()
            && self.context.index.find_with_any_secret(public).is_some()
        {
            Guard::ImageSecrets.refusal(format!(
                "{error}; the cached copy was pulled with a secret that this task does not have"
            ))
        } else {
            error
        }
    }

    /// Starts a check of an image's layers. Later launches wait for it.
    pub fn recheck(&self, lease: &Lease) {
        let layers = &self.context.layers;
        lease.layer_ids.iter().for_each(|id| layers.suspect(id));
        layers.refresh(&lease.layer_ids, Instant::now());
    }

    /// Checks all layers periodically, one at a time, until the store is dropped.
    pub fn sweep(&self) -> impl Future<Output = ()> + Send + use<> {
        let context = Arc::downgrade(&self.context);
        async move {
            tokio::time::sleep(FIRST_SWEEP).await;
            while let Some(context) = context.upgrade() {
                for id in context.index.layers() {
                    if context.layers.check(&id, Instant::now(), FIRST_SWEEP).await
                        == Ok(Condition::Damaged)
                    {
                        tracing::info!(
                            "Layer '{id}' is incomplete; the next launch that needs it pulls it"
                        );
                    }
                }
                drop(context);
                tokio::time::sleep(SWEEP_INTERVAL).await;
            }
        }
    }

    /// Removes everything except the images in `kept`, the paths in `used`, and what is leased or being pulled. Blocks.
    pub fn prune(
        &self,
        kept: &[proto::mesos::Image],
        used: &BTreeSet<PathBuf>,
    ) -> Result<(), String> {
        let Context {
            host,
            settings,
            index,
            layers,
            ..
        } = &*self.context;
        let mut names = BTreeSet::new();
        for docker in kept.iter().filter_map(|image| image.docker.as_ref()) {
            names.insert(reference::text(&parse_name(&docker.name)?));
        }
        make_directories(&**host, &settings.store_dir)?;
        let retained = index.retain(
            |name| names.contains(name) || self.in_use.contains(name),
            |id| layers.pins.contains(id),
        );
        // Pruning must work on a full disk. An image that is listed without its layers is pulled again.
        index
            .write()
            .unwrap_or_else(|error| tracing::warn!("{error}"));

        let failed =
            |error: std::io::Error| format!("Failed to remove layers: {}", stout::strerror(&error));
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_nanos();
        let garbage = settings.store_dir.join("gc");
        for entry in std::fs::read_dir(&layers.directory).map_err(failed)? {
            let name = entry
                .map_err(failed)?
                .file_name()
                .to_string_lossy()
                .into_owned();
            // By name: an earlier agent may have reached the store by another path.
            if !retained.contains(&name) && !used.iter().flatten().any(|part| part == name.as_str())
            {
                layers
                    .evict(&name, &garbage.join(format!("{name}.{now}")))
                    .map_err(failed)?;
            }
        }
        empty(&garbage);
        Ok(())
    }
}

fn parse_name(name: &str) -> Result<ImageReference, String> {
    reference::parse(name)
        .map_err(|error| format!("Failed to parse docker image '{name}': {error}"))
}

/// Runs before each use, because a cleaner may have removed them. Blocks.
fn make_directories(host: &dyn Host, store_dir: &Path) -> Result<(), String> {
    let made = ["staging", "layers", "gc"]
        .into_iter()
        .map(|name| store_dir.join(name))
        .try_for_each(|path| {
            host.make_directory(&path)?;
            // Images contain setuid programs.
            Held::trusted(path)?.chmod(0o700)
        });
    made.map_err(|error| {
        format!(
            "Failed to create Docker store directory: {}",
            stout::strerror(&error)
        )
    })
}

/// Blocks.
fn empty(path: &Path) {
    let Ok(directory) = Held::trusted(path) else {
        return;
    };
    for name in directory
        .list()
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.file_name())
    {
        if let Err(error) = directory.remove_all(&name) {
            tracing::warn!(
                "Failed to delete '{}': {}",
                path.join(name).display(),
                stout::strerror(&error)
            );
        }
    }
}

async fn fetch(pull: Arc<Pull>, credentials: Credentials) -> Result<Lease, String> {
    let context = &pull.context;
    let image = if context.settings.uses_archives() {
        archive::fetch(&pull).await?
    } else {
        registry::fetch(&pull, credentials).await?
    };
    let lease = lease(&context.layers, &image)
        .await
        .map_err(|error| match error {
            LeaseError::Missing(path) => format!("'{}' is missing after the pull", path.display()),
            LeaseError::Other(error) => error,
        })?;
    context.index.add_image(image);
    context.index.save().await?;
    Ok(lease)
}

enum LeaseError {
    /// A pull would restore this.
    Missing(PathBuf),
    Other(String),
}

/// Pins an image and reads its configuration. Does not look inside the layers.
async fn lease(layers: &Layers, image: &Image) -> Result<Lease, LeaseError> {
    let pins = index::parts(image)
        .map(|name| layers.pins.get_or_default(name))
        .collect();
    let layer_ids = image.layer_ids.clone();
    let top = layer_ids
        .last()
        .ok_or_else(|| LeaseError::Other("The image has no layers".to_owned()))?;
    let paths: Vec<PathBuf> = layer_ids.iter().map(|id| layers.files(id)).collect();
    let config = image
        .config_digest
        .as_ref()
        .map(|digest| layers.directory.join(digest));
    let file = config
        .clone()
        .unwrap_or_else(|| layers.directory.join(top).join("json"));
    let read = move |_: &Path| {
        if let Some(missing) = paths.iter().find(|path| !path.exists()) {
            return Err(LeaseError::Missing(missing.clone()));
        }
        let manifest = Arc::new(read_config(file)?);
        Ok(Lease {
            paths,
            config,
            manifest,
            layer_ids,
            pins,
        })
    };
    layers
        .host
        .access(Access::Brief, &layers.directory, read)
        .await
        .map_err(LeaseError::Other)?
}

/// Blocks.
fn read_config(file: PathBuf) -> Result<ImageManifest, LeaseError> {
    match std::fs::read(&file) {
        Ok(text) if !text.is_empty() => proto::json::from_str(&text).map_err(|error| {
            LeaseError::Other(format!(
                "Failed to parse docker v1 manifest from '{}': {error}",
                file.display()
            ))
        }),
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(LeaseError::Other(format!(
                "Failed to read manifest from '{}': {}",
                file.display(),
                stout::strerror(&error)
            )))
        }
        _ => Err(LeaseError::Missing(file)),
    }
}
