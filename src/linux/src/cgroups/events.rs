//! Events of the `memory` controller: memory ran out; memory is getting short.
//!
//! Version 1 counts them in event file descriptors that are registered with `cgroup.event_control`. In version 2
//! `memory.events` changes. Version 2 has no levels of pressure; the nearest counters stand in for them.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags};
use nix::sys::eventfd::{EfdFlags, EventFd};

use super::Memory;
use super::cgroup::{Cgroup, CgroupError, Version};

fn register(cgroup: &Cgroup, file: &str, argument: &str) -> Result<EventFd, CgroupError> {
    let flags = EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK;
    let failed = |errno: Errno| cgroup.failed("listen to", file, errno.into());
    let event = EventFd::from_value_and_flags(0, flags).map_err(failed)?;
    let control = std::fs::File::open(cgroup.path().join(file)).map_err(|e| cgroup.failed("open", file, e))?;
    let order = format!("{} {} {argument}", event.as_fd().as_raw_fd(), control.as_raw_fd());
    cgroup.write("cgroup.event_control", order.trim_end())?;
    Ok(event)
}

/// The events since the last call.
fn take(event: &EventFd) -> u64 {
    // Nothing there is an error, too.
    event.read().unwrap_or(0)
}

/// Tells when the kernel had to end a process of a cgroup because its memory was used up.
#[derive(Debug)]
pub struct OomEvents {
    cgroup: Cgroup,
    source: Source,
}

#[derive(Debug)]
enum Source {
    Event {
        event: EventFd,
        /// Set once an event has been read.
        is_notified: AtomicBool,
        /// The counters when the listening began. Kernels before 4.13 have none.
        earlier_kills: Option<Kills>,
    },
    /// Not inotify: a user has 128 of those.
    Watch(Epoll, File),
}

impl OomEvents {
    /// Tells of events from now on.
    pub fn listen(cgroup: &Cgroup) -> Result<OomEvents, CgroupError> {
        let source = match cgroup.version() {
            Version::V1 => Source::Event {
                earlier_kills: kills(cgroup, &|_| true),
                event: register(cgroup, "memory.oom_control", "")?,
                is_notified: AtomicBool::new(false),
            },
            Version::V2 => {
                let failed = |errno: Errno| cgroup.failed("watch", "memory.events", errno.into());
                let file = File::open(cgroup.path().join("memory.events")).map_err(|e| cgroup.failed("open", "memory.events", e))?;
                let watch = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC).map_err(failed)?;
                watch.add(&file, EpollEvent::new(EpollFlags::EPOLLPRI, 0)).map_err(failed)?;
                Source::Watch(watch, file)
            }
        };
        Ok(OomEvents { cgroup: cgroup.clone(), source })
    }

    /// Becomes readable when [`OomEvents::happened`] should be asked.
    pub fn try_clone_fd(&self) -> io::Result<OwnedFd> {
        self.fd().try_clone_to_owned()
    }

    fn fd(&self) -> BorrowedFd<'_> {
        match &self.source {
            Source::Event { event, .. } => event.as_fd(),
            Source::Watch(watch, _) => watch.0.as_fd(),
        }
    }

    /// Acknowledges a notification, so that the descriptor becomes readable again at the next one.
    pub fn acknowledge(&self) {
        match &self.source {
            Source::Event { event, is_notified, .. } => {
                // Set first, so that another thread always finds the event or the flag.
                if is_readable(event) {
                    is_notified.store(true, Ordering::SeqCst);
                    take(event);
                }
            }
            Source::Watch(_, file) => drop(file.read_at(&mut [0], 0)),
        }
    }

    /// Whether the notification comes before the kill, so that [`OomEvents::happened`] must be asked again later.
    pub fn precedes_kill(&self) -> bool {
        matches!(self.source, Source::Event { .. })
    }

    /// Whether the cgroup has run out of memory. The answer is up to date even if the notification is still to come, and
    /// asking does not change it. `sharers` are the v2 cgroups below it that have a copy of its limit.
    pub fn happened(&self, sharers: &[Cgroup]) -> bool {
        match &self.source {
            Source::Event { event, is_notified, earlier_kills } => {
                if !is_readable(event) && !is_notified.load(Ordering::SeqCst) {
                    return false;
                }
                match earlier_kills {
                    // Every cgroup below the one that is full gets the event, but the kernel kills in only one of them.
                    Some(earlier) => has_new_kill(&self.cgroup, earlier) || waits_for_memory(&self.cgroup),
                    // The removal of the cgroup is signaled in the same way.
                    None => self.cgroup.exists(),
                }
            }
            Source::Watch(..) => killed_at_own_limit(&self.cgroup, sharers),
        }
    }
}

fn is_readable(event: &EventFd) -> bool {
    let mut wanted = libc::pollfd { fd: event.as_raw_fd(), events: libc::POLLIN, revents: 0 };
    // SAFETY: the pointer is to one `pollfd`, which outlives the call.
    unsafe { libc::poll(&raw mut wanted, 1, 0) > 0 }
}

/// How many processes the OOM killer has ended in each v1 cgroup.
type Kills = BTreeMap<PathBuf, u64>;

