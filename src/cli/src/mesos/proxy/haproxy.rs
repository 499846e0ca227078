//! Runs HAProxy as a child process, and gives it its servers.
//!
//! A new configuration needs a new process, which inherits the listening sockets of the current
//! one. The current process is told to finish its connections only once the new one answers, so a
//! configuration that fails changes nothing.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use std::{env, fs};

use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use proxy_core::haproxy::{PREAMBLE, SHOW_SLOTS, SOCKET_VARIABLE, Slots, configuration};
use proxy_core::selection::Servers;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::process::{Child, ChildStderr, Command};
use tokio::time::{sleep, timeout};

use super::file::Setup;
use crate::mesos::Failure;
use crate::mesos::run::Log;

/// For a check, a start or a command.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// For open connections when the proxy stops. The ports are closed meanwhile.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
const START_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A line must fit into HAProxy's buffer of 16 KiB.
const COMMANDS_PER_LINE: usize = 50;
const MOST_MESSAGE_BYTES: u64 = 64 << 10;
const INCLUDED_COPY: &str = "included.cfg";

pub struct Haproxy {
    /// Only its owner can enter it, because the sockets in it control HAProxy.
    directory: TempDir,
    current: Option<Process>,
    /// Earlier processes that still have connections.
    finishing: Vec<Child>,
    starts: u64,
}

struct Process {
    child: Child,
    socket: PathBuf,
}

impl Haproxy {
    pub fn new() -> Result<Self, Failure> {
        let mut builder = tempfile::Builder::new();
        let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
        let directory = builder
            .prefix("mesos-proxy-")
            .permissions(private)
            .tempdir();
        Ok(Self {
            directory: directory.map_err(|error| Failure::of_file(&env::temp_dir(), &error))?,
            current: None,
            finishing: Vec::new(),
            starts: 0,
        })
    }

    /// Makes HAProxy run with these servers, and returns what it then reports.
    pub async fn update(&mut self, setup: &Setup, servers: &[Servers]) -> Result<Slots, Failure> {
        (self.finishing).retain_mut(|child| matches!(child.try_wait(), Ok(None)));
        self.forget_exited_process();

        if let Some(process) = &self.current {
            match process.set_servers(servers).await {
                Ok(Some(slots)) => return Ok(slots),
                Ok(None) => {}
                Err(error) => {
                    Log::default().line(&format!("Replacing HAProxy, which has failed: {error}"));
                }
            }
        }
        self.replace(setup, servers).await
    }

    /// Checks a configuration, and starts a process with it.
    pub async fn replace(&mut self, setup: &Setup, servers: &[Servers]) -> Result<Slots, Failure> {
        self.starts += 1;
        self.check(setup, servers).await?;

        let mut command = self.command();
        // It stays a child, even if the included sections say `daemon`.
        command.arg("-db");
        self.forget_exited_process();
        if let Some(current) = &self.current {
            command.arg("-x").arg(&current.socket);
        }

        let mut process = Process {
            child: command.spawn().map_err(start_failure)?,
            socket: self.socket(),
        };
        let messages = tokio::spawn(first_messages(process.child.stderr.take()));
        let Some(slots) = in_time(process.wait_for_start())
            .await
            .map_err(start_failure)?
        else {
            let messages = messages.await.unwrap_or_default();
            return Err(self.refusal("HAProxy cannot start", &messages, setup));
        };

        let previous = self.current.replace(process);
        self.finishing.extend(previous.map(Process::finish));
        Ok(slots)
    }

    pub async fn check_without_servers(&self, setup: &Setup) -> Result<(), Failure> {
        let servers = vec![Servers::new(); setup.routes.len()];
        self.check(setup, &servers).await
    }

    /// What still runs afterwards is killed.
    pub async fn stop(mut self) {
        let current = self.current.take();
        self.finishing.extend(current.map(Process::finish));
        let exits = async {
            for child in &mut self.finishing {
                let _ = child.wait().await;
            }
        };
        let _ = timeout(STOP_TIMEOUT, exits).await;
    }

    fn forget_exited_process(&mut self) {
        if let Some(Ok(Some(status))) = self.current.as_mut().map(|one| one.child.try_wait()) {
            Log::default().line(&format!("HAProxy has ended ({status}). Starting it again"));
            self.current = None;
        }
    }

    /// Writes the files that [`Self::command`] names.
    async fn check(&self, setup: &Setup, servers: &[Servers]) -> Result<(), Failure> {
        let routes = configuration(&setup.routes, servers);
        let included = setup.included.as_ref().map_or("", |one| &one.text);
        for (path, text) in self.files().iter().zip([PREAMBLE, included, &routes]) {
            fs::write(path, text).map_err(|error| Failure::of_file(path, &error))?;
        }

        let checked = in_time(self.command().arg("-c").output()).await;
        let output = checked.map_err(start_failure)?;
        if output.status.success() {
            return Ok(());
        }
        let messages = String::from_utf8_lossy(&output.stderr);
        Err(self.refusal("HAProxy refuses the configuration", &messages, setup))
    }

