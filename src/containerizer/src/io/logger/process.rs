//! Starts the process that reads one output stream of a container.
//!
//! It has its own session and leaves the agent's systemd unit, so it survives the agent. It ends when the container
//! has closed the stream.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use launch::relay::{self, Plan};
use proto::mesos::slave::ContainerConfig;

use super::Failure;
use crate::files::sandbox::{self, Output};
use crate::host::process::Handle;
use crate::host::spawn::Command;

/// The helper program of the built-in loggers.
pub(super) const HELPER: &str = "mesos-logrotate-logger";

/// The helper that was installed when the agent started. A rollback replaces it under the running
/// agent. Apache's has no relay mode.
#[derive(Debug, Clone, Default)]
pub struct LoggerHelper(Option<Arc<File>>);

impl LoggerHelper {
    /// Keeps the program open, if it exists.
    pub fn open(launcher_dir: &Path) -> Self {
        let file = File::open(launcher_dir.join(HELPER)).ok();
        Self(file.filter(is_binary).map(Arc::new))
    }

    /// The installed path while it is the same program, because a process is named after its path.
    pub(super) fn path(&self, launcher_dir: &Path) -> PathBuf {
        let installed = launcher_dir.join(HELPER);
        match &self.0 {
            Some(file) if inode(file.metadata()) != inode(installed.metadata()) => {
                format!("/proc/self/fd/{}", file.as_raw_fd()).into()
            }
            _ => installed,
        }
    }
}

/// An interpreter could not open a script through a descriptor that closes on `exec`.
fn is_binary(file: &File) -> bool {
    let mut start = [0; 2];
    file.read_exact_at(&mut start, 0).is_ok() && start != *b"#!"
}

fn inode(metadata: io::Result<std::fs::Metadata>) -> Option<(u64, u64)> {
    metadata.ok().map(|file| (file.dev(), file.ino()))
}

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
            &self.agent.logger_helper.path(&self.agent.launcher_dir),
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
        let is_logrotate = matches!(self.agent.logger, super::Logger::Logrotate(_));
        let command = Command {
            path,
            arguments,
            environment,
            standard,
            inherit,
            // The logrotate helper starts its session itself, and Apache's exits if it has one.
            session: !is_logrotate,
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
