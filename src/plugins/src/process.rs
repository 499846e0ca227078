//! The process of a plug-in: its environment, its socket and its end.
//!
//! The program shares a process group with a *watchdog*, a shell that reads a pipe from the daemon. When the pipe closes, however the
//! daemon ended, the watchdog kills the group. Unlike a parent-death signal, this also reaches the children of a wrapper script
//! and programs that change their user.
//!
//! Its output passes through a *relay* outside that group, which ends with the last writer. A child that has left the group would
//! otherwise get SIGPIPE once the daemon is gone.

use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use nix::libc;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::{Pid, mkdtemp};
use tokio::io::AsyncWriteExt;
use tokio::net::UnixStream;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::socket::Socket;
use crate::{SOCKET_VARIABLE, output};

/// `$1` is the socket's directory. One line on standard input says that the daemon has removed it.
const WATCHDOG: &str =
    r#"trap '' HUP INT TERM; read -r line || rm -rf -- "$1"; read -r line; kill -s KILL 0"#;

/// The first `cat` ends when the daemon does.
const RELAY: &str = "PATH=/usr/bin:/bin:$PATH; cat; exec cat >/dev/null";

/// The variables that a program inherits. Others may hold the daemon's secrets.
const INHERITED: [&str; 11] = [
    "PATH",
    "HOME",
    "USER",
    "LOGNAME",
    "LANG",
    "LC_ALL",
    "TZ",
    "TMPDIR",
    "LD_LIBRARY_PATH",
    "SSL_CERT_FILE",
    "SSL_CERT_DIR",
];

/// The longest parent directory for which the socket's path fits into `sun_path`.
const MAX_PARENT_BYTES: usize = 70;

/// The time between SIGTERM and SIGKILL.
const GRACE_PERIOD: Duration = Duration::from_secs(2);

/// Dropping it kills the program.
pub(crate) struct Process {
    program: Child,
    pid: u32,
    /// Leads the group. It is reaped last, so the group's ID cannot be reused before.
    watchdog: Child,
    group: Pid,
    /// `None` once removed.
    directory: Option<PathBuf>,
    socket: PathBuf,
}

impl Process {
    pub(crate) fn spawn(file: &Path) -> io::Result<Self> {
        let directory = private_directory()?;
        let mut watchdog = command(Path::new("/bin/sh"), 0);
        watchdog
            .args(["-c", WATCHDOG, "mesos-plugin-watchdog"])
            .arg(&directory);
        let watchdog = watchdog
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        let watchdog = watchdog.inspect_err(|_| drop(std::fs::remove_dir(&directory)))?;
        let group = watchdog.id().ok_or(io::ErrorKind::NotFound)?.cast_signed();

        let socket = directory.join("socket");
        let writer = relay_to_log(file)?;
        let mut program = command(file, group);
        program
            .env(SOCKET_VARIABLE, &socket)
            .env("PYTHONUNBUFFERED", "1");
        let program = program
            .stdin(Stdio::null())
            .stdout(writer.try_clone()?)
            .stderr(writer)
            .kill_on_drop(true)
            .spawn()?;
        let pid = program.id().unwrap_or_default();
        Ok(Self {
            program,
            pid,
            watchdog,
            group: Pid::from_raw(group),
            directory: Some(directory),
            socket,
        })
    }

    pub(crate) fn pid(&self) -> u32 {
        self.pid
    }

    /// Completes when the program listens.
    pub(crate) fn listening(&self) -> impl Future<Output = (Socket, UnixStream)> + use<> {
        let path = self.socket.clone();
        async move { Socket::listening(&path).await }
    }

    /// After this, nobody else can connect.
    pub(crate) async fn remove_socket(&mut self) {
        let Some(directory) = self.directory.take() else {
            return;
        };
        let _ = tokio::fs::remove_dir_all(directory).await;
        if let Some(pipe) = &mut self.watchdog.stdin {
            let _ = pipe.write_all(b"\n").await;
        }
    }

    pub(crate) async fn exited(&mut self) -> io::Result<ExitStatus> {
        self.program.wait().await
    }

    /// Ends the program and the rest of its group.
    pub(crate) async fn stop(mut self) {
        let _ = killpg(self.group, Signal::SIGTERM);
        let _ = timeout(GRACE_PERIOD, self.program.wait()).await;
        self.remove_socket().await;
        let _ = killpg(self.group, Signal::SIGKILL);
        // A process in uninterruptible sleep must not keep its successor from starting.
        let _ = timeout(GRACE_PERIOD, self.program.kill()).await;
        let _ = timeout(GRACE_PERIOD, self.watchdog.wait()).await;
    }
}

/// A pipe whose lines are logged as the output of `file`.
fn relay_to_log(file: &Path) -> io::Result<io::PipeWriter> {
    let (reader, writer) = io::pipe()?;
    let mut relay = command(Path::new("/bin/sh"), 0)
        .args(["-c", RELAY, "mesos-plugin-output"])
        .current_dir("/")
        .stdin(reader)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()?;
    let lines = relay.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
    let name = file.display().to_string();
    tokio::spawn(async move {
        output::log(name, lines).await;
        relay.wait().await
    });
    Ok(writer)
}

/// A new directory with mode 0700. It is not under the work directory, whose path may be too long for a socket.
fn private_directory() -> io::Result<PathBuf> {
    let parents = [
        std::env::temp_dir(),
        "/tmp".into(),
        "/run".into(),
        "/dev/shm".into(),
    ];
    let mut usable = parents
        .iter()
        .filter(|parent| parent.is_absolute() && parent.as_os_str().len() <= MAX_PARENT_BYTES);
    let created = usable.find_map(|parent| mkdtemp(&parent.join("mesos-plugin-XXXXXX")).ok());
    created.ok_or_else(|| {
        io::Error::other(
            "cannot create a directory for its socket in $TMPDIR, /tmp, /run or /dev/shm",
        )
    })
}

/// A command in the process group `group` (0 for a new one) that inherits no descriptors and few variables.
fn command(file: &Path, group: i32) -> Command {
    let mut command = std::process::Command::new(file);
    command.process_group(group).env_clear();
    command.envs(
        INHERITED
            .iter()
            .filter_map(|name| Some((name, std::env::var_os(name)?))),
    );
    let open = std::fs::read_dir("/proc/self/fd")
        .into_iter()
        .flatten()
        .flatten();
    let open: Vec<i32> = open
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .filter(|fd| *fd > 2)
        .collect();
    // SAFETY: between fork and exec the closure allocates nothing, and only calls `fcntl`, which is async-signal-safe.
    unsafe {
        command.pre_exec(move || {
            for fd in &open {
                libc::fcntl(*fd, libc::F_SETFD, libc::FD_CLOEXEC);
            }
            Ok(())
        });
    }
    command.into()
}
