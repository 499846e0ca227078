//! Starts the process that reads one output stream of a container.
//!
//! It has its own session and leaves the agent's systemd unit, so it survives the agent. It ends when the container
//! has closed the stream.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};
use std::path::Path;
use std::sync::Arc;

use launch::relay::{self, Plan};
use proto::mesos::slave::ContainerConfig;

use super::Failure;
use crate::files::sandbox::{self, Output};
use crate::host::process::Handle;
use crate::host::spawn::Command;

/// The helper program of the built-in loggers.
pub(super) const HELPER: &str = "mesos-logrotate-logger";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stream {
    Stdout,
    Stderr,
}

impl Stream {
    /// Also the name of its file in the sandbox.
    pub(super) fn name(self) -> &'static str {
        self.pick("stdout", "stderr")
    }

    pub(super) fn pick<T>(self, stdout: T, stderr: T) -> T {
        if self == Self::Stdout { stdout } else { stderr }
    }

    pub(super) fn both(mut open: impl FnMut(Self) -> io::Result<File>) -> Result<Output, String> {
        let mut open = |stream| {
            open(stream).map_err(|error| {
                format!(
                    "Failed to create logger process: {}",
                    stout::strerror(&error)
                )
            })
        };
        Ok(Output {
            stdout: open(Self::Stdout)?,
            stderr: open(Self::Stderr)?,
        })
    }
}

/// The agent's environment without the settings of Mesos.
pub(super) fn helper_environment() -> BTreeMap<String, String> {
    let mut environment = launch::environment::current();
    environment.retain(|name, _| !name.starts_with("LIBPROCESS_") && !name.starts_with("MESOS_"));
    environment
}

/// Starts readers for the streams of one container.
pub(super) struct Reader<'a> {
    pub agent: &'a crate::Config,
    pub config: &'a ContainerConfig,
    pub failure: &'a Failure,
}

impl Reader<'_> {
    /// Starts the helper in its relay mode; returns the pipe to it.
    pub(super) fn relay(&self, stream: Stream, plan: Plan) -> io::Result<File> {
        let plan = Plan {
            user: self.config.user.clone(),
            ..plan
        }
        .to_file()?;
        let sandbox = sandbox::hold(Path::new(&self.config.directory))?;
        let inherit = [plan.as_raw_fd(), sandbox.as_fd().as_raw_fd()];
        let arguments = [
            HELPER.to_owned(),
            relay::MODE.to_owned(),
            inherit[0].to_string(),
            inherit[1].to_string(),
        ];
        self.start(
            stream,
            &self.agent.launcher_dir.join(HELPER),
            &arguments,
            &helper_environment(),
            &inherit,
        )
    }

    /// Starts a program; returns the pipe to its standard input.
    pub(super) fn start(
        &self,
        stream: Stream,
        path: &Path,
        arguments: &[String],
        environment: &BTreeMap<String, String>,
        inherit: &[RawFd],
    ) -> io::Result<File> {
        let (reader, writer) = io::pipe()?;
        sandbox::give_pipes(&[writer.as_fd()], self.config.user.as_deref());
        let null = File::options().write(true).open("/dev/null")?;
        let standard = [
            reader.as_raw_fd(),
            null.as_raw_fd(),
            io::stderr().as_raw_fd(),
        ];
        let command = Command {
            path,
            arguments,
            environment,
            standard,
            inherit,
            session: true,
        };
        let pid = crate::host::systemd::spawn_detached(self.agent, &command)?;
        let handle = Handle::open(pid)?;
        let (failure, directory) = (Arc::clone(self.failure), self.config.directory.clone());
        tokio::spawn(async move {
            handle.ended().await;
            if let Some(status) = handle.reap().filter(|status| *status != 0) {
                let ending = launch::wait_status::describe(status);
                let text = format!(
                    "the container logger for '{}' {ending} (see --container_logger)",
                    stream.name()
                );
                tracing::error!("Output in '{directory}' is lost: {text}");
                let _ = failure.set(text);
            }
        });
        Ok(File::from(OwnedFd::from(writer)))
    }
}
