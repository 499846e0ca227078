//! The loop: from the container to its files and clients, from a client to the container.

use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixListener;
use std::time::{Duration, Instant};

use proto::mesos::agent::Call;
use proto::mesos::agent::process_io::data;

use super::client::{Client, News, Role};
use super::flags::SwitchboardFlags;
use super::protocol::{self, Order};
use super::stdin::Stdin;
use crate::net::{self, Connection, Interest, Ready, Side, Stream};

/// How long a client that writes may take to say its last words after the container has ended.
const LAST_WORDS: Duration = Duration::from_secs(1);
/// How long an agent that is away may take to come back for answers: as long as executors wait for it by default.
const ABANDONED: Duration = Duration::from_secs(15 * 60);
/// How long clients may take to read what is left.
const FAREWELL: Duration = Duration::from_secs(60);

/// How much of each stream of a session is logged.
const SESSION_LOG_BYTES: usize = 64 << 10;

/// One of the container's outputs.
#[derive(Debug)]
pub struct Output {
    kind: data::Type,
    /// Nothing once the container has closed it.
    from: Option<OwnedFd>,
    to: RawFd,
    /// How many more bytes the log gets; `None` once it is truncated.
    room: Option<usize>,
}

impl Output {
    /// Standard output, or all output of a terminal.
    pub fn stdout(from: OwnedFd, to: RawFd) -> Output {
        Output { kind: data::Type::Stdout, from: Some(from), to, room: Some(usize::MAX) }
    }

    /// Standard error.
    pub fn stderr(from: OwnedFd, to: RawFd) -> Output {
        Output { kind: data::Type::Stderr, from: Some(from), to, room: Some(usize::MAX) }
    }

    /// A session's output is meant for its client, while its log counts toward the task's disk quota.
    pub fn limit_log(&mut self) {
        self.room = Some(SESSION_LOG_BYTES);
    }

    fn log(&mut self, bytes: &[u8]) -> nix::Result<()> {
        let Some(room) = self.room else { return Ok(()) };
        write_all(self.to, bytes.get(..room).unwrap_or(bytes))?;
        self.room = room.checked_sub(bytes.len());
        if self.room.is_none() {
            write_all(self.to, b"\nMesos: The rest of this session's output went only to its client\n")?;
        }
        Ok(())
    }
}

/// The state of the program.
pub struct Server {
    listener: UnixListener,
    unblock: OwnedFd,
    stdin: Stdin,
    outputs: Vec<Output>,
    clients: Vec<Client>,
    /// Whether the container's output is read.
    started: bool,
    /// Answers to inputs that the agent has not acknowledged.
    unacknowledged: usize,
    heartbeat: Option<(Instant, stout::Duration)>,
    /// When a client that still writes is told that the container has ended.
    last_words: Option<Instant>,
    /// When nobody waits for acknowledgements any more.
    abandoned: Option<Instant>,
    failure: Option<String>,
    /// Whether an agent asked this program to end.
    terminated: bool,
}

impl Server {
    /// Listens. The socket gets its name when clients can connect.
    pub fn new(
        socket: &str,
        stdin: Stdin,
        outputs: Vec<Output>,
        unblock: OwnedFd,
        flags: &SwitchboardFlags,
    ) -> Result<Server, String> {
        let provisional = format!("{socket}_provisional");
        let failed = |what: &str, error: std::io::Error| format!("Failed to {what}: {}", stout::strerror(&error));
        let listener =
            UnixListener::bind(&provisional).map_err(|error| failed(&format!("bind to '{provisional}'"), error))?;
        listener.set_nonblocking(true).map_err(|error| failed("listen", error))?;
        std::fs::rename(&provisional, socket).map_err(|error| failed(&format!("rename socket to '{socket}'"), error))?;
        Ok(Server {
            listener,
            unblock,
            stdin,
            outputs,
            clients: Vec::new(),
            started: !flags.wait_for_connection,
            unacknowledged: 0,
            heartbeat: flags.heartbeat_interval.map(|interval| (Instant::now() + interval.to_std(), interval)),
            last_words: None,
            abandoned: None,
            failure: None,
            terminated: false,
        })
    }

