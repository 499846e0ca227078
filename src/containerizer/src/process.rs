//! Processes as `/proc` shows them: waiting for one, killing everything that belongs to one, and what all of them
//! use together.
//!
//! Upstream: `stout/os/killtree.hpp`, `src/usage/usage.cpp`, `3rdparty/libprocess/src/reap.cpp`.

mod stranger;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::{AsFd, FromRawFd, OwnedFd};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::Pid;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

pub use self::stranger::{bears_name, boot_time, is_stranger};
use self::table::Table;

/// What `/proc/<pid>/stat` says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stat {
    /// Its id.
    pub pid: i32,
    /// Its parent.
    pub parent: i32,
    /// Its process group.
    pub group: i32,
    /// Its session.
    pub session: i32,
    /// It ended and nobody has waited for it.
    pub zombie: bool,
    /// Clock ticks in user mode.
    pub user_ticks: u64,
    /// Clock ticks in the kernel.
    pub system_ticks: u64,
    /// Clock ticks from the boot to its start.
    pub start_ticks: u64,
    /// Resident pages.
    pub pages: u64,
}

impl Stat {
    /// Reads one; `None` if there is no such process.
    pub fn read(pid: i32) -> Option<Stat> {
        Stat::try_read(pid).ok().flatten()
    }

    /// A lack of descriptors is an error: it does not mean that the process is gone.
    fn try_read(pid: i32) -> io::Result<Option<Stat>> {
        let mut text = [0; 1024];
        match std::fs::File::open(format!("/proc/{pid}/stat")).and_then(|mut file| io::Read::read(&mut file, &mut text)) {
            Ok(length) => Ok(parse(&String::from_utf8_lossy(&text[..length]))),
            Err(error) if libprocess::descriptors::is_lack(&error) => Err(error),
            Err(_) => Ok(None),
        }
    }
}

/// The name may hold blanks and parentheses: it ends at the last closing one.
pub fn parse(text: &str) -> Option<Stat> {
    let (pid, rest) = text.split_once(" (")?;
    let (_, rest) = rest.rsplit_once(") ")?;
    let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
    let number = |index: usize| fields.get(index)?.parse::<i64>().ok();
    Some(Stat {
        pid: pid.trim().parse().ok()?,
        zombie: matches!(fields.first()?, &"Z" | &"X"),
        parent: number(1)?.try_into().ok()?,
        group: number(2)?.try_into().ok()?,
        session: number(3)?.try_into().ok()?,
        user_ticks: number(11)?.try_into().ok()?,
        system_ticks: number(12)?.try_into().ok()?,
        start_ticks: number(19)?.try_into().ok()?,
        pages: number(21)?.try_into().unwrap_or(0),
    })
}

