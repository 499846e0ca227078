//! `memory`: limits, what is used, how short it is, and the end of a container that used it up.
//!
//! A hard limit is raised at once and lowered never while the container runs: the kernel would end processes that were
//! promised more.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/cgroups/subsystems/memory.cpp`.

use std::collections::HashMap;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use linux::cgroups::{self, Cgroup, OomEvents, Pressure, PressureLevel, Version};
use proto::mesos::slave::{ContainerConfig, ContainerLimitation};
use proto::mesos::task_status::Reason;
use proto::mesos::ResourceStatistics;
use resources::Resources;
use stout::Bytes;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use super::exceeded::{Exceeded, Unwatched};
use super::sharing;
use super::subsystem::{Limits, Subsystem};
use crate::error::Error;
use crate::ContainerId;
use crate::host::cgroups::Settings;
use crate::host::detect;
use crate::isolator::Limited;

/// Less would not hold an executor.
const MIN_MEMORY: Bytes = Bytes::megabytes(32);
/// In cgroups v1, no event follows the kill. The counter is read again after this time, which then doubles.
const FIRST_RECOUNT: Duration = Duration::from_millis(10);

/// What is kept about a container.
#[derive(Debug)]
struct Container {
    events: Arc<OomEvents>,
    pressure: Vec<(PressureLevel, Pressure)>,
    /// Whether the hard limit is what somebody asked for, and not that of a new cgroup.
    limited: bool,
    command_task: bool,
    soft_limit: u64,
    cgroup: Cgroup,
}

/// The controller. Clones share their containers.
#[derive(Debug, Clone)]
pub struct Memory {
    limit_swap: bool,
    root: Cgroup,
    containers: Arc<Mutex<HashMap<ContainerId, Container>>>,
    exceeded: Arc<Exceeded>,
    unwatched: Arc<Unwatched>,
}

impl Memory {
    /// Fails where the kernel does not tell what is needed.
    pub fn new(settings: &Settings, root: &Cgroup) -> Result<Memory, String> {
        let memory = cgroups::Memory(root);
        memory.enable_oom_killer().map_err(|error| format!("Failed to enable kernel OOM killer: {error}"))?;
        Ok(Memory { limit_swap: settings.limit_swap, root: root.clone(), containers: Arc::default(), exceeded: Arc::default(), unwatched: Arc::default() })
    }

    fn containers(&self) -> MutexGuard<'_, HashMap<ContainerId, Container>> {
        self.containers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps the cgroup of all containers in step with a container's new soft limit.
    fn cover(&self, id: &ContainerId, soft_limit: u64) {
        let mut containers = self.containers();
        if let Some(container) = containers.get_mut(id) {
            container.soft_limit = soft_limit;
        }
        // That of a nested container is part of its parent's.
        let sum = containers.iter().filter(|(id, _)| id.parent.is_none()).map(|(_, container)| container.soft_limit).fold(0, u64::saturating_add);
        if let Err(error) = cgroups::Memory(&self.root).cover_soft_limits(sum) {
            tracing::warn!("The memory that containers asked for is not protected: {error}");
        }
    }

    fn begin(&self, id: &ContainerId, cgroup: &Cgroup, limited: bool, command_task: bool) -> Result<(), Error> {
        let events = OomEvents::listen(cgroup)
            .map_err(|error| Error::wrap(format!("Failed to listen for OOM events for container {}", id), error))?;
        let mut pressure = Vec::new();
        for level in PressureLevel::ALL {
            match Pressure::listen(cgroup, level) {
                Ok(counter) => pressure.push((level, counter)),
                Err(error) => tracing::error!(
                    "Failed to listen on '{}' memory pressure events for container {}: {error}",
                    level.name(),
                    id
                ),
            }
        }
        let container =
            Container { events: Arc::new(events), pressure, limited, command_task, soft_limit: 0, cgroup: cgroup.clone() };
        self.containers().insert(id.clone(), container);
        Ok(())
    }
}

/// The larger it is, the sooner the kernel ends the process when the machine runs out of memory.
fn oom_score(requested: u64, total: u64) -> u64 {
    1000 - (1000 * u128::from(requested) / u128::from(total.max(1))).min(1000) as u64
}

/// A process inherits the agent's score. With -1000 the kernel could not kill it at its memory limit, and it would hang.
pub fn make_killable(pid: i32) {
    let file = format!("/proc/{pid}/oom_score_adj");
    if std::fs::read_to_string(&file).is_ok_and(|score| score.trim() == "-1000")
        && let Err(error) = std::fs::write(&file, "-999")
    {
        tracing::warn!("Process {pid} stays exempt from the OOM killer: {error}");
    }
}

/// The hard limit to set; `None` for none.
fn hard_limit(requested: Bytes, limits: &Limits) -> Option<Bytes> {
    match limits.get("mem").map(|limit| limit.value) {
        Some(limit) if limit.is_infinite() => None,
        Some(limit) => Some(Bytes::megabytes(limit as u64).max(MIN_MEMORY)),
        None => Some(requested),
    }
}

