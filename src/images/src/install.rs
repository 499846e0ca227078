//! Turns a verified archive into a stored layer.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::host::Access;
use crate::layers::Layers;
use crate::shared::{Shared, WeakMap};
use crate::staging::Staging;
use crate::{Format, layer, sync, unpack, whiteout};

/// How long unpacking continues after a launch was killed or timed out, for the benefit of the next attempt.
const LINGER: Duration = Duration::from_secs(60);

/// Files beside a layer's root directory: names and contents.
pub type Metadata = Vec<(&'static str, Vec<u8>)>;

/// What a layer is made from.
pub struct Source {
    pub archive: PathBuf,
    /// Keeps `archive` from being deleted.
    pub owner: Arc<dyn Send + Sync>,
    pub metadata: Metadata,
}

/// The layers that are being unpacked.
pub struct Installer {
    layers: Arc<Layers>,
    store_dir: PathBuf,
    running: WeakMap<Shared<()>>,
}

/// Dropping it cancels the work only after [`LINGER`].
pub struct Installation(Arc<Shared<()>>);

impl Installation {
    pub async fn finish(self) -> Result<(), String> {
        self.0.result().await
    }
}

impl Drop for Installation {
    fn drop(&mut self) {
        if self.0.is_running()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let work = Arc::clone(&self.0);
            runtime.spawn(async move { tokio::time::timeout(LINGER, work.result()).await });
        }
    }
}

impl Installer {
    pub fn new(layers: Arc<Layers>, store_dir: &Path) -> Installer {
        Installer {
            layers,
            store_dir: store_dir.to_owned(),
            running: WeakMap::default(),
        }
    }

    /// Stores or repairs the layer, unless that is done or in progress. `id` must be a plain file name.
    pub fn start(self: &Arc<Self>, id: &str, source: Source) -> Installation {
        let start = || {
            let (installer, id) = (Arc::clone(self), id.to_owned());
            let pin = self.layers.pins.get_or_default(&id);
            Shared::start(&*self.layers.host, async move {
                let _pin = pin;
                if installer.layers.is_whole(&id).await? {
                    return Ok(());
                }
                install(&installer, &id, source).await
            })
        };
        Installation(self.running.find_or_insert(id, Shared::is_running, start))
    }
}

async fn install(installer: &Installer, id: &str, source: Source) -> Result<(), String> {
    let Source {
        archive,
        owner: _owner,
        metadata,
    } = source;
    let (layers, store_dir) = (&installer.layers, &installer.store_dir);
    let (host, format) = (&layers.host, layers.format);
    let failed =
        |error: io::Error| format!("Failed to unpack layer '{id}': {}", stout::strerror(&error));
    let staging = Staging::create(host, store_dir).await?;
    let directory = staging.path.join(id);
    let files = directory.join(format.directory());

    let create = move |directory: &Path| {
        std::fs::create_dir(directory)?;
        let root = directory.join(format.directory());
        std::fs::create_dir(&root)?;
        guards::Held::trusted(root)?.chmod(0o755)?;
        for (name, content) in metadata {
            std::fs::write(directory.join(name), content)?;
        }
        File::open(directory)
    };
    let opened = host
        .access(Access::Brief, &directory, create)
        .await?
        .map_err(failed)?;
    unpack::untar(&**host, &archive, &files).await?;
    host.access(Access::Bulk, &files, move |files| {
        whiteout::tidy(files, format == Format::Overlay)
    })
    .await?
    .map_err(failed)?;
    let flush = move |directory: &Path| sync::tree(directory, &opened);
    let (synced, totals) = tokio::join!(
        host.access(Access::Bulk, &directory, flush),
        host.access(Access::Bulk, &files, layer::measure)
    );
    synced?.map_err(|error| format!("Failed to sync the image: {}", stout::strerror(&error)))?;
    // A layer that cannot be measured is usable once, and fails its next check.
    layers.insert(staging, id, totals?.ok()).await
}
