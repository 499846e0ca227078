//! The I/O switchboards of containers: a helper process between a container and its log files, which clients attach
//! to. Containers with a terminal and those of sessions have one. It survives the agent, as the container does.
//!
//! Upstream: `IOSwitchboard` in `src/slave/containerizer/mesos/io/switchboard.cpp`; the helper is `launch::switchboard`.

use std::fs::File;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use linux::process::Watch;
use nix::pty::{grantpt, posix_openpt, ptsname_r, unlockpt};
use nix::sys::signal::Signal;
use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerLimitation};
use proto::mesos::task_status::Reason;
use tokio::sync::watch;

use crate::host::process::{Handle, Leader, bears_name};
use crate::files::sandbox::{Output, chown_to_user, give_pipes};
use crate::host::spawn::Command;
use crate::files::{checkpoint, paths};
use crate::Config;

/// How long a switchboard may wait for a client after its container has ended.
const GRACE_PERIOD: Duration = Duration::from_secs(5);
/// How long it may take to listen, and to end after SIGTERM.
const PATIENCE: Duration = Duration::from_secs(60);

/// What a container gets as its standard files.
#[derive(Debug)]
pub struct ContainerIo {
    /// Standard input.
    pub stdin: OwnedFd,
    /// Standard output.
    pub stdout: OwnedFd,
    /// Standard error.
    pub stderr: OwnedFd,
    /// The path of the terminal that all three are.
    pub terminal: Option<String>,
}

/// Whether the container has one.
pub fn is_needed(config: &ContainerConfig) -> bool {
    let terminal = config.container_info.as_ref().is_some_and(|info| info.tty_info.is_some());
    terminal || config.container_class() == ContainerClass::Debug
}

/// A helper process.
#[derive(Debug, Clone)]
pub struct Switchboard {
    pid: i32,
    process: Weak<Watch>,
    /// `Some` once it has ended, with its wait status if that is known.
    ended: watch::Receiver<Option<Option<i32>>>,
    /// Unknown if its checkpoint is damaged.
    socket: Option<PathBuf>,
}

/// Both ends of what is between a container and its switchboard.
struct Wires {
    container: ContainerIo,
    /// Standard input, output, error. With a terminal all are one.
    switchboard: Vec<OwnedFd>,
}

fn pipes(user: Option<&str>) -> std::io::Result<Wires> {
    let (stdin, to) = std::io::pipe()?;
    let (out, stdout) = std::io::pipe()?;
    let (err, stderr) = std::io::pipe()?;
    give_pipes(&[stdin.as_fd(), stdout.as_fd(), stderr.as_fd()], user);
    let container =
        ContainerIo { stdin: stdin.into(), stdout: stdout.into(), stderr: stderr.into(), terminal: None };
    Ok(Wires { container, switchboard: vec![to.into(), out.into(), err.into()] })
}

fn terminal(user: Option<&str>) -> Result<Wires, String> {
    use nix::fcntl::OFlag;
    let failed = |what: &str, errno: nix::errno::Errno| format!("Failed to {what}: {}", errno.desc());
    let master = posix_openpt(OFlag::O_RDWR | OFlag::O_NOCTTY | OFlag::O_CLOEXEC)
        .map_err(|errno| failed("open a master pseudo terminal", errno))?;
    let path = ptsname_r(&master).map_err(|errno| failed("get the slave pseudo terminal path", errno))?;
    unlockpt(&master).map_err(|errno| failed("unlock the slave pseudo terminal", errno))?;
    grantpt(&master).map_err(|errno| failed("grant the slave pseudo terminal", errno))?;
    if let Some(user) = user {
        chown_to_user(Path::new(&path), user)
            .map_err(|error| format!("Failed to chown the slave pseudo terminal: {error}"))?;
    }
    let open = || {
        let file = File::options().read(true).write(true).custom_flags(libc::O_NOCTTY).open(&path);
        file.map(OwnedFd::from)
            .map_err(|error| format!("Failed to open the slave pseudo terminal: {}", stout::strerror(&error)))
    };
    let container = ContainerIo { stdin: open()?, stdout: open()?, stderr: open()?, terminal: Some(path.clone()) };
    Ok(Wires { container, switchboard: vec![OwnedFd::from(master)] })
}

