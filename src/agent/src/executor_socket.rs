//! The socket in the file system through which executors reach the agent without the network
//! (`--http_executor_domain_sockets`).
//!
//! Upstream: `src/common/domain_sockets.hpp`, the executor socket in `src/slave/{main,slave}.cpp`.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::fd::{FromRawFd as _, RawFd};
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

use nix::fcntl::{FcntlArg, FdFlag, fcntl};

use crate::flags::AgentFlags;

/// Its name in `--runtime_dir`.
const NAME: &str = "agent.sock";
/// The kernel's limit, with the zero at the end.
const MAX_PATH: usize = 108;
/// The first descriptor that systemd passes.
const FIRST_PASSED: RawFd = 3;

/// A socket that listens, and where executors find it.
#[derive(Debug)]
pub struct ExecutorSocket {
    pub listener: UnixListener,
    pub path: String,
}

/// The path or `systemd:NAME` that the flags ask for, if any. The error is upstream's text.
pub fn location(flags: &AgentFlags) -> Result<Option<String>, String> {
    if !flags.executors.http_executor_domain_sockets {
        return Ok(None);
    }
    let default = || format!("{}/{NAME}", flags.directories.runtime_dir);
    let location = flags.executors.domain_socket_location.clone().unwrap_or_else(default);
    if !location.starts_with("systemd:") && location.len() >= MAX_PATH {
        return Err(format!("Domain socket location '{location}' must have less than 108 characters."));
    }
    Ok(Some(location))
}

/// Creates the socket at a [`location`], or takes the one that systemd passes. Errors are upstream's texts.
pub fn open(location: &str) -> Result<ExecutorSocket, String> {
    let socket = match location.strip_prefix("systemd:") {
        Some(name) => passed(name, &std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok())).collect())?,
        None => create(location.to_owned()).map_err(|why| format!("Failed to create domain socket: {why}"))?,
    };
    tracing::info!("Using domain socket at {}", socket.path);
    Ok(socket)
}

/// Why [`open`] would fail to create a socket at a [`location`].
pub fn cannot_create(location: &str) -> Option<String> {
    let path = Path::new(location);
    let reason = match path.symlink_metadata() {
        _ if location.starts_with("systemd:") => return None,
        Ok(file) if file.file_type().is_socket() => return None,
        Ok(_) => nix::errno::Errno::EADDRINUSE.desc().to_owned(),
        Err(_) => daemon::plan::cannot_make(path)?,
    };
    Some(format!("Failed to create domain socket: Failed to bind domain socket to path {location}: {reason}"))
}

/// One that an earlier agent left is replaced; its connections stay.
fn create(location: String) -> Result<ExecutorSocket, String> {
    let path = PathBuf::from(&location);
    if path.symlink_metadata().is_ok_and(|file| file.file_type().is_socket()) {
        tracing::info!("Removing existing socket at {location}");
        let _ = std::fs::remove_file(&path);
    }
    if let Some(directory) = path.parent() {
        let _ = std::fs::create_dir_all(directory);
    }
    let failed = |error: std::io::Error| format!("Failed to bind domain socket to path {location}: {}", stout::strerror(&error));
    let listener = UnixListener::bind(&path).map_err(failed)?;
    // Executors run as any user; they prove who they are as over the network.
    let changed = std::fs::set_permissions(&path, Permissions::from_mode(0o666));
    changed.map_err(|error| format!("Couldn't change domain socket permissions: {}", stout::strerror(&error)))?;
    Ok(ExecutorSocket { listener, path: location })
}

fn passed(name: &str, environment: &BTreeMap<String, String>) -> Result<ExecutorSocket, String> {
    let descriptors = passed_descriptors(name, std::process::id(), environment);
    let [descriptor] = descriptors[..] else {
        return Err(format!("Expected exactly one socket with name {name}, got {} instead.", descriptors.len()));
    };
    // SAFETY: systemd opened it for this process, and nobody else here knows of it.
    let listener = unsafe { UnixListener::from_raw_fd(descriptor) };
    // systemd leaves it open for children: a task could answer in the place of the agent.
    let kept = fcntl(&listener, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC));
    kept.map_err(|error| format!("Failed to keep the socket with name {name} from children: {}", error.desc()))?;
    let path = listener.local_addr().ok().and_then(|address| address.as_pathname()?.to_str().map(str::to_owned));
    let path = path.ok_or_else(|| format!("The socket with name {name} has no path"))?;
    Ok(ExecutorSocket { listener, path })
}

/// Those of that name, and those whose name an old systemd does not tell (`man sd_listen_fds_with_names`).
fn passed_descriptors(name: &str, process: u32, environment: &BTreeMap<String, String>) -> Vec<RawFd> {
    let number = |variable: &str| environment.get(variable)?.parse::<u32>().ok();
    if number("LISTEN_PID") != Some(process) {
        return Vec::new();
    }
    let count = number("LISTEN_FDS").unwrap_or_default();
    let mut names = environment.get("LISTEN_FDNAMES").into_iter().flat_map(|names| names.split(':'));
    let named = (FIRST_PASSED..).take(count as usize).map(|descriptor| (descriptor, names.next().unwrap_or("unknown")));
    named.filter(|(_, known)| *known == name || *known == "unknown").map(|(descriptor, _)| descriptor).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn systemd_passes_sockets_by_name() {
        let passed = |fds: &str, names: Option<&str>| {
            let names = names.map(|names| ("LISTEN_FDNAMES".to_owned(), names.to_owned()));
            let always = [("LISTEN_PID".to_owned(), "7".to_owned()), ("LISTEN_FDS".to_owned(), fds.to_owned())];
            passed_descriptors("executors", 7, &always.into_iter().chain(names).collect())
        };
        assert_eq!(passed("2", Some("other:executors")), [4]);
        assert_eq!(passed("1", None), [3]);
        assert!(passed("1", Some("other")).is_empty());
        assert!(passed_descriptors("executors", 8, &BTreeMap::from([("LISTEN_PID".to_owned(), "7".to_owned())])).is_empty());
    }

    #[test]
    fn a_socket_of_an_earlier_agent_is_replaced_and_any_other_file_stays() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("socket").to_str().unwrap().to_owned();
        drop(create(path.clone()).unwrap());
        let socket = create(path.clone()).unwrap();
        assert_eq!(std::fs::metadata(&socket.path).unwrap().permissions().mode() & 0o777, 0o666);
        std::fs::remove_file(&path).unwrap();
        std::fs::write(&path, "kept").unwrap();
        assert_eq!(create(path.clone()).unwrap_err(), format!("Failed to bind domain socket to path {path}: Address already in use"));
        assert_eq!(std::fs::read(&path).unwrap(), b"kept");
    }
}
