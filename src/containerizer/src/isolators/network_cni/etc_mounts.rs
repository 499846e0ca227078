//! Restores a container's own files in `/etc` after the host has replaced its files, and passes on the host's new name servers.
//!
//! Without an image, they are mounted on the host's. The kernel removes the mounts on a file in all namespaces when another
//! file is renamed over it, as NetworkManager, DHCP clients and editors do.

use std::collections::HashMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use linux::mounts;
use nix::sched::{CloneFlags, setns, unshare};

use super::host_dns;
use crate::ContainerId;
use crate::concurrency::periodic;

const NAMES: [&str; 3] = ["hostname", "hosts", "resolv.conf"];
const INTERVAL: Duration = Duration::from_secs(1);

/// Device and inode.
type Identity = Option<(u64, u64)>;

fn identity(metadata: io::Result<Metadata>) -> Identity {
    metadata.ok().map(|found| (found.dev(), found.ino()))
}

/// One of the host's files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct HostFile {
    name: &'static str,
    entry: Identity,
    /// Differs from `entry` for a symbolic link.
    content: Identity,
    /// Because inodes are reused.
    changed: Option<(i64, i64)>,
}

impl HostFile {
    fn read(name: &'static str) -> Self {
        let path = Path::new("/etc").join(name);
        let entry = path.symlink_metadata();
        let changed = entry
            .as_ref()
            .ok()
            .map(|entry| (entry.ctime(), entry.ctime_nsec()));
        Self {
            name,
            entry: identity(entry),
            content: identity(path.metadata()),
            changed,
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
struct Host {
    files: [HostFile; 3],
    dns: Option<Vec<u8>>,
}

#[derive(Debug, Clone)]
struct Watched {
    pid: i32,
    /// Has the container's files and its network namespace.
    directory: PathBuf,
    /// The host's state at the last check.
    checked: Option<Arc<Host>>,
}

/// The containers on CNI networks.
#[derive(Debug, Default)]
pub struct EtcMounts(Mutex<HashMap<ContainerId, Watched>>);

impl EtcMounts {
    /// Starts the checks, unless the agent has no networks.
    pub fn start(has_networks: bool) -> Result<Arc<Self>, String> {
        let mounts = Arc::default();
        if has_networks {
            periodic::repeat("etc-mounts", INTERVAL, &mounts, Self::check)?;
        }
        Ok(mounts)
    }

    fn watched(&self) -> MutexGuard<'_, HashMap<ContainerId, Watched>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn watch(&self, id: &ContainerId, pid: i32, directory: PathBuf) {
        self.watched().insert(
            id.clone(),
            Watched {
                pid,
                directory,
                checked: None,
            },
        );
    }

    pub fn forget(&self, id: &ContainerId) {
        self.watched().remove(id);
    }

    fn check(&self) {
        let files = NAMES.map(HostFile::read);
        let host = Arc::new(Host {
            files,
            dns: host_dns::current(),
        });
        let mut due = Vec::new();
        for (id, container) in self.watched().iter_mut() {
            if container.checked.replace(Arc::clone(&host)).as_ref() != Some(&host) {
                due.push((id.clone(), container.clone()));
            }
        }
        for (id, container) in due {
            if let Some(dns) = &host.dns
                && let Err(error) = host_dns::update(&container.directory, dns)
                && error.kind() != io::ErrorKind::NotFound
            {
                tracing::warn!("Container {id} keeps the host's earlier name servers: {error}");
            }
            let thread = std::thread::Builder::new().spawn(move || container.restore(files));
            let restored = thread.and_then(|thread| thread.join().unwrap_or(Ok(())));
            if let Some(error) = restored
                .err()
                .filter(|error| error.kind() != io::ErrorKind::NotFound)
            {
                tracing::warn!(
                    "Container {id} may see the host's files in /etc instead of its own: {error}"
                );
            }
        }
    }
}

impl Watched {
    /// Leaves this thread in the container's mount namespace.
    fn restore(&self, host: [HostFile; 3]) -> io::Result<()> {
        let process = PathBuf::from(format!("/proc/{}", self.pid));
        let namespace = File::open(process.join("ns/mnt"))?;
        let shares = |name: &str, other: &Path| {
            let own = identity(process.join(name).metadata());
            own.is_some() && own == identity(other.metadata())
        };
        // The PID may have been reused, and an image has an `/etc` of its own.
        if !shares("ns/net", &self.directory.join("ns"))
            || shares("ns/mnt", "/proc/self/ns/mnt".as_ref())
            || !shares("root", "/".as_ref())
            || propagates(&process)?
        {
            return Ok(());
        }
        let originals = NAMES.map(|name| identity(self.directory.join(name).metadata()));
        unshare(CloneFlags::CLONE_FS)?;
        setns(namespace, CloneFlags::CLONE_NEWNS)?;
        for (file, original) in host.into_iter().zip(originals) {
            if file.entry.is_none() || original.is_none() || HostFile::read(file.name) != file {
                continue;
            }
            // The container's volumes can redirect both paths.
            let source = mounts::locate(&self.directory.join(file.name))?;
            let target = mounts::locate(&Path::new("/etc").join(file.name))?;
            if identity(source.metadata()) == original && identity(target.metadata()) == file.entry
            {
                mounts::cover(&source, &target)?;
            }
        }
        Ok(())
    }
}

/// Whether a mount in the process's `/etc` could appear on the host, as in a container whose launch was interrupted.
fn propagates(process: &Path) -> io::Result<bool> {
    let table = mounts::parse(fs::read(process.join("mountinfo"))?);
    Ok(NAMES.iter().any(|name| {
        mounts::around(&table, &Path::new("/etc").join(name)).is_none_or(|mount| mount.is_shared())
    }))
}