impl Switchboard {
    /// Starts one for a container whose log files are `output`, and leaves word of it in the container's runtime
    /// directory. Blocks, on a thread of the runtime.
    pub(crate) fn start(
        settings: &Config,
        runtime: &Path,
        config: &ContainerConfig,
        output: &Output,
    ) -> Result<(Switchboard, ContainerIo), String> {
        let directory = runtime.join(paths::SWITCHBOARD);
        std::fs::create_dir_all(&directory).map_err(|error| {
            format!("Error creating 'IOSwitchboard' checkpoint directory: {}", stout::strerror(&error))
        })?;
        let record = |name: &str, text: &str| {
            checkpoint::write(&directory.join(name), text.as_bytes())
                .map_err(|error| format!("Failed to checkpoint container's io switchboard {name}: {}", stout::strerror(&error)))
        };
        // First the socket, by which a later agent finds a process whose ID was not written.
        let socket = new_socket();
        record(paths::SOCKET, &socket)?;
        let (switchboard, io) = Switchboard::spawn(settings, config, output, socket)?;
        record(paths::PID, &switchboard.pid.to_string()).inspect_err(|_| switchboard.signal(Signal::SIGKILL))?;
        Ok((switchboard, io))
    }

    /// As [`Switchboard::start`], but a later agent cannot take it over.
    pub fn start_unrecorded(settings: &Config, config: &ContainerConfig, output: &Output) -> Result<(Switchboard, ContainerIo), String> {
        Switchboard::spawn(settings, config, output, new_socket())
    }

    fn spawn(settings: &Config, config: &ContainerConfig, output: &Output, socket: String) -> Result<(Switchboard, ContainerIo), String> {
        let tty = config.container_info.as_ref().is_some_and(|info| info.tty_info.is_some());
        let owner = config.user.as_deref();
        let wires = if tty {
            terminal(owner)?
        } else {
            pipes(owner).map_err(|error| format!("Failed to create pipes: {}", stout::strerror(&error)))?
        };
        let number = |index: usize| wires.switchboard.get(index).or(wires.switchboard.first()).map_or(-1, |fd| fd.as_raw_fd());
        let program = settings.launcher_dir.join("mesos-io-switchboard");
        let arguments = [
            "mesos-io-switchboard".to_owned(),
            format!("--heartbeat_interval={}", settings.heartbeat_interval),
            format!("--socket_address={socket}"),
            format!("--stderr_from_fd={}", number(2)),
            "--stderr_to_fd=2".to_owned(),
            format!("--stdin_to_fd={}", number(0)),
            format!("--stdout_from_fd={}", number(1)),
            "--stdout_to_fd=1".to_owned(),
            format!("--tty={tty}"),
            format!("--wait_for_connection={}", config.container_class() == ContainerClass::Debug),
        ];
        let mut environment = launch::environment::current();
        environment.retain(|name, _| !name.starts_with("LIBPROCESS_") && !name.starts_with("MESOS_"));
        // Apache Mesos's own helper needs an address, which it does not use.
        environment.insert("LIBPROCESS_IP".to_owned(), "127.0.0.1".to_owned());
        let null = File::open("/dev/null").map_err(|error| stout::strerror(&error))?;
        let inherit: Vec<i32> = wires.switchboard.iter().map(AsRawFd::as_raw_fd).collect();
        let pid = crate::host::systemd::spawn_detached(settings, &Command {
            path: &program,
            arguments: &arguments,
            environment: &environment,
            standard: [null.as_raw_fd(), output.stdout.as_raw_fd(), output.stderr.as_raw_fd()],
            inherit: &inherit,
            session: true,
        })
        .map_err(|error| format!("Failed to create io switchboard server process: {}", stout::strerror(&error)))?;
        tracing::debug!("Created I/O switchboard server (pid: {pid}) on socket '{socket}'");
        let handle = Handle::open(pid).map_err(|error| stout::strerror(&error))?;
        Ok((Switchboard { socket: Some(socket.into()), ..Switchboard::watched(handle) }, wires.container))
    }

    /// Takes one over that an earlier agent started; `None` if there is none, or it has ended.
    pub fn recover(runtime: &Path) -> Option<Switchboard> {
        let pid = checkpoint::read_number(&runtime.join(paths::SWITCHBOARD).join(paths::PID)).ok().flatten();
        let socket = socket(runtime);
        let pid = pid.or_else(|| started_for(socket.as_ref()?))?;
        // Another session leader may have its ID by now, and would be signalled when the container ends.
        if Leader::of(pid) != Leader::Running || !bears_name(pid, "mesos-io-switchboard") {
            return None;
        }
        Some(Switchboard { socket, ..Switchboard::watched(Handle::open(pid).ok()?) })
    }

