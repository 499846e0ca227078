//! The lasting volumes of a `ContainerInfo` that an agent cannot provide.

use std::path::{Path, PathBuf};

use containerizer::forecast;
use docker::Mount;
use proto::mesos::Parameter;
use serde_json::Value;

use super::group::has_image;
use super::{DockerObstacle, Isolators, Launch, VolumeObstacle, Wanted, persistent};
use crate::workload::{elements, is_within};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Host,
    Driver,
    Csi,
    /// A path in the container's own sandbox.
    Sandbox,
    /// A path in its executor's sandbox.
    Parent,
    /// An image or a secret.
    Other,
}

/// A volume of a `ContainerInfo`.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// Its `container_path`.
    pub path: &'a str,
    source: Source,
    /// The path or the name at the source.
    name: &'a str,
    /// It has a `source`, and not the older `host_path`.
    has_source: bool,
    is_writable: bool,
}

impl<'a> Request<'a> {
    pub fn all_of(container: &'a Value) -> impl Iterator<Item = Request<'a>> {
        elements(&container["volumes"]).map(Request::of)
    }

    fn of(volume: &'a Value) -> Request<'a> {
        let (given, host_path) = (&volume["source"], &volume["host_path"]);
        let in_sandbox = &given["sandbox_path"];
        let (source, name) = match (host_path.as_str(), given["type"].as_str()) {
            (Some(path), _) if path.starts_with('/') => (Source::Host, host_path),
            (Some(_), _) => (Source::Sandbox, host_path),
            (_, Some("HOST_PATH")) => (Source::Host, &given["host_path"]["path"]),
            (_, Some("DOCKER_VOLUME")) => (Source::Driver, &given["docker_volume"]["name"]),
            (_, Some("CSI_VOLUME")) => {
                let id = &given["csi_volume"]["static_provisioning"]["volume_id"];
                (Source::Csi, id)
            }
            _ if in_sandbox["type"] == "PARENT" => (Source::Parent, &in_sandbox["path"]),
            _ if in_sandbox["type"] == "SELF" => (Source::Sandbox, &in_sandbox["path"]),
            _ => (Source::Other, &Value::Null),
        };

        Request {
            path: volume["container_path"].as_str().unwrap_or_default(),
            source,
            name: name.as_str().unwrap_or_default(),
            has_source: !host_path.is_string(),
            is_writable: volume["mode"] != "RO",
        }
    }

    fn wanted(&self) -> Wanted {
        let kind = match self.source {
            Source::Host => "Host path",
            Source::Driver => "Docker volume",
            Source::Csi => "CSI volume",
            Source::Sandbox | Source::Other => "Sandbox path",
            Source::Parent => "PARENT path",
        };
        Wanted::new(kind, self.name, self.path)
    }

    /// Whether its source outlives the task.
    fn is_lasting(&self, launch: &Launch<'_>) -> bool {
        match self.source {
            Source::Driver | Source::Csi => true,
            Source::Host => self.is_writable && launch.agent.keeps_data(self.name),
            Source::Sandbox | Source::Parent | Source::Other => false,
        }
    }
}

pub fn refused(launch: &Launch<'_>, isolators: Isolators) -> Vec<(Wanted, VolumeObstacle)> {
    let mut refused = Vec::new();
    for request in Request::all_of(launch.outer) {
        let obstacle = match launch.is_docker() {
            true => in_docker(launch, &request).map(VolumeObstacle::Docker),
            false => in_any_mesos_container(launch, &request, launch.outer, isolators),
        };
        refused.extend(obstacle.map(|obstacle| (request.wanted(), obstacle)));
    }

    for request in launch.nested.iter().flat_map(Request::all_of) {
        match in_any_mesos_container(launch, &request, launch.container(), isolators) {
            Some(obstacle) => refused.push((request.wanted(), obstacle)),
            None => refused.extend(in_pod(launch, &request, isolators)),
        }
    }
    refused
}

fn in_any_mesos_container(
    launch: &Launch<'_>,
    request: &Request<'_>,
    container: &Value,
    isolators: Isolators,
) -> Option<VolumeObstacle> {
    match request.source {
        Source::Driver if !isolators.drivers => {
            Some(VolumeObstacle::NeedsIsolator("docker/volume"))
        }
        Source::Csi if !isolators.csi => Some(VolumeObstacle::NeedsIsolator("volume/csi")),
        Source::Sandbox if has_image(container) && leads_into_mount(launch, request, container) => {
            Some(VolumeObstacle::Indirect)
        }
        Source::Host if is_covered(request, container) && request.is_lasting(launch) => {
            Some(VolumeObstacle::OtherVolume)
        }
        _ => None,
    }
}

/// The volumes of drivers and plugins are mounted last, over those of the host.
fn is_covered(request: &Request<'_>, container: &Value) -> bool {
    let is_external = |one: &Request<'_>| matches!(one.source, Source::Driver | Source::Csi);
    let mut external = Request::all_of(container).filter(is_external);
    external.any(|one| is_within(request.path, one.path))
}

fn in_docker(launch: &Launch<'_>, request: &Request<'_>) -> Option<DockerObstacle> {
    match request.source {
        Source::Csi => Some(DockerObstacle::Csi),
        Source::Sandbox | Source::Parent if request.has_source && request.is_writable => {
            reached_volume(launch, request).map(|id| DockerObstacle::SandboxPath(id.to_owned()))
        }
        Source::Host if is_left_to_agent(launch, request) => {
            let has_colon = request.name.contains(':') || request.path.contains(':');
            if has_colon || !request.name.starts_with('/') {
                Some(DockerObstacle::InvalidHostPath)
            } else {
                let is_forbidden = launch.agent.is_docker_unprivileged;
                is_forbidden.then_some(DockerObstacle::Unprivileged)
            }
        }
        _ => None,
    }
}

/// Whether it is a lasting HOST_PATH for which the framework has no option of `docker run`.
fn is_left_to_agent(launch: &Launch<'_>, request: &Request<'_>) -> bool {
    let path = in_container(launch, request.path);
    request.source == Source::Host
        && request.has_source
        && request.is_lasting(launch)
        && docker_mounts(launch.outer).all(|mount| mount.at != path)
}

fn in_pod(
    launch: &Launch<'_>,
    request: &Request<'_>,
    isolators: Isolators,
) -> Option<(Wanted, VolumeObstacle)> {
    let refuse = |obstacle| Some((request.wanted(), obstacle));
    match request.source {
        Source::Parent if leads_into_mount(launch, request, launch.outer) => {
            refuse(VolumeObstacle::Indirect)
        }
        _ if isolators.mounts => None,
        Source::Parent => {
            let id = reached_volume(launch, request)?;
            let obstacle = match request.path.starts_with('/') {
                true => VolumeObstacle::NEEDS_MOUNTS,
                false => {
                    let outline = persistent::outline(launch, launch.container());
                    outline.target(request.path).err()?
                }
            };
            Some((Wanted::persistent(id, request.path), obstacle))
        }
        Source::Host if request.is_lasting(launch) && !maps_to_itself(launch, request) => {
            refuse(VolumeObstacle::NEEDS_MOUNTS)
        }
        Source::Sandbox if maps_lasting_volume(launch, request) => {
            refuse(VolumeObstacle::NEEDS_MOUNTS)
        }
        _ => None,
    }
}

fn maps_to_itself(launch: &Launch<'_>, request: &Request<'_>) -> bool {
    !has_image(launch.container()) && Path::new(request.name) == Path::new(request.path)
}

/// Whether the source is in a lasting volume of `container`. The agent mounts that volume only in
/// the container's own view, so the request would get the empty directory beneath it.
fn leads_into_mount(launch: &Launch<'_>, request: &Request<'_>, container: &Value) -> bool {
    let source = in_container(launch, request.name);
    let mut lasting = Request::all_of(container).filter(|one| one.is_lasting(launch));
    lasting.any(|one| source.starts_with(in_container(launch, one.path)))
}

/// The ID of a persistent volume that a path in the sandbox leads into, or has below it.
fn reached_volume<'a>(launch: &Launch<'a>, request: &Request<'_>) -> Option<&'a str> {
    let mut volumes = launch.group.volumes();
    let found = volumes.find(|volume| overlap(launch, &volume.path, request.name))?;
    Some(&found.id)
}

/// Whether the source of a sandbox volume overlaps a lasting volume of the same task.
fn maps_lasting_volume(launch: &Launch<'_>, request: &Request<'_>) -> bool {
    let is_lasting = |other: &Request<'_>| {
        other.is_lasting(launch)
            || (other.source == Source::Parent && reached_volume(launch, other).is_some())
    };
    let others = Request::all_of(launch.container()).filter(is_lasting);
    let persistent = launch.task_volumes().iter().map(|one| one.path.as_str());

    let mut paths = persistent.chain(others.map(|other| other.path));
    paths.any(|path| overlap(launch, path, request.name))
}

impl Launch<'_> {
    /// The lasting volumes with the source HOST_PATH, which Docker tasks get only since 0.11.0.
    pub fn docker_host_paths(&self) -> Vec<Wanted> {
        let requests = Request::all_of(self.outer).filter(|_| self.is_docker());
        let ignored = requests.filter(|request| is_left_to_agent(self, request));
        ignored.map(|request| request.wanted()).collect()
    }

