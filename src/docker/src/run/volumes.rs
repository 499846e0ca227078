//! Volumes of a container, its sandbox among them.

use proto::mesos::container_info::DockerInfo;
use proto::mesos::volume::{self, Mode};
use proto::mesos::Volume;

use super::Run;
use crate::{Mount, clean_path};

/// What is told to docker.
pub struct Volumes {
    /// `what:where:how`
    pub bindings: Vec<String>,
    /// Who has the volumes that have names.
    pub driver: Option<String>,
}

impl Volumes {
    /// The error is upstream's text.
    pub fn of(run: &Run<'_>, docker: &DockerInfo) -> Result<Volumes, String> {
        #[allow(deprecated)]
        let own_driver = docker.volume_driver.as_deref();
        let mut volumes = Volumes { bindings: Vec::new(), driver: None };
        for volume in &run.container.volumes {
            let Some(what) = volumes.source(run, volume, own_driver.is_some())? else { continue };
            let at = at(run, &volume.container_path);
            // The agent has named the directory of a persistent volume instead.
            if run.added_parameters.iter().filter_map(Mount::of_parameter).any(|added| added.at == clean_path(&at)) {
                continue;
            }
            let mode = if volume.mode() == Mode::Ro { "ro" } else { "rw" };
            volumes.bindings.push(format!("{what}:{at}:{mode}"));
        }
        volumes.bindings.push(format!("{}:{}", run.sandbox, run.mapped));
        if let Some(driver) = own_driver {
            volumes.use_driver(driver, "Only one volume driver per task is supported")?;
        }
        Ok(volumes)
    }

    /// `None` for kinds of volumes that upstream leaves out, too. The agent adds or refuses those that keep data.
    fn source(&mut self, run: &Run<'_>, volume: &Volume, named: bool) -> Result<Option<String>, String> {
        let Some(path) = &volume.host_path else {
            let source = volume.source.as_ref().ok_or("Host path or volume source is required")?;
            let is_docker = source.r#type() == volume::source::Type::DockerVolume;
            let Some(docker) = source.docker_volume.as_ref().filter(|_| is_docker) else { return Ok(None) };
            if let Some(driver) = &docker.driver {
                self.use_driver(driver, "Only one volume driver is supported")?;
            }
            return Ok(Some(docker.name.clone()));
        };
        let (absolute, container_path) = (path.starts_with('/'), &volume.container_path);
        if !absolute && !container_path.starts_with('/') {
            return Err(format!(
                "Both host_path '{path}' and container_path '{container_path}' of a volume are relative"
            ));
        }
        // With a driver it is the name of a volume.
        Ok(Some(if absolute || named { path.clone() } else { format!("{}/{path}", run.sandbox) }))
    }

    fn use_driver(&mut self, driver: &str, refusal: &str) -> Result<(), String> {
        if self.driver.as_deref().is_some_and(|other| other != driver) {
            return Err(refusal.to_owned());
        }
        self.driver = Some(driver.to_owned());
        Ok(())
    }
}

fn at(run: &Run<'_>, path: &str) -> String {
    if path.starts_with('/') { path.to_owned() } else { format!("{}/{path}", run.mapped) }
}
