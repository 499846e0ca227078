//! Getting the image of a container, if it is not there or the task wants it anew.
//!
//! Upstream: `Docker::pull`, `DockerContainerizerProcess::pull`.

use std::path::Path;
use std::time::Duration;

use proto::mesos::ContainerInfo;
use proto::mesos::container_info::DockerInfo;
use proto::mesos::slave::ContainerConfig;

use super::home::{self, Home};
use super::user::Image;
use super::{Settings, cli};
use crate::concurrency::blocking::{self, Dependency};
use crate::concurrency::queues::{self, Queue};

/// The pauses before the retries of `docker inspect`, and of a look at an image's links.
pub const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(500), Duration::from_millis(1500)];

/// What the container is made of: an executor may be in another one than its task says.
pub fn container_info(config: &ContainerConfig) -> Option<&ContainerInfo> {
    let task = config.task_info.as_ref().and_then(|task| task.container.as_ref());
    task.or(config.container_info.as_ref())
}

pub fn docker_info(config: &ContainerConfig) -> Option<&DockerInfo> {
    container_info(config)?.docker.as_ref()
}

/// What docker says about an image, or why it says nothing.
pub type Inspected = Result<Image, String>;

/// Comes back when the image is on this machine.
pub async fn pull(settings: &Settings, work_dir: &Path, config: &ContainerConfig) -> Result<Inspected, String> {
    let _span = crate::container::timeline::during(crate::Phase::Pull);
    let Some(info) = docker_info(config) else { return Err("No docker info found in container info".to_owned()) };
    docker::check_image(&info.image)?;
    if !info.force_pull_image()
        && let Ok(image) = find(settings, &info.image).await
    {
        return Ok(Ok(image));
    }
    // Docker itself limits the downloads of different images.
    let _turn = queues::enter(Queue::Pull(&info.image)).await;
    let (prefix, sandbox, credentials) = (home::prefix(work_dir), config.directory.clone(), settings.config.clone());
    let home = blocking::run(Dependency::Local, move || Home::new(&prefix, Path::new(&sandbox), credentials.as_deref())).await??;
    let words = settings.docker.pull(&info.image);
    let mut command = cli::command(&words);
    home.give_to(&mut command);
    // Its progress report is not needed, and may be of any length.
    let call = crate::host::program::Call::from(command).stdout(std::process::Stdio::null());
    cli::run_in(settings, call, &words).await?.result.map_err(|error| home.explain(error))?;
    Ok(find(settings, &info.image).await)
}

/// Fails if it is not on this machine, or if the daemon keeps failing.
async fn find(settings: &Settings, image: &str) -> Inspected {
    let mut pauses = RETRY_PAUSES.into_iter();
    loop {
        let output = cli::run(settings, &settings.docker.find_image(image)).await;
        let is_missing = output.as_ref().is_ok_and(|output| output.not_found);
        match (output.and_then(|output| output.result.map(|()| output.text)), pauses.next()) {
            (Ok(text), _) => return Image::parse(&text).ok_or_else(|| "'docker inspect' describes no image".to_owned()),
            (Err(_), Some(pause)) if !is_missing => tokio::time::sleep(pause).await,
            (Err(error), _) => return Err(error),
        }
    }
}