/// Those of a v1 cgroup, and of the cgroups that its task has made below it, if they are `wanted`.
/// Nested containers, which are below `mesos`, count their own.
fn kills(cgroup: &Cgroup, wanted: &impl Fn(&Cgroup) -> bool) -> Option<Kills> {
    let own = cgroup.read_table("memory.oom_control").ok()?.get("oom_kill")?;
    let mut all = Kills::from([(cgroup.path().to_owned(), own)]);

    let entries = cgroup.path().read_dir().into_iter().flatten().flatten();
    let children = entries.filter(|entry| entry.file_name() != "mesos" && entry.file_type().is_ok_and(|kind| kind.is_dir()));
    for child in children.map(|entry| cgroup.child(entry.file_name())).filter(wanted) {
        all.extend(kills(&child, wanted).unwrap_or_default());
    }
    Some(all)
}

/// Whether a kill in a v1 cgroup explains its notification.
///
/// A task survives a kill at the limit of a cgroup that it has made, which notifies nobody here.
/// If a cgroup above can have caused the notification, such a kill may be long past, and the new
/// victim another task. So the cgroups that have reached their own limit then do not count.
fn has_new_kill(cgroup: &Cgroup, earlier: &Kills) -> bool {
    let above = cgroup.path().ancestors().skip(1).map(|path| Cgroup::new(path.to_owned(), Version::V1));
    let mut above = above.take_while(|one| one.has("memory.limit_in_bytes"));
    let is_own_event = !above.any(|one| Memory(&one).has_reached_limit());

    let counts = |child: &Cgroup| is_own_event || !Memory(child).has_reached_limit();
    let now = kills(cgroup, &counts).unwrap_or_default();
    now.iter().any(|(path, count)| count > earlier.get(path).unwrap_or(&0))
}

/// Whether somebody has disabled the OOM killer of a v1 cgroup, whose processes now hang instead.
fn waits_for_memory(cgroup: &Cgroup) -> bool {
    let table = cgroup.read_table("memory.oom_control");
    table.is_ok_and(|table| table.get("oom_kill_disable") == Some(1) && table.get("under_oom") == Some(1))
}

/// Whether a process was killed at the limit of a v2 cgroup, or at a copy of that limit in one of the cgroups `sharers`.
/// Kills at other limits below or above it, and for the whole machine's lack of memory, do not count.
pub(super) fn killed_at_own_limit(cgroup: &Cgroup, sharers: &[Cgroup]) -> bool {
    let counted = |one: &Cgroup, file, name| one.read_table(file).is_ok_and(|table| table.get(name).unwrap_or(0) > 0);
    // Before Linux 5.2 there is one file, without the events of cgroups below.
    let own = |one: &Cgroup| if one.has("memory.events.local") { "memory.events.local" } else { "memory.events" };
    let all = || std::iter::once(cgroup).chain(sharers);
    all().any(|one| counted(one, "memory.events", "oom_kill")) && all().any(|one| counted(one, own(one), "oom"))
}

/// How short memory is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PressureLevel {
    /// Memory is taken back from caches.
    Low,
    /// Swapping, or working sets of files are lost.
    Medium,
    /// About to run out.
    Critical,
}

impl PressureLevel {
    /// All of them.
    pub const ALL: [PressureLevel; 3] = [PressureLevel::Low, PressureLevel::Medium, PressureLevel::Critical];

    /// As the kernel spells it.
    pub fn name(self) -> &'static str {
        match self {
            PressureLevel::Low => "low",
            PressureLevel::Medium => "medium",
            PressureLevel::Critical => "critical",
        }
    }
}

/// The number of pages for which cgroups v1 raises at most one pressure event.
const PRESSURE_WINDOW: u64 = 512;

/// Counts how often a cgroup was under pressure.
#[derive(Debug)]
pub struct Pressure(Counter);

#[derive(Debug)]
enum Counter {
    Events(EventFd, AtomicU64),
    Files(Cgroup, PressureLevel),
}

impl Pressure {
    /// Counts from now on in cgroups v1, and since the cgroup was made in v2.
    pub fn listen(cgroup: &Cgroup, level: PressureLevel) -> Result<Pressure, CgroupError> {
        Ok(Pressure(match cgroup.version() {
            Version::V1 => Counter::Events(register(cgroup, "memory.pressure_level", level.name())?, AtomicU64::new(0)),
            Version::V2 => Counter::Files(cgroup.clone(), level),
        }))
    }

    /// All events so far.
    pub fn count(&self) -> Result<u64, CgroupError> {
        match &self.0 {
            Counter::Events(event, count) => {
                let new = take(event);
                Ok(count.fetch_add(new, Ordering::Relaxed) + new)
            }
            Counter::Files(cgroup, level) => {
                let (file, names, unit): (_, &[&str], _) = match level {
                    PressureLevel::Low => ("memory.events", &["high", "max"], 1),
                    // Linux 5.9 split the first counter into the other two.
                    PressureLevel::Medium => {
                        ("memory.stat", &["workingset_refault", "workingset_refault_anon", "workingset_refault_file"], PRESSURE_WINDOW)
                    }
                    PressureLevel::Critical => ("memory.events", &["oom"], 1),
                };
                let table = cgroup.read_table(file)?;
                Ok(names.iter().filter_map(|name| table.get(name)).sum::<u64>() / unit)
            }
        }
    }
}
