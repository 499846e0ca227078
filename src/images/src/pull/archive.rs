//! Pulls from a directory of archives that `docker load` accepts: `<directory>/<name>.tar`.
//!
//! Upstream: `src/slave/containerizer/mesos/provisioner/docker/image_tar_puller.cpp`.

mod contents;
mod identity;

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use proto::mesos::internal::slave::docker::Image;

use crate::error::Error;
use crate::host::Access;
use crate::pull::hdfs;
use crate::pull::progress::Transfer;
use crate::pull::{Pull, Tasks};
use crate::remote::limits;
use crate::store::layer;
use crate::unpack::install::Source;
use crate::{reference, unpack};
use contents::Contents;
use identity::SavedLayer;

/// Reports the progress of a program that writes to the staging directory, so that no launch adopts one that hangs.
async fn report_growth(pull: &Pull) -> Infallible {
    let _open = pull.progress.open_requests.raise();
    pull.progress.note_traffic();
    let transfer = Arc::<Transfer>::default();
    let size = |directory: &Path| -> u64 {
        let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
        entries
            .flat_map(|entry| entry.metadata())
            .map(|file| file.len())
            .sum()
    };
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let bytes = pull
            .host()
            .access(Access::Brief, &pull.staging.path, size)
            .await
            .unwrap_or(0);
        if transfer.bytes.swap(bytes, Ordering::Relaxed) != bytes {
            pull.progress.follow(&pull.name, &transfer);
            pull.progress.note_traffic();
        }
    }
}

/// The local file with the archive of an image.
async fn locate(pull: &Pull) -> Result<PathBuf, String> {
    let (settings, name) = (&pull.context.settings, &pull.name);
    if settings.registry.starts_with(hdfs::SCHEME) {
        let copy = pull.staging.path.join("archive.tar");
        return tokio::select! {
            copied = hdfs::download(pull.host(), settings, name, &copy) => copied.map(|()| copy),
            never = report_growth(pull) => match never {},
        };
    }
    let archive = PathBuf::from(format!(
        "{}/{name}.tar",
        settings.registry.trim_end_matches('/')
    ));
    if !pull
        .host()
        .access(Access::Brief, &archive, Path::exists)
        .await?
    {
        return Err(format!(
            "Failed to find archive for image '{name}' at '{}'",
            archive.display()
        ));
    }
    Ok(archive)
}

/// Stores the layers and the configuration of an image.
pub async fn fetch(pull: &Arc<Pull>) -> Result<Image, Error> {
    let (host, archive) = (pull.host(), locate(pull).await?);
    let create =
        |directory: &Path| std::fs::create_dir(directory).and_then(|()| directory.canonicalize());
    let directory = host
        .access(Access::Brief, &pull.staging.path.join("archive"), create)
        .await?;
    let directory = directory.map_err(|error| {
        format!(
            "Failed to unpack '{}': {}",
            pull.name,
            stout::strerror(&error)
        )
    })?;
    unpack::image(host, &archive, &directory).await?;
    let asked = reference::without_secret(&pull.reference);
    let saved = host
        .access(Access::Bulk, &directory, move |directory| {
            Contents(directory).image(&asked)
        })
        .await??;

    // Of a file that is listed twice, only the upper use has an effect.
    let (mut layers, mut seen) = (saved.layers, BTreeSet::new());
    layers.reverse();
    layers.retain(|layer| seen.insert(layer.path.clone()));
    layers.reverse();
    limits::check_layers(layers.len(), pull.context.max_layers)?;
    pull.progress.expect_layers(layers.len(), None);

    let (mut tasks, mut ids) = (Tasks::default(), Vec::new());
    for layer in layers {
        let id = Arc::new(OnceLock::new());
        ids.push(Arc::clone(&id));
        tasks.spawn(host, store(Arc::clone(pull), directory.clone(), layer, id));
    }
    tasks.finish().await?;

    let ids = ids.iter().filter_map(|id| id.get().cloned());
    let layer_ids = layer::without_repeats(ids.collect());
    let mut image = Image {
        reference: pull.reference.clone(),
        layer_ids,
        config_digest: None,
    };
    if let Some((digest, content)) = saved.config {
        pull.store_config(&digest, content).await?;
        image.config_digest = Some(digest);
    }
    Ok(image)
}

/// Sets `id`, and unpacks the layer unless the store has it.
async fn store(
    pull: Arc<Pull>,
    directory: PathBuf,
    layer: SavedLayer,
    id: Arc<OnceLock<String>>,
) -> Result<(), Error> {
    let metadata = layer.metadata.clone();
    let identify = move |directory: &Path| {
        let file = Contents(directory).find(&layer.path)?;
        layer.id(&file).map(|found| (file, found))
    };
    let (archive, found) = pull
        .host()
        .access(Access::Bulk, &directory, identify)
        .await??;

    let id = id.get_or_init(|| found);
    pull.pin(id);
    if pull.context.layers.is_whole(id).await? {
        pull.progress.note_unpacked();
        return Ok(());
    }
    let source = Source {
        archive,
        owner: pull.clone(),
        metadata,
    };
    pull.install(id, source).await
}
