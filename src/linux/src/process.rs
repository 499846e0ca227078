//! Processes as `/proc` shows them, parsed by the `procfs` crate.
//!
//! A process counts as gone only if the kernel says that its ID is free. Every other failure is an error.

mod watch;

use std::io;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::signal::kill;
use nix::unistd::{Pid, getpgid, getsid};
use procfs::process::{FDTarget, Process};
use procfs::{Current, FromRead, ProcError};
pub use procfs::{page_size, ticks_per_second};

pub use self::watch::Watch;

/// The fields of `/proc/PID/stat` that Mesos uses.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Stat {
    /// The process ID.
    pub pid: i32,
    /// The parent's process ID.
    pub parent: i32,
    /// The process group.
    pub group: i32,
    /// The session.
    pub session: i32,
    /// Whether all its threads have exited and it has not been reaped.
    pub zombie: bool,
    /// CPU time in user mode, in clock ticks, with that of the children that it has reaped.
    pub user_ticks: u64,
    /// The same for CPU time in the kernel.
    pub system_ticks: u64,
    /// Clock ticks from boot to its start.
    pub start_ticks: u64,
    /// Resident pages.
    pub pages: u64,
}

impl Stat {
    /// Returns `None` only if there is no such process.
    pub fn read(pid: i32) -> io::Result<Option<Stat>> {
        match Stat::load(pid) {
            Err(_) if is_free(pid) => Ok(None),
            loaded => loaded.map(Some),
        }
    }

    /// `procfs::process::Process` would need a second descriptor, and its errors drop the errno.
    fn load(pid: i32) -> io::Result<Stat> {
        Stat::parse(std::fs::File::open(format!("/proc/{pid}/stat"))?)
    }

    /// Has the group and the session only.
    fn from_system_calls(pid: i32) -> Option<Stat> {
        let process = Some(Pid::from_raw(pid));
        let (group, session) = (
            getpgid(process).ok()?.as_raw(),
            getsid(process).ok()?.as_raw(),
        );
        Some(Stat {
            pid,
            group,
            session,
            ..Stat::default()
        })
    }

    /// Parses a line as the kernel writes it.
    pub fn parse(line: impl io::Read) -> io::Result<Stat> {
        let stat = procfs::process::Stat::from_read(line).map_err(io_error)?;
        Ok(Stat {
            pid: stat.pid,
            parent: stat.ppid,
            group: stat.pgrp,
            session: stat.session,
            // The state is that of the main thread, which can exit before the others.
            zombie: matches!(stat.state, 'Z' | 'X' | 'x') && stat.num_threads <= 1,
            user_ticks: stat.utime.saturating_add_signed(stat.cutime),
            system_ticks: stat.stime.saturating_add_signed(stat.cstime),
            start_ticks: stat.starttime,
            pages: stat.rss,
        })
    }
}

/// Whether no process has this ID. Needs neither `/proc` nor a descriptor.
pub fn is_free(pid: i32) -> bool {
    pid <= 0 || kill(Pid::from_raw(pid), None) == Err(Errno::ESRCH)
}

/// Whether a file of a process is unreadable because the process is gone or belongs to another user.
pub fn is_out_of_sight(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied
    ) || error.raw_os_error() == Some(libc::ESRCH)
}

/// Converts an error of `procfs`, keeping its kind.
pub fn io_error(error: ProcError) -> io::Error {
    match error {
        ProcError::Io(error, _) => error,
        ProcError::NotFound(_) => Errno::ENOENT.into(),
        ProcError::PermissionDenied(_) => Errno::EACCES.into(),
        other => io::Error::new(io::ErrorKind::InvalidData, other.to_string()),
    }
}

/// The IDs of all visible processes. Opens no file of any of them.
pub fn pids() -> io::Result<Vec<i32>> {
    let pid = |entry: std::fs::DirEntry| entry.file_name().to_str()?.parse().ok();
    std::fs::read_dir("/proc")?
        .filter_map(|entry| entry.map(pid).transpose())
        .collect()
}

/// All visible processes. Fails rather than leave one out.
pub fn all() -> io::Result<Vec<Stat>> {
    let load = |pid| match Stat::load(pid) {
        Err(error) if is_out_of_sight(&error) => None,
        // One strange process must not keep all others from being found.
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            Stat::from_system_calls(pid).map(Ok)
        }
        loaded => Some(loaded),
    };
    pids()?.into_iter().filter_map(load).collect()
}

