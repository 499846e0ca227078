//! The built-in replacement for the module dvdi: external volumes that an executor's `DVDI_VOLUME_*` variables ask for.
//!
//! It keeps its volumes in the records of `docker/volume`, so a volume stays mounted while either isolator uses it.
//!
//! A shared volume is mounted once, and once more for its first new container after an agent
//! restart.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use guards::{Guard, Held};
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo, ContainerMountInfo};

use super::docker_volume::{self, Volumes};
use super::driver_volumes::Key;
use super::host_volumes;
use crate::error::Error;
use crate::files::runtime_dir;
use crate::isolator::{Dependency, Isolator, Operation, Recovered};
use crate::steps::confinement;
use crate::{Config, ContainerId, LauncherKind};

const PREFIX: &str = "DVDI_VOLUME_";
const SETTINGS: [&str; 6] = [
    "NAME",
    "DRIVER",
    "OPTS",
    "CONTAINERPATH",
    "DVDCLI",
    "EXPLICITCREATE",
];
const DEFAULT_DRIVER: &str = "rexray";

/// One volume that a container asks for.
#[derive(Debug, PartialEq, Eq)]
struct Request {
    key: Key,
    /// For `dvdcli mount`.
    arguments: Vec<String>,
    /// Without one, the volume is only mounted on the host.
    container_path: Option<String>,
    program: Option<String>,
}

fn request(settings: &BTreeMap<&str, &str>) -> Result<Option<Request>, Error> {
    let get = |setting: &str| {
        settings
            .get(setting)
            .copied()
            .filter(|value| !value.is_empty())
    };
    let Some(name) = get("NAME") else {
        return Ok(None);
    };
    let driver = get("DRIVER").unwrap_or(DEFAULT_DRIVER);
    if let Some(wrong) = [name, driver]
        .into_iter()
        .find(|word| word.contains(|c: char| c == '/' || c.is_control()))
    {
        return Err(Error::refused(format!(
            "Invalid volume or driver name {wrong:?} in {PREFIX}*"
        )));
    }
    let container_path = get("CONTAINERPATH");
    let is_plain = |path: &Path| {
        path.is_absolute() && path.components().all(|part| part != Component::ParentDir)
    };
    if let Some(path) = container_path.filter(|path| !is_plain(Path::new(path))) {
        return Err(Error::refused(format!(
            "{PREFIX}CONTAINERPATH must be absolute and without '..': {path:?}"
        )));
    }
    let options = get("OPTS")
        .unwrap_or_default()
        .split(',')
        .filter(|option| !option.is_empty());
    let mut arguments: Vec<String> = options
        .map(|option| format!("--volumeopts={option}"))
        .collect();
    if get("EXPLICITCREATE").is_some_and(|value| value.trim().eq_ignore_ascii_case("true")) {
        arguments.push("--explicitCreate=true".to_owned());
    }
    Ok(Some(Request {
        key: (driver.to_owned(), name.to_owned()),
        arguments,
        container_path: container_path.map(str::to_owned),
        program: get("DVDCLI").map(str::to_owned),
    }))
}

/// The variables of one volume share a suffix: none, or one digit.
fn requests(config: &ContainerConfig) -> Result<Vec<Request>, Error> {
    let command = config
        .executor_info
        .iter()
        .flat_map(|executor| &executor.command);
    let mut volumes: BTreeMap<&str, BTreeMap<&str, &str>> = BTreeMap::new();
    for variable in command
        .flat_map(|command| &command.environment)
        .flat_map(|all| &all.variables)
    {
        let Some(rest) = variable.name.strip_prefix(PREFIX) else {
            continue;
        };
        let Some((setting, suffix)) = SETTINGS
            .iter()
            .find_map(|setting| Some((*setting, rest.strip_prefix(setting)?)))
        else {
            continue;
        };
        if !matches!(suffix.as_bytes(), [] | [b'1'..=b'9']) {
            return Err(Error::refused(format!(
                "Invalid variable {:?}: only one digit from 1 to 9 may follow {PREFIX}{setting}",
                variable.name
            )));
        }
        volumes
            .entry(suffix)
            .or_default()
            .insert(setting, variable.value());
    }
    let mut all: Vec<Request> = Vec::new();
    for one in volumes
        .values()
        .filter_map(|settings| request(settings).transpose())
    {
        let one = one?;
        if all.iter().all(|other| other.key != one.key) {
            all.push(one);
        } else if one.container_path.is_some() {
            return Err(Error::refused(format!(
                "Volume '{}' is requested a second time, with a container path",
                one.key.1
            )));
        }
    }
    Ok(all)
}

/// The isolator.
#[derive(Debug)]
pub struct Dvdi {
    volumes: Volumes,
    /// Whether `docker/volume` is enabled, and so recovers and cleans up `volumes`.
    shared: bool,
    has_namespaces: bool,
    runtime_dir: PathBuf,
    sandbox_directory: PathBuf,
}

impl Dvdi {
    /// The module's name.
    pub const NAME: &str = "com_emccode_mesos_DockerVolumeDriverIsolator";

    /// Fails if there is no `dvdcli`.
    pub fn new(config: &Config, docker_volumes: Option<&Volumes>) -> Result<Dvdi, String> {
        Ok(Dvdi {
            volumes: docker_volumes
                .cloned()
                .map_or_else(|| docker_volume::new(config), Ok)?,
            shared: docker_volumes.is_some(),
            has_namespaces: config.launcher == LauncherKind::Linux,
            runtime_dir: config.runtime_dir.clone(),
            sandbox_directory: config.sandbox_directory.clone(),
        })
    }

