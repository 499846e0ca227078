//! Processes as `/proc` shows them: waiting for one, killing everything that belongs to one, and what all of them
//! use together.
//!
//! Upstream: `stout/os/killtree.hpp`, `src/usage/usage.cpp`, `3rdparty/libprocess/src/reap.cpp`.

mod handle;
mod stranger;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

pub use linux::process::Stat;
use linux::process::{page_size, ticks_per_second};
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::{Pid, getsid};

pub use self::handle::Handle;
pub use self::stranger::{bears_name, boot_time, has_leftovers, is_stranger};
use self::table::Table;
use crate::error::Error;

/// All processes that can be seen.
pub fn all() -> io::Result<BTreeMap<i32, Stat>> {
    Ok(linux::process::all()?.into_iter().map(|stat| (stat.pid, stat)).collect())
}

/// What has become of a session leader that an earlier agent started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Leader {
    /// A session leader has its ID and is not known to have exited.
    Running,
    /// Its ID is free, or it is a zombie.
    Exited,
    /// A process that leads no session has its ID.
    Replaced,
    /// The process cannot be inspected. Recovery neither signals it nor reports its exit.
    Unknown,
}

impl Leader {
    /// Works without a free descriptor.
    pub(crate) fn of(pid: i32) -> Leader {
        if pid <= 1 {
            return Leader::Replaced;
        }
        match getsid(Some(Pid::from_raw(pid))) {
            Ok(session) if session.as_raw() != pid => Leader::Replaced,
            Ok(_) if Stat::read(pid).is_ok_and(|stat| stat.is_none_or(|stat| stat.zombie)) => Leader::Exited,
            Ok(_) => Leader::Running,
            Err(Errno::ESRCH) => Leader::Exited,
            Err(_) => Leader::Unknown,
        }
    }
}

/// The descendants of `root`, itself included if it is there.
fn descendants(all: &BTreeMap<i32, Stat>, root: i32) -> BTreeSet<i32> {
    let mut children: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
    for stat in all.values() {
        children.entry(stat.parent).or_default().push(stat.pid);
    }
    let mut found = BTreeSet::new();
    let mut queue = vec![root];
    while let Some(pid) = queue.pop() {
        if all.contains_key(&pid) && found.insert(pid) {
            queue.extend(children.get(&pid).into_iter().flatten());
        }
    }
    found
}

/// The first process of a command task whose root file system is not that of its executor. `first` is the container's
/// first process; between them is the executor.
pub fn task_elsewhere(first: i32) -> Option<i32> {
    let files = |pid: i32| std::fs::read_link(format!("/proc/{pid}/ns/mnt")).ok();
    let all = all().ok()?;
    let here = files(first)?;
    let is_second = |stat: &&Stat| all.get(&stat.parent).is_some_and(|parent| parent.parent == first);
    all.values().filter(is_second).find(|stat| files(stat.pid).is_some_and(|there| there != here)).map(|stat| stat.pid)
}

/// What [`kill_all`] would kill. Blocks.
pub(crate) fn members(root: i32) -> io::Result<Vec<i32>> {
    Ok(Table::fresh()?.members(root))
}

/// Kills everything that belongs to the container whose first process is, or was, `root`: stops what it finds
/// until nothing new appears, then kills all. Comes back when nothing is alive any more. Blocks.
///
/// The first process leads its session, therefore what is left can be found after it ended.
pub fn kill_all(root: i32, patience: Duration) -> Result<(), Error> {
    kill_members(root, Signal::SIGSTOP, patience)
}

/// As [`kill_all`], for a helper that is no container. It is not stopped first, because it could
/// stay stopped forever if the agent exited at that moment.
pub fn kill_helper(root: i32, timeout: Duration) -> Result<(), Error> {
    kill_members(root, Signal::SIGKILL, timeout)
}