    /// The paths at which a Docker container asks for a mount.
    pub fn mount_points(&self) -> Vec<PathBuf> {
        let persistent = self.group.volumes().map(|volume| volume.path.as_str());
        let absolute = persistent.filter(|path| !is_within(path, &self.agent.sandbox_directory));
        let absolute = absolute.filter(|path| path.starts_with('/'));

        let paths = Request::all_of(self.outer).map(|request| request.path);
        let paths = paths.chain(absolute).map(|path| in_container(self, path));
        let options = docker_mounts(self.outer).map(|mount| mount.at);
        paths.chain(options).collect()
    }

    /// Whether a `VOLUME` of a Docker image could hide any of its data.
    pub fn has_data_in_docker(&self) -> bool {
        let is_kept = |mount: Mount| {
            mount.is_writable
                && matches!(
                    mount.origin,
                    docker::Origin::Host(_) | docker::Origin::Named
                )
        };
        self.is_docker()
            && (self.group.volumes().any(|volume| volume.is_writable)
                || Request::all_of(self.outer).any(|one| one.is_lasting(self))
                || docker_mounts(self.outer).any(is_kept))
    }
}

/// The framework's own options of `docker run`.
pub fn docker_parameters(container: &Value) -> impl Iterator<Item = Parameter> {
    elements(&container["docker"]["parameters"]).filter_map(|parameter| {
        Some(Parameter {
            key: parameter["key"].as_str()?.to_owned(),
            value: parameter["value"].as_str()?.to_owned(),
        })
    })
}

fn docker_mounts(container: &Value) -> impl Iterator<Item = Mount> {
    docker_parameters(container).filter_map(|parameter| Mount::of_parameter(&parameter))
}

/// An absolute form of a `container_path`, by which two can be compared.
pub fn in_container(launch: &Launch<'_>, path: impl AsRef<Path>) -> PathBuf {
    Path::new(&launch.agent.sandbox_directory).join(path)
}

/// Whether one path is the other, or below it.
pub fn overlap(launch: &Launch<'_>, one: impl AsRef<Path>, other: impl AsRef<Path>) -> bool {
    forecast::overlap(in_container(launch, one), in_container(launch, other))
}
