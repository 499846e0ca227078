//! Images that `docker save` wrote: `<directory>/<name>.tar`.
//!
//! Up to docker 24 each layer has a directory with `json`, which names the layer below, and `layer.tar`. Later ones have
//! `manifest.json` alone, whose layers and configuration are kept as those of a registry are. Apache Mesos does not read
//! these.
//!
//! Upstream: `src/slave/containerizer/mesos/provisioner/docker/image_tar_puller.cpp`.

use std::path::PathBuf;

use guards::Held;
use proto::docker::spec::ImageReference;
use proto::json::Value;
use proto::mesos::internal::slave::docker::Image;

use super::request::read_short;
use super::{Place, digest, hdfs, is_plain, layer, program, untar};

/// The local file with the archive of an image.
async fn locate(place: &Place, name: &str) -> Result<PathBuf, String> {
    if place.settings.registry.starts_with(hdfs::SCHEME) {
        let copy = place.staging.join("archive.tar");
        return hdfs::download(&place.settings, name, &copy).await.map(|()| copy);
    }
    let archive = PathBuf::from(format!("{}/{name}.tar", place.settings.registry.trim_end_matches('/')));
    if !program::access(&archive, std::path::Path::exists).await? {
        return Err(format!("Failed to find archive for image '{name}' at '{}'", archive.display()));
    }
    Ok(archive)
}

/// Unpacks an image.
pub async fn fetch(place: &Place, name: &str, reference: &ImageReference) -> Result<Image, String> {
    let archive = locate(place, name).await?;
    let directory = place.staging.join("archive");
    let made = std::fs::create_dir(&directory).and_then(|()| directory.canonicalize());
    let directory = made.map_err(|error| format!("Failed to unpack '{name}': {}", stout::strerror(&error)))?;
    untar(&archive, &directory).await?;
    let contents = Contents(directory);
    let tag = reference.tag.as_deref().unwrap_or("latest");
    // The containerd image store writes no `repositories`.
    if contents.find("repositories").is_err() && contents.find("manifest.json").is_ok() {
        return by_manifest(place, &contents, reference, tag).await;
    }
    let repository = repository(&contents, reference)?;
    let top = match repository.get(tag) {
        Some(Value::String(id)) => id.clone(),
        _ => return Err(format!("Layer id '{tag}' is not found")),
    };
    if contents.find(&format!("{top}/json")).is_err() && contents.find("manifest.json").is_ok() {
        return by_manifest(place, &contents, reference, tag).await;
    }
    let mut image = Image { reference: reference.clone(), layer_ids: chain(&contents, top)?, config_digest: None };
    image.layer_ids.reverse();
    for id in &image.layer_ids {
        if place.has(id).await {
            continue;
        }
        place.unpack(&contents.find(&format!("{id}/layer.tar"))?, id).await?;
        for file in ["json", "VERSION"] {
            if let Ok(source) = contents.find(&format!("{id}/{file}")) {
                let copied = std::fs::copy(source, place.staging.join(id).join(file));
                copied.map_err(|error| format!("Failed to copy the manifest of layer '{id}': {}", stout::strerror(&error)))?;
            }
        }
    }
    Ok(image)
}

/// An unpacked archive.
struct Contents(PathBuf);

impl Contents {
    /// A file in it. What links lead to must be in it, too.
    fn find(&self, path: &str) -> Result<PathBuf, String> {
        let failed = |why: &str| format!("Failed to read '{path}': {why}");
        let real = Held::trusted(&self.0).and_then(|archive| archive.follow(path)?.location());
        let real = real.map_err(|error| failed(&stout::strerror(&error)))?;
        if real.is_file() { Ok(real) } else { Err(failed("it is not a file in the archive")) }
    }

    fn json(&self, path: &str) -> Result<Value, String> {
        let text = read_short(&self.find(path)?)?;
        proto::json::parse_value(&text).map_err(|error| format!("Failed to parse '{path}': {error}"))
    }
}

