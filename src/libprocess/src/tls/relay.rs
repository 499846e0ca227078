//! `mesos-tls-relay serve`: TLS for all connections of one executor, for as long as it lives.
//!
//! The relay loads OpenSSL, the key and the CAs before the task starts. A later connection costs
//! only its handshake, and works although these files or this program have been removed.
//!
//! Standard input is a Unix socket to the executor, whose side is `launch::net::relay`:
//!
//! 1. The relay writes `ready`, or why it cannot start, and shuts down its direction.
//! 2. For each connection, the executor sends the byte `c` (connected) or `a` (accepted) with two
//!    descriptors: a Unix socket for the plain text, and the TCP socket.
//! 3. When the executor has exited, the relay delivers what is left and exits too.
//!
//! Executors of other releases use this protocol, so it must not change.

mod renewal;

use std::io::{self, IoSliceMut, Write as _};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::pin::pin;
use std::time::Duration;

use guards::sandbox_writer;
use nix::sys::signal::{SigSet, Signal};
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, Interest};
use tokio::net::{TcpStream, UnixStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

use self::renewal::Credentials;
use crate::Stream;

/// How long a peer may take to read the last bytes of a closed connection or an exited executor.
const LINGER: Duration = Duration::from_secs(10);

/// One connection of the executor.
struct Request {
    is_accepted: bool,
    /// The kernel omits those that exceed this process's limit.
    descriptors: Vec<OwnedFd>,
}

/// Runs until the executor has exited.
pub fn serve() -> io::Result<()> {
    // A core dump would put the key into the sandbox.
    nix::sys::prctl::set_dumpable(false)?;
    // An executor that handles a signal to its process group still needs its connections.
    SigSet::from_iter([Signal::SIGHUP, Signal::SIGINT, Signal::SIGTERM]).thread_block()?;

    let control = io::stdin().as_fd().try_clone_to_owned()?;
    let mut control = std::os::unix::net::UnixStream::from(control);
    let credentials = match Credentials::load() {
        Ok(credentials) => credentials,
        Err(error) => return write!(control, "{error}"),
    };

    // The threads for reverse lookups stay, because the task may later use up its limit of them.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .thread_keep_alive(Duration::MAX)
        .build()?;

    control.write_all(b"ready")?;
    control.shutdown(std::net::Shutdown::Write)?;

    let result = runtime.block_on(serve_requests(control.into(), credentials));
    runtime.shutdown_background();
    sandbox_writer::finish();
    result
}

/// Standard error is in the sandbox. If that hangs, the executor's other connections must go on.
fn log(text: &str) {
    sandbox_writer::start();
    sandbox_writer::print(format!("mesos-tls-relay: {text}\n"));
}

async fn serve_requests(control: OwnedFd, credentials: Credentials) -> io::Result<()> {
    let control = unix_stream(control)?;
    let mut connections = JoinSet::new();

    while let Some(request) = control
        .async_io(Interest::READABLE, || receive(&control))
        .await?
    {
        while connections.try_join_next().is_some() {}

        let credentials = credentials.clone();
        connections.spawn(async move {
            if let Err(error) = relay(request, &credentials).await {
                log(&error.to_string());
            }
        });
    }

    let _ = timeout(LINGER, connections.join_all()).await;
    Ok(())
}

/// Returns `None` when the executor has exited.
fn receive(control: &UnixStream) -> io::Result<Option<Request>> {
    let mut side = [0];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(2))];
    let mut ancillary = RecvAncillaryBuffer::new(&mut space);
    let buffers = &mut [IoSliceMut::new(&mut side)];
    if recvmsg(control, buffers, &mut ancillary, RecvFlags::empty())?.bytes == 0 {
        return Ok(None);
    }

    let descriptors = match ancillary.drain().next() {
        Some(RecvAncillaryMessage::ScmRights(descriptors)) => descriptors.collect(),
        _ => Vec::new(),
    };
    Ok(Some(Request {
        is_accepted: side == *b"a",
        descriptors,
    }))
}

fn unix_stream(socket: OwnedFd) -> io::Result<UnixStream> {
    rustix::io::ioctl_fionbio(&socket, true)?;
    UnixStream::from_std(socket.into())
}

async fn relay(request: Request, credentials: &Credentials) -> io::Result<()> {
    let Ok([executor, socket]) = <[OwnedFd; 2]>::try_from(request.descriptors) else {
        return Err(nix::errno::Errno::EMFILE.into());
    };
    let mut executor = unix_stream(executor)?;
    rustix::io::ioctl_fionbio(&socket, true)?;
    let socket = TcpStream::from_std(socket.into())?;
    socket.set_nodelay(true)?;
    let address = socket.peer_addr()?;

    let tls = credentials.current().await;
    let peer = if request.is_accepted {
        tokio::select! {
            peer = tls.accept(socket, address) => peer,
            // The executor never speaks first here. It closes connections when it has too many.
            _ = executor.read_u8() => return Ok(()),
        }
    } else {
        tls.connect_over(socket, address, None).await
    };
    let peer = peer.map_err(|error| io::Error::new(error.kind(), format!("{address}: {error}")))?;

    copy_both_ways(executor, peer).await;

    // The agent may be restarting with new certificates.
    credentials.check_files();
    Ok(())
}

/// Returns when the executor has closed the connection, and its bytes are delivered.
async fn copy_both_ways(mut executor: UnixStream, peer: Stream) {
    let (from_executor, to_executor) = executor.split();
    let (from_peer, to_peer) = tokio::io::split(peer);
    let mut outgoing = pin!(copy(from_executor, to_peer));
    let mut incoming = pin!(copy(from_peer, to_executor));

    tokio::select! {
        () = &mut incoming => outgoing.await,
        () = &mut outgoing => {
            // Closing with unread input would reset the connection, and drop unsent bytes.
            let _ = timeout(LINGER, incoming).await;
        }
    }
}

/// Errors are not logged: the executor sees the end of its connection, and reports it.
async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) {
    let _ = tokio::io::copy(&mut from, &mut to).await;
    let _ = to.shutdown().await;
}
