//! Images of registries: manifests of schema 1 and 2, and those of OCI.
//!
//! A registry that wants a token says where to get it. Every blob is checked against its digest.
//!
//! Upstream: `src/slave/containerizer/mesos/provisioner/docker/registry_puller.cpp`, `src/uri/fetchers/docker.cpp`.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use guards::Guard;
use proto::docker::spec::ImageReference;
use proto::docker::spec::v1::ImageManifest as LayerManifest;
use proto::docker::spec::v2::ImageManifest as FirstSchema;
use proto::json::Value;
use proto::mesos::internal::slave::docker::Image;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::client::Client;
use crate::host::{Access, Queue};
use crate::install::{Metadata, Source};
use crate::manifest::{self, for_this_machine, is_plain};
use crate::pull::{Pull, Tasks};
use crate::{Credentials, digest, reference, request, signed};

const ACCEPT: &str = "application/vnd.docker.distribution.manifest.v2+json,application/vnd.oci.image.manifest.v1+json,\
                      application/vnd.docker.distribution.manifest.list.v2+json,application/vnd.oci.image.index.v1+json,\
                      application/vnd.docker.distribution.manifest.v1+json,application/vnd.docker.distribution.manifest.v1+prettyjws";

/// How often a blob with a wrong digest is downloaded again.
const CORRUPT_RETRIES: u32 = 2;

/// Refuses a `--docker_registry` that nothing can be fetched from.
pub fn check(registry: &str) -> Result<(), String> {
    let host = registry
        .strip_prefix("http://")
        .or_else(|| registry.strip_prefix("https://"));
    if registry.starts_with('/')
        || host.is_some_and(|host| !host.is_empty() && !host.starts_with('/'))
    {
        return Ok(());
    }
    Err(format!(
        "Failed to create Docker puller: '{registry}' is neither a directory nor the URL of a registry"
    ))
}

/// One repository of a registry.
#[derive(Clone)]
pub struct Repository {
    pub pull: Arc<Pull>,
    /// `https://host:port`
    pub registry: String,
    /// `https://registry-1.docker.io/v2/library/busybox`
    url: String,
    client: Client,
}

/// A layer that a manifest names.
struct Layer {
    id: String,
    /// Of its archive. In schema 1 it differs from the ID.
    digest: String,
    metadata: Metadata,
}

/// Where a registry is, `https://host:port`.
fn address(default: &str, registry: Option<&str>) -> String {
    let Some(registry) = registry else {
        // Only the host counts.
        return default.splitn(4, '/').take(3).collect::<Vec<_>>().join("/");
    };
    let (host, port) = registry.split_once(':').unwrap_or((registry, ""));
    let plain = port == "80"
        || (!port.is_empty() && port != "443" && matches!(host, "localhost" | "127.0.0.1"));
    format!("{}://{registry}", if plain { "http" } else { "https" })
}

/// The registry's address and the repository's name there. Docker Hub has short names for both.
fn locate(default: &str, reference: &ImageReference) -> (String, String) {
    let (mut address, name) = (
        address(default, reference.registry.as_deref()),
        &reference.repository,
    );
    if matches!(
        address.trim_end_matches(":443"),
        "https://docker.io" | "https://index.docker.io"
    ) {
        address = "https://registry-1.docker.io".to_owned();
    }
    // Mirrors such as `docker.io.example.com` count, as in 1.11.0.
    let official = address.contains("docker.io") && !name.contains('/');
    (
        address,
        if official {
            format!("library/{name}")
        } else {
            name.clone()
        },
    )
}

