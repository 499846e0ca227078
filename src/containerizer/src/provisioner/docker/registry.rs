//! Images of registries: manifests of schema 1 and 2, and those of OCI.
//!
//! A registry that wants a token says where to get it. Every blob is checked against its digest.
//!
//! Upstream: `src/slave/containerizer/mesos/provisioner/docker/registry_puller.cpp`, `src/uri/fetchers/docker.cpp`.

use std::path::PathBuf;

use guards::Guard;
use proto::docker::spec::ImageReference;
use proto::docker::spec::v1::ImageManifest as LayerManifest;
use proto::docker::spec::v2::ImageManifest as FirstSchema;
use proto::json::Value;
use proto::mesos::internal::slave::docker::Image;
use tokio::task::JoinSet;

use super::client::Client;
use super::request::read_short;
use super::{Credentials, Place, digest, is_plain, layer, reference, signed};
use crate::queues::{self, Job, Queue};

const ACCEPT: &str = "application/vnd.docker.distribution.manifest.v2+json,application/vnd.oci.image.manifest.v1+json,\
                      application/vnd.docker.distribution.manifest.list.v2+json,application/vnd.oci.image.index.v1+json,\
                      application/vnd.docker.distribution.manifest.v1+json,application/vnd.docker.distribution.manifest.v1+prettyjws";

/// How often a blob with a wrong digest is downloaded again.
const CORRUPT_RETRIES: u32 = 2;

/// Refuses a `--docker_registry` that nothing can be fetched from.
pub fn check(registry: &str) -> Result<(), String> {
    let host = registry.strip_prefix("http://").or_else(|| registry.strip_prefix("https://"));
    if registry.starts_with('/') || host.is_some_and(|host| !host.is_empty() && !host.starts_with('/')) {
        return Ok(());
    }
    Err(format!("Failed to create Docker puller: '{registry}' is neither a directory nor the URL of a registry"))
}

/// One repository of a registry.
#[derive(Clone)]
struct Repository {
    place: Place,
    /// `https://registry-1.docker.io/v2/library/busybox`
    url: String,
    client: Client,
}

/// Where a registry is, `https://host:port`.
fn address(default: &str, registry: Option<&str>) -> String {
    let Some(registry) = registry else {
        // Only the host counts.
        return default.splitn(4, '/').take(3).collect::<Vec<_>>().join("/");
    };
    let (host, port) = registry.split_once(':').unwrap_or((registry, ""));
    let plain = port == "80" || (!port.is_empty() && port != "443" && matches!(host, "localhost" | "127.0.0.1"));
    format!("{}://{registry}", if plain { "http" } else { "https" })
}

/// The registry's address and the repository's name there. Docker Hub has short names for both.
fn locate(default: &str, reference: &ImageReference) -> (String, String) {
    let (mut address, name) = (address(default, reference.registry.as_deref()), &reference.repository);
    if matches!(address.trim_end_matches(":443"), "https://docker.io" | "https://index.docker.io") {
        address = "https://registry-1.docker.io".to_owned();
    }
    // Mirrors such as `docker.io.example.com` count, as in 1.11.0.
    let official = address.contains("docker.io") && !name.contains('/');
    (address, if official { format!("library/{name}") } else { name.clone() })
}

/// Fetches an image.
pub async fn fetch(place: &Place, reference: &ImageReference, credentials: &Credentials) -> Result<Image, String> {
    let (address, name) = locate(&place.settings.registry, reference);
    let _turn = queues::enter(Queue::Pull(&address)).await;
    let url = format!("{address}/v2/{name}");
    let client = Client::new(name, credentials.clone(), place.settings.stall_timeout);
    let mut repository = Repository { place: place.clone(), url, client };
    let mut version = reference::version(reference).to_owned();
    // A list names the manifests for each kind of machine, or further lists.
    for _ in 0..4 {
        let path = place.staging.join("manifest");
        let url = format!("{}/manifests/{version}", repository.url);
        let answer = repository.client.get(&url, ACCEPT, &path, "get the manifest").await?;
        let text = read_short(&path)?;
        let parse = || proto::json::parse_value(&text).map_err(|error| format!("Failed to parse the manifest JSON: {error}"));
        match answer.content_type.as_str() {
            kind if kind.contains("manifest.v1") && kind.contains("docker") || kind == "application/json" => {
                let text = if version.contains(':') { signed::verified(&text, &version)? } else { text };
                return repository.first_schema(reference, &text).await;
            }
            "application/vnd.docker.distribution.manifest.v2+json" | "application/vnd.oci.image.manifest.v1+json" => {
                if version.contains(':') {
                    digest::verify(&path, &version)?;
                }
                return repository.second_schema(reference, &parse()?).await;
            }
            "application/vnd.docker.distribution.manifest.list.v2+json" | "application/vnd.oci.image.index.v1+json" => {
                if version.contains(':') {
                    digest::verify(&path, &version)?;
                }
                version = for_this_machine(&parse()?).ok_or("The image is not for this kind of machine")?;
            }
            other => return Err(format!("Unsupported manifest MIME type: {other}")),
        }
    }
    Err("Lists of manifests are nested too deeply".to_owned())
}

