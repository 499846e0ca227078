//! Containers that never run, through which the agent reaches the files of an image.
//!
//! Podman is asked through its own API, because Docker's client cannot express the request: the
//! image's volumes would hide the links at their paths.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use proto::json;

use super::image::RETRY_PAUSES;
use super::user::Image;
use super::{Settings, availability, cli};
use crate::concurrency::retries;
use crate::error::Error;

/// For each response of the daemon.
const TIMEOUT: Duration = Duration::from_secs(30);
const PODMAN_CREATE: &str = "/v3.0.0/libpod/containers/create";

pub struct Unstarted {
    settings: Arc<Settings>,
    name: String,
}

/// Calls `look` with a container of the image with that ID, and retries after a failure. `volumes`
/// are the paths that the image declares.
pub async fn look_into<T, F: Future<Output = Result<T, Error>>>(
    settings: &Arc<Settings>,
    image: &str,
    volumes: &[PathBuf],
    look: impl Fn(Arc<Unstarted>) -> F,
) -> Result<T, Error> {
    let mut pauses = RETRY_PAUSES.into_iter();
    loop {
        let container = Unstarted::new(settings);
        let result = match container.create(image, volumes).await {
            Ok(()) => look(Arc::clone(&container)).await,
            Err(error) => Err(error),
        };

        // The removal can hang, so no launch waits for it. A failed request can have created it too.
        tokio::spawn(container.remove_with_retries());
        match pauses.next().filter(|_| result.is_err()) {
            Some(pause) => tokio::time::sleep(pause).await,
            None => return result,
        }
    }
}

/// What [`docker::Docker::variables`] prints for a container that was to get `variables` from the
/// environment of Docker's client.
pub async fn received_variables(
    settings: Arc<Settings>,
    image: Image,
    variables: BTreeMap<String, String>,
) -> Result<String, Error> {
    let (container, docker) = (Unstarted::new(&settings), &settings.docker);
    let mut words = docker.create(&container.name, &image.id, &image.volumes);
    let options = variables.keys().flat_map(|name| ["-e", name]);
    // After `docker -H SOCKET create`.
    words.splice(4..4, options.map(str::to_owned));
    let mut create = cli::command(&words);
    create.envs(variables);

    let received = async {
        cli::run_in(&settings, create.into(), &words)
            .await?
            .result?;
        let output = cli::run(&settings, &docker.variables(&container.name)).await?;
        output.result.map(|()| output.text)
    };
    let received = received.await;
    tokio::spawn(container.remove_with_retries());
    Ok(received?)
}

impl Unstarted {
    fn new(settings: &Arc<Settings>) -> Arc<Self> {
        Arc::new(Self {
            settings: Arc::clone(settings),
            // With such a name, the next agent removes it as an orphan if this one does not.
            name: docker::container_name(&uuid::Uuid::new_v4().to_string()),
        })
    }

    /// The container shows the image's own files at the `volumes` that the image declares.
    async fn create(&self, image: &str, volumes: &[PathBuf]) -> Result<(), Error> {
        if self.is_podman().await? {
            return self.create_in_podman(image).await;
        }
        let docker = &self.settings.docker;
        self.run(&docker.create(&self.name, image, volumes)).await
    }

    /// The head of the daemon's response about `path`, and the start of its body. Docker's client
    /// would copy a whole directory.
    pub async fn archive(&self, method: &str, path: &Path) -> Result<(String, Vec<u8>), Error> {
        self.archive_up_to(method, path, 0).await
    }

    /// As [`Unstarted::archive`], with at least the first `size` bytes of a file.
    pub async fn archive_up_to(
        &self,
        method: &str,
        path: &Path,
        size: u64,
    ) -> Result<(String, Vec<u8>), Error> {
        let query = libprocess::http::percent_encode(&path.to_string_lossy());
        let route = format!("/containers/{}/archive?path={query}", self.name);
        let socket = &self.settings.docker.socket;
        let response = availability::send_for(socket, method, &route, "", size);
        tokio::time::timeout(TIMEOUT, response)
            .await
            .map_err(|_| Error::timed_out("Docker does not respond"))?
            .map_err(|error| Error::program(error.to_string()))
    }

    /// A missing container, or a proxy without the route, looks like a missing path.
    pub async fn check_shown(&self) -> Result<(), Error> {
        let (head, _) = self.archive("HEAD", Path::new("/")).await?;
        match head.split(' ').nth(1) {
            Some("200") => Ok(()),
            _ => Err(Error::program("Docker does not show the image's files")),
        }
    }

    /// Docker may be restarting.
    async fn remove_with_retries(self: Arc<Self>) {
        if let Err(error) = self.remove().await {
            let what = format!("remove container {}", self.name);
            tracing::warn!("Failed to {what}: {error}");

            retries::in_background(what, move || {
                let container = Arc::clone(&self);
                async move { container.remove().await.map_err(String::from) }
            });
        }
    }

    /// A container that was never created is no error.
    async fn remove(&self) -> Result<(), Error> {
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

    /// Podman's archives give every file to the container's user, so that stays the image's own.
    async fn create_in_podman(&self, image: &str) -> Result<(), Error> {
        let specification = json::object(|container| {
            container.field("name", &self.name);
            container.field("image", image);
            container.field("image_volume_mode", "ignore");
            container.raw("command", r#"["true"]"#);
            container.raw("netns", r#"{"nsmode":"none"}"#);
        });
        let socket = &self.settings.docker.socket;
        let response = availability::send(socket, "POST", PODMAN_CREATE, &specification).await;
        let (head, body) = response.map_err(|error| Error::program(error.to_string()))?;

        let status = head.split(' ').nth(1).unwrap_or_default();
        if status.starts_with('2') {
            return Ok(());
        }
        let body = String::from_utf8_lossy(&body);
        let message = format!("Podman responds with {status}: {}", body.trim());
        Err(Error::program(message))
    }
}
