//! Notices a container that writes to an anonymous volume while its persistent volumes stay empty,
//! as a database with a misspelled setting does. The task has what it asked for, so this only warns.

use std::path::PathBuf;

use docker::Origin;
use proto::json::{self, Value};

use super::cli;
use crate::Config;
use crate::concurrency::blocking::{self, Dependency};
use crate::container::Container;
use crate::isolators::filesystem_posix::{persistence_id, volume_path};
use crate::placement::{self, asked_path, contents};

/// The ID of one of the empty volumes, and the warning.
pub async fn find(agent: &Config, container: &Container) -> Option<(String, String)> {
    let (facts, settings) = (container.docker.as_ref()?, agent.docker.as_ref()?);
    let mut volumes = container.volumes.mounted();
    volumes.retain(|one| !placement::is_read_only(one));
    let first = volumes.first()?;

    // Beside a volume that is used, a `VOLUME` is for scratch files.
    for volume in &volumes {
        if !is_empty(volume_path(&agent.work_dir, volume)?).await {
            return None;
        }
    }

    let inspected = cli::ask(settings, &settings.docker.inspect(&facts.name)).await;
    let inspected = inspected.ok()?.text;
    let (_, mounts) = docker::parse_mounts(&inspected)?;
    for mount in mounts.iter().filter(|one| one.origin == Origin::Anonymous) {
        let at = mount.at.to_string_lossy();
        // An agent in a container cannot see Docker's directory, and warns too.
        if !is_empty(source_of(&inspected, &at).unwrap_or_default()).await {
            let id = persistence_id(first);
            let warning = format!(
                "Persistent volume '{}' at '{}' is empty, and Docker deletes the files in the \
                 image's VOLUME '{}' with the container",
                id.escape_debug(),
                asked_path(first).escape_debug(),
                at.escape_debug()
            );
            return Some((id.to_owned(), warning));
        }
    }
    None
}

/// False if that is unknown.
async fn is_empty(directory: PathBuf) -> bool {
    let dependency = Dependency::file_system(&directory);
    let look = blocking::run_as("look", dependency, move || contents::has_files(&directory));
    matches!(look.await, Ok(Ok(false)))
}

/// The host's directory of the mount `at` that path.
fn source_of(inspected: &str, at: &str) -> Option<PathBuf> {
    let Value::Array(found) = json::parse_value(inspected.as_bytes()).ok()? else {
        return None;
    };
    let Value::Object(container) = found.first()? else {
        return None;
    };
    let Value::Array(mounts) = container.get("Mounts")? else {
        return None;
    };
    mounts.iter().find_map(|mount| {
        let Value::Object(mount) = mount else {
            return None;
        };
        match (mount.get("Destination")?, mount.get("Source")?) {
            (Value::String(path), Value::String(source)) if path == at => Some(source.into()),
            _ => None,
        }
    })
}