fn repository(
    contents: &Contents,
    reference: &ImageReference,
) -> Result<std::collections::BTreeMap<String, Value>, String> {
    let Value::Object(mut all) = contents.json("repositories")? else {
        return Err("Failed to parse 'repositories': it is not an object".to_owned());
    };
    let short = &reference.repository;
    let full = reference.registry.as_ref().map(|registry| format!("{registry}/{short}"));
    match all.remove(short).or_else(|| all.remove(&full?)) {
        Some(Value::Object(repository)) => Ok(repository),
        _ => Err(format!("Repository '{short}' does not exist in 'repositories'")),
    }
}

/// The layer and those below it.
fn chain(contents: &Contents, top: String) -> Result<Vec<String>, String> {
    let mut layers = Vec::new();
    let mut next = Some(top);
    while let Some(id) = next {
        if !is_plain(&id) || layers.contains(&id) {
            return Err(format!("Invalid layer id '{id}'"));
        }
        next = match contents.json(&format!("{id}/json"))? {
            Value::Object(mut manifest) => match manifest.remove("parent") {
                None | Some(Value::Null) => None,
                Some(Value::String(parent)) => Some(parent).filter(|parent| !parent.is_empty()),
                Some(_) => return Err(format!("Unexpected 'parent' type in manifest of layer '{id}'")),
            },
            _ => return Err(format!("Failed to parse manifest of layer '{id}'")),
        };
        layers.push(id);
    }
    Ok(layers)
}

/// As `blobs/sha256/<hex>` in `manifest.json`.
fn digest_of(value: Option<&Value>) -> Result<(String, String), String> {
    let Some(Value::String(path)) = value else { return Err("Failed to parse 'manifest.json'".to_owned()) };
    let parts: Vec<&str> = path.split('/').collect();
    match parts.as_slice() {
        ["blobs", algorithm, hex] if is_plain(hex) && is_plain(algorithm) => Ok((path.clone(), format!("{algorithm}:{hex}"))),
        _ => Err(format!("Unexpected path '{path}' in 'manifest.json'")),
    }
}

async fn by_manifest(place: &Place, contents: &Contents, reference: &ImageReference, tag: &str) -> Result<Image, String> {
    let invalid = || "Failed to parse 'manifest.json'".to_owned();
    let name = format!("{}:{tag}", reference.repository);
    let is_asked_for = |image: &&std::collections::BTreeMap<String, Value>| match image.get("RepoTags") {
        Some(Value::Array(tags)) => tags.iter().any(|tag| matches!(tag, Value::String(tag) if *tag == name || tag.ends_with(&format!("/{name}")))),
        _ => false,
    };
    let Value::Array(images) = contents.json("manifest.json")? else { return Err(invalid()) };
    let images = images.iter().filter_map(|image| if let Value::Object(image) = image { Some(image) } else { None });
    let image = images.into_iter().find(is_asked_for).ok_or_else(|| format!("'{name}' is not in 'manifest.json'"))?;
    let (path, config) = digest_of(image.get("Config"))?;
    let file = contents.find(&path)?;
    digest::verify(&file, &config)?;
    std::fs::copy(file, place.staging.join(&config)).map_err(|error| format!("Failed to copy '{path}': {}", stout::strerror(&error)))?;
    let Some(Value::Array(layers)) = image.get("Layers") else { return Err(invalid()) };
    let mut layer_ids = Vec::new();
    for layer in layers {
        let (path, id) = digest_of(Some(layer))?;
        if !layer_ids.contains(&id) && !place.has(&id).await {
            let file = contents.find(&path)?;
            let expected = id.clone();
            program::access(&file, move |file| digest::verify(file, &expected)).await??;
            place.unpack(&file, &id).await?;
        }
        layer_ids.push(id);
    }
    let layer_ids = layer::without_repeats(layer_ids);
    Ok(Image { reference: reference.clone(), layer_ids, config_digest: Some(config) })
}
