//! Signals for a process and everything that belongs to it: descendants, and members of their process groups
//! and sessions.
//!
//! Upstream: `stout/os/posix/killtree.hpp`, `stout/os/pstree.hpp`, `stout/os/process.hpp`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::io;

use linux::process::{self, Stat};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getpgid, getsid};

/// A process as `/proc/<pid>/stat` shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    /// Its id.
    pub pid: i32,
    /// Its parent's id.
    pub parent: i32,
    /// Its process group.
    pub group: i32,
    /// Its session.
    pub session: i32,
    /// Its arguments, or its name when there are none.
    pub command: String,
    /// Whether it ended and nobody has waited for it.
    pub zombie: bool,
}

impl Process {
    /// Returns `None` only if there is no such process.
    pub fn read(pid: i32) -> io::Result<Option<Process>> {
        Ok(Stat::read(pid)?.map(|Stat { pid, parent, group, session, zombie, .. }| {
            Process { pid, parent, group, session, command: command(pid), zombie }
        }))
    }
}

/// `procfs` rejects arguments that are not UTF-8.
fn command(pid: i32) -> String {
    let read = |file| String::from_utf8_lossy(&std::fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default()).into_owned();
    match read("cmdline").trim_end_matches('\0') {
        "" => read("comm").trim_end_matches('\n').to_owned(),
        arguments => arguments.replace('\0', " "),
    }
}

/// Opens no file of any process: hundreds of executors may do this at once.
fn members(group: Option<i32>, session: Option<i32>) -> std::io::Result<Vec<i32>> {
    if group.is_none() && session.is_none() {
        return Ok(Vec::new());
    }
    let is = |wanted: Option<i32>, found: nix::Result<Pid>| found.is_ok_and(|found| Some(found.as_raw()) == wanted);
    let belongs = |pid: Option<Pid>| is(group, getpgid(pid)) || is(session, getsid(pid));
    Ok(process::pids()?.into_iter().filter(|pid| belongs(Some(Pid::from_raw(*pid)))).collect())
}

/// Stops everything that belongs to `root`, then sends `signal` to all of it and lets it go on.
///
/// With `root` gone, what is left of the process group and session that it led gets the signal. The group and
/// session of `root`'s parent are never touched. Gives the trees of processes that were found.
///
/// If the search fails, what it has found still gets the signal. It is an error if nothing was found before that.
pub fn signal(root: i32, signal: Signal) -> io::Result<Vec<Tree>> {
    let mut found = BTreeMap::new();
    let searched = stop_all(root, &mut found);
    for signal in [signal, Signal::SIGCONT] {
        for pid in found.keys() {
            let _ = kill(Pid::from_raw(*pid), signal);
        }
    }
    match searched {
        Err(error) if found.is_empty() => Err(error),
        _ => Ok(trees(&found)),
    }
}

fn stop_all(root: i32, found: &mut BTreeMap<i32, Process>) -> io::Result<()> {
    let mut queue = VecDeque::new();
    let mut groups = BTreeSet::new();
    let mut sessions = BTreeSet::new();
    match Stat::read(root)? {
        Some(process) => {
            queue.push_back(root);
            // These calls also work for a parent that `/proc` hides.
            let parent = Some(process.parent).filter(|parent| *parent > 0).map(Pid::from_raw);
            groups.extend(parent.and_then(|parent| getpgid(Some(parent)).ok()).map(Pid::as_raw));
            sessions.extend(parent.and_then(|parent| getsid(Some(parent)).ok()).map(Pid::as_raw));
        }
        None => queue.extend(members(Some(root), Some(root))?),
    }
    while let Some(pid) = queue.pop_front() {
        if found.contains_key(&pid) {
            continue;
        }
        let process = match Process::read(pid) {
            Ok(Some(process)) => process,
            Err(error) if !process::is_out_of_sight(&error) => return Err(error),
            Ok(None) | Err(_) => continue,
        };
        // Stopped, it cannot start further processes while the others are looked for.
        let _ = kill(Pid::from_raw(pid), Signal::SIGSTOP);
        let group = groups.insert(process.group).then_some(process.group);
        let session = sessions.insert(process.session).then_some(process.session);
        found.insert(pid, process);
        queue.extend(members(group, session)?);
        queue.extend(process::children(pid)?);
    }
    Ok(())
}