    fn files(&self) -> [PathBuf; 3] {
        ["preamble.cfg", INCLUDED_COPY, "routes.cfg"].map(|name| self.directory.path().join(name))
    }

    /// Each process has its own, so that a command cannot reach one that is finishing.
    fn socket(&self) -> PathBuf {
        self.directory.path().join(format!("{}.sock", self.starts))
    }

    fn command(&self) -> Command {
        // Debian's PATH has /usr/sbin only for root.
        let mut search_path = env::var_os("PATH").unwrap_or_else(|| "/usr/bin".into());
        search_path.push(":/usr/sbin");

        let mut command = Command::new("haproxy");
        command.env("PATH", search_path);
        command.env(SOCKET_VARIABLE, self.socket());
        for file in self.files() {
            command.arg("-f").arg(file);
        }
        command.stdin(Stdio::null()).stderr(Stdio::piped());

        // Ctrl-C must not reach it, and it must not outlive the process that updates its servers.
        command.process_group(0).kill_on_drop(true);
        // SAFETY: the hook makes one system call, and does not allocate.
        unsafe { command.pre_exec(|| Ok(set_pdeathsig(Signal::SIGKILL)?)) };
        command
    }

    /// HAProxy's alerts, in which the included file has the operator's name for it.
    fn refusal(&self, title: &str, messages: &str, setup: &Setup) -> Failure {
        let lines = messages
            .lines()
            .filter(|line| !line.starts_with("[NOTICE]"));
        let mut text = lines.fold(format!("{title}:"), |text, line| text + "\n" + line);
        if let Some(included) = &setup.included {
            let copy = self.directory.path().join(INCLUDED_COPY);
            text = text.replace(&*copy.to_string_lossy(), &included.path.to_string_lossy());
        }
        Failure::new(text)
    }
}

impl Process {
    /// `None` if it exits instead. It answers only once all its ports are open.
    async fn wait_for_start(&mut self) -> io::Result<Option<Slots>> {
        while self.child.try_wait()?.is_none() {
            if let Ok(slots) = self.slots().await {
                return Ok(Some(slots));
            }
            sleep(START_POLL_INTERVAL).await;
        }
        Ok(None)
    }

    /// `None` if a route has too few slots.
    async fn set_servers(&self, servers: &[Servers]) -> io::Result<Option<Slots>> {
        let slots = self.slots().await?;
        let Some(commands) = slots.commands(servers) else {
            return Ok(None);
        };
        if commands.is_empty() {
            return Ok(Some(slots));
        }

        let mut responses = String::new();
        for line in commands.chunks(COMMANDS_PER_LINE) {
            responses += &in_time(ask(&self.socket, &line.join("; "))).await?;
        }

        // The responses are sentences that differ between releases, so the result is read back.
        let slots = self.slots().await?;
        match slots.commands(servers).is_some_and(|rest| rest.is_empty()) {
            true => Ok(Some(slots)),
            false => Err(io::Error::other(outcomes::brief(&responses))),
        }
    }

    async fn slots(&self) -> io::Result<Slots> {
        let response = in_time(ask(&self.socket, SHOW_SLOTS)).await?;
        Slots::parse(&response).ok_or_else(|| io::Error::other("its list of servers is malformed"))
    }

    /// Makes it close its ports, and exit after its last connection.
    fn finish(self) -> Child {
        if let Some(pid) = self.child.id() {
            let _ = kill(Pid::from_raw(pid as i32), Signal::SIGUSR1);
        }
        let _ = fs::remove_file(&self.socket);
        self.child
    }
}

async fn ask(socket: &Path, line: &str) -> io::Result<String> {
    let mut stream = UnixStream::connect(socket).await?;
    stream.write_all(format!("{line}\n").as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

async fn in_time<T>(work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = |_| io::Error::other(format!("it does not answer within {RESPONSE_TIMEOUT:?}"));
    timeout(RESPONSE_TIMEOUT, work).await.map_err(late)?
}

/// Returns when the process exits. Later messages, about each change of a slot, are discarded.
async fn first_messages(stderr: Option<ChildStderr>) -> String {
    let mut first = Vec::new();
    if let Some(mut stderr) = stderr {
        let _ = (&mut stderr)
            .take(MOST_MESSAGE_BYTES)
            .read_to_end(&mut first)
            .await;
        let _ = tokio::io::copy(&mut stderr, &mut tokio::io::sink()).await;
    }
    String::from_utf8_lossy(&first).into_owned()
}

fn start_failure(error: io::Error) -> Failure {
    Failure::new(match error.kind() {
        ErrorKind::NotFound => "haproxy is not in PATH or /usr/sbin. Install HAProxy".to_owned(),
        _ => format!("Cannot run haproxy: {}", stout::strerror(&error)),
    })
}
