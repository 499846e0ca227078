//! `mesos-logrotate-logger relay`: copies one output stream of a container to a file in its sandbox and to one other
//! destination: the journal, a TCP listener or a command.
//!
//! The relay is the only reader of the container's pipe and needs neither the agent nor a plug-in. A second thread serves
//! the destination through a bounded [`queue`], so a destination that fails or hangs cannot break or block the container.

mod command;
mod lines;
mod queue;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::fd::{FromRawFd, OwnedFd, RawFd};
use std::sync::Arc;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::{getpgrp, getpid};
use prost::Message;
use proto::mesos::Parameter;

use crate::logrotate::{self, LARGEST_READ, Log, PAGE, report};
use queue::Queue;

/// The first argument of this mode. The descriptors of the [`Plan`] and of the sandbox follow.
pub const MODE: &str = "relay";

/// How long a container waits for a destination whose queue is full, before output is dropped.
const BACKPRESSURE: Duration = Duration::from_secs(1);
/// Between attempts to reach a destination.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// What to do with a stream. It is passed in a file in memory, because every user can read arguments.
#[derive(Clone, PartialEq, Message)]
pub struct Plan {
    /// The user to run as.
    #[prost(string, optional, tag = "1")]
    pub user: Option<String>,
    /// The name of the file in the sandbox, if one is written.
    #[prost(string, optional, tag = "2")]
    pub file: Option<String>,
    /// How that file is rotated.
    #[prost(message, optional, tag = "3")]
    pub rotation: Option<Rotation>,
    /// Where else the stream goes.
    #[prost(oneof = "Destination", tags = "4, 5, 6")]
    pub destination: Option<Destination>,
    /// Added to each line for the journal and for Fluent Bit.
    #[prost(message, repeated, tag = "7")]
    pub fields: Vec<Parameter>,
}

/// Settings for `logrotate`.
#[derive(Clone, PartialEq, Message)]
pub struct Rotation {
    /// At least 4096.
    #[prost(uint64, tag = "1")]
    pub max_size: u64,
    /// Lines of its configuration.
    #[prost(string, tag = "2")]
    pub options: String,
    /// Its path or name.
    #[prost(string, tag = "3")]
    pub program: String,
}

/// A receiver of a stream.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Destination {
    /// The path of journald's socket.
    #[prost(string, tag = "4")]
    Journal(String),
    /// The IP address and port of a listener for JSON objects.
    #[prost(string, tag = "5")]
    FluentBit(String),
    /// A program that reads its standard input.
    #[prost(message, tag = "6")]
    Command(Program),
}

/// A command line with its environment.
#[derive(Clone, PartialEq, Message)]
pub struct Program {
    /// The path, then the arguments.
    #[prost(string, repeated, tag = "1")]
    pub words: Vec<String>,
    /// Its variables, in addition to `PATH`.
    #[prost(btree_map = "string, string", tag = "2")]
    pub environment: BTreeMap<String, String>,
}

impl Plan {
    /// The file for the relay to inherit.
    pub fn to_file(&self) -> io::Result<File> {
        let mut file = linux::memory_file::create(c"relay")?;
        file.write_all(&self.encode_to_vec())?;
        file.rewind()?;
        Ok(file)
    }
}

/// A connection to a destination. It may block, and connects again after an error.
trait Sink: Send {
    /// Divides the next piece of the stream into records. The piece is empty at the end of the stream.
    fn records(&mut self, piece: Vec<u8>) -> Vec<Vec<u8>>;

    fn send(&mut self, record: &[u8]) -> io::Result<()>;

    /// Waits until the destination has processed everything.
    fn close(&mut self) {}
}

/// Runs the mode with the arguments after [`MODE`]; returns the exit status.
pub(crate) fn main(arguments: &[String]) -> i32 {
    match run(arguments) {
        Ok(()) => 0,
        Err(error) => {
            report(format_args!(
                "Failed to relay the output of a container: {error}"
            ));
            1
        }
    }
}

