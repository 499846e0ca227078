//! Events of the `memory` controller: memory ran out; memory is getting short.
//!
//! Version 1 counts them in event file descriptors that are registered with `cgroup.event_control`. In version 2
//! `memory.events` changes. Version 2 has no levels of pressure.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicU64, Ordering};

use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags};
use nix::sys::eventfd::{EfdFlags, EventFd};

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
    Event(EventFd),
    /// Not inotify: a user has 128 of those.
    Watch(Epoll, File),
}

impl OomEvents {
    /// Tells of events from now on.
    pub fn listen(cgroup: &Cgroup) -> Result<OomEvents, CgroupError> {
        let source = match cgroup.version() {
            Version::V1 => Source::Event(register(cgroup, "memory.oom_control", "")?),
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
            Source::Event(event) => event.as_fd(),
            Source::Watch(watch, _) => watch.0.as_fd(),
        }
    }

    /// Whether there was one since the last call. Does not block.
    pub fn happened(&self) -> bool {
        match &self.source {
            Source::Event(event) => take(event) > 0,
            Source::Watch(_, file) => {
                // Reading acknowledges the change.
                let _ = file.read_at(&mut [0], 0);
                killed_at_own_limit(&self.cgroup)
            }
        }
    }
}

/// Version 2 also counts kills for the limit of a cgroup below, and for the whole machine's lack of memory.
pub(super) fn killed_at_own_limit(cgroup: &Cgroup) -> bool {
    let counted = |file, name| cgroup.read_table(file).is_ok_and(|table| table.get(name).unwrap_or(0) > 0);
    // Before Linux 5.2 there is one file, without the events of cgroups below.
    let own = if cgroup.has("memory.events.local") { "memory.events.local" } else { "memory.events" };
    counted(own, "oom") && counted("memory.events", "oom_kill")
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

/// Counts how often a cgroup was under pressure.
#[derive(Debug)]
pub struct Pressure {
    event: EventFd,
    count: AtomicU64,
}

impl Pressure {
    /// Counts from now on. `None` where there are no such events.
    pub fn listen(cgroup: &Cgroup, level: PressureLevel) -> Result<Option<Pressure>, CgroupError> {
        match cgroup.version() {
            Version::V1 => {
                let event = register(cgroup, "memory.pressure_level", level.name())?;
                Ok(Some(Pressure { event, count: AtomicU64::new(0) }))
            }
            Version::V2 => Ok(None),
        }
    }

    /// All events so far.
    pub fn count(&self) -> u64 {
        let new = take(&self.event);
        self.count.fetch_add(new, Ordering::Relaxed) + new
    }
}