/// Stores the layers and the configuration of an image.
pub async fn fetch(pull: &Arc<Pull>, credentials: Credentials) -> Result<Image, String> {
    let (settings, reference) = (
        &pull.context.settings,
        reference::without_secret(&pull.reference),
    );
    let (registry, name) = locate(&settings.registry, &reference);
    let _slot = pull.host().enter(Queue::Pull(&registry)).await;
    let url = format!("{registry}/v2/{name}");
    let client = Client::new(
        Arc::clone(&pull.context.host),
        name,
        credentials,
        settings.stall_timeout,
    );
    let mut repository = Repository {
        pull: Arc::clone(pull),
        registry,
        url,
        client,
    };
    let mut version = reference::version(&reference).to_owned();
    for _ in 0..manifest::MAX_DEPTH {
        let path = pull.staging.path.join("manifest");
        let url = format!("{}/manifests/{version}", repository.url);
        let answer = repository
            .client
            .get(&url, ACCEPT, &path, "get the manifest")
            .await?;
        let text = request::read(pull.host(), &path).await?;
        let parse = || {
            proto::json::parse_value(&text)
                .map_err(|error| format!("Failed to parse the manifest JSON: {error}"))
        };
        match answer.content_type.as_str() {
            kind if kind.contains("manifest.v1") && kind.contains("docker")
                || kind == "application/json" =>
            {
                let text = if version.contains(':') {
                    signed::verified(&text, &version)?
                } else {
                    text
                };
                return repository.first_schema(&text).await;
            }
            "application/vnd.docker.distribution.manifest.v2+json"
            | "application/vnd.oci.image.manifest.v1+json" => {
                if version.contains(':') {
                    repository.verify(&path, &version).await?;
                }
                return repository.second_schema(&parse()?).await;
            }
            "application/vnd.docker.distribution.manifest.list.v2+json"
            | "application/vnd.oci.image.index.v1+json" => {
                if version.contains(':') {
                    repository.verify(&path, &version).await?;
                }
                version = for_this_machine(&parse()?)
                    .ok_or("The image is not for this kind of machine")?;
            }
            other => return Err(format!("Unsupported manifest MIME type: {other}")),
        }
    }
    Err("Lists of manifests are nested too deeply".to_owned())
}

impl Repository {
    /// Downloads a blob into `file`, and verifies it.
    pub async fn blob(
        &mut self,
        digest: &str,
        file: &Path,
        verifying: &AtomicBool,
    ) -> Result<(), String> {
        let mut retries = 0;
        loop {
            self.client
                .get(
                    &format!("{}/blobs/{digest}", self.url),
                    "*/*",
                    file,
                    &format!("download the blob '{digest}'"),
                )
                .await?;
            verifying.store(true, Ordering::Relaxed);
            match self.verify(file, digest).await {
                Err(error) if retries < CORRUPT_RETRIES => tracing::warn!("{error}; retrying"),
                result => return result,
            }
            verifying.store(false, Ordering::Relaxed);
            retries += 1;
        }
    }

    async fn verify(&self, file: &Path, digest: &str) -> Result<(), String> {
        let expected = digest.to_owned();
        self.pull
            .host()
            .access(Access::Bulk, file, move |file| {
                digest::verify(file, &expected)
            })
            .await?
    }

    /// Whether the store has the layer, and this pull may use it.
    async fn is_cached(&self, layer: &Layer) -> Result<bool, String> {
        let context = &self.pull.context;
        Ok(context.index.grants(&layer.id, &self.pull.reference)
            && context.layers.is_whole(&layer.id).await?)
    }

    /// Stores the layers that are missing.
    async fn layers(&self, layers: Vec<Layer>) -> Result<(), String> {
        let (host, mut tasks) = (self.pull.host(), Tasks::default());
        let slots = Arc::new(Semaphore::new(host.layer_downloads().min(layers.len())));
        layers.iter().for_each(|layer| self.pull.pin(&layer.id));
        for layer in layers {
            if self.is_cached(&layer).await? {
                continue;
            }
            let slot = tokio::select! {
                biased;
                Err(error) = tasks.finish() => return Err(error),
                slot = Arc::clone(&slots).acquire_owned() => slot.ok(),
                never = host.queued() => match never {},
            };
            tasks.spawn(host, self.clone().layer(layer, slot));
        }
        tasks.finish().await
    }

    /// `slot` is released after the download.
    async fn layer(self, layer: Layer, slot: Option<OwnedSemaphorePermit>) -> Result<(), String> {
        // Another pull may have stored it while this one waited for the slot.
        if self.is_cached(&layer).await? {
            return Ok(());
        }
        let context = &self.pull.context;
        let download = match context.downloads.get(&self, &layer.digest).await {
            Ok(download) => download,
            Err(_) if self.is_cached(&layer).await == Ok(true) => return Ok(()),
            Err(error) if context.layers.is_whole(&layer.id).await == Ok(true) => {
                return Err(Guard::ImageSecrets.refusal(error));
            }
            Err(error) => return Err(error),
        };
        drop(slot);
        context.index.add_layer(&self.pull.reference, &layer.id);
        let source = Source {
            archive: download.file.clone(),
            owner: download,
            metadata: layer.metadata,
        };
        let installation = context.installer.start(&layer.id, source);
        context.index.save().await?;
        installation.finish().await
    }

