//! The master `local`: a `mesos-local --temporary` that lives as long as its detector.
//!
//! Its standard input and output are one socket. It prints its address there, and shuts down when the socket or this process ends.

use std::ffi::{CStr, OsStr};
use std::io;
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::libc;
use proto::mesos::MasterInfo;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};

use crate::detector::{Detection, Detector, DetectorError, MasterDetector};

const PROGRAM: &str = "mesos-local";

pub(crate) struct LocalCluster {
    master: MasterDetector,
    socket: tokio::net::UnixStream,
    _lifeline: Lifeline,
}

/// Closing the socket would not be enough, because a fork of this process may have a copy.
struct Lifeline(UnixStream);

impl Drop for Lifeline {
    fn drop(&mut self) {
        let _ = self.0.shutdown(Shutdown::Write);
    }
}

impl LocalCluster {
    /// Returns when the master accepts subscriptions.
    pub(crate) async fn start() -> Result<LocalCluster, DetectorError> {
        let program = installed_nearby().unwrap_or_else(|| PROGRAM.into());
        let failed = |error: io::Error| {
            let (program, error) = (program.display(), stout::strerror(&error));
            DetectorError::Lost(format!(
                "Failed to run '{program}', which must be installed with this library or be on the PATH: {error}"
            ))
        };
        let lifeline = spawn(&program).map_err(failed)?;
        let mut socket = lifeline
            .0
            .try_clone()
            .and_then(tokio::net::UnixStream::from_std)
            .map_err(failed)?;
        let address = BufReader::new(&mut socket).lines().next_line().await;
        let address = address.map_err(failed)?.ok_or_else(exited)?;
        let master = MasterDetector::create(&address, zookeeper::SESSION_TIMEOUT).await?;
        Ok(LocalCluster {
            master,
            socket,
            _lifeline: lifeline,
        })
    }
}

impl Detector for LocalCluster {
    fn detect<'a>(&'a mut self, previous: &'a Option<MasterInfo>) -> Detection<'a> {
        let Self { master, socket, .. } = self;
        Box::pin(async move {
            tokio::select! {
                biased;
                () = async { while socket.read_u8().await.is_ok() {} } => Err(exited()),
                detected = Detector::detect(master, previous) => detected,
            }
        })
    }
}

fn exited() -> DetectorError {
    DetectorError::Lost(format!(
        "{PROGRAM} has exited; its log is on standard error"
    ))
}

fn spawn(program: &Path) -> io::Result<Lifeline> {
    let (ours, theirs) = UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    let theirs = OwnedFd::from(theirs);
    let mut child = Command::new(program)
        .args(["--temporary", "--port=0"])
        // These are the driver's own.
        .env_remove("LIBPROCESS_PORT")
        .env_remove("LIBPROCESS_ADVERTISE_PORT")
        .stdin(theirs.try_clone()?)
        .stdout(theirs)
        // It has to outlive a signal to this process's group, in order to kill its tasks.
        .process_group(0)
        .spawn()?;
    std::thread::Builder::new()
        .name(PROGRAM.to_owned())
        .spawn(move || child.wait())?;
    Ok(Lifeline(ours))
}

/// Beside the library or program that contains this code, or in `../bin` from there.
fn installed_nearby() -> Option<PathBuf> {
    let own = [own_file(), std::env::current_exe().ok()]
        .into_iter()
        .flatten();
    let candidates = own.flat_map(|file| {
        [".", "../bin"].map(|directory| file.with_file_name(directory).join(PROGRAM))
    });
    candidates.into_iter().find(|path| path.is_file())
}

fn own_file() -> Option<PathBuf> {
    // SAFETY: `Dl_info` consists of pointers, which may be null. The name is valid while this code is loaded.
    let name = unsafe {
        let mut info: libc::Dl_info = std::mem::zeroed();
        libc::dladdr(own_file as *const libc::c_void, &raw mut info);
        (!info.dli_fname.is_null()).then(|| CStr::from_ptr(info.dli_fname))?
    };
    // A program's name is its first argument, which need not be a path.
    let path = Some(name.to_bytes()).filter(|name| name.contains(&b'/'))?;
    Path::new(OsStr::from_bytes(path)).canonicalize().ok()
}
