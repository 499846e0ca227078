//! Looks up, pulls and prunes images.
//!
//! The modules below decide whether a stored layer can be used, and when it may be removed. Start
//! with `index` for the images and `layers` for the set of all layers. `layer` checks and repairs a
//! single one, and `flush` makes a new one durable.
//!
//! Upstream: `src/slave/containerizer/mesos/provisioner/docker/store.cpp`.

mod authorship;
pub(crate) mod flush;
pub(crate) mod index;
pub(crate) mod layer;
pub(crate) mod layers;
pub(crate) mod lease;
pub(crate) mod leftovers;
pub(crate) mod neighbors;
pub(crate) mod staging;
mod sync;

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use guards::{Guard, Held};
use proto::docker::spec::ImageReference;
use proto::mesos::internal::slave::docker::Image;

use crate::host::{Access, BoxFuture, Host};
use crate::pull::jobs::{Jobs, Order};
use crate::pull::partial;
use crate::pull::{self, Context};
use crate::remote::{limits, location};
use crate::shared::WeakMap;
use crate::unpack::install::Installer;
use crate::{Credentials, Needs, Observer, Settings, policy, reference};
use index::Index;
use layer::Condition;
use layers::Layers;
use lease::Lease;
use neighbors::{Alone, Neighbors};

/// Leaves the disk to the agent's recovery.
const FIRST_SWEEP: Duration = Duration::from_secs(60);
const SWEEP_INTERVAL: Duration = Duration::from_secs(3600);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(60);
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// The images of one agent.
pub struct Store {
    context: Arc<Context>,
    pulls: Jobs,
    always_check: bool,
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
    /// Opens or creates the store. Blocks.
    pub fn open(host: Arc<dyn Host>, settings: Settings, needs: Needs) -> Result<Store, String> {
        settings.check()?;
        let shown = stout::secrets::address(&settings.registry);
        if let Some(prefix) = location::prefix(&shown).filter(|_| !settings.is_mirror) {
            tracing::warn!(
                "The path '{prefix}' in --docker_registry is used only for images that the \
                 registry does not serve without it, so another user's image can run. For a \
                 mirror of Docker Hub, use --docker_registry_mirror"
            );
        }
        let boot_id = std::fs::read_to_string(BOOT_ID)
            .map_err(|error| format!("Failed to read '{BOOT_ID}': {}", stout::strerror(&error)))?;
        let directory = &settings.store_dir;
        let neighbors = Neighbors::new(directory);
        // A neighbor may be unpacking there.
        if let Ok(Some(_alone)) = prepare_to_delete(&*host, &neighbors, directory) {
            let _ = Held::trusted(directory).and_then(|store| store.remove_all("staging"));
        }
        if let Err(error) = prepare(&*host, &neighbors, directory) {
            tracing::warn!(
                "{error}; launches with images fail until '{}' can be made",
                directory.display()
            );
        }
        let max_age = if needs.always_check {
            Duration::ZERO
        } else {
            layers::max_age(directory)
        };
        let layers = Arc::new(Layers::new(
            Arc::clone(&host),
            directory,
            boot_id.trim(),
            needs.format,
            max_age,
        ));
        let context = Context {
            index: Arc::new(Index::load(Arc::clone(&layers), directory)),
            installer: Arc::new(Installer::new(Arc::clone(&layers), directory)),
            downloads: Default::default(),
            manifests: Default::default(),
            contended_registries: WeakMap::default(),
            max_layers: needs.max_layers.min(limits::LAYERS),
            layers,
            neighbors,
            host,
            settings,
        };
        Ok(Store {
            context: Arc::new(context),
            pulls: Jobs::default(),
            always_check: needs.always_check,
            in_use: WeakMap::default(),
        })
    }

    /// Pulls the image if it is missing or damaged, or if the task asks for that.
    pub async fn get(
        &self,
        image: &proto::mesos::Image,
        observer: &Observer,
    ) -> Result<Lease, String> {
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
        let owned = Arc::clone(context);
        context
            .host
            .access(
                Access::Brief,
                &context.settings.store_dir,
                move |directory| prepare(&*owned.host, &owned.neighbors, directory),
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
            let order = Order {
                name,
                reference: own.clone(),
                credentials,
            };
            let key = reference::text(&with_secret);
            let pulled = self
                .pulls
                .wait(context, &key, &order, !image.cached(), observer)
                .await;
            pulled.map_err(|error| {
                if image.cached() {
                    self.explain(error.message, &public, stored.is_some())
                } else {
                    error.message
                }
            })?
        };
        lease.pins.push(pin);
        Ok(lease)
    }