/// Completes when the kernel ended a process for want of memory.
async fn out_of_memory(memory: &Memory, id: &ContainerId, events: &OomEvents, fd: OwnedFd) -> ContainerLimitation {
    // SAFETY: an `OwnedFd` stays open and is the same descriptor for as long as the `AsyncFd` owns it.
    let registered = unsafe { AsyncFd::register_with_interest(fd, Interest::READABLE) };
    let Ok(fd) = registered else { return std::future::pending().await };
    let mut recount: Option<Duration> = None;
    loop {
        tokio::select! {
            ready = fd.readable() => {
                let Ok(mut ready) = ready else { return std::future::pending().await };
                events.acknowledge();
                ready.clear_ready();
                recount = events.precedes_kill().then_some(FIRST_RECOUNT);
            }
            () = tokio::time::sleep(recount.unwrap_or_default()), if recount.is_some() => {
                recount = recount.and_then(|delay| delay.checked_mul(2));
            }
        }
        if let Some(limitation) = memory.exceeded(id) {
            return limitation;
        }
    }
}

/// For cgroups v1 since Linux 4.13. The counter includes kills for the machine's lack of memory, so the limit must have been reached too.
fn has_past_oom_kill(cgroup: &Cgroup) -> bool {
    let kills = cgroup.read_table("memory.oom_control").ok().and_then(|table| table.get("oom_kill"));
    kills.is_some_and(|count| count > 0) && cgroups::Memory(cgroup).has_reached_limit()
}

fn limitation(cgroup: &Cgroup) -> ContainerLimitation {
    let memory = cgroups::Memory(cgroup);
    let mut message = "Memory limit exceeded: ".to_owned();
    match memory.limit() {
        Ok(limit) => message += &format!("Requested: {} ", Bytes(limit)),
        Err(error) => tracing::error!("{error}"),
    }
    // Cgroups v2 records the peak since Linux 5.19.
    let used = memory.max_usage().or_else(|_| memory.limit()).map_err(|error| tracing::error!("{error}"));
    if let Ok(used) = used {
        message += &format!("Maximum Used: {}\n", Bytes(used));
    }
    match cgroup.read("memory.stat") {
        Ok(stat) => message += &format!("\nMEMORY STATISTICS: \n{stat}\n"),
        Err(error) => tracing::error!("{error}"),
    }
    tracing::info!("{}", message.trim());
    let megabytes = used.unwrap_or(0) as f64 / 1024.0 / 1024.0;
    let resources = Resources::parse(&format!("mem:{}", stout::number::format_g(megabytes, 6)), "*");
    ContainerLimitation {
        resources: resources.unwrap_or_default(),
        message: Some(message),
        reason: Some(Reason::ContainerLimitationMemory as i32),
    }
}

