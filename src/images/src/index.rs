//! The file `storedImages`: the cached images, and thereby who may use which layer.
//!
//! Layers of unfinished pulls are listed as one image for each repository and secret, under a name that no task can request.
//! Other releases load and prune such an entry like any other.
//!
//! Upstream: `src/slave/containerizer/mesos/provisioner/docker/metadata_manager.cpp`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use guards::Guard;
use proto::docker::spec::ImageReference;
use proto::mesos::internal::slave::docker::{Image, Images};

use crate::host::{Access, Host};
use crate::reference;
use crate::shared::lock;

/// In place of a digest. Names with a second `@` are invalid.
const UNFINISHED: &str = "@unfinished";

pub struct Index {
    host: Arc<dyn Host>,
    path: PathBuf,
    /// Runtime threads take this lock, so the file is written under the other one.
    by_name: Mutex<BTreeMap<String, Image>>,
    writing: Mutex<()>,
}

/// Whether a layer that was downloaded for `owner` may be used for `asked`. Any manifest can name any layer, so it must be
/// public, or from the same secret, or from the same repository, whose registry decides who gets a manifest.
pub fn may_share(owner: &ImageReference, asked: &ImageReference) -> bool {
    let repository = |of: &ImageReference| {
        (
            of.registry.clone(),
            reference::without_secret(of).repository,
        )
    };
    // Such a version could make the manifest's URL that of another repository.
    let escapes = reference::version(asked).contains(['/', '%']);
    reference::secret(owner).is_none_or(|secret| Some(secret) == reference::secret(asked))
        || (!escapes && repository(owner) == repository(asked))
}

/// The names of an image's parts in the directory `layers`.
pub fn parts(image: &Image) -> impl Iterator<Item = &String> {
    image.layer_ids.iter().chain(&image.config_digest)
}

fn unfinished(of: &ImageReference) -> ImageReference {
    ImageReference {
        tag: None,
        digest: Some(UNFINISHED.to_owned()),
        ..of.clone()
    }
}

impl Index {
    /// Blocks.
    pub fn load(host: Arc<dyn Host>, store_dir: &Path) -> Index {
        let path = store_dir.join("storedImages");
        let images = host.read_index(&path).images;
        tracing::info!("Successfully loaded {} Docker images", images.len());
        let by_name = images
            .into_iter()
            .map(|image| (reference::text(&image.reference), image))
            .collect();
        Index {
            host,
            path,
            by_name: Mutex::new(by_name),
            writing: Mutex::default(),
        }
    }

    /// The cached image that may be used for `asked`, which includes the task's secret.
    pub fn find(&self, asked: &ImageReference) -> Option<Image> {
        let public = reference::without_secret(asked);
        let found = [asked, &public]
            .into_iter()
            .find_map(|name| lock(&self.by_name).get(&reference::text(name)).cloned());
        if Guard::ImageSecrets.is_on() {
            found
        } else {
            found.or_else(|| self.find_with_any_secret(&public))
        }
    }

    pub fn find_with_any_secret(&self, public: &ImageReference) -> Option<Image> {
        lock(&self.by_name)
            .values()
            .find(|image| reference::without_secret(&image.reference) == *public)
            .cloned()
    }

    /// Whether a pull of `asked` may use a stored layer without downloading it.
    pub fn grants(&self, id: &String, asked: &ImageReference) -> bool {
        !Guard::ImageSecrets.is_on()
            || lock(&self.by_name)
                .values()
                .any(|image| image.layer_ids.contains(id) && may_share(&image.reference, asked))
    }

    pub fn layers(&self) -> BTreeSet<String> {
        lock(&self.by_name)
            .values()
            .flat_map(|image| image.layer_ids.clone())
            .collect()
    }

    /// Records that a pull of `owner` has received a layer.
    pub fn add_layer(&self, owner: &ImageReference, id: &String) {
        let (mut images, reference) = (lock(&self.by_name), unfinished(owner));
        let entry = images.entry(reference::text(&reference)).or_insert(Image {
            reference,
            ..Image::default()
        });
        if !entry.layer_ids.contains(id) {
            entry.layer_ids.push(id.clone());
        }
    }

    pub fn add_image(&self, image: Image) {
        let (mut images, name) = (
            lock(&self.by_name),
            reference::text(&unfinished(&image.reference)),
        );
        if let Some(entry) = images.get_mut(&name) {
            entry.layer_ids.retain(|id| !image.layer_ids.contains(id));
            if entry.layer_ids.is_empty() {
                images.remove(&name);
            }
        }
        images.insert(reference::text(&image.reference), image);
    }

    /// Keeps images by name, and layers of unfinished pulls by ID. Returns the [`parts`] of what remains.
    pub fn retain(
        &self,
        keeps_image: impl Fn(&str) -> bool,
        keeps_layer: impl Fn(&str) -> bool,
    ) -> BTreeSet<String> {
        let mut images = lock(&self.by_name);
        images.retain(|_, image| {
            if image.reference.digest.as_deref() != Some(UNFINISHED) {
                return keeps_image(&reference::text(&reference::without_secret(
                    &image.reference,
                )));
            }
            image.layer_ids.retain(|id| keeps_layer(id));
            !image.layer_ids.is_empty()
        });
        images.values().flat_map(parts).cloned().collect()
    }

    pub async fn save(self: &Arc<Self>) -> Result<(), String> {
        let index = Arc::clone(self);
        self.host
            .access(Access::Bulk, &self.path, move |_| index.write())
            .await?
    }

    /// Blocks.
    pub fn write(&self) -> Result<(), String> {
        let _writing = lock(&self.writing);
        let all = Images {
            images: lock(&self.by_name).values().cloned().collect(),
        };
        self.host.write_index(&self.path, &all).map_err(|error| {
            format!(
                "Failed to save state of Docker images: {}",
                stout::strerror(&error)
            )
        })
    }
}