    /// Serves until the container has closed its outputs. Fails if it cannot be served.
    pub fn run(mut self) -> Result<(), String> {
        while !self.is_over() {
            let interests = self.interests();
            let deadlines = [self.heartbeat.map(|(at, _)| at), self.last_words];
            let deadline = deadlines.into_iter().flatten().min();
            let ready = net::wait(&interests, deadline.map(|at| at.saturating_duration_since(Instant::now())));
            self.step(&ready)?;
        }
        self.say_farewell();
        self.failure.map_or(Ok(()), Err)
    }

    fn is_over(&self) -> bool {
        let ended = self.outputs.iter().all(|output| output.from.is_none());
        (ended || self.failure.is_some()) && (self.unacknowledged == 0 || self.terminated)
    }

    fn interests(&self) -> Vec<Interest> {
        let read = |fd: RawFd| Interest { fd, write: false };
        let mut interests = vec![read(self.listener.as_raw_fd()), read(self.unblock.as_raw_fd())];
        if self.started {
            interests.extend(self.outputs.iter().filter_map(|output| Some(read(output.from.as_ref()?.as_raw_fd()))));
        }
        interests.extend(self.stdin.interest());
        let patient = |client: &Client| matches!(client.role, Role::Input { .. }) && self.stdin.is_full();
        interests.extend(self.clients.iter().filter_map(|client| client.interest(patient(client))));
        interests
    }

    fn step(&mut self, ready: &Ready) -> Result<(), String> {
        if ready.readable(self.unblock.as_raw_fd()) && super::read(&self.unblock, &mut [0; 1024]).is_ok() {
            self.started = true;
            self.terminated = true;
        }
        if ready.readable(self.listener.as_raw_fd())
            && let Ok((stream, _)) = self.listener.accept()
            && let Ok(connection) = Connection::new(Stream::Unix(stream), Side::Requests)
        {
            self.clients.push(Client::new(connection));
        }
        self.redirect(ready)?;
        if let Err(errno) = self.stdin.progress(ready) {
            self.cannot_write(errno);
        }
        self.hear_clients(ready);
        self.take_input();
        self.keep_time(Instant::now());
        Ok(())
    }

    fn redirect(&mut self, ready: &Ready) -> Result<(), String> {
        if !self.started {
            return Ok(());
        }
        let mut buffer = [0; 4096];
        let mut heard = Vec::new();
        for output in &mut self.outputs {
            let Some(from) = output.from.as_ref().filter(|from| ready.readable(from.as_raw_fd())) else { continue };
            match super::read(from, &mut buffer) {
                Err(nix::errno::Errno::EAGAIN | nix::errno::Errno::EINTR) => {}
                // A terminal that nobody has open any more gives an error.
                Ok(0) | Err(_) => output.from = None,
                Ok(length) => {
                    let bytes = buffer.get(..length).unwrap_or_default();
                    output.log(bytes).map_err(|errno| {
                        format!("Failed redirecting {}: {}", output.kind.as_str_name().to_lowercase(), errno.desc())
                    })?;
                    heard.push(protocol::output(output.kind, bytes));
                }
            }
        }
        heard.iter().for_each(|message| self.tell(message));
        Ok(())
    }

    /// Sends a record to all that are attached to the output.
    fn tell(&mut self, message: &proto::mesos::agent::ProcessIo) {
        for client in &mut self.clients {
            if let Role::Output(format) = client.role {
                client.send(&format.chunk(message));
            }
        }
    }

    fn hear_clients(&mut self, ready: &Ready) {
        let clients = std::mem::take(&mut self.clients);
        for mut client in clients {
            match client.progress(ready) {
                Err(()) => continue,
                Ok(Some(News::Acknowledged)) => self.unacknowledged = self.unacknowledged.saturating_sub(1),
                Ok(Some(News::WantsOutput)) => self.started = true,
                Ok(Some(News::WantsInput)) => {
                    self.unacknowledged += 1;
                    if self.clients.iter().any(|other| matches!(other.role, Role::Input { .. })) {
                        client.answer("409 Conflict", "Multiple input connections are not allowed");
                    }
                }
                Ok(None) => {}
            }
            if !client.is_over() {
                self.clients.push(client);
            }
        }
    }

