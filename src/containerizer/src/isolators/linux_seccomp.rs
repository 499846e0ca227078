//! `linux/seccomp`: which system calls a container may make, by profiles in the format of Docker.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/linux/seccomp.cpp`.

pub mod apache;
mod profile;

use std::path::{Component, Path, PathBuf};

use proto::mesos::seccomp::ContainerSeccompProfile;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};

use crate::error::Error;
use crate::isolator::Isolator;
use crate::{ContainerId, Privileges};

/// `linux/seccomp`.
#[derive(Debug)]
pub struct LinuxSeccomp {
    directory: PathBuf,
    usual: Option<ContainerSeccompProfile>,
}

fn read(path: &Path) -> Result<ContainerSeccompProfile, String> {
    let shown = path.display();
    let text = std::fs::read(path)
        .map_err(|error| format!("Failed to read Seccomp profile file '{shown}': {}", stout::strerror(&error)))?;
    let profile = profile::parse(&text).and_then(|profile| {
        // Better now than when a container starts.
        launch::seccomp::validate(&profile).map_err(|error| error.to_string())?;
        Ok(profile)
    });
    profile.map_err(|error| format!("Failed to parse Seccomp profile '{shown}': {error}"))
}

/// A framework must not learn from an error what is in other files.
fn inside(name: &str) -> Result<&Path, Error> {
    let path = Path::new(name);
    let stays = path.components().all(|part| matches!(part, Component::Normal(_)));
    if stays { Ok(path) } else { Err(Error::refused(format!("Seccomp profile '{name}' is not in the directory of profiles"))) }
}

/// `--seccomp_config_dir`, which the isolator requires.
pub fn directory(privileges: &Privileges) -> Result<PathBuf, String> {
    privileges.seccomp_directory.clone().ok_or_else(|| "Missing required `--seccomp_config_dir` flag".to_owned())
}

impl LinuxSeccomp {
    /// Reads the usual profile.
    pub fn new(privileges: &Privileges) -> Result<LinuxSeccomp, String> {
        let directory = directory(privileges)?;
        let usual = privileges.seccomp_profile.as_ref().map(|name| read(&directory.join(name))).transpose()?;
        Ok(LinuxSeccomp { directory, usual })
    }
}

impl Isolator for LinuxSeccomp {
    fn name(&self) -> &'static str {
        "linux/seccomp"
    }

    fn prepare(&self, id: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        let linux = config.container_info.as_ref().and_then(|info| info.linux_info.as_ref());
        let seccomp_profile = match linux.and_then(|linux| linux.seccomp.as_ref()) {
            None => self.usual.clone(),
            Some(asked) => match (&asked.profile_name, asked.unconfined()) {
                (Some(_), true) => {
                    return Err(Error::refused("Invalid Seccomp configuration: 'profile_name' given even though 'unconfined' Seccomp \
                                setting is enabled"));
                }
                (Some(name), false) => Some(read(&self.directory.join(inside(name)?))?),
                (None, true) => {
                    tracing::info!("Seccomp is not applied to container {id}");
                    None
                }
                (None, false) => return Err(Error::refused("Missing Seccomp profile name")),
            },
        };
        Ok(ContainerLaunchInfo { seccomp_profile, ..ContainerLaunchInfo::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_profile_of_a_framework_is_in_the_directory_of_profiles() {
        assert!(inside("strict.json").is_ok() && inside("web/strict.json").is_ok());
        for name in ["/etc/shadow", "../shadow", "web/../../shadow"] {
            assert_eq!(inside(name), Err(Error::refused(format!("Seccomp profile '{name}' is not in the directory of profiles"))));
        }
    }
}
