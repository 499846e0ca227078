//! Encrypted connections of programs without TLS: the program `mesos-tls-relay` beside them holds the other end.

use std::ffi::CStr;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream, UdpSocket};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::OnceLock;

pub(crate) const PROGRAM: &str = "mesos-tls-relay";

/// Whether the environment of this program asks for TLS.
pub fn is_wanted() -> bool {
    static WANTED: OnceLock<bool> = OnceLock::new();
    let set = |name| std::env::var(name).is_ok_and(|value| value == "1" || value == "true");
    *WANTED.get_or_init(|| set("LIBPROCESS_SSL_ENABLED") || set("SSL_ENABLED"))
}

/// Connects to a server. That it does not answer shows in the connection's end.
pub fn connect(address: SocketAddr) -> io::Result<UnixStream> {
    start(&["connect", &address.to_string()], Stdio::null())
}

/// Takes a connection that was accepted.
pub fn accept(stream: TcpStream) -> io::Result<UnixStream> {
    start(&["accept"], Stdio::from(OwnedFd::from(stream)))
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

fn start(arguments: &[&str], accepted: Stdio) -> io::Result<UnixStream> {
    let program = program()?;
    let (own, relay) = UnixStream::pair()?;
    let started = Command::new(&program).args(arguments).stdin(OwnedFd::from(relay)).stdout(accepted).spawn();
    let mut started = started.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", program.display())))?;
    // So that it does not stay as a zombie.
    std::thread::spawn(move || started.wait());
    Ok(own)
}
