//! Runs `logrotate` once, with nothing that it needs in reach of the task.

use std::fs::{File, Metadata, Permissions};
use std::io::{self, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use guards::Held;
use nix::errno::Errno;
use nix::unistd::{AccessFlags, access, geteuid, mkdtemp};

use super::{PAGE, report};
use crate::program::{self, Call};
use crate::relay::Rotation;

/// How long the container's output waits for `logrotate`.
const ROTATION_TIMEOUT: Duration = Duration::from_secs(30);

/// Why `logrotate` was not started.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("the logger's user may no longer write to the sandbox")]
    NoAccess,
    #[error("{}", stout::strerror(.0))]
    Io(#[from] io::Error),
}

/// Rotates the file `path` in `directory`. If `logrotate` exceeds its timeout, the result
/// disconnects when it exits.
pub(super) fn run(
    settings: &Rotation,
    directory: &Held,
    path: &Path,
) -> Result<Option<Receiver<()>>, Error> {
    if access(&directory.path(), AccessFlags::W_OK | AccessFlags::X_OK) == Err(Errno::EACCES) {
        return Err(Error::NoAccess);
    }

    let is_among_others = is_open_to_others(&directory.metadata()?) || is_replaceable(path);
    let (call, private) = if geteuid().is_root() && is_among_others {
        let (call, private) = call_among_others(settings, directory, path)?;
        (call, Some(private))
    } else {
        let state = format!("{}.logrotate.state", path.display());
        let call = call(settings, &settings.options, path, &state)?;
        (call, None)
    };

    let (name, (running, rotation)) = (settings.program.clone(), mpsc::channel());
    std::thread::Builder::new().spawn(move || {
        let _running = running;
        match call.run().map(|output| output.status) {
            Ok(status) if status.success() => {}
            Ok(status) => report(format_args!("{name}: {status}")),
            Err(error) => report(format_args!("{name}: {error}")),
        }
        drop(private);
    })?;

    if rotation.recv_timeout(ROTATION_TIMEOUT) != Err(RecvTimeoutError::Timeout) {
        return Ok(None);
    }
    report(format_args!(
        "{} is still running; '{}' is not rotated until it exits",
        settings.program,
        path.display()
    ));
    Ok(Some(rotation))
}

/// A directory that only this user can enter. It is removed when it is dropped.
struct PrivateDirectory(PathBuf);

impl PrivateDirectory {
    /// Any user can fill `/tmp`. The other two are for a container whose `/run` is read-only.
    fn create() -> nix::Result<PrivateDirectory> {
        let create_in = |parent: &Path| mkdtemp(&parent.join("mesos-logrotate-XXXXXX"));
        create_in(Path::new("/run"))
            .or_else(|_| create_in(Path::new("/dev/shm")))
            .or_else(|_| create_in(&std::env::temp_dir()))
            .map(PrivateDirectory)
    }
}

impl Drop for PrivateDirectory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn is_open_to_others(directory: &Metadata) -> bool {
    directory.uid() != 0 || directory.mode() & 0o022 != 0
}

/// Whether another user than root can put a link in the path of the log's directory. The sandbox
/// of a nested container is `containers/ID` in that of its parent.
fn is_replaceable(log: &Path) -> bool {
    let containers = log.ancestors().skip(2).step_by(2);
    let containers = containers.take_while(|directory| directory.ends_with("containers"));
    let mut above = containers.flat_map(|directory| directory.ancestors().take(2));
    above.any(|directory| match directory.symlink_metadata() {
        Ok(found) => is_open_to_others(&found),
        Err(_) => true,
    })
}

/// Without `su`, root's `logrotate` skips a directory in which others could plant links. It follows
/// none at the log's own names, but would in the directory's path, at its state file and at a
/// relative `olddir`. Rotation by size needs no state from earlier runs.
fn call_among_others(
    settings: &Rotation,
    directory: &Held,
    path: &Path,
) -> io::Result<(Call, PrivateDirectory)> {
    let mut options = format!("su root root\n{}", settings.options);
    if has_relative_olddir(&settings.options) {
        options.push_str("\nnoolddir");
    }

    let private = PrivateDirectory::create()?;
    let state = format!("{}/state", private.0.display());

    // Scripts in the options get this path, and may read the task's ID from it.
    let mut path = path.to_owned();
    if is_replaceable(&path) {
        let (pid, fd) = (std::process::id(), directory.as_fd().as_raw_fd());
        let held = PathBuf::from(format!("/proc/{pid}/fd/{fd}"));
        path = held.join(path.file_name().unwrap_or_default());
    }
    Ok((call(settings, &options, &path, &state)?, private))
}

fn has_relative_olddir(options: &str) -> bool {
    let lines = options.lines();
    let values = lines.filter_map(|line| line.trim_start().strip_prefix("olddir"));
    let mut paths = values.map(|value| value.trim_start_matches([' ', '\t', '=', '"', '\'']));
    paths.any(|path| !path.starts_with('/'))
}

fn call(settings: &Rotation, options: &str, path: &Path, state: &str) -> io::Result<Call> {
    // The path, which has the task's ID, is read as a pattern. Nothing escapes these characters.
    let path = program::literal_pattern(&path.to_string_lossy());
    let path = path.replace(['"', '{', '}', '#', '\n'], "?");
    // `logrotate` puts aside what is larger than it is told.
    let size = settings.max_size.saturating_sub(PAGE as u64);
    let configuration = format!("\"{path}\" {{\n{options}\nsize {size}\n}}\n");

    Ok(Call::new(&settings.program)
        .args(["--state", state, "/proc/self/fd/0"])
        .stdin(in_memory(&configuration)?)
        .stdout(Stdio::null())
        .stderr(Stdio::inherit()))
}

/// In the sandbox, a task could remove the configuration, give it away, or add scripts to it.
fn in_memory(configuration: &str) -> io::Result<File> {
    let mut file = linux::memory_file::create(c"logrotate.conf")?;
    file.write_all(configuration.as_bytes())?;
    // `logrotate` obeys no file that others can write.
    file.set_permissions(Permissions::from_mode(0o444))?;
    Ok(file)
}