fn inherited(argument: Option<&String>) -> io::Result<OwnedFd> {
    // SAFETY: the call only asks whether the descriptor is open.
    let is_open = |fd: &RawFd| *fd > 2 && unsafe { libc::fcntl(*fd, libc::F_GETFD) } >= 0;
    let fd = argument.and_then(|text| text.parse().ok()).filter(is_open);
    // SAFETY: it is open, and the agent passes each descriptor once.
    fd.map(|fd| unsafe { OwnedFd::from_raw_fd(fd) })
        .ok_or_else(|| io::Error::other("expected two open file descriptors"))
}

fn run(arguments: &[String]) -> io::Result<()> {
    let mut encoded = Vec::new();
    File::from(inherited(arguments.first())?).read_to_end(&mut encoded)?;
    let plan = Plan::decode(encoded.as_slice())?;
    // The user of a nested container may not be allowed to pass through its parent's sandbox.
    nix::unistd::fchdir(inherited(arguments.get(1))?)?;
    let sandbox = std::env::current_dir().unwrap_or_default();
    logrotate::become_user(plan.user.as_deref()).map_err(io::Error::other)?;
    let mut log = plan
        .file
        .map(|name| Log::open(name.into(), plan.rotation))
        .transpose()?;
    let (sink, patience): (Box<dyn Sink>, _) = match plan.destination {
        Some(Destination::Journal(socket)) => (
            Box::new(lines::Journal::new(socket, &plan.fields)?),
            BACKPRESSURE,
        ),
        Some(Destination::FluentBit(address)) => (
            Box::new(lines::FluentBit::new(&address, &plan.fields)?),
            BACKPRESSURE,
        ),
        Some(Destination::Command(program)) => {
            (Box::new(command::Pipe::new(program)), Duration::ZERO)
        }
        None => return copy(&mut log, LARGEST_READ, |_| {}),
    };
    let queue = Arc::new(Queue::default());
    let served = Arc::clone(&queue);
    std::thread::Builder::new().spawn(move || serve(sink, &served, &sandbox.to_string_lossy()))?;
    // Nothing else slows the container down for a command, which is written a page at a time.
    // Larger reads would outrun even a fast one, and it would miss much of a burst.
    let size = if patience.is_zero() {
        PAGE
    } else {
        LARGEST_READ
    };
    copy(&mut log, size, |piece| queue.push(piece, patience))?;
    if queue.finish() {
        return Ok(());
    }
    report(format_args!(
        "Giving up on a log destination that accepts no more output"
    ));
    // The agent starts the relay as a session leader, so the group is the relay and its command.
    if getpgrp() == getpid() {
        killpg(getpgrp(), Signal::SIGKILL)?;
    }
    Err(io::ErrorKind::TimedOut.into())
}

/// Until the container closes the stream.
fn copy(log: &mut Option<Log>, size: usize, mut forward: impl FnMut(&[u8])) -> io::Result<()> {
    logrotate::read_pieces(io::stdin().lock(), size, |piece| {
        log.iter_mut().for_each(|log| log.append(piece));
        piece.chunks(PAGE).for_each(&mut forward);
    })
}

/// Repeats each record until the destination accepts it. After the end of the stream, a second failure in a row is final.
fn serve(mut sink: Box<dyn Sink>, queue: &Queue, sandbox: &str) {
    let mut reports = 0u32;
    'stream: loop {
        let piece = queue.pop();
        let last = piece.is_empty();
        for record in sink.records(piece) {
            let mut may_retry = true;
            while let Err(error) = sink.send(&record) {
                reports = reports.saturating_add(1);
                if reports.is_power_of_two() || !may_retry {
                    report(format_args!(
                        "Failed to forward the output of the container in '{sandbox}': {error}"
                    ));
                }
                if !may_retry {
                    break 'stream;
                }
                may_retry = !queue.is_closed();
                std::thread::sleep(RETRY_INTERVAL);
            }
        }
        if last {
            break;
        }
    }
    sink.close();
    queue.served();
}