    async fn second_schema(mut self, manifest: &Value) -> Result<Image, String> {
        let (config, layer_ids) = manifest::digests(manifest)?;
        let file = self.pull.staging.path.join("config");
        self.blob(&config, &file, &AtomicBool::default()).await?;
        let content = request::read(self.pull.host(), &file).await?;
        // A layer's archive, passed off as a configuration, would take that layer's name in the store.
        proto::json::parse_value(&content)
            .map_err(|_| "Failed to parse the manifest: 'config' is not valid JSON")?;
        self.layers(
            layer_ids
                .iter()
                .map(|id| Layer {
                    id: id.clone(),
                    digest: id.clone(),
                    metadata: Vec::new(),
                })
                .collect(),
        )
        .await?;
        self.pull.store_config(&config, content).await?;
        Ok(Image {
            reference: self.pull.reference.clone(),
            layer_ids,
            config_digest: Some(config),
        })
    }

    async fn first_schema(self, text: &[u8]) -> Result<Image, String> {
        let invalid =
            |what: &str| format!("Failed to parse the V2 Schema 1 image manifest: {what}");
        let manifest: FirstSchema =
            proto::json::from_str(text).map_err(|error| invalid(&error.to_string()))?;
        if manifest.fs_layers.len() != manifest.history.len() || manifest.history.is_empty() {
            return Err(invalid(
                "The size of 'fsLayers' should be equal to the size of 'history'",
            ));
        }
        let mut layers: Vec<Layer> = Vec::new();
        // The topmost layer is the first.
        for (layer, history) in manifest.fs_layers.iter().zip(&manifest.history) {
            let about: LayerManifest = proto::json::from_str(history.v1_compatibility.as_bytes())
                .map_err(|error| {
                invalid(&format!("Parsing v1Compatibility JSON failed: {error}"))
            })?;
            // Not the id that the manifest gives, which may be that of another image's layer.
            let id =
                digest::of(format!("{} {}", layer.blob_sum, history.v1_compatibility).as_bytes());
            if !is_plain(&layer.blob_sum) {
                return Err(invalid(&format!(
                    "Incorrect 'blobSum' format: {}",
                    layer.blob_sum
                )));
            }
            if layers.iter().all(|known| known.id != id) {
                let metadata = vec![("json", proto::json::to_string(&about).into_bytes())];
                layers.push(Layer {
                    id,
                    digest: layer.blob_sum.clone(),
                    metadata,
                });
            }
        }
        layers.reverse();
        let layer_ids = layers.iter().map(|layer| layer.id.clone()).collect();
        self.layers(layers).await?;
        Ok(Image {
            reference: self.pull.reference.clone(),
            layer_ids,
            config_digest: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn docker_hub_is_found_by_its_short_names() {
        let found = |name| locate("https://docker.io", &reference::parse(name).unwrap());
        for name in [
            "busybox",
            "docker.io/busybox",
            "docker.io/library/busybox",
            "index.docker.io/busybox:1",
        ] {
            assert_eq!(
                found(name),
                (
                    "https://registry-1.docker.io".to_owned(),
                    "library/busybox".to_owned()
                )
            );
        }
        assert_eq!(
            found("docker.io.test/busybox"),
            (
                "https://docker.io.test".to_owned(),
                "library/busybox".to_owned()
            )
        );
    }

    // upstream: DockerSpecTest.GetRegistrySpec
    #[test]
    fn registries_are_asked_in_secret_but_on_this_machine() {
        let default = "https://registry-1.docker.io";
        assert_eq!(
            address("http://localhost:5000/", None),
            "http://localhost:5000"
        );
        assert_eq!(
            address(default, Some("localhost:5000")),
            "http://localhost:5000"
        );
        assert_eq!(address(default, Some("localhost")), "https://localhost");
        assert_eq!(address(default, Some("quay.io:80")), "http://quay.io:80");
        assert_eq!(
            address(default, Some("quay.io:5000")),
            "https://quay.io:5000"
        );
    }
}
