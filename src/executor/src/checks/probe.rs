//! One probe: a command, a `curl`, a request, a connection or a session that is under way. Dropping it ends it.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Instant;

use launch::program::{self, Call, Running};
use launch::{wait_status, warning};
use nix::errno::Errno;
use nix::sched::{CloneFlags, setns};
use nix::unistd::{Gid, Uid, setfsgid, setfsuid, setgid, setgroups, setuid};
use proto::mesos::environment::Variable;
use proto::mesos::{CheckStatusInfo, CommandInfo, ContainerId, check_info, check_status_info};

use super::Place;
use super::checker::Outcome;
use super::docker_exec::{self, Exec};
use super::http::{Exchange, Request, Verdict, curl_is_configured};
use super::output::Output;
use super::session::Session;
use super::spec::Target;
use crate::net::{Interest, Ready};

/// How a probe ended.
pub enum Ending {
    /// It says something about the task.
    Result(Outcome),
    /// It could not be made, for this reason, which has nothing to do with the task.
    Unavailable(String),
    /// Only `curl` can tell.
    NeedsCurl,
}

/// A probe.
pub enum Probe {
    /// A command whose exit code counts.
    Command(Running),
    /// A command in a container of its own.
    Session(Box<Session>),
    /// A command in a Docker container.
    Exec(Box<Exec>),
    /// A `curl` that prints the status code.
    Http(Running),
    /// An HTTP request of this process.
    Request(Box<Exchange>),
    /// A connection that is being made.
    Tcp(Box<Connection>),
}

impl Probe {
    /// Starts a probe. `leftover` is the container of an earlier one, which has to be removed.
    /// `output` is opened for the first command that needs it.
    pub fn start(
        target: &Target,
        place: &Place,
        leftover: Option<ContainerId>,
        docker_socket: Option<&str>,
        output: &mut Option<Output>,
    ) -> Result<Probe, Ending> {
        let failed = |why| Ending::Result(Err(why));
        match target {
            Target::Command(command) => match place {
                Place::Here { environment } => {
                    start_command(&with_plain_secrets(command), environment, open(output)?).map(Probe::Command)
                }
                Place::Image(task) => {
                    start_process(task.inside(with_plain_secrets(command)), open(output)?).map(Probe::Command)
                }
                Place::Nested { agent, container } => {
                    Session::start(agent, container, command, leftover).map(|session| Probe::Session(Box::new(session)))
                }
                Place::Docker { docker, container, environment, .. } => {
                    let client = docker_exec::client(docker, container, command);
                    let output = open(output)?;
                    match docker_socket {
                        Some(socket) => Exec::start(socket, client, environment, output).map(|exec| Probe::Exec(Box::new(exec))),
                        None => start_command(&client, environment, output).map(Probe::Command),
                    }
                }
            },
            Target::Http { url, follows_redirects } => {
                start_curl(url, *follows_redirects, place).map(Probe::Http).map_err(failed)
            }
            Target::Tcp { address } => Connection::start(place, *address).map(|one| Probe::Tcp(Box::new(one))).map_err(failed),
        }
    }

    /// Starts an HTTP probe without `curl`.
    pub fn request(request: &Request, place: &Place) -> Result<Probe, Ending> {
        let socket = connect_from(place, request.address).map_err(|why| Ending::Result(Err(why)))?;
        Ok(Probe::Request(Box::new(Exchange::new(socket, request))))
    }