/// All processes that can be seen.
pub fn all() -> io::Result<BTreeMap<i32, Stat>> {
    let entries = std::fs::read_dir("/proc")?;
    let pids = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    pids.filter_map(|pid| Stat::try_read(pid).transpose()).map(|stat| stat.map(|stat| (stat.pid, stat))).collect()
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

/// Kills everything that belongs to the container whose first process is, or was, `root`: stops what it finds
/// until nothing new appears, then kills all. Comes back when nothing is alive any more. Blocks.
///
/// The first process leads its session, therefore what is left can be found after it ended.
pub fn kill_all(root: i32, patience: Duration) -> Result<(), String> {
    if root <= 1 {
        return Err(format!("refusing to kill process {root}"));
    }
    let deadline = Instant::now() + patience;
    loop {
        let mut stopped = BTreeSet::new();
        loop {
            let table = Table::fresh().map_err(|error| format!("failed to list processes: {}", stout::strerror(&error)))?;
            let new: Vec<i32> = table.members(root).into_iter().filter(|pid| !stopped.contains(pid)).collect();
            if new.is_empty() {
                break;
            }
            for pid in new {
                let _ = kill(Pid::from_raw(pid), Signal::SIGSTOP);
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
            return Err(format!("{} processes of the container did not end", stopped.len()));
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
    let (ticks, page) = (clock_ticks(), page_size());
    Some(Usage {
        user_secs: stats().map(|stat| stat.user_ticks).sum::<u64>() as f64 / ticks,
        system_secs: stats().map(|stat| stat.system_ticks).sum::<u64>() as f64 / ticks,
        rss_bytes: stats().map(|stat| stat.pages).sum::<u64>() * page,
    })
}

fn clock_ticks() -> f64 {
    // SAFETY: no pointers.
    unsafe { libc::sysconf(libc::_SC_CLK_TCK) }.max(1) as f64
}

fn page_size() -> u64 {
    // SAFETY: no pointers.
    u64::try_from(unsafe { libc::sysconf(libc::_SC_PAGESIZE) }).unwrap_or(4096)
}

/// A process that can be waited for, whoever started it, without its id being taken by another meanwhile.
#[derive(Debug)]
pub struct Handle {
    pid: i32,
    fd: AsyncFd<OwnedFd>,
}

impl Handle {
    /// A handle on a live process, or on one of this program's children that nobody has waited for.
    pub fn open(pid: i32) -> io::Result<Handle> {
        // SAFETY: no pointers; the result is a new descriptor that nobody else owns.
        let fd = unsafe {
            let fd = libc::syscall(libc::SYS_pidfd_open, pid, 0);
            if fd < 0 {
                return Err(io::Error::last_os_error());
            }
            OwnedFd::from_raw_fd(fd as libc::c_int)
        };
        // SAFETY: an `OwnedFd` stays open and is the same descriptor for as long as the `AsyncFd` owns it.
        let fd = unsafe { AsyncFd::register_with_interest(fd, Interest::READABLE)? };
        Ok(Handle { pid, fd })
    }

    /// The process id.
    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// Comes back when the process has ended. It stays a zombie, its id is still its own.
    pub async fn ended(&self) {
        // An error means that the runtime shuts down.
        let _ = self.fd.readable().await;
    }

    /// Whether it is a child that has exited with `code`. It stays to be reaped.
    pub fn has_exited_with(&self, code: i32) -> bool {
        let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
        matches!(waitid(Id::PIDFd(self.fd.get_ref().as_fd()), flags), Ok(WaitStatus::Exited(_, found)) if found == code)
    }

    /// The wait status of an ended child, which is thereby gone; `None` if it is another program's child.
    pub fn reap(&self) -> Option<i32> {
        match waitid(Id::PIDFd(self.fd.get_ref().as_fd()), WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG) {
            Ok(WaitStatus::Exited(_, code)) => Some((code & 0xff) << 8),
            Ok(WaitStatus::Signaled(_, signal, core)) => Some(signal as i32 | if core { 0x80 } else { 0 }),
            Ok(_) | Err(_) => None,
        }
    }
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

    #[test]
    fn a_stat_line_is_read_even_if_the_name_is_hostile() {
        let stat = parse("12 (a) (b c) S 3 4 5 0 -1 0 0 0 0 0 7 8 0 0 20 0 1 0 99 1000 6 0").unwrap();
        assert_eq!((stat.pid, stat.parent, stat.group, stat.session), (12, 3, 4, 5));
        assert_eq!((stat.user_ticks, stat.system_ticks, stat.pages), (7, 8, 6));
        assert_eq!(parse("12 (a"), None);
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

    #[tokio::test]
    async fn a_child_that_ended_is_reaped_once_with_its_status() {
        let mut child = Command::new("sh").args(["-c", "exit 7"]).spawn().unwrap();
        let handle = Handle::open(child.id() as i32).unwrap();
        handle.ended().await;
        assert_eq!(handle.reap(), Some(7 << 8));
        assert_eq!(handle.reap(), None);
        assert!(child.wait().is_err());
    }
}
