//! Finds an image in an unpacked archive. All functions block.
//!
//! | Index | Written by | Layers |
//! |---|---|---|
//! | `repositories` | Docker up to 24, Podman | `<id>/layer.tar`, and `<id>/json`, which names the layer below |
//! | `manifest.json` | Later releases of Docker, Jib, crane, Nix, Bazel | At any path |
//! | `index.json` | Podman's `oci-archive` | `blobs/<algorithm>/<hex>` |
//!
//! Apache Mesos reads only the first.

use std::path::{Path, PathBuf};

use guards::Held;
use proto::docker::spec::ImageReference;
use proto::json::Value;

use super::identity::SavedLayer;
use crate::remote::digest;
use crate::remote::manifest::{self, is_plain, items, member, text};
use crate::remote::request::read_short;

/// Annotations with a full name, or only a tag.
const NAME_ANNOTATIONS: [&str; 2] = [
    "io.containerd.image.name",
    "org.opencontainers.image.ref.name",
];

pub struct SavedImage {
    /// The lowest first.
    pub layers: Vec<SavedLayer>,
    /// Digest and content.
    pub config: Option<(String, Vec<u8>)>,
}

/// The directory into which an archive was unpacked.
pub struct Contents<'a>(pub &'a Path);

/// Chooses the candidate named `name`, without or with the registry of `asked`. Failing that, the name may have a prefix:
/// Podman adds `localhost/` or `docker.io/library/`.
fn choose<'a>(
    candidates: &[(&str, &'a Value)],
    asked: &ImageReference,
    name: &str,
) -> Option<&'a Value> {
    let exactly = |name: &str| candidates.iter().find(|(saved, _)| *saved == name);
    let prefixes = asked.registry.as_deref().into_iter().chain([
        "localhost",
        "docker.io/library",
        "docker.io",
    ]);
    let mut names = [name.to_owned()]
        .into_iter()
        .chain(prefixes.map(|prefix| format!("{prefix}/{name}")));
    let with_any_prefix = || {
        candidates
            .iter()
            .find(|(saved, _)| saved.ends_with(&format!("/{name}")))
    };
    names
        .find_map(|name| exactly(&name))
        .or_else(with_any_prefix)
        .map(|(_, value)| *value)
}

fn blob_path(digest: &str) -> String {
    format!("blobs/{}", digest.replacen(':', "/", 1))
}

/// A member of an entry in `manifest.json`. Docker ignores the case of these keys, and old releases
/// of Jib write `repoTags`.
fn field<'a>(image: &'a Value, name: &str) -> Option<&'a Value> {
    let Value::Object(members) = image else {
        return None;
    };
    let found = members
        .iter()
        .find(|(key, _)| key.eq_ignore_ascii_case(name));
    found.map(|(_, value)| value)
}

fn list<'a>(image: &'a Value, name: &str) -> &'a [Value] {
    match field(image, name) {
        Some(Value::Array(items)) => items,
        _ => &[],
    }
}

/// Buildpacks write absolute paths, which start at the archive's top.
fn path_in_manifest(path: Option<&Value>) -> Result<&str, String> {
    let path = path.and_then(text).map(|path| path.trim_start_matches('/'));
    path.ok_or_else(|| "Failed to parse 'manifest.json': 'Config' or a layer has no path".into())
}