    /// What timed out, if it does.
    pub fn what(&self) -> &'static str {
        match self {
            Probe::Command(_) | Probe::Session(_) | Probe::Exec(_) => "Command",
            Probe::Http(_) | Probe::Request(_) => "curl",
            Probe::Tcp(_) => "mesos-tcp-connect",
        }
    }

    /// What to wait for.
    pub fn interest(&self) -> Option<Interest> {
        match self {
            Probe::Command(_) | Probe::Http(_) => None,
            Probe::Session(session) => Some(session.interest()),
            Probe::Exec(exec) => exec.interest(),
            Probe::Request(exchange) => Some(exchange.interest()),
            Probe::Tcp(connection) => Some(Interest { fd: connection.socket.as_raw_fd(), write: true }),
        }
    }

    /// Whether the agent or the Docker daemon has yet to start the command.
    pub fn is_starting(&self) -> bool {
        match self {
            Probe::Command(_) | Probe::Http(_) | Probe::Request(_) | Probe::Tcp(_) => false,
            Probe::Session(session) => session.is_starting(),
            Probe::Exec(exec) => exec.is_starting(),
        }
    }

    /// What became of a connection or a session.
    pub fn progress(&mut self, now: Instant, ready: &Ready) -> Option<Ending> {
        let connection = match self {
            Probe::Command(_) | Probe::Http(_) => return None,
            Probe::Session(session) => return session.progress(ready),
            Probe::Exec(exec) => return exec.progress(now, ready),
            Probe::Request(exchange) => return exchange.progress().map(request_ending),
            Probe::Tcp(connection) => connection,
        };
        let tcp = check_status_info::Tcp { succeeded: Some(connection.progress(ready)?) };
        let kind = Some(check_info::Type::Tcp as i32);
        Some(Ending::Result(Ok(CheckStatusInfo { r#type: kind, tcp: Some(tcp), ..CheckStatusInfo::default() })))
    }

    /// It takes too long. A probe that does not end at once tells so by [`Probe::progress`].
    pub fn expire(&mut self, now: Instant, why: String) -> Option<Ending> {
        match self {
            Probe::Command(_) | Probe::Http(_) | Probe::Request(_) | Probe::Tcp(_) => Some(Ending::Result(Err(why))),
            Probe::Session(session) => session.expire(why),
            Probe::Exec(exec) => exec.expire(now, why),
        }
    }

    /// What the next probe has to remove.
    pub fn leftover(self) -> Option<ContainerId> {
        match self {
            Probe::Command(_) | Probe::Exec(_) | Probe::Http(_) | Probe::Request(_) | Probe::Tcp(_) => None,
            Probe::Session(session) => session.leftover(),
        }
    }

    /// The result, if the child that ended is this probe's.
    pub fn reaped(&mut self, now: Instant, pid: i32, status: i32) -> Option<Ending> {
        match self {
            Probe::Command(process) => process.has_exited(pid).then(|| Ending::Result(command_outcome(status))),
            Probe::Http(process) => process.has_exited(pid).then(|| Ending::Result(curl_outcome(process, status))),
            Probe::Exec(exec) => exec.reaped(now, pid, status),
            Probe::Session(_) | Probe::Request(_) | Probe::Tcp(_) => None,
        }
    }
}

/// An executor cannot resolve a reference. It is left out, so that the check inherits the task's
/// variable of that name instead of an empty one.
fn with_plain_secrets(command: &CommandInfo) -> CommandInfo {
    let mut plain = command.clone();
    if let Some(environment) = &mut plain.environment {
        environment.variables.retain(|one| one.secret.is_none());
        let values = launch::secrets::variables(command).into_iter();
        environment.variables.extend(values.map(|(name, value)| Variable {
            name,
            value: Some(value),
            ..Variable::default()
        }));
    }
    plain
}

pub fn start_command(
    info: &CommandInfo,
    environment: &BTreeMap<String, String>,
    output: &Output,
) -> Result<Running, Ending> {
    let mut command = if info.shell() {
        let mut shell = program::command("sh");
        shell.args(["-c", info.value()]);
        shell
    } else {
        let mut command = program::command(info.value());
        command.args(info.arguments.get(1..).unwrap_or_default());
        if let Some(name) = info.arguments.first() {
            command.arg0(name);
        }
        command
    };
    command.env_clear().envs(environment);
    if let Some(environment) = &info.environment {
        command.envs(environment.variables.iter().map(|variable| (&variable.name, variable.value())));
    }
    start_process(command, output)
}

fn start_process(command: Command, output: &Output) -> Result<Running, Ending> {
    let stream = || output.stream().map_err(no_pipe);
    let call = Call::from(command).stdout(stream()?).stderr(stream()?);
    Running::start(call).map_err(|error| Ending::Result(not_started(&error)))
}

fn open(output: &mut Option<Output>) -> Result<&Output, Ending> {
    let opened = output.take().map_or_else(Output::new, Ok).map_err(no_pipe)?;
    Ok(output.insert(opened))
}

fn no_pipe(error: std::io::Error) -> Ending {
    Ending::Result(Err(format!("Failed to create a pipe: {}", stout::strerror(&error))))
}

/// As in 1.11.0, a program that cannot be executed has the error number as its exit code. A shortage gives no result.
fn not_started(error: &program::Error) -> Outcome {
    let why = format!("Failed to create subprocess: {error}");
    let program::Error::Start(cause) = error else { return Err(why) };
    match cause.raw_os_error() {
        None | Some(libc::EAGAIN | libc::ENOMEM | libc::EMFILE | libc::ENFILE) => Err(why),
        Some(errno) => {
            warning!("{why}");
            command_outcome(wait_status::from_exit_code(errno))
        }
    }
}

fn start_curl(url: &str, follows_redirects: bool, place: &Place) -> Result<Running, String> {
    let mut command = program::command("curl");
    // The task's environment is this executor's: a proxy in it knows nothing of this host.
    let redirects = if follows_redirects { "-L" } else { "--no-location" };
    let arguments = ["-s", "-S", redirects, "-k", "--noproxy", "*", "-w", "%{http_code}", "-o", "/dev/null", "-g", url];
    // Without `-q`, curl looks its user up to find a configuration file, and would hang with a directory service.
    let skip_configuration = (!curl_is_configured(place.uid())).then_some("-q");
    let arguments = Vec::from_iter(skip_configuration.into_iter().chain(arguments));
    command.args(&arguments);
    if let Place::Image(task) = place {
        command = task.beside("curl", &arguments);
    }
    if let Some(network) = place.network().cloned() {
        // SAFETY: one system call, on a descriptor that is open, between fork and exec.
        unsafe { command.pre_exec(move || setns(&*network, CloneFlags::CLONE_NEWNET).map_err(Into::into)) };
    }
    if let (Place::Docker { .. }, Some((uid, gid))) = (place, place.user()) {
        crate::helper::keep_paths_only(&mut command);
        // Not `Command::uid`, which would come before the network is entered.
        let assume = move || {
            setgroups(&[])?;
            setgid(Gid::from_raw(gid))?;
            setuid(Uid::from_raw(uid))?;
            Ok(nix::sys::prctl::set_no_new_privs()?)
        };
        // SAFETY: system calls only, between fork and exec.
        unsafe { command.pre_exec(assume) };
    }
    Running::start(command.into()).map_err(|error| format!("Failed to create the curl subprocess: {error}"))
}

/// What a command's wait status says.
pub fn command_outcome(status: i32) -> Outcome {
    if !libc::WIFEXITED(status) {
        return Err(format!("Command {}", wait_status::describe(status)));
    }
    let command = check_status_info::Command { exit_code: Some(libc::WEXITSTATUS(status)) };
    let kind = Some(check_info::Type::Command as i32);
    Ok(CheckStatusInfo { r#type: kind, command: Some(command), ..CheckStatusInfo::default() })
}

/// `curl` ended, so what it printed fits its pipes and is complete.
fn curl_outcome(curl: &mut Running, status: i32) -> Outcome {
    let output = curl.output(status).map_err(|error| format!("Failed to execute curl: {error}"))?;
    if !output.status.success() {
        return Err(format!("curl {}: {}", output.ending(), output.stderr));
    }
    let output = output.excerpt();
    let code: u32 = output.trim().parse().map_err(|_| format!("Unexpected output from curl: {output}"))?;
    http_outcome(code)
}

fn request_ending(verdict: Verdict) -> Ending {
    match verdict {
        Verdict::Status(code) => Ending::Result(http_outcome(code.into())),
        Verdict::Failed(cause) => Ending::Result(Err(format!("No complete HTTP response: {cause}"))),
        Verdict::NeedsCurl => Ending::NeedsCurl,
    }
}

fn http_outcome(code: u32) -> Outcome {
    let http = check_status_info::Http { status_code: Some(code) };
    Ok(CheckStatusInfo { r#type: Some(check_info::Type::Http as i32), http: Some(http), ..CheckStatusInfo::default() })
}

/// The connection of a TCP check. If ::1 fails, 127.0.0.1 is tried: 1.11.0 connects only there, whatever the protocol.
pub struct Connection {
    socket: OwnedFd,
    place: Place,
    fallback: Option<SocketAddr>,
}

impl Connection {
    fn start(place: &Place, address: SocketAddr) -> Result<Connection, String> {
        let fallback = address.is_ipv6().then(|| (Ipv4Addr::LOCALHOST, address.port()).into());
        match (connect_from(place, address), fallback) {
            (Err(_), Some(fallback)) => Connection::start(place, fallback),
            (socket, _) => Ok(Connection { socket: socket?, place: place.clone(), fallback }),
        }
    }

    /// Whether the task accepted the connection, once that is known.
    fn progress(&mut self, ready: &Ready) -> Option<bool> {
        if !ready.writable(self.socket.as_raw_fd()) {
            return None;
        }
        if socket_error(&self.socket) == 0 {
            return Some(true);
        }
        let Some(Ok(next)) = self.fallback.map(|address| Connection::start(&self.place, address)) else { return Some(false) };
        *self = next;
        None
    }
}

/// A socket keeps the network and the user of the thread that made it. That thread is changed for good, and must end.
fn connect_from(place: &Place, address: SocketAddr) -> Result<OwnedFd, String> {
    let (network, user) = (place.network(), place.user());
    if network.is_none() && user.is_none() {
        return connect(address);
    }
    let there = || {
        let entered = network.map_or(Ok(()), |network| setns(&**network, CloneFlags::CLONE_NEWNET));
        entered.map_err(|errno| format!("Failed to enter the net namespace of the task: {}", errno.desc()))?;
        if let Some((uid, gid)) = user {
            setfsgid(Gid::from_raw(gid));
            setfsuid(Uid::from_raw(uid));
        }
        connect(address)
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, there);
        let thread = thread.map_err(|error| format!("Failed to start a thread: {}", stout::strerror(&error)))?;
        thread.join().unwrap_or_else(|_| Err("the thread failed".to_owned()))
    })
}

/// Begins to connect to a port of this host.
fn connect(address: SocketAddr) -> Result<OwnedFd, String> {
    match address {
        SocketAddr::V4(address) => {
            // SAFETY: the structure is plain data.
            let mut raw: libc::sockaddr_in = unsafe { std::mem::zeroed() };
            raw.sin_family = libc::AF_INET as libc::sa_family_t;
            raw.sin_port = address.port().to_be();
            raw.sin_addr.s_addr = u32::from(*address.ip()).to_be();
            connect_to(libc::AF_INET, &raw)
        }
        SocketAddr::V6(address) => {
            // SAFETY: the structure is plain data.
            let mut raw: libc::sockaddr_in6 = unsafe { std::mem::zeroed() };
            raw.sin6_family = libc::AF_INET6 as libc::sa_family_t;
            raw.sin6_port = address.port().to_be();
            raw.sin6_addr.s6_addr = address.ip().octets();
            connect_to(libc::AF_INET6, &raw)
        }
    }
}

/// `address` is the structure for this family.
fn connect_to<A>(family: libc::c_int, address: &A) -> Result<OwnedFd, String> {
    let failed = |errno: Errno| format!("Failed to create a socket: {}", errno.desc());
    // SAFETY: the address lives and has the size that is told; the descriptor is owned by nobody else.
    unsafe {
        let fd = libc::socket(family, libc::SOCK_STREAM | libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC, 0);
        let socket = OwnedFd::from_raw_fd(Errno::result(fd).map_err(failed)?);
        let size = std::mem::size_of::<A>() as libc::socklen_t;
        // A refusal shows when the socket is ready, like success.
        match Errno::result(libc::connect(socket.as_raw_fd(), std::ptr::from_ref(address).cast(), size)) {
            Ok(_) | Err(Errno::EINPROGRESS) => Ok(socket),
            Err(errno) => Err(format!("Failed to connect: {}", errno.desc())),
        }
    }
}

/// What became of connecting: 0, or an error number.
fn socket_error(socket: &OwnedFd) -> i32 {
    let mut error: libc::c_int = 0;
    let mut size = std::mem::size_of::<libc::c_int>() as libc::socklen_t;
    // SAFETY: writes an integer into a live local of that size.
    let done = unsafe {
        libc::getsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, libc::SO_ERROR, (&raw mut error).cast(), &mut size)
    };
    if done == 0 { error } else { Errno::last_raw() }
}
