//! The values of the agent's flags that Apache Mesos 1.11.0 does not support. Each function is named in its flag's declaration.

use std::path::Path;

use containerizer::extensions::cgroups_v2;
use daemon::extensions::{files, text_files};
use stout::flags::{Extension, JsonObject};

use super::cgroups::CONTAINER_EXEC;

pub(super) fn launcher(name: &str) -> Option<String> {
    cgroups_v2().filter(|_| name == "linux")
}

pub(super) fn containerizers(names: &str) -> Option<String> {
    cgroups_v2().filter(|_| names.split(',').any(|name| name == "docker"))
}

pub(super) fn agent_subsystems(words: &str) -> Option<String> {
    if words.contains(CONTAINER_EXEC) {
        return Some(format!(
            "exits at the word '{CONTAINER_EXEC}'; remove it for a rollback"
        ));
    }
    cgroups_v2().filter(|_| !words.is_empty())
}

pub(super) fn reconfiguration_policy(name: &str) -> Option<&'static str> {
    (name == "safe")
        .then_some("exits at the value 'safe'; use 'equal' or 'additive' for a rollback")
}

pub(super) fn launcher_dir(path: &str) -> Option<&'static str> {
    Path::new(path)
        .is_relative()
        .then_some("needs an absolute path")
}

pub(super) fn network_cni_config_dir(directory: &str) -> Vec<Extension> {
    let mut found = text_files(directory);
    if files(directory).any(|path| path.ends_with(".conflist")) {
        found.push(Extension::warning(
            "does not know the networks of *.conflist",
        ));
    }
    found
}

pub(super) fn docker_config(config: &JsonObject) -> Option<Extension> {
    let key = ["credsStore", "credHelpers"]
        .into_iter()
        .find(|key| config.0.contains_key(*key))?;
    Some(Extension::warning(format!(
        "ignores '{key}' when it pulls images for Mesos containers"
    )))
}