pub(super) fn member<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    if let Value::Object(members) = value { members.get(name) } else { None }
}

/// The digest that a part of a manifest has: it becomes a file name.
fn digest_in(value: Option<&Value>) -> Option<String> {
    match member(value?, "digest") {
        Some(Value::String(digest)) if digest.contains(':') && is_plain(digest) => Some(digest.clone()),
        _ => None,
    }
}

fn for_this_machine(list: &Value) -> Option<String> {
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "powerpc64" => "ppc64le",
        other => other,
    };
    let is = |value: &Value, name: &str, text: &str| matches!(member(value, name), Some(Value::String(found)) if found == text);
    let fits = |platform: &Value| is(platform, "os", "linux") && is(platform, "architecture", architecture);
    let Some(Value::Array(manifests)) = member(list, "manifests") else { return None };
    let for_any = |one: &&Value| matches!(member(one, "platform"), None | Some(Value::Null)) && member(one, "artifactType").is_none();
    digest_in(manifests.iter().find(|one| member(one, "platform").is_some_and(fits)).or_else(|| manifests.iter().find(for_any)))
}

impl Repository {
    /// Fetches a blob, and gives its file.
    async fn blob(&mut self, digest: &str) -> Result<PathBuf, String> {
        let path = self.place.staging.join(format!("{digest}-archive"));
        let mut retries = 0;
        loop {
            self.client.get(&format!("{}/blobs/{digest}", self.url), "*/*", &path, &format!("download the blob '{digest}'")).await?;
            let (checked, expected) = (path.clone(), digest.to_owned());
            let verified = tokio::task::spawn_blocking(move || digest::verify(&checked, &expected)).await;
            match verified.map_err(|error| format!("internal failure: {error}"))? {
                Err(error) if retries < CORRUPT_RETRIES => tracing::warn!("{error}; retrying"),
                result => return result.map(|()| path),
            }
            retries += 1;
        }
    }

    /// Fetches and unpacks layers, each by its id and the digest of its archive.
    async fn layers(&self, layers: Vec<(String, String)>) -> Result<(), String> {
        let mut tasks = JoinSet::new();
        let done = |one: Option<Result<Result<(), String>, _>>| match one {
            Some(result) => result.unwrap_or_else(|error: tokio::task::JoinError| Err(format!("internal failure: {error}"))),
            None => Ok(()),
        };
        for (id, digest) in layers {
            let stored = self.place.has(&id).await;
            if stored && (self.place.granted.contains(&id) || !Guard::ImageSecrets.is_on()) {
                continue;
            }
            if tasks.len() >= queues::layer_downloads() {
                done(queues::wait(tasks.join_next()).await)?;
            }
            let mut this = self.clone();
            tasks.spawn(Job::current().run(async move {
                // Ids of the first schema may share an archive.
                this.place.staging = this.place.staging.join(format!("{id}-blob"));
                let made = std::fs::create_dir(&this.place.staging);
                made.map_err(|error| format!("Failed to create a staging directory: {}", stout::strerror(&error)))?;
                let archive = this.blob(&digest).await.map_err(|error| if stored { Guard::ImageSecrets.refusal(error) } else { error })?;
                this.place.staging.pop();
                if !stored {
                    this.place.unpack(&archive, &id).await?;
                }
                let _ = std::fs::remove_file(archive);
                Ok(())
            }));
        }
        while !tasks.is_empty() {
            done(tasks.join_next().await)?;
        }
        Ok(())
    }

