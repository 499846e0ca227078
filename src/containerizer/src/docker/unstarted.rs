//! Containers that never run, through which the agent reaches the files of an image.
//!
//! Podman is asked through its own API, because Docker's client cannot express these requests: it
//! drops a volume's options, and the image's volumes would hide the links at their paths.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use proto::json;

use super::{Settings, availability, cli};
use crate::error::Error;

/// For each response of the daemon that copies no files.
pub const TIMEOUT: Duration = Duration::from_secs(30);
const PODMAN_CONTAINERS: &str = "/v3.0.0/libpod/containers";

pub struct Unstarted {
    settings: Arc<Settings>,
    pub name: String,
}

impl Unstarted {
    pub fn new(settings: &Arc<Settings>) -> Unstarted {
        Unstarted {
            settings: Arc::clone(settings),
            // With such a name, the next agent removes it as an orphan if this one does not.
            name: docker::container_name(&uuid::Uuid::new_v4().to_string()),
        }
    }

    /// The container shows the image's own files at the `volumes` that the image declares.
    pub async fn create(&self, image: &str, volumes: &[PathBuf]) -> Result<(), Error> {
        if self.is_podman().await? {
            return self.create_in_podman(image, None).await;
        }
        let docker = &self.settings.docker;
        self.run(&docker.create(&self.name, image, volumes)).await
    }

    /// Gives the empty `directory` the files, owner and mode that the image has `at` one of its
    /// `volumes`, as the daemon does for an anonymous volume.
    pub async fn create_filling(
        &self,
        image: &str,
        volumes: &[PathBuf],
        at: &Path,
        directory: &Path,
    ) -> Result<(), Error> {
        if self.is_podman().await? {
            // Podman copies only when it sets a container up. That runs nothing of the image.
            self.create_in_podman(image, Some((at, directory))).await?;
            return self.post(&format!("{}/init", self.name), "").await;
        }
        let docker = &self.settings.docker;
        self.run(&docker.create_filling(&self.name, image, volumes, at, directory))
            .await
    }

    /// A container that was never created is no error.
    pub async fn remove(&self) -> Result<(), Error> {
        let output = cli::run(&self.settings, &self.settings.docker.remove(&self.name)).await?;
        Ok(output.result.or_else(|error| match output.not_found {
            true => Ok(()),
            false => Err(error),
        })?)
    }

    async fn run(&self, command: &[String]) -> Result<(), Error> {
        Ok(cli::run(&self.settings, command).await?.result?)
    }

    async fn is_podman(&self) -> Result<bool, Error> {
        let asked = availability::is_podman(&self.settings.docker.socket);
        let answer = tokio::time::timeout(TIMEOUT, asked).await;
        let answer = answer.map_err(|_| Error::timed_out("Docker does not respond"))?;
        answer.map_err(|error| Error::program(error.to_string()))
    }

    /// `filled` is a path in the image, and the directory that gets its files.
    async fn create_in_podman(
        &self,
        image: &str,
        filled: Option<(&Path, &Path)>,
    ) -> Result<(), Error> {
        let specification = json::object(|container| {
            container.field("name", &self.name);
            container.field("image", image);
            container.field("image_volume_mode", "ignore");
            container.raw("command", r#"["true"]"#);
            container.raw("netns", r#"{"nsmode":"none"}"#);

            // The setup looks for the program and the user. These need nothing in the image.
            container.raw("entrypoint", r#"["/proc/self/exe"]"#);
            container.field("user", "0");

            let Some((at, directory)) = filled else {
                return;
            };
            let device = format!("device={}", directory.display());
            let options = ["type=none", "o=bind", &device].map(|one| format!("volume-opt={one}"));
            container.array("volumes", |volumes| {
                volumes.object(|volume| {
                    volume.field("Dest", &*at.to_string_lossy());
                    volume.field("Options", &options[..]);
                });
            });
        });
        self.post("create", &specification).await
    }

    async fn post(&self, route: &str, body: &str) -> Result<(), Error> {
        let route = format!("{PODMAN_CONTAINERS}/{route}");
        let response = availability::send(&self.settings.docker.socket, "POST", &route, body).await;
        let response = response.map_err(|error| Error::program(error.to_string()))?;

        let status = response.split(' ').nth(1).unwrap_or_default();
        if status.starts_with('2') {
            return Ok(());
        }
        let (_, body) = response.split_once("\r\n\r\n").unwrap_or_default();
        let message = format!("Podman responds with {status}: {}", body.trim());
        Err(Error::program(message))
    }
}
