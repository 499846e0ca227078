//! Runs HAProxy as a child process, and gives it its servers.
//!
//! A new configuration needs a new process, which inherits the listening sockets of the current
//! one. The current process is retired only once the new one answers, so a configuration that fails
//! changes nothing.
//!
//! ```text
//!   current ──its successor answers──► retired ──its last connection ends──► told to exit
//! ```
//!
//! A retired process still gets each change of its servers. A connection that a client has kept
//! open can bring it one more request, which must not reach the next holder of an old port.

mod files;
mod output;
mod socket;

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::time::Duration;
use std::{env, fs, mem};

use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use proxy_core::haproxy::{Features, IDLE_CLOSE_TEST, SOCKET_VARIABLE, Slots};
use proxy_core::routes::{Route, overlap};
use proxy_core::selection::{Plan, Servers};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout};

use self::files::Files;
use self::socket::{POLL_INTERVAL, RESPONSE_TIMEOUT, Socket, in_time};
use super::board::Board;
use super::file::Setup;
use crate::mesos::Failure;
use crate::mesos::run::Log;

/// For open connections when the proxy stops. The ports are closed meanwhile.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// For the update of a retired process, which must not hold up that of the current one.
const BRIEF_TIMEOUT: Duration = Duration::from_secs(2);

pub struct Haproxy {
    files: Files,
    board: Arc<Board>,
    current: Option<Process>,
    retired: Vec<Process>,
    exiting: Vec<Child>,
    starts: u64,
}

struct Process {
    child: Child,
    socket: Socket,
    routes: Vec<Route>,
    own_listeners: Option<BTreeSet<String>>,
    /// It has given up a port for a successor that did not start.
    lacks_port: bool,
    /// Its former servers that still had connections at its last update.
    lingering: Servers,
    dropped_lines: u64,
    failing_since: Option<Instant>,
}

impl Haproxy {
    pub fn new(board: Arc<Board>) -> Result<Self, Failure> {
        Ok(Self {
            files: Files::new()?,
            board,
            current: None,
            retired: Vec::new(),
            exiting: Vec::new(),
            starts: 0,
        })
    }

    /// Those of all processes.
    pub fn routes(&self) -> impl Iterator<Item = &Route> {
        self.processes().flat_map(|process| &process.routes)
    }

    /// The former servers that still have connections.
    pub fn lingering(&self) -> Servers {
        let servers = self.processes().flat_map(|process| &process.lingering);
        servers.copied().collect()
    }

    /// Gives each process the plan's servers, and returns what the current one then reports.
    pub async fn update(&mut self, setup: &Setup, plan: &Plan) -> Result<Slots, Failure> {
        (self.exiting).retain_mut(|child| matches!(child.try_wait(), Ok(None)));
        let slots = match self.update_current(plan).await {
            Some(slots) => slots,
            None => self.replace(setup, plan).await?,
        };
        self.update_retired(plan).await;
        Ok(slots)
    }

    /// Checks a configuration, and starts a process with it.
    pub async fn replace(&mut self, setup: &Setup, plan: &Plan) -> Result<Slots, Failure> {
        let routes = &setup.file.routes;
        let servers = Vec::from_iter(plan.of(routes).into_iter().map(|one| one.servers));
        self.starts += 1;
        let files = self.check(setup, &servers).await?;

        let mut command = self.command(&files);
        // It stays a child, even if the included sections say `daemon`.
        command.arg("-db");
        self.forget_exited_process();
        if let Some(current) = &mut self.current {
            current.make_room(routes).await.map_err(start_failure)?;
            command.arg("-x").arg(&current.socket.0);
        }

        let in_use = Vec::from_iter(routes.iter().chain(self.routes()).cloned());
        self.board.traffic().set_routes(&in_use);
        let (stderr, messages) = output::open(routes, self.board.clone()).map_err(start_failure)?;
        let mut process = Process {
            child: command.stderr(stderr).spawn().map_err(start_failure)?,
            socket: Socket(self.socket()),
            routes: routes.clone(),
            own_listeners: setup.own_listeners(),
            lacks_port: false,
            lingering: Servers::new(),
            dropped_lines: 0,
            failing_since: None,
        };
        // It has a copy of the pipe's end, and the messages are complete only once that is closed.
        drop(command);

        let started = in_time(process.wait_for_start()).await;
        let Some(slots) = started.map_err(start_failure)? else {
            let messages = messages.await.unwrap_or_default();
            return Err(self.files.refusal("HAProxy cannot start", &messages, setup));
        };

        if let Some(previous) = self.current.replace(process) {
            self.retire(previous, setup).await;
        }
        Ok(slots)
    }