    async fn second_schema(mut self, reference: &ImageReference, manifest: &Value) -> Result<Image, String> {
        let invalid = |what: &str| format!("Failed to parse the manifest: {what}");
        let config = digest_in(member(manifest, "config")).ok_or_else(|| invalid("'config' has no digest"))?;
        let Some(Value::Array(layers)) = member(manifest, "layers") else { return Err(invalid("it has no layers")) };
        let layer_ids: Option<Vec<String>> = layers.iter().map(|layer| digest_in(Some(layer))).collect();
        let layer_ids = layer::without_repeats(layer_ids.ok_or_else(|| invalid("a layer has no digest"))?);
        if layer_ids.is_empty() {
            return Err(invalid("'layers' field size must be at least one"));
        }
        let file = self.blob(&config).await?;
        // A layer's archive, passed off as a configuration, would take that layer's name in the store.
        proto::json::parse_value(&read_short(&file)?).map_err(|_| invalid("'config' is not valid JSON"))?;
        std::fs::rename(file, self.place.staging.join(&config))
            .map_err(|error| format!("Failed to store '{config}': {}", stout::strerror(&error)))?;
        self.layers(layer_ids.iter().map(|id| (id.clone(), id.clone())).collect()).await?;
        Ok(Image { reference: reference.clone(), layer_ids, config_digest: Some(config) })
    }

    async fn first_schema(self, reference: &ImageReference, text: &[u8]) -> Result<Image, String> {
        let invalid = |what: &str| format!("Failed to parse the V2 Schema 1 image manifest: {what}");
        let manifest: FirstSchema = proto::json::from_str(text).map_err(|error| invalid(&error.to_string()))?;
        if manifest.fs_layers.len() != manifest.history.len() || manifest.history.is_empty() {
            return Err(invalid("The size of 'fsLayers' should be equal to the size of 'history'"));
        }
        let mut layers: Vec<(String, String)> = Vec::new();
        let mut manifests: Vec<(LayerManifest, String)> = Vec::new();
        // The topmost layer is the first.
        for (layer, history) in manifest.fs_layers.iter().zip(&manifest.history) {
            let about: LayerManifest = proto::json::from_str(history.v1_compatibility.as_bytes())
                .map_err(|error| invalid(&format!("Parsing v1Compatibility JSON failed: {error}")))?;
            // Not the id that the manifest gives, which may be that of another image's layer.
            let id = digest::of(format!("{} {}", layer.blob_sum, history.v1_compatibility).as_bytes());
            if !is_plain(&layer.blob_sum) {
                return Err(invalid(&format!("Incorrect 'blobSum' format: {}", layer.blob_sum)));
            }
            if layers.iter().all(|(known, _)| *known != id) {
                layers.push((id.clone(), layer.blob_sum.clone()));
                manifests.push((about, id));
            }
        }
        layers.reverse();
        self.layers(layers.clone()).await?;
        for (about, id) in &manifests {
            let directory = self.place.staging.join(id);
            if directory.exists() {
                std::fs::write(directory.join("json"), proto::json::to_string(about))
                    .map_err(|error| format!("Failed to save the layer manifest for layer '{id}': {}", stout::strerror(&error)))?;
            }
        }
        let layer_ids = layers.into_iter().map(|(id, _)| id).collect();
        Ok(Image { reference: reference.clone(), layer_ids, config_digest: None })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn docker_hub_is_found_by_its_short_names() {
        let found = |name| locate("https://docker.io", &reference::parse(name).unwrap());
        for name in ["busybox", "docker.io/busybox", "docker.io/library/busybox", "index.docker.io/busybox:1"] {
            assert_eq!(found(name), ("https://registry-1.docker.io".to_owned(), "library/busybox".to_owned()));
        }
        assert_eq!(found("docker.io.test/busybox"), ("https://docker.io.test".to_owned(), "library/busybox".to_owned()));
    }

    // upstream: DockerSpecTest.GetRegistrySpec
    #[test]
    fn registries_are_asked_in_secret_but_on_this_machine() {
        let default = "https://registry-1.docker.io";
        assert_eq!(address("http://localhost:5000/", None), "http://localhost:5000");
        assert_eq!(address(default, Some("localhost:5000")), "http://localhost:5000");
        assert_eq!(address(default, Some("localhost")), "https://localhost");
        assert_eq!(address(default, Some("quay.io:80")), "http://quay.io:80");
        assert_eq!(address(default, Some("quay.io:5000")), "https://quay.io:5000");
    }

    #[test]
    fn a_manifest_for_this_machine_is_found_in_a_list() {
        let entry = |os: &str| format!(r#"{{"digest":"sha256:{os}","platform":{{"os":"{os}","architecture":"amd64"}}}}"#);
        let list = format!(r#"{{"manifests":[{},{}]}}"#, entry("windows"), entry("linux"));
        let found = for_this_machine(&proto::json::parse_value(list.as_bytes()).unwrap());
        assert_eq!(found.is_some(), std::env::consts::ARCH == "x86_64");
    }

    #[test]
    fn a_digest_that_leads_elsewhere_is_none() {
        let value = proto::json::parse_value(br#"{"digest":"sha256:../../../etc/x"}"#).unwrap();
        assert_eq!(digest_in(Some(&value)), None);
    }
}
