//! Copies the output of an executor's container after the `docker run` that did so has ended.
//!
//! That client ends with the Docker daemon, or with the agent's container, while the executor runs
//! on. This needs nothing from the executor, whose image can be of any release.
//!
//! With a `--container_logger`, the output after an outage of Docker is only in `docker logs` if
//! the agent has restarted since the launch.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::{Settings, cli};
use crate::concurrency::blocking::{self, Dependency};
use crate::files::sandbox::{self, Output};
use crate::host::systemd;
use crate::{Config, Error};

/// Between two attempts, while the Docker daemon is down.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Where a container's output goes.
pub enum Destination {
    /// Its files are opened when they are needed.
    Sandbox(PathBuf),
    /// A logger's input, which cannot be opened again. The logger runs until this is dropped.
    Logger(Output),
}

impl Destination {
    /// Blocks.
    fn open(&self) -> Result<Output, Error> {
        match self {
            Destination::Sandbox(directory) => Ok(sandbox::open(directory, None)?),
            Destination::Logger(input) => Ok(input.try_clone()?),
        }
    }
}

/// The output of one container.
pub struct Copier {
    pub agent: Arc<Config>,
    /// Docker's name of the container.
    pub name: String,
    pub destination: Arc<Destination>,
    pub copied_until: SystemTime,
}

impl Copier {
    /// Tries once, and again after each interruption for as long as the container `runs`.
    pub async fn run(mut self, runs: impl Fn() -> bool) {
        let (agent, name) = (Arc::clone(&self.agent), self.name.clone());
        let Some(settings) = &agent.docker else {
            return;
        };
        tracing::info!("Copying the output of container {name} again");

        loop {
            match self.follow(settings).await {
                Ok(true) => self.copied_until = SystemTime::now(),
                Ok(false) => {}
                Err(error) => {
                    return tracing::warn!("Only 'docker logs {name}' has its output now: {error}");
                }
            }

            if !runs() {
                return;
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Returns when the client ends, or `false` at once if the daemon does not answer.
    async fn follow(&self, settings: &Settings) -> Result<bool, Error> {
        let (docker, name) = (&settings.docker, &self.name);
        let inspected = cli::ask(settings, &docker.inspect(name)).await;
        if !inspected.is_ok_and(|output| output.result.is_ok()) {
            return Ok(false);
        }

        let Ok(probe) = cli::ask(settings, &docker.probe_logs(name)).await else {
            return Ok(false);
        };
        let since = self.copied_until.duration_since(UNIX_EPOCH);
        let words = match probe.result {
            Ok(()) => docker.follow_logs(name, since.unwrap_or_default()),
            // Its log driver cannot be read.
            Err(_) => docker.attach(name),
        };

        let (agent, destination) = (Arc::clone(&self.agent), Arc::clone(&self.destination));
        let start = move || {
            let output = destination.open()?;
            let mut command = cli::command(&words);
            command.stdout(output.stdout).stderr(output.stderr);

            systemd::detach_before_exec(&agent, &mut command);
            Ok::<_, Error>(cli::Running::start(&mut command, &words)?)
        };
        blocking::run(Dependency::Local, start).await??.wait().await;
        Ok(true)
    }
}