    fn watched(handle: Handle) -> Switchboard {
        let (ending, ended) = watch::channel(None);
        let (pid, process) = (handle.pid(), Arc::downgrade(handle.watch()));
        tokio::spawn(async move {
            handle.ended().await;
            ending.send_replace(Some(handle.reap()));
        });
        Switchboard { pid, process, ended, socket: None }
    }

    fn signal(&self, signal: Signal) {
        if let Some(process) = self.process.upgrade() {
            let _ = process.signal(signal as i32);
        }
    }

    async fn ended(&self) -> Option<i32> {
        let mut ended = self.ended.clone();
        // An error means that the agent ends.
        ended.wait_for(Option::is_some).await.ok().and_then(|status| status.flatten())
    }

    /// Completes when it has ended and should not have: its container must end, too.
    pub async fn failed(&self) -> ContainerLimitation {
        match self.ended().await {
            None | Some(0) => std::future::pending().await,
            Some(status) => ContainerLimitation {
                reason: Some(Reason::IoSwitchboardExited as i32),
                message: Some(format!("'IOSwitchboard' {}", launch::wait_status::describe(status))),
                ..ContainerLimitation::default()
            },
        }
    }

    /// Tells it that no client will connect.
    pub fn stop_waiting(&self) {
        self.signal(Signal::SIGTERM);
    }

    /// Removes the socket of one that has ended, perhaps while no agent ran. Blocks.
    pub fn remove_socket(runtime: &Path) {
        socket(runtime).iter().for_each(|socket| remove(socket));
    }

    /// Lets it end after its container, and removes its socket.
    pub async fn end(&self) {
        for (patience, signal) in [(GRACE_PERIOD, Signal::SIGTERM), (PATIENCE, Signal::SIGKILL)] {
            if tokio::time::timeout(patience, self.ended()).await.is_ok() {
                break;
            }
            tracing::info!("Sending {signal} to I/O switchboard server (pid: {})", self.pid);
            self.signal(signal);
        }
        self.ended().await;
        self.socket.iter().for_each(|socket| remove(socket));
    }

    /// Connects to it, once it listens.
    pub async fn connect(&self) -> Result<tokio::net::UnixStream, String> {
        let socket = self.socket.as_ref().ok_or("Failed to get the io switchboard address: Not found")?;
        let deadline = tokio::time::Instant::now() + PATIENCE;
        while !socket.exists() {
            if self.ended.borrow().is_some() {
                return Err("I/O switchboard has shutdown".to_owned());
            }
            if tokio::time::Instant::now() > deadline {
                return Err(format!("I/O switchboard does not listen on '{}'", socket.display()));
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let stream = tokio::net::UnixStream::connect(&socket).await.map_err(|error| stout::strerror(&error))?;
        // Every user of the machine can read the name in the list of processes, and may have taken it first.
        if !stream.peer_cred().is_ok_and(|peer| peer.uid() == nix::unistd::geteuid().as_raw()) {
            return Err(format!("Another user than the agent's listens on '{}'", socket.display()));
        }
        Ok(stream)
    }
}

fn new_socket() -> String {
    format!("/tmp/mesos-io-switchboard-{}", uuid::Uuid::new_v4())
}

/// A switchboard binds to the longer name, and then renames it.
fn remove(socket: &Path) {
    for suffix in ["", "_provisional"] {
        let _ = std::fs::remove_file(format!("{}{suffix}", socket.display()));
    }
}

/// The process that was told to listen on `socket`. Blocks.
fn started_for(socket: &Path) -> Option<i32> {
    let argument = format!("--socket_address={}", socket.display());
    let read = |pid: &i32, file| std::fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
    // The name comes first, because reading the arguments of a task's process can block.
    let mut switchboards = linux::process::pids().ok()?.into_iter().filter(|pid| read(pid, "comm").starts_with("mesos-io-switch"));
    switchboards.find(|pid| read(pid, "cmdline").split('\0').any(|one| one == argument))
}

fn socket(runtime: &Path) -> Option<PathBuf> {
    let path = runtime.join(paths::SWITCHBOARD).join(paths::SOCKET);
    checkpoint::read_text(&path).ok().flatten().map(PathBuf::from)
}