impl Subsystem for Memory {
    fn name(&self) -> &'static str {
        "memory"
    }

    fn recover(&self, id: &ContainerId, cgroup: &Cgroup) -> Result<(), Error> {
        // An orphan that shared its parent's cgroups, or a nested container from before this controller was used.
        if cgroup.version() == Version::V2 && id.parent.is_some() && !cgroup.has("memory.events") {
            return Ok(());
        }
        self.begin(id, cgroup, true, false)?;
        if cgroup.version() == Version::V1 && has_past_oom_kill(cgroup) {
            self.unwatched.record(id, limitation(cgroup));
        }
        self.cover(id, cgroups::Memory(cgroup).soft_limit().unwrap_or(0));
        Ok(())
    }

    fn prepare(&self, id: &ContainerId, cgroup: &Cgroup, config: &ContainerConfig) -> Result<(), Error> {
        self.exceeded.forget(id);
        self.unwatched.forget(id);
        self.begin(id, cgroup, false, config.task_info.is_some())
    }

    fn isolate(&self, id: &ContainerId, cgroup: &Cgroup, pid: i32) -> Result<(), Error> {
        let hard = cgroups::Memory(cgroup).limit().map_err(Error::from)?;
        // Not read from the cgroup: new kernels ignore the soft limit of cgroups v1.
        let known = self.containers().get(id).map(|container| (container.soft_limit, container.command_task));
        let Some((requested, command_task)) = known else { return Ok(()) };
        // Who may use more than was asked for is the first to go. Other executors are spared: their tasks have
        // containers of their own.
        if requested >= hard || !(command_task || id.parent.is_some()) {
            return Ok(());
        }
        let total = detect::memory().ok_or_else(|| Error::system("Failed to auto-detect the size of main memory"))?;
        std::fs::write(format!("/proc/{pid}/oom_score_adj"), oom_score(requested, total).to_string())
            .map_err(|error| Error::io("Failed to set OOM score adjustment", &error))
    }

    fn watch(&self, id: &ContainerId) -> Option<Limited> {
        let events = Arc::clone(&self.containers().get(id)?.events);
        let fd = events.try_clone_fd().map_err(|error| tracing::error!("Failed to wait for OOM events: {error}")).ok()?;
        let (memory, id) = (self.clone(), id.clone());
        Some(Box::pin(async move { out_of_memory(&memory, &id, &events, fd).await }))
    }

    fn exceeded(&self, id: &ContainerId) -> Option<ContainerLimitation> {
        self.exceeded.get_or_look(id, || {
            let (events, cgroup) = self.containers().get(id).map(|one| (Arc::clone(&one.events), one.cgroup.clone()))?;
            let sharers = sharing::sharers(id, &cgroup, &|nested| self.containers().contains_key(nested));
            events.happened(&sharers).then(|| limitation(&cgroup))
        })
    }

    fn exceeded_unwatched(&self, id: &ContainerId) -> Option<ContainerLimitation> {
        self.unwatched.get(id)
    }

    fn update(&self, id: &ContainerId, cgroup: &Cgroup, requests: &Resources, limits: &Limits) -> Result<(), Error> {
        let requested = requests.mem().ok_or_else(|| Error::system("Failed to update subsystem 'memory': No memory resource given"))?;
        let requested = Bytes::megabytes(requested.whole()).max(MIN_MEMORY);
        let memory = cgroups::Memory(cgroup);
        memory
            .set_soft_limit(requested.bytes())
            .map_err(|error| Error::caused("Failed to set 'memory.soft_limit_in_bytes'", &error))?;
        self.cover(id, requested.bytes());
        tracing::info!("Updated 'memory.soft_limit_in_bytes' to {requested} for container {}", id);
        let current = memory.limit().map_err(|error| Error::caused("Failed to read 'memory.limit_in_bytes'", &error))?;
        let limit = hard_limit(requested, limits).map(Bytes::bytes);
        let limited = self.containers().get(id).is_some_and(|container| container.limited);
        if limited && limit.is_some_and(|limit| limit <= current) {
            return Ok(());
        }
        let set_swap = || {
            let set = if self.limit_swap { memory.set_swap_limit(limit) } else { Ok(()) };
            set.map_err(|error| Error::caused("Failed to set 'memory.memsw.limit_in_bytes'", &error))
        };
        // The limit with swap must never be the smaller one.
        if limited {
            set_swap()?;
        }
        memory.set_limit(limit).map_err(|error| Error::caused("Failed to set 'memory.limit_in_bytes'", &error))?;
        if !limited {
            set_swap()?;
        }
        let shown = limit.map_or_else(|| "-1".to_owned(), |limit| Bytes(limit).to_string());
        tracing::info!("Updated 'memory.limit_in_bytes' to {shown} for container {}", id);
        if let Some(container) = self.containers().get_mut(id) {
            container.limited = true;
        }
        Ok(())
    }

    fn usage(&self, id: &ContainerId, cgroup: &Cgroup, _: &[Cgroup]) -> Result<ResourceStatistics, Error> {
        let memory = cgroups::Memory(cgroup);
        let stat = memory.stat().map_err(Error::from)?;
        let mut usage = ResourceStatistics {
            mem_total_bytes: Some(memory.usage().map_err(Error::from)?),
            mem_total_memsw_bytes: self.limit_swap.then(|| memory.usage_with_swap()).transpose().map_err(Error::from)?,
            mem_file_bytes: stat.cache,
            mem_cache_bytes: stat.cache,
            mem_anon_bytes: stat.rss,
            mem_rss_bytes: stat.rss,
            mem_mapped_file_bytes: stat.mapped_file,
            mem_swap_bytes: stat.swap,
            mem_unevictable_bytes: stat.unevictable,
            ..ResourceStatistics::default()
        };
        let containers = self.containers();
        for (level, counter) in containers.get(id).iter().flat_map(|container| &container.pressure) {
            let field = match level {
                PressureLevel::Low => &mut usage.mem_low_pressure_counter,
                PressureLevel::Medium => &mut usage.mem_medium_pressure_counter,
                PressureLevel::Critical => &mut usage.mem_critical_pressure_counter,
            };
            *field = counter.count().ok();
        }
        Ok(usage)
    }

    fn cleanup(&self, id: &ContainerId) {
        self.cover(id, 0);
        self.containers().remove(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mesos::value::Scalar;

    #[test]
    fn a_limit_of_its_own_counts_more_than_the_request() {
        let limits = |value| Limits::from([("mem".to_owned(), Scalar { value })]);
        let requested = Bytes::megabytes(64);
        assert_eq!(hard_limit(requested, &Limits::new()), Some(requested));
        assert_eq!(hard_limit(requested, &limits(128.7)), Some(Bytes::megabytes(128)));
        assert_eq!(hard_limit(requested, &limits(1.0)), Some(MIN_MEMORY));
        assert_eq!(hard_limit(requested, &limits(f64::INFINITY)), None);
    }

    #[test]
    fn who_asked_for_little_is_the_first_to_go() {
        let gigabyte = Bytes::gigabytes(1).bytes();
        assert_eq!(oom_score(gigabyte, 4 * gigabyte), 750);
        assert_eq!(oom_score(5 * gigabyte, 4 * gigabyte), 0);
    }
}