    /// `None` if the image is damaged.
    async fn cached(&self, image: &Image) -> Result<Option<Lease>, String> {
        let layers = &self.context.layers;
        let damaged = match lease::take(layers, image).await {
            Ok(lease) => match layers
                .find_damaged(&image.layer_ids, Instant::now())
                .await?
            {
                None => return Ok(Some(lease)),
                Some(id) => layers.directory.join(id),
            },
            Err(lease::Error::Missing(path)) => path,
            Err(lease::Error::Other(error)) => return Err(error),
        };
        tracing::warn!(
            "Files of '{}' are missing, so its image is pulled again. Unless the machine rebooted just after the pull, keep --docker_store_dir where no cleaner removes files",
            damaged.display()
        );
        // The same cause may have damaged the other layers.
        image.layer_ids.iter().for_each(|id| layers.suspect(id));
        Ok(None)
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

    /// Flushes what an earlier agent left, expires leftovers and checks layers, until the store is dropped.
    pub fn maintain(&self) -> BoxFuture<'static, ()> {
        let context = Arc::downgrade(&self.context);
        let layers = Arc::clone(&self.context.layers);
        let (always_check, is_shared) = (self.always_check, self.context.neighbors.were_seen());
        Box::pin(async move {
            if let Err(error) = flush::recover(&layers, is_shared).await {
                tracing::warn!("Failed to recover unflushed layers: {error}");
            }
            if always_check {
                expire_leftovers(&context).await;
            } else {
                tokio::join!(expire_leftovers(&context), check_layers(&context));
            }
        })
    }

    /// Removes everything except the images in `kept`, and what containers and pulls use.
    /// Removes nothing from a store that another agent uses. Blocks.
    pub fn prune(&self, kept: &[proto::mesos::Image]) -> Result<(), String> {
        let Context {
            host,
            settings,
            index,
            layers,
            neighbors,
            ..
        } = &*self.context;
        let used = host.used_layers()?;
        let mut names = BTreeSet::new();
        for docker in kept.iter().filter_map(|image| image.docker.as_ref()) {
            names.insert(reference::text(&parse_name(&docker.name)?));
        }

        // The containers of another agent are unknown here, and may use any layer.
        let alone = prepare_to_delete(&**host, neighbors, &settings.store_dir)?;
        let Some(alone) = alone.filter(|_| !index.has_had_foreign_images()) else {
            tracing::warn!(
                "Skipping the pruning of images: {}",
                neighbors::shared_store_warning(&settings.store_dir)
            );
            return Ok(());
        };

        let retained = index.retain(
            |name| names.contains(name) || self.in_use.contains(name),
            |id| layers.pins.contains(id),
        );
        // Pruning must work on a full disk. An image that is listed without its layers is pulled again.
        index.write();

        partial::remove_idle(&settings.store_dir, Duration::ZERO, &layers.pins);
        // In the order in which layers move, so that none is missed.
        for name in [&layers.unflushed, &layers.directory]
            .into_iter()
            .flat_map(|directory| leftovers::names_in(directory))
        {
            let id = flush::layer_id(&name);
            if !retained.contains(&name)
                && !leftovers::is_used(id, &used)
                && !layers.pins.contains(id)
            {
                layers.evict(&name).map_err(|error| {
                    format!("Failed to remove layers: {}", stout::strerror(&error))
                })?;
            }
        }

        // This takes long, and an agent that starts meanwhile need not wait for it.
        drop(alone);
        leftovers::empty_except(&layers.garbage, None);
        Ok(())
    }
}

fn parse_name(name: &str) -> Result<ImageReference, String> {
    reference::parse(name.trim())
        .map_err(|error| format!("Failed to parse docker image '{name}': {error}"))
}

/// Creates and locks the directories. Runs before each use, because a cleaner may have removed
/// them. Blocks.
fn prepare(host: &dyn Host, neighbors: &Neighbors, store_dir: &Path) -> Result<(), String> {
    let paths = ["staging", "layers", "gc"].map(|name| store_dir.join(name));
    pull::make_private(host, &paths).map_err(|error| error.message)?;

    neighbors.announce().map_err(lock_error)
}

/// `None` if the store is shared. Blocks.
fn prepare_to_delete(
    host: &dyn Host,
    neighbors: &Neighbors,
    store_dir: &Path,
) -> Result<Option<Alone>, String> {
    let paths = ["layers", "gc"].map(|name| store_dir.join(name));
    pull::make_private(host, &paths).map_err(|error| error.message)?;

    neighbors.alone().map_err(lock_error)
}

fn lock_error(error: std::io::Error) -> String {
    let cause = stout::strerror(&error);
    format!("Failed to lock the Docker store directory: {cause}")
}

/// Notices a neighbor while it runs, so that its tasks are safe while it restarts.
async fn look_for_neighbors(context: &Arc<Context>) {
    let owned = Arc::clone(context);
    let look = move |_: &Path| {
        // Without its directories, the store has no layers to protect.
        let _ = owned.neighbors.announce();
        let _ = owned.neighbors.alone();
    };

    let store_dir = &context.settings.store_dir;
    let _ = context.host.access(Access::Delete, store_dir, look).await;
}

/// Checks all layers periodically, one at a time.
async fn check_layers(context: &Weak<Context>) {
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

async fn expire_leftovers(context: &Weak<Context>) {
    // After a restart, frameworks get one interval to resume their pulls, even if space is short.
    let mut space = None;
    while let Some(current) = context.upgrade() {
        leftovers::remove_older(&current, policy::leftover_lifetime(space, 0)).await;
        tokio::time::sleep(EXPIRY_INTERVAL).await;
        space = current.space().await;
        look_for_neighbors(&current).await;
    }
}
