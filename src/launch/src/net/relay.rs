//! Encrypted connections of executors, which link no TLS library.
//!
//! One `mesos-tls-relay` serves all connections of a process, and starts before the first of them.
//! Later connections need neither the program nor its certificates on disk. The protocol is
//! described in `libprocess::tls::relay`.

use std::collections::BTreeMap;
use std::ffi::CStr;
use std::io::{self, IoSlice, Read};
use std::net::{IpAddr, SocketAddr, TcpStream, UdpSocket};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, OnceLock, PoisonError};

use nix::errno::Errno;
use nix::sys::socket::{ControlMessage, MsgFlags, sendmsg};

use super::connection::CONNECT_TIMEOUT;
use super::tls_settings;

pub(crate) const PROGRAM: &str = "mesos-tls-relay";

const CONNECTED: u8 = b'c';
const ACCEPTED: u8 = b'a';

/// The TLS variables, which apply to the whole process, as in libprocess.
static SETTINGS: OnceLock<BTreeMap<String, String>> = OnceLock::new();

/// The socket to the relay. The released functions of this module take no handle that could own it.
static CONTROL: Mutex<Option<UnixStream>> = Mutex::new(None);

/// Replaces the TLS variables of this process's environment. Call it before the first connection.
pub fn configure(variables: BTreeMap<String, String>) {
    SETTINGS.get_or_init(|| variables);
}

fn settings() -> &'static BTreeMap<String, String> {
    SETTINGS.get_or_init(|| {
        let mut variables = crate::environment::current();
        variables.retain(|name, _| tls_settings::is_setting(name));
        variables
    })
}

/// Whether the settings of this program ask for TLS.
pub fn is_wanted() -> bool {
    tls_settings::is_on(settings(), "ENABLED")
}

/// Connects to a server. A failed handshake shows as the connection's end.
pub fn connect(address: SocketAddr) -> io::Result<UnixStream> {
    encrypt(CONNECTED, &TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)?)
}

/// Takes a connection that was accepted.
pub fn accept(stream: TcpStream) -> io::Result<UnixStream> {
    encrypt(ACCEPTED, &stream)
}

/// The address from which this machine reaches the other one. Sends nothing.
pub fn local_ip(towards: SocketAddr) -> io::Result<IpAddr> {
    let socket = UdpSocket::bind(("0.0.0.0", 0))?;
    socket.connect(towards)?;
    Ok(socket.local_addr()?.ip())
}

/// The relay is next to this executable or, in a program that loaded `libmesos.so`, in the library's installation.
fn program() -> io::Result<PathBuf> {
    let sibling = std::env::current_exe()?.with_file_name(PROGRAM);
    if sibling.exists() {
        return Ok(sibling);
    }
    let candidates = library().map(|library| [".", "../libexec/mesos"].map(|directory| library.with_file_name(directory).join(PROGRAM)));
    Ok(candidates.into_iter().flatten().find(|path| path.exists()).unwrap_or(sibling))
}

/// The file that this code was loaded from, if the loader knows its absolute path.
fn library() -> Option<PathBuf> {
    // SAFETY: `Dl_info` holds only pointers, and the name stays valid while this code is loaded.
    let name = unsafe {
        let mut info: libc::Dl_info = std::mem::zeroed();
        if libc::dladdr(PROGRAM.as_ptr().cast(), &mut info) == 0 || info.dli_fname.is_null() {
            return None;
        }
        CStr::from_ptr(info.dli_fname)
    };
    std::fs::canonicalize(name.to_str().ok().filter(|name| name.starts_with('/'))?).ok()
}

/// Passes `socket` to the relay; returns the socket for the plain text.
fn encrypt(side: u8, socket: &TcpStream) -> io::Result<UnixStream> {
    let (own, plain) = UnixStream::pair()?;
    let mut control = CONTROL.lock().unwrap_or_else(PoisonError::into_inner);

    match control.as_ref().map(|control| send(control, side, &plain, socket)) {
        // This is the first connection, or somebody has killed the relay.
        None | Some(Err(Errno::EPIPE | Errno::ECONNRESET)) => {
            let program = program()?;
            let started = start(&program).map_err(|error| {
                io::Error::new(error.kind(), format!("{}: {error}", program.display()))
            })?;
            send(control.insert(started), side, &plain, socket)?;
        }
        Some(sent) => sent?,
    }

    Ok(own)
}

fn send(control: &UnixStream, side: u8, plain: &UnixStream, socket: &TcpStream) -> nix::Result<()> {
    let descriptors = [plain.as_raw_fd(), socket.as_raw_fd()];
    let rights = [ControlMessage::ScmRights(&descriptors)];
    let flags = MsgFlags::MSG_NOSIGNAL | MsgFlags::MSG_DONTWAIT;
    sendmsg::<()>(control.as_raw_fd(), &[IoSlice::new(&[side])], &rights, flags, None).map(drop)
}

/// Returns the socket to a relay that has read its files.
fn start(program: &Path) -> io::Result<UnixStream> {
    let mut environment = crate::environment::current();
    environment.retain(|name, _| !tls_settings::is_setting(name));

    let (mut control, input) = UnixStream::pair()?;
    let mut relay = Command::new(program)
        .arg("serve")
        .env_clear()
        .envs(environment)
        .envs(settings())
        .stdin(OwnedFd::from(input))
        .stdout(Stdio::null())
        .spawn()?;
    // So that it does not stay as a zombie.
    std::thread::Builder::new().spawn(move || relay.wait())?;

    let mut response = String::new();
    control.read_to_string(&mut response)?;
    match response.as_str() {
        "ready" => Ok(control),
        "" => Err(io::Error::other("exited at its start")),
        _ => Err(io::Error::other(response)),
    }
}