    pub async fn check_without_servers(&self, setup: &Setup) -> Result<(), Failure> {
        let servers = vec![Servers::new(); setup.file.routes.len()];
        self.check(setup, &servers).await.map(drop)
    }

    /// What still runs afterwards is killed.
    pub async fn stop(mut self) {
        let processes = self.current.into_iter().chain(self.retired);
        self.exiting.extend(processes.map(Process::finish));
        let exits = async {
            for child in &mut self.exiting {
                let _ = child.wait().await;
            }
        };
        let _ = timeout(STOP_TIMEOUT, exits).await;
    }

    async fn retire(&mut self, process: Process, successor: &Setup) {
        // If they differ, the proxy cannot tell which sockets are shared, and only a signal frees
        // the others.
        if process.own_listeners.is_none() || process.own_listeners != successor.own_listeners() {
            return self.exiting.push(process.finish());
        }

        let dropped = process.ports_without(&successor.file.routes);
        match process.socket.retire(dropped).await {
            Ok(()) => self.retired.push(process),
            Err(error) => process.kill(&error).await,
        }
    }

    fn processes(&self) -> impl Iterator<Item = &Process> {
        self.current.iter().chain(&self.retired)
    }

    /// `None` if a new process is needed.
    async fn update_current(&mut self, plan: &Plan) -> Option<Slots> {
        self.forget_exited_process();
        let process = self.current.as_mut().filter(|one| !one.lacks_port)?;
        let error = match process.update_if_slots_suffice(plan, &self.board).await {
            Ok(slots) => return slots,
            Err(error) => error,
        };

        // A frozen process keeps its ports, and cannot hand them to its successor. The second
        // question spares one that was only paused together with the proxy.
        match timeout(BRIEF_TIMEOUT, process.socket.info()).await {
            Ok(Ok(_)) => {
                Log::default().line(&format!("Replacing HAProxy, which has failed: {error}"))
            }
            // Its sockets close before it has ended, and its exit status is the better cause.
            Ok(Err(_)) if timeout(BRIEF_TIMEOUT, process.child.wait()).await.is_ok() => {
                self.forget_exited_process();
            }
            _ => self.current.take()?.kill(&error).await,
        }
        None
    }

    async fn update_retired(&mut self, plan: &Plan) {
        for mut process in mem::take(&mut self.retired) {
            if !matches!(process.child.try_wait(), Ok(None)) {
                continue;
            }

            let result = timeout(BRIEF_TIMEOUT, process.update_retired(plan, &self.board)).await;
            match result.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into())) {
                Ok(0) => self.exiting.push(process.finish()),
                Ok(_) => {
                    process.failing_since = None;
                    self.retired.push(process);
                }
                Err(error) => {
                    let since = process.failing_since.get_or_insert_with(Instant::now);
                    match since.elapsed() < RESPONSE_TIMEOUT {
                        true => self.retired.push(process),
                        false => process.kill(&error).await,
                    }
                }
            }
        }
    }

    fn forget_exited_process(&mut self) {
        if let Some(Ok(Some(status))) = self.current.as_mut().map(|one| one.child.try_wait()) {
            Log::default().line(&format!("HAProxy has ended ({status}). Starting it again"));
            self.current = None;
        }
    }

    /// Writes the configuration, and returns its files.
    async fn check(&self, setup: &Setup, servers: &[Servers]) -> Result<Vec<PathBuf>, Failure> {
        // The package can be upgraded while the proxy runs.
        let test = [self.files.write("test.cfg", IDLE_CLOSE_TEST)?];
        let features = Features {
            has_idle_close: self.try_out(&test).await?.status.success(),
        };

        let files = self.files.write_setup(setup, servers, features)?;
        let output = self.try_out(&files).await?;
        if output.status.success() {
            return Ok(files);
        }
        let messages = String::from_utf8_lossy(&output.stderr);
        Err((self.files).refusal("HAProxy refuses the configuration", &messages, setup))
    }

    async fn try_out(&self, files: &[PathBuf]) -> Result<Output, Failure> {
        let output = in_time(self.command(files).arg("-c").output()).await;
        output.map_err(start_failure)
    }

    /// Each process has its own.
    fn socket(&self) -> PathBuf {
        self.files.path(&format!("{}.sock", self.starts))
    }

    fn command(&self, files: &[PathBuf]) -> Command {
        // Debian's PATH has /usr/sbin only for root.
        let mut search_path = env::var_os("PATH").unwrap_or_else(|| "/usr/bin".into());
        search_path.push(":/usr/sbin");

        let mut command = Command::new("haproxy");
        command.env("PATH", search_path);
        command.env(SOCKET_VARIABLE, self.socket());
        for file in files {
            command.arg("-f").arg(file);
        }
        command.stdin(Stdio::null());

        // Ctrl-C must not reach it, and it must not outlive the process that updates its servers.
        command.process_group(0).kill_on_drop(true);
        // SAFETY: the hook makes one system call, and does not allocate.
        unsafe { command.pre_exec(|| Ok(set_pdeathsig(Signal::SIGKILL)?)) };
        command
    }
}

