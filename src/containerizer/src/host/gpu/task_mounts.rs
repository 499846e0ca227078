//! The paths at which a container has mounts of its own, which the driver's files must avoid.

use std::path::{Path, PathBuf};

use proto::mesos::Parameter;
use proto::mesos::slave::ContainerConfig;

/// The path in the container that an option of `docker run` mounts on.
fn destination(Parameter { key, value }: &Parameter) -> Option<&str> {
    match key.as_str() {
        "volume" => value.split(':').take(2).last(),
        "tmpfs" => value.split(':').next(),
        "mount" => value.split(',').find_map(|field| {
            let (name, path) = field.trim_matches('"').split_once('=')?;
            let is_name = |known: &&str| name.eq_ignore_ascii_case(known);
            ["dst", "destination", "target"]
                .iter()
                .any(is_name)
                .then_some(path)
        }),
        _ => None,
    }
}

/// `sandbox` is its path in the container. Relative paths lie in it.
pub fn of(config: &ContainerConfig, sandbox: &Path) -> Vec<PathBuf> {
    let of_task = config.task_info.iter().flat_map(|task| &task.container);
    let infos = || of_task.clone().chain(&config.container_info);

    let disks = config.resources.iter().flat_map(|one| &one.disk);
    let persistent = disks.flat_map(|disk| &disk.volume);
    let volumes = infos().flat_map(|info| &info.volumes).chain(persistent);
    let dockers = infos().flat_map(|info| &info.docker);
    let parameters = dockers.flat_map(|docker| &docker.parameters);

    let paths = volumes.map(|volume| volume.container_path.as_str());
    let paths = paths
        .chain(parameters.filter_map(destination))
        .map(Path::new);
    let absolute = paths.filter(|path| path.is_absolute()).chain([sandbox]);
    absolute.map(Path::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_destination_of_a_docker_option_counts() {
        for (key, value) in [
            ("volume", "/usr/local/nvidia:/to:ro"),
            ("volume", "/to"),
            ("tmpfs", "/to:size=1m"),
            ("mount", "type=bind,src=/usr/local/nvidia,Target=/to,ro"),
        ] {
            let (key, value) = (key.to_owned(), value.to_owned());
            assert_eq!(destination(&Parameter { key, value }), Some("/to"));
        }
    }
}