/// The children of a process, including zombies.
pub fn children(parent: i32) -> io::Result<Vec<i32>> {
    children_of_all(&[parent])
}

/// The children of several processes. Reads the process table at most once.
pub fn children_of_all(parents: &[i32]) -> io::Result<Vec<i32>> {
    let mut children = Vec::new();
    let mut unlisted = std::collections::BTreeSet::new();
    for &parent in parents {
        match listed_children(parent) {
            Some(listed) => children.extend(listed),
            None => {
                unlisted.insert(parent);
            }
        }
    }
    if !unlisted.is_empty() {
        let others = all()?
            .into_iter()
            .filter(|stat| unlisted.contains(&stat.parent));
        children.extend(others.map(|stat| stat.pid));
    }
    Ok(children)
}

/// The kernel has these lists only with `CONFIG_PROC_CHILDREN`, or `CONFIG_CHECKPOINT_RESTORE` before Linux 4.2.
fn listed_children(parent: i32) -> Option<Vec<i32>> {
    let threads = Process::new(parent).ok()?.tasks().ok()?;
    let lists: Vec<Vec<u32>> = threads
        .map(|thread| thread?.children())
        .collect::<Result<_, _>>()
        .ok()?;
    // `procfs` skips threads that it cannot open.
    (!lists.is_empty()).then(|| lists.into_iter().flatten().map(u32::cast_signed).collect())
}

/// The inodes of the sockets that a process has open.
pub fn sockets(pid: i32) -> io::Result<Vec<u64>> {
    let descriptors = Process::new(pid)
        .and_then(|process| process.fd())
        .map_err(io_error)?;
    let inode = |target| {
        if let FDTarget::Socket(inode) = target {
            Some(inode)
        } else {
            None
        }
    };
    Ok(descriptors
        .flatten()
        .filter_map(|descriptor| inode(descriptor.target))
        .collect())
}

/// The time since boot, by the clock of [`Stat::start_ticks`].
pub fn uptime() -> io::Result<Duration> {
    Ok(procfs::Uptime::current()
        .map_err(io_error)?
        .uptime_duration())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(name: &[u8], state: char, threads: u32) -> Vec<u8> {
        let rest = format!(
            ") {state} 3 4 5 0 -1 0 0 0 0 0 7 8 10 20 20 0 {threads} 0 99 1000 6{}\n",
            " 0".repeat(28)
        );
        [b"12 (", name, rest.as_bytes()].concat()
    }

    #[test]
    fn the_name_of_a_process_does_not_shift_its_fields() {
        let stat = Stat::parse(&line(b"a) (b\n\xff c", 'S', 1)[..]).unwrap();
        assert_eq!(
            (stat.pid, stat.parent, stat.group, stat.session),
            (12, 3, 4, 5)
        );
        assert_eq!(
            (
                stat.user_ticks,
                stat.system_ticks,
                stat.start_ticks,
                stat.pages
            ),
            (17, 28, 99, 6)
        );
        assert_eq!(
            Stat::parse(&b"12 (a"[..]).unwrap_err().kind(),
            io::ErrorKind::InvalidData
        );
    }

    #[test]
    fn a_process_is_no_zombie_while_one_of_its_threads_runs() {
        let zombie = |state, threads| Stat::parse(&line(b"a", state, threads)[..]).unwrap().zombie;
        assert_eq!(
            [zombie('Z', 1), zombie('Z', 2), zombie('S', 1)],
            [true, false, false]
        );
    }

    #[test]
    fn a_child_is_listed_until_it_is_reaped() {
        let mut child = std::process::Command::new("true").spawn().unwrap();
        let (own, pid) = (std::process::id().cast_signed(), child.id().cast_signed());
        assert_eq!(Stat::read(pid).unwrap().unwrap().parent, own);
        assert!(all().unwrap().iter().any(|stat| stat.pid == pid));
        child.wait().unwrap();
        assert_eq!(Stat::read(pid).unwrap(), None);
    }

    #[test]
    fn the_children_of_a_process_are_found() {
        use std::io::BufRead;
        use std::process::{Command, Stdio};
        let mut shell = Command::new("sh");
        shell
            .args(["-c", "sh -c 'echo $$; read line'; true"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut shell = shell.spawn().unwrap();
        let inner = io::BufReader::new(shell.stdout.take().unwrap())
            .lines()
            .next()
            .unwrap()
            .unwrap();
        assert_eq!(
            children(shell.id().cast_signed()).unwrap(),
            [inner.parse::<i32>().unwrap()]
        );
        shell.wait().unwrap();
    }
}