impl Process {
    /// `None` if it exits instead. It answers only once all its ports are open.
    async fn wait_for_start(&mut self) -> io::Result<Option<Slots>> {
        while self.child.try_wait()?.is_none() {
            if let Ok(slots) = self.socket.slots().await {
                return Ok(Some(slots));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(None)
    }

    /// A port cannot be open on all addresses and on one, so a route that moves between them is
    /// closed until the successor has started.
    async fn make_room(&mut self, routes: &[Route]) -> io::Result<()> {
        let mut in_the_way = self.ports_without(routes);
        in_the_way.retain(|old| routes.iter().any(|new| overlap(*old, new.listen.0)));
        self.lacks_port |= !in_the_way.is_empty();
        self.socket.close_ports(in_the_way).await
    }

    /// Its addresses that none of these routes has.
    fn ports_without(&self, routes: &[Route]) -> Servers {
        let addresses =
            |routes: &[Route]| Servers::from_iter(routes.iter().map(|one| one.listen.0));
        &addresses(&self.routes) - &addresses(routes)
    }

    async fn update_if_slots_suffice(
        &mut self,
        plan: &Plan,
        board: &Board,
    ) -> io::Result<Option<Slots>> {
        let selections = plan.of(&self.routes);
        let slots = self.socket.address_slots(&selections).await?;
        if !slots.suffice_for(&selections) {
            return Ok(None);
        }
        let slots = self.socket.switch(slots, &selections).await?;
        self.take_stock(&slots, board).await?;
        Ok(Some(slots))
    }

    /// Returns the number of its connections. It does without the servers that find no slot.
    async fn update_retired(&mut self, plan: &Plan, board: &Board) -> io::Result<u64> {
        let selections = plan.of(&self.routes);
        let slots = self.socket.address_slots(&selections).await?;
        let slots = self.socket.switch(slots, &selections).await?;
        self.take_stock(&slots, board).await
    }

    /// Returns the number of its connections.
    async fn take_stock(&mut self, slots: &Slots, board: &Board) -> io::Result<u64> {
        self.lingering = slots.lingering().collect();
        let info = self.socket.info().await?;
        board.traffic().uncounted += info.dropped_lines.saturating_sub(self.dropped_lines);
        self.dropped_lines = info.dropped_lines;
        Ok(info.connections)
    }

    /// Makes it close its ports, and exit after its last connection.
    fn finish(self) -> Child {
        if let Some(pid) = self.child.id() {
            let _ = kill(Pid::from_raw(pid as i32), Signal::SIGUSR1);
        }
        let _ = fs::remove_file(&self.socket.0);
        self.child
    }

    /// Its servers can no longer be changed, and could lead to others' tasks.
    async fn kill(mut self, error: &io::Error) {
        Log::default().line(&format!(
            "Killing a process of HAProxy, which has failed: {error}"
        ));
        let _ = in_time(self.child.kill()).await;
        let _ = fs::remove_file(&self.socket.0);
    }
}

fn start_failure(error: io::Error) -> Failure {
    Failure::new(match error.kind() {
        ErrorKind::NotFound => "haproxy is not in PATH or /usr/sbin. Install HAProxy".to_owned(),
        _ => format!("Cannot run haproxy: {}", stout::strerror(&error)),
    })
}
