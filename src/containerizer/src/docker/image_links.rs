//! Resolves the symbolic links in paths of a Docker image, as Docker does for mount points.
//!
//! Only Docker can look into an image, through a container that never runs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use proto::json::{self, Value};

use super::Settings;
use super::unstarted::{self, Unstarted};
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
    let look = |container: Arc<Unstarted>| async move { resolve_in(&container, paths).await };
    let probe = unstarted::look_into(settings, image, volumes, look);
    settings.links.resolve(image, paths, probe).await
}

async fn resolve_in(container: &Unstarted, paths: &[PathBuf]) -> Result<Links, Error> {
    let mut resolved = BTreeMap::new();
    for path in paths {
        let mut real = PathBuf::from("/");
        for name in path.iter().skip(1) {
            real.push(name);
            real = follow(container, &real).await?.unwrap_or(real);
        }
        resolved.insert(path.clone(), real);
    }
    container.check_shown().await?;
    Ok(resolved)
}

/// Where the last name of `path` leads. `None` if it does not exist.
pub(super) async fn follow(container: &Unstarted, path: &Path) -> Result<Option<PathBuf>, Error> {
    let (response, _) = container.archive("HEAD", path).await?;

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