/// `first` is sent to each process as soon as it is found.
fn kill_members(root: i32, first: Signal, patience: Duration) -> Result<(), Error> {
    if root <= 1 {
        return Err(format!("refusing to kill process {root}").into());
    }
    let deadline = Instant::now() + patience;
    loop {
        let mut stopped = BTreeSet::new();
        loop {
            let table = Table::fresh().map_err(|error| Error::io("failed to list processes", &error))?;
            let new: Vec<i32> = table.members(root).into_iter().filter(|pid| !stopped.contains(pid)).collect();
            if new.is_empty() {
                break;
            }
            for pid in new {
                let _ = kill(Pid::from_raw(pid), first);
                stopped.insert(pid);
            }
        }
        if stopped.is_empty() {
            return Ok(());
        }
        for pid in &stopped {
            let _ = kill(Pid::from_raw(*pid), Signal::SIGKILL);
        }
        if Instant::now() >= deadline {
            return Err(format!("{} processes of the container did not end", stopped.len()).into());
        }
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// Kills a child of this program that has no children itself, and waits for its end. Blocks.
pub fn end_child(pid: i32) {
    let pid = Pid::from_raw(pid);
    // It may have ended; then there is still something to wait for.
    let _ = kill(pid, Signal::SIGKILL);
    let _ = waitid(Id::Pid(pid), WaitPidFlag::WEXITED);
}

/// What a process and its descendants use.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Usage {
    /// Seconds in user mode.
    pub user_secs: f64,
    /// Seconds in the kernel.
    pub system_secs: f64,
    /// Resident bytes.
    pub rss_bytes: u64,
}

/// Sums up what `root` and its descendants use, if `all` has it.
pub fn usage(all: &BTreeMap<i32, Stat>, root: i32) -> Option<Usage> {
    all.get(&root)?;
    let found = descendants(all, root);
    let stats = || found.iter().filter_map(|pid| all.get(pid));
    let (ticks, page) = (ticks_per_second() as f64, page_size());
    Some(Usage {
        user_secs: stats().map(|stat| stat.user_ticks).sum::<u64>() as f64 / ticks,
        system_secs: stats().map(|stat| stat.system_ticks).sum::<u64>() as f64 / ticks,
        rss_bytes: stats().map(|stat| stat.pages).sum::<u64>() * page,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::{Command, Stdio};

    fn shell(script: &str) -> std::process::Child {
        let mut command = Command::new("setsid");
        command.args(["sh", "-c", script]).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        command.spawn().unwrap()
    }

    fn running(command: &str) -> bool {
        all().unwrap().keys().any(|pid| {
            let text = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            String::from_utf8_lossy(&text).replace('\0', " ").trim() == command
        })
    }

    fn wait_for(what: impl Fn() -> bool) {
        let deadline = Instant::now() + Duration::from_secs(10);
        while !what() {
            assert!(Instant::now() < deadline, "waited too long");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    // upstream: OsTest.Killtree
    #[test]
    fn killing_reaches_children_in_sessions_of_their_own() {
        let own = std::process::id();
        let mut child = shell(&format!("setsid sleep 977.{own} & sleep 976.{own} & wait"));
        let pid = child.id() as i32;
        wait_for(|| running(&format!("sleep 977.{own}")) && running(&format!("sleep 976.{own}")));
        let usage = usage(&all().unwrap(), pid).unwrap();
        assert!(usage.rss_bytes > 0);
        kill_all(pid, Duration::from_secs(10)).unwrap();
        assert!(!running(&format!("sleep 977.{own}")) && !running(&format!("sleep 976.{own}")));
        child.wait().unwrap();
    }

    // upstream: OsTest.KilltreeNoRoot
    #[test]
    fn killing_finds_the_session_of_a_leader_that_ended() {
        let own = std::process::id();
        let mut child = shell(&format!("sleep 975.{own} & exit 3"));
        let pid = child.id() as i32;
        assert_eq!(child.wait().unwrap().code(), Some(3));
        wait_for(|| running(&format!("sleep 975.{own}")));
        kill_all(pid, Duration::from_secs(10)).unwrap();
        assert!(!running(&format!("sleep 975.{own}")));
    }
}