    /// Checks a request, and returns its mount point if it has a container path.
    fn target(
        &self,
        config: &ContainerConfig,
        request: &Request,
    ) -> Result<Option<PathBuf>, Error> {
        // It would run as root.
        let is_ours = |program: &str| {
            Path::new(program).canonicalize().ok()
                == docker_volume::program().and_then(|own| own.canonicalize().ok())
        };
        if let Some(program) = request
            .program
            .as_deref()
            .filter(|program| !is_ours(program))
        {
            return Err(Error::refused(format!(
                "{PREFIX}DVDCLI may only name the dvdcli on the agent's PATH, not {program:?}"
            )));
        }
        let Some(path) = &request.container_path else {
            return Ok(None);
        };
        if !self.has_namespaces {
            return Err(Error::refused(format!(
                "{PREFIX}CONTAINERPATH requires --launcher=linux"
            )));
        }
        if let Some(below) = path
            .strip_prefix("/tmp/")
            .filter(|_| config.rootfs.is_none() && !Path::new(path).exists())
        {
            let made = Held::trusted("/tmp")
                .and_then(|tmp| tmp.make_directories(below.trim_start_matches('/')));
            made.map_err(|error| {
                Error::io(format!("Failed to create container path '{path}'"), &error)
            })?;
        }
        host_volumes::mount_point(config, &self.sandbox_directory, path, true).map(Some)
    }
}

/// The volume takes the owner and mode of the directory that it hides.
fn copy_permissions(from: &Path, to: &str) -> std::io::Result<()> {
    let model = from.metadata()?;
    let volume = Held::trusted(to)?;
    volume.chown(model.uid(), model.gid())?;
    volume.chmod(model.mode() & 0o7777)
}

impl Isolator for Dvdi {
    fn name(&self) -> &str {
        Self::NAME
    }

    fn nests(&self) -> bool {
        false
    }

    fn stands_alone(&self) -> bool {
        false
    }

    fn dependency(&self, id: &ContainerId, operation: Operation<'_>) -> Dependency {
        match operation {
            Operation::Prepare(config) => {
                let keys = requests(config).into_iter().flatten().map(|one| one.key);
                self.volumes.dependency_of(&Vec::from_iter(keys))
            }
            _ if self.shared => Dependency::Local,
            _ => self.volumes.dependency(id, operation),
        }
    }

    fn recover(&self, containers: &[Recovered<'_>], orphans: &[ContainerId]) -> Result<(), Error> {
        // The C++ module kept records of its own. The variables of its containers say the same.
        let claim = |id: &ContainerId| {
            let requests = runtime_dir::launched_with(&self.runtime_dir, id)
                .and_then(|config| requests(&config).ok());
            let keys: Vec<Key> = requests
                .into_iter()
                .flatten()
                .map(|request| request.key)
                .collect();
            if let Err(error) = self.volumes.claim(id, &keys) {
                tracing::warn!("{error}");
            }
        };
        if !self.shared {
            self.volumes.recover(containers, orphans)?;
        }
        containers
            .iter()
            .map(|one| one.id)
            .chain(orphans)
            .for_each(claim);
        Ok(())
    }

    fn leftovers(&self) -> Result<Vec<ContainerId>, Error> {
        self.volumes.leftovers()
    }

    fn prepare(
        &self,
        id: &ContainerId,
        config: &ContainerConfig,
    ) -> Result<ContainerLaunchInfo, Error> {
        let requests = requests(config)?;
        let targets = requests
            .iter()
            .map(|request| self.target(config, request))
            .collect::<Result<Vec<_>, _>>()?;
        let keys: Vec<Key> = requests.iter().map(|request| request.key.clone()).collect();
        let in_use = self.volumes.claim(id, &keys)?;
        let mut info = ContainerLaunchInfo::default();
        for (request, target) in requests.iter().zip(targets) {
            let (driver, name) = &request.key;
            if target.is_some() && in_use.contains(&request.key) {
                return Err(Error::refused(format!(
                    "Volume '{name}' is in use by another container, so it cannot have a container path"
                )));
            }
            let source = self.volumes.mount_once(id, &request.key, |lock| {
                docker_volume::mount((driver, name), &request.arguments, lock)
            });
            let source = source
                .map_err(|error| Error::wrap(format!("Failed to mount volume '{name}'"), error))?;
            if source.is_empty() {
                return Err(Error::program(format!(
                    "Failed to mount volume '{name}': dvdcli printed no mount point"
                )));
            }
            let Some(target) = target else { continue };
            if config.rootfs.is_none() {
                copy_permissions(&target, &source).map_err(|error| {
                    Error::io(
                        format!("Failed to set the permissions of volume '{name}'"),
                        &error,
                    )
                })?;
                info.no_new_privileges = (Guard::VolumeSetuid.is_on()
                    && confinement::is_unprivileged(config))
                .then_some(true);
            }
            info.clone_namespaces = vec![libc::CLONE_NEWNS];
            info.mounts.push(ContainerMountInfo {
                source: Some(source),
                target: target.to_string_lossy().into_owned(),
                flags: u32::try_from(libc::MS_BIND | libc::MS_REC).ok(),
                ..ContainerMountInfo::default()
            });
        }
        Ok(info)
    }

    fn retries_cleanup(&self) -> bool {
        true
    }

    fn cleanup(&self, id: &ContainerId) -> Result<(), Error> {
        if self.shared {
            Ok(())
        } else {
            self.volumes.cleanup(id)
        }
    }
}