impl Contents<'_> {
    /// A file of the archive. Links must stay inside it.
    pub fn find(&self, path: &str) -> Result<PathBuf, String> {
        let failed = |why: &str| format!("Failed to read '{path}': {why}");
        let real = Held::trusted(self.0).and_then(|archive| archive.follow(path)?.location());
        let real = real.map_err(|error| failed(&stout::strerror(&error)))?;
        if real.is_file() {
            Ok(real)
        } else {
            Err(failed("it is not a file in the archive"))
        }
    }

    fn has(&self, path: &str) -> bool {
        self.find(path).is_ok()
    }

    fn read(&self, path: &str) -> Result<Vec<u8>, String> {
        read_short(&self.find(path)?)
    }

    fn json(&self, path: &str) -> Result<Value, String> {
        proto::json::parse_value(&self.read(path)?)
            .map_err(|error| format!("Failed to parse '{path}': {error}"))
    }

    fn verified_json(&self, digest: &str) -> Result<Value, String> {
        let path = blob_path(digest);
        digest::verify(&self.find(&path)?, digest)?;
        self.json(&path)
    }

    pub fn image(&self, asked: &ImageReference) -> Result<SavedImage, String> {
        let tag = asked.tag.as_deref().unwrap_or("latest");
        match ["repositories", "manifest.json", "index.json"].map(|index| self.has(index)) {
            [false, false, true] => self.by_index(asked, tag),
            [_, false, _] => self.by_parents(self.top_layer(asked, tag)?),
            // An archive that Apache Mesos can read gives the same image here.
            [_, true, _] => match self.top_layer(asked, tag) {
                Ok(top) if self.has(&format!("{top}/json")) => self.by_parents(top),
                _ => self.by_manifest(asked, tag),
            },
        }
    }

    fn top_layer(&self, asked: &ImageReference, tag: &str) -> Result<String, String> {
        let Value::Object(all) = self.json("repositories")? else {
            return Err("Failed to parse 'repositories': it is not an object".to_owned());
        };
        let candidates: Vec<_> = all
            .iter()
            .map(|(name, tags)| (name.as_str(), tags))
            .collect();
        let name = &asked.repository;
        let tags = choose(&candidates, asked, name)
            .ok_or_else(|| format!("Repository '{name}' does not exist in 'repositories'"))?;
        member(tags, tag)
            .and_then(text)
            .map(str::to_owned)
            .ok_or_else(|| format!("Layer id '{tag}' is not found"))
    }

    fn by_parents(&self, top: String) -> Result<SavedImage, String> {
        let (mut layers, mut next) = (Vec::<SavedLayer>::new(), Some(top));
        while let Some(id) = next {
            let path = format!("{id}/layer.tar");
            if !is_plain(&id) || layers.iter().any(|layer| layer.path == path) {
                return Err(format!("Invalid layer id '{id}'"));
            }
            let Value::Object(mut manifest) = self.json(&format!("{id}/json"))? else {
                return Err(format!("Failed to parse manifest of layer '{id}'"));
            };
            next = match manifest.remove("parent") {
                None | Some(Value::Null) => None,
                Some(Value::String(parent)) => Some(parent).filter(|parent| !parent.is_empty()),
                Some(_) => {
                    return Err(format!(
                        "Unexpected 'parent' type in manifest of layer '{id}'"
                    ));
                }
            };
            let mut metadata = vec![("json", self.read(&format!("{id}/json"))?)];
            metadata.extend(
                self.read(&format!("{id}/VERSION"))
                    .map(|version| ("VERSION", version)),
            );
            layers.push(SavedLayer {
                path,
                diff_id: None,
                metadata,
            });
        }
        layers.reverse();
        Ok(SavedImage {
            layers,
            config: None,
        })
    }

    fn by_manifest(&self, asked: &ImageReference, tag: &str) -> Result<SavedImage, String> {
        let Value::Array(images) = self.json("manifest.json")? else {
            return Err("Failed to parse 'manifest.json'".to_owned());
        };
        let names = |image| {
            list(image, "RepoTags")
                .iter()
                .filter_map(text)
                .map(move |name| (name, image))
        };
        let candidates: Vec<_> = images.iter().flat_map(names).collect();
        let name = format!("{}:{tag}", asked.repository);
        let image = match &images[..] {
            [unnamed] if candidates.is_empty() => unnamed,
            _ => choose(&candidates, asked, &name)
                .ok_or_else(|| format!("'{name}' is not in 'manifest.json'"))?,
        };

        let config_path = path_in_manifest(field(image, "Config"))?;
        if let Some(digest) = super::identity::blob_digest(config_path) {
            digest::verify(&self.find(config_path)?, &digest)?;
        }
        let config = self.json(config_path)?;
        let diff_ids = member(&config, "rootfs").map_or(&[][..], |root| items(root, "diff_ids"));
        let paths = list(image, "Layers");
        if !diff_ids.is_empty() && diff_ids.len() != paths.len() {
            return Err(format!(
                "'manifest.json' and '{config_path}' list different numbers of layers: {} and {}",
                paths.len(),
                diff_ids.len()
            ));
        }

        let layer = |(number, path): (usize, &Value)| {
            Ok(SavedLayer {
                path: path_in_manifest(Some(path))?.to_owned(),
                diff_id: diff_ids.get(number).and_then(text).map(Into::into),
                metadata: Vec::new(),
            })
        };
        let layers: Result<_, String> = paths.iter().enumerate().map(layer).collect();
        let content = self.read(config_path)?;
        Ok(SavedImage {
            layers: layers?,
            config: Some((format!("sha256:{}", digest::of(&content)), content)),
        })
    }

    fn by_index(&self, asked: &ImageReference, tag: &str) -> Result<SavedImage, String> {
        let index = self.json("index.json")?;
        let names = |entry| {
            NAME_ANNOTATIONS.iter().filter_map(move |key| {
                Some((text(member(member(entry, "annotations")?, key)?)?, entry))
            })
        };
        let candidates: Vec<_> = items(&index, "manifests").iter().flat_map(names).collect();
        let name = format!("{}:{tag}", asked.repository);
        let next = if candidates.is_empty() {
            manifest::for_this_machine(&index)
        } else {
            let untagged =
                || choose(&candidates, asked, &asked.repository).filter(|_| tag == "latest");
            let only_tag = || {
                candidates
                    .iter()
                    .find(|(saved, _)| *saved == tag)
                    .map(|(_, entry)| *entry)
            };
            manifest::digest_in(
                choose(&candidates, asked, &name)
                    .or_else(untagged)
                    .or_else(only_tag),
            )
        };
        let mut next = next.ok_or_else(|| format!("'{name}' is not in 'index.json'"))?;
        for _ in 0..manifest::MAX_DEPTH {
            let found = self.verified_json(&next)?;
            if member(&found, "manifests").is_none() {
                let (config, layers) = manifest::digests(&found)?;
                return self.by_digests(config, &layers);
            }
            next = manifest::for_this_machine(&found)
                .ok_or("The image is not for this kind of machine")?;
        }
        Err("Lists of manifests are nested too deeply".to_owned())
    }

    fn by_digests(&self, config: String, layers: &[String]) -> Result<SavedImage, String> {
        self.verified_json(&config)?;
        let content = self.read(&blob_path(&config))?;
        let layers = layers.iter().map(|digest| SavedLayer {
            path: blob_path(digest),
            ..SavedLayer::default()
        });
        Ok(SavedImage {
            layers: layers.collect(),
            config: Some((config, content)),
        })
    }
}