/// A process with those that it started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tree {
    /// The root.
    pub process: Process,
    /// What it started.
    pub children: Vec<Tree>,
}

fn trees(found: &BTreeMap<i32, Process>) -> Vec<Tree> {
    let roots = found.values().filter(|process| !found.contains_key(&process.parent) || process.parent == process.pid);
    roots.map(|root| tree(root, found)).collect()
}

fn tree(root: &Process, found: &BTreeMap<i32, Process>) -> Tree {
    let children = found.values().filter(|process| process.parent == root.pid && process.pid != root.pid);
    Tree { process: root.clone(), children: children.map(|child| tree(child, found)).collect() }
}

impl Tree {
    fn draw(&self) -> String {
        let Process { pid, command, zombie, .. } = &self.process;
        let command = if *zombie { format!("({command})") } else { command.clone() };
        let branch = if self.children.is_empty() { "---" } else { "-+-" };
        let mut text = format!("{branch} {pid} {command}");
        for (index, child) in self.children.iter().enumerate() {
            let (first, rest) = if index + 1 < self.children.len() { (" |", "\n |") } else { (" \\", "\n  ") };
            let _ = write!(text, "\n{first}{}", child.draw().replace('\n', rest));
        }
        text
    }
}

/// The trees as log lines show them.
pub fn draw(trees: &[Tree]) -> String {
    let drawn: Vec<String> = trees.iter().map(Tree::draw).collect();
    format!("[ \n{}\n]", drawn.join("\n\n"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::{Command, Stdio};
    use std::time::{Duration, Instant};

    fn process(pid: i32, parent: i32, command: &str) -> Process {
        Process { pid, parent, group: 1, session: 1, command: command.to_owned(), zombie: false }
    }

    #[test]
    fn trees_are_drawn_with_branches() {
        let found = [process(5, 1, "sh"), process(6, 5, "a"), process(7, 6, "b"), process(8, 5, "c"), process(20, 2, "d")];
        let found = found.into_iter().map(|process| (process.pid, process)).collect();
        let expected = "[ \n-+- 5 sh\n |-+- 6 a\n | \\--- 7 b\n \\--- 8 c\n\n--- 20 d\n]";
        assert_eq!(draw(&trees(&found)), expected);
    }

    // upstream: OsTest.Killtree
    #[test]
    fn a_signal_reaches_children_and_other_sessions_of_the_tree() {
        let own = std::process::id();
        let mut child = Command::new("setsid")
            .args(["sh", "-c", &format!("setsid sleep 987.{own} & sleep 986.{own} & wait")])
            .stdin(Stdio::null())
            .spawn()
            .unwrap();
        let pid = child.id() as i32;
        let deadline = Instant::now() + Duration::from_secs(10);
        let sleeping = |text: &str| {
            process::all().unwrap().iter().any(|stat| command(stat.pid) == text && !stat.zombie)
        };
        while !(sleeping(&format!("sleep 987.{own}")) && sleeping(&format!("sleep 986.{own}"))) {
            assert!(Instant::now() < deadline, "the processes did not start");
            std::thread::yield_now();
        }
        let trees = signal(pid, Signal::SIGKILL).unwrap();
        assert!(draw(&trees).contains(&format!("sleep 986.{own}")), "{}", draw(&trees));
        let status = child.wait().unwrap();
        assert!(!status.success());
        while sleeping(&format!("sleep 987.{own}")) || sleeping(&format!("sleep 986.{own}")) {
            assert!(Instant::now() < deadline, "some survived");
            std::thread::yield_now();
        }
    }

    #[test]
    fn nothing_is_found_for_a_process_that_never_was() {
        assert_eq!(signal(i32::MAX - 1, Signal::SIGKILL).unwrap(), []);
    }
}
