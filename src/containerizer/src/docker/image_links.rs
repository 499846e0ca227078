//! Resolves the symbolic links in paths of a Docker image, as Docker does for mount points.
//!
//! Only Docker can look into an image, through a container that never runs. Its client would copy
//! a whole directory for that, so this asks the daemon's socket.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use proto::json::{self, Value};

use super::image::RETRY_PAUSES;
use super::unstarted::{TIMEOUT, Unstarted};
use super::{Settings, availability};
use crate::concurrency::retries;
use crate::error::Error;

const STAT_HEADER: &str = "X-Docker-Container-Path-Stat";

/// The real path of each path.
pub type Links = BTreeMap<PathBuf, PathBuf>;

/// The real path of each of `paths` in the image with that ID. They need not exist. `volumes` are
/// the paths that the image declares.
pub async fn resolve(
    settings: &Arc<Settings>,
    image: &str,
    volumes: &[PathBuf],
    paths: &[PathBuf],
) -> Result<Links, Error> {
    let probes = async {
        for pause in RETRY_PAUSES {
            match probe(settings, image, volumes, paths).await {
                Ok(links) => return Ok(links),
                Err(_) => tokio::time::sleep(pause).await,
            }
        }
        probe(settings, image, volumes, paths).await
    };
    settings.links.resolve(image, paths, probes).await
}

async fn probe(
    settings: &Arc<Settings>,
    image: &str,
    volumes: &[PathBuf],
    paths: &[PathBuf],
) -> Result<Links, Error> {
    let container = Unstarted::new(settings);
    let resolved = async {
        container.create(image, volumes).await?;
        resolve_in(&settings.docker.socket, &container.name, paths).await
    };
    let resolved = resolved.await;

    // The removal can hang, so no launch waits for it. A failed request can have created it too.
    tokio::spawn(remove(Arc::new(container)));
    resolved
}

/// Retries, because Docker may be restarting.
async fn remove(container: Arc<Unstarted>) {
    if let Err(error) = container.remove().await {
        let what = format!("remove container {}", container.name);
        tracing::warn!("Failed to {what}: {error}");

        retries::in_background(what, move || {
            let container = Arc::clone(&container);
            async move { container.remove().await.map_err(String::from) }
        });
    }
}

async fn resolve_in(socket: &str, container: &str, paths: &[PathBuf]) -> Result<Links, Error> {
    let mut resolved = BTreeMap::new();
    for path in paths {
        let mut real = PathBuf::from("/");
        for name in path.iter().skip(1) {
            real.push(name);
            real = follow(socket, container, &real).await?.unwrap_or(real);
        }
        resolved.insert(path.clone(), real);
    }

    // A missing container, or a proxy without this route, looks like a missing path.
    match follow(socket, container, Path::new("/")).await? {
        Some(_) => Ok(resolved),
        None => Err(Error::program("Docker does not show the image's files")),
    }
}

/// Where the last name of `path` leads. `None` if it does not exist.
async fn follow(socket: &str, container: &str, path: &Path) -> Result<Option<PathBuf>, Error> {
    let query = libprocess::http::percent_encode(&path.to_string_lossy());
    let route = format!("/containers/{container}/archive?path={query}");
    let response = tokio::time::timeout(TIMEOUT, availability::ask(socket, "HEAD", &route));
    let response = response
        .await
        .map_err(|_| Error::timed_out("Docker does not respond"))?
        .map_err(|error| Error::program(error.to_string()))?;

    // Podman describes a dangling link too, although its status is 404.
    let status = response.lines().next().unwrap_or_default();
    match link_target(&response) {
        Some(target) if target.starts_with('/') => Ok(Some(target.into())),
        Some(_) => Ok(Some(path.to_owned())),
        None if status.split(' ').nth(1) == Some("404") => Ok(None),
        None => Err(Error::program(format!("Docker responds with '{status}'"))),
    }
}

/// Docker has resolved it completely. For other files, it is empty or their own path.
fn link_target(response: &str) -> Option<String> {
    let mut headers = response.lines().filter_map(|line| line.split_once(':'));
    let (_, value) = headers.find(|(name, _)| name.eq_ignore_ascii_case(STAT_HEADER))?;

    // Docker and Podman use different alphabets.
    let value = value.trim();
    let stat = STANDARD.decode(value).or_else(|_| URL_SAFE.decode(value));
    let Value::Object(stat) = json::parse_value(&stat.ok()?).ok()? else {
        return None;
    };
    match stat.get("linkTarget")? {
        Value::String(target) => Some(target.clone()),
        _ => None,
    }
}
