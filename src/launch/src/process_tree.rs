//! Signals for a process and everything that belongs to it: descendants, and members of their process groups
//! and sessions.
//!
//! Upstream: `stout/os/posix/killtree.hpp`, `stout/os/pstree.hpp`, `stout/os/process.hpp`.

use std::collections::{BTreeMap, BTreeSet};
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

/// The IDs of process groups and sessions.
#[derive(Default)]
struct Memberships {
    groups: BTreeSet<i32>,
    sessions: BTreeSet<i32>,
}

impl Memberships {
    /// Opens no file of any process: hundreds of executors may do this at once.
    fn members(&self) -> io::Result<Vec<i32>> {
        if self.groups.is_empty() && self.sessions.is_empty() {
            return Ok(Vec::new());
        }
        let is = |wanted: &BTreeSet<i32>, found: nix::Result<Pid>| found.is_ok_and(|found| wanted.contains(&found.as_raw()));
        let belongs = |pid: Option<Pid>| is(&self.groups, getpgid(pid)) || is(&self.sessions, getsid(pid));
        Ok(process::pids()?.into_iter().filter(|pid| belongs(Some(Pid::from_raw(*pid)))).collect())
    }
}

/// Stops everything that belongs to `root`, then sends `signal` to all of it and lets it go on.
///
/// With `root` gone, what is left of the process group and session that it led gets the signal. The group and
/// session of `root`'s parent are never touched. Gives the trees of processes that were found.
///
/// If the search fails, what it has found still gets the signal. It is an error if nothing was found before that.
pub fn signal(root: i32, signal: Signal) -> io::Result<Vec<Tree>> {
    signal_all(&[root], signal)
}

/// As [`signal`], in one search for several roots. Each process gets the signal once.
pub fn signal_all(roots: &[i32], signal: Signal) -> io::Result<Vec<Tree>> {
    let mut search = Search::default();
    let mut searched = Ok(());
    for root in roots {
        // A root that cannot be read does not spare the others.
        searched = searched.and(search.add_root(*root));
    }
    searched = searched.and(search.stop_all());
    let found = search.found;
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

#[derive(Default)]
struct Search {
    /// All of these are stopped.
    found: BTreeMap<i32, Process>,
    queue: Vec<i32>,
    /// Those of the found processes, and of the roots' parents.
    known: Memberships,
    /// Those whose members the next scan looks for.
    unscanned: Memberships,
}

impl Search {
    fn add_root(&mut self, root: i32) -> io::Result<()> {
        let Some(process) = Stat::read(root)? else {
            self.unscanned.groups.insert(root);
            self.unscanned.sessions.insert(root);
            return Ok(());
        };
        self.queue.push(root);
        // These calls also work for a parent that `/proc` hides.
        let parent = Some(process.parent).filter(|parent| *parent > 0).map(Pid::from_raw);
        self.known.groups.extend(parent.and_then(|parent| getpgid(Some(parent)).ok()).map(Pid::as_raw));
        self.known.sessions.extend(parent.and_then(|parent| getsid(Some(parent)).ok()).map(Pid::as_raw));
        Ok(())
    }

    /// Each round follows all descendants, and then scans the machine once for their groups and sessions.
    fn stop_all(&mut self) -> io::Result<()> {
        loop {
            while !self.queue.is_empty() {
                let stopped = self.stop_queued()?;
                self.queue = process::children_of_all(&stopped)?;
            }
            self.queue = std::mem::take(&mut self.unscanned).members()?;
            if self.queue.is_empty() {
                return Ok(());
            }
        }
    }

    /// Returns the processes that are new.
    fn stop_queued(&mut self) -> io::Result<Vec<i32>> {
        let mut stopped = Vec::new();
        for pid in std::mem::take(&mut self.queue) {
            if self.found.contains_key(&pid) {
                continue;
            }
            let process = match Process::read(pid) {
                Ok(Some(process)) => process,
                Err(error) if !process::is_out_of_sight(&error) => return Err(error),
                Ok(None) | Err(_) => continue,
            };
            // Stopped, it cannot start further processes while the others are looked for.
            let _ = kill(Pid::from_raw(pid), Signal::SIGSTOP);
            if self.known.groups.insert(process.group) {
                self.unscanned.groups.insert(process.group);
            }
            if self.known.sessions.insert(process.session) {
                self.unscanned.sessions.insert(process.session);
            }
            self.found.insert(pid, process);
            stopped.push(pid);
        }
        Ok(stopped)
    }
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
    let mut by_parent: BTreeMap<i32, Vec<&Process>> = BTreeMap::new();
    for process in found.values().filter(|process| process.parent != process.pid) {
        by_parent.entry(process.parent).or_default().push(process);
    }
    roots.map(|root| tree(root, &by_parent)).collect()
}

fn tree(root: &Process, by_parent: &BTreeMap<i32, Vec<&Process>>) -> Tree {
    let children = by_parent.get(&root.pid).into_iter().flatten();
    Tree { process: root.clone(), children: children.map(|child| tree(child, by_parent)).collect() }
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