    /// Carries out what clients wrote, as far as the container reads it.
    fn take_input(&mut self) {
        for client in &mut self.clients {
            while !self.stdin.is_full()
                && let Role::Input { format, records, named, ended } = &mut client.role
            {
                let call = match records.next_record() {
                    Ok(Some(record)) => format.decode::<Call>(record),
                    Ok(None) if *ended && self.stdin.is_idle() => {
                        client.answer("200 OK", "");
                        break;
                    }
                    Ok(None) => break,
                    Err(error) => Err(crate::net::describe_record_error(&error)),
                };
                if !std::mem::replace(named, true) && call.is_ok() {
                    continue;
                }
                let done = call.and_then(protocol::order).and_then(|order| match order {
                    Order::Nothing => Ok(Ok(())),
                    Order::Write(bytes) => Ok(self.stdin.write(&bytes)),
                    Order::Resize(info) => {
                        let failed = |errno: nix::errno::Errno| format!("Unable to set the window size: {}", errno.desc());
                        self.stdin.resize(&info).map(Ok).map_err(failed)
                    }
                });
                match done {
                    Ok(Ok(())) => {}
                    Ok(Err(errno)) => {
                        let text = format!("Failed writing to stdin: {}", errno.desc());
                        client.answer("500 Internal Server Error", &text);
                        self.failure = Some(text);
                    }
                    Err(text) => client.answer("400 Bad Request", &text),
                }
            }
        }
    }

    fn cannot_write(&mut self, errno: nix::errno::Errno) {
        let text = format!("Failed writing to stdin: {}", errno.desc());
        for client in self.clients.iter_mut().filter(|client| matches!(client.role, Role::Input { .. })) {
            client.answer("500 Internal Server Error", &text);
        }
        self.failure = Some(text);
    }

    fn keep_time(&mut self, now: Instant) {
        if let Some((at, interval)) = self.heartbeat
            && at <= now
        {
            self.heartbeat = Some((now + interval.to_std(), interval));
            self.tell(&protocol::heartbeat(interval));
        }
        let ended = self.outputs.iter().all(|output| output.from.is_none());
        if ended && self.last_words.is_none() {
            self.last_words = Some(now + LAST_WORDS);
            self.abandoned = Some(now + ABANDONED);
        }
        if self.abandoned.is_some_and(|at| at <= now) {
            self.terminated = true;
        }
        if self.last_words.is_some_and(|at| at <= now) {
            // Far away: there is nothing more to say.
            self.last_words = Some(now + FAREWELL);
            for client in self.clients.iter_mut().filter(|client| matches!(client.role, Role::Input { .. })) {
                client.answer("200 OK", "");
            }
        }
    }

    /// Ends all streams, and lets clients read them to the end.
    fn say_farewell(&mut self) {
        self.clients.iter_mut().for_each(Client::end_output);
        let deadline = Instant::now() + FAREWELL;
        loop {
            self.clients.retain(|client| client.is_behind());
            let rest = deadline.saturating_duration_since(Instant::now());
            if self.clients.is_empty() || rest.is_zero() {
                return;
            }
            let interests: Vec<Interest> = self.clients.iter().filter_map(|client| client.interest(true)).collect();
            let ready = net::wait(&interests, Some(rest));
            self.clients.retain_mut(|client| client.progress(&ready).is_ok());
        }
    }
}

fn write_all(fd: RawFd, mut bytes: &[u8]) -> nix::Result<()> {
    while !bytes.is_empty() {
        // SAFETY: writes from a live slice of that length.
        let written = unsafe { libc::write(fd, bytes.as_ptr().cast(), bytes.len()) };
        match nix::errno::Errno::result(written) {
            Ok(length) => bytes = bytes.get(usize::try_from(length).unwrap_or(0)..).unwrap_or_default(),
            Err(nix::errno::Errno::EINTR) => {}
            Err(nix::errno::Errno::EAGAIN) => {
                // The file is a pipe to a log writer that is behind.
                net::wait(&[Interest { fd, write: true }], None);
            }
            Err(errno) => return Err(errno),
        }
    }
    Ok(())
}
