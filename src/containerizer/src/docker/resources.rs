//! What a container may use, and uses: docker gave it cgroups, which are found by a process in it.
//!
//! Upstream: `__update`, `usage`, `cgroupsStatistics` of `DockerContainerizerProcess`.

use std::collections::BTreeMap;

use docker::{Limits, Most};
use linux::cgroups::{self, Cgroup, CgroupError};
use proto::mesos::{Resource, ResourceStatistics, value};
use resources::{Resources, Scalar};

use super::{Facts, Settings, cli, scope};
use crate::error::Error;
use crate::host::cgroups::Settings as Cgroups;
use crate::isolators::cgroups::cpu;
use crate::container::statistics;
use crate::Config;
use crate::host::cgroup_access::CgroupLack;

/// What a docker executor has for itself, which is not the container's.
const EXECUTOR: [(&str, Scalar); 2] =
    [("cpus", Scalar::from_thousandths(100)), ("mem", Scalar::from_thousandths(32_000))];

/// See [`launch::cgroup::of_process`].
pub(super) fn cgroup(facts: &Facts, pid: i32, controller: &str) -> Result<Option<Cgroup>, Error> {
    let hierarchies = match facts.hierarchies.get() {
        Some(known) => Ok(known),
        None => cgroups::Hierarchies::try_read().map(|read| facts.hierarchies.get_or_init(|| read)),
    };
    let found = hierarchies.and_then(|hierarchies| launch::cgroup::of_process_in(hierarchies, pid, controller));
    found.map_err(|error| Error::io(format_args!("Failed to find the '{controller}' cgroup of process {pid}"), &error))
}

/// Changes what the container of this process may use. Blocks.
pub fn update(
    config: &Config,
    facts: &Facts,
    pid: i32,
    requests: &[Resource],
    limits: &BTreeMap<String, value::Scalar>,
) -> Result<(), Error> {
    let limits = Limits::new(requests, limits, config.cgroups.enable_cfs);
    let (cpu, memory) = (cgroup(facts, pid, "cpu")?, cgroup(facts, pid, "memory")?);
    let failed = |what: &str, error: CgroupError| {
        Error::new(
            CgroupLack::explain(&config.cgroups.hierarchy, format_args!("{what}: {error}")),
            &error,
        )
    };
    if let Some(cgroup) = &cpu {
        set_cpus(cgroup, &limits).map_err(|error| failed("Failed to update 'cpu.shares'", error))?;
    }
    if let Some(cgroup) = &memory {
        set_memory(cgroup, &limits)
            .map_err(|error| failed("Failed to set 'memory.limit_in_bytes'", error))?;
    }
    if let (Some(cpu), Some(memory)) = (cpu, memory) {
        scope::record(config, facts, &cpu, &memory, &limits);
    }
    Ok(())
}

fn set_cpus(cgroup: &Cgroup, limits: &Limits) -> Result<(), CgroupError> {
    let cpu = cgroups::Cpu(cgroup);
    limits.shares.map_or(Ok(()), |shares| cpu.set_docker_shares(shares))?;
    match limits.quota {
        Most::Unset => Ok(()),
        Most::Unlimited => cpu.set_quota(None, Limits::PERIOD.to_std()),
        Most::Limit(quota) => cpu.set_quota(Some(quota.to_std()), Limits::PERIOD.to_std()),
    }
}

/// A hard limit is never lowered: the kernel would end processes that were promised more.
fn set_memory(cgroup: &Cgroup, limits: &Limits) -> Result<(), CgroupError> {
    let memory = cgroups::Memory(cgroup);
    limits.requested.map_or(Ok(()), |requested| memory.set_soft_limit(requested.bytes()))?;
    match limits.memory {
        Most::Unlimited => memory.raise_limit(None),
        Most::Limit(limit) if limit.bytes() > memory.limit()? => memory.raise_limit(Some(limit.bytes())),
        Most::Unset | Most::Limit(_) => Ok(()),
    }
}

/// What the container of this process uses.
fn measure(facts: &Facts, pid: i32, settings: &Cgroups) -> Option<ResourceStatistics> {
    let time = cgroups::Cpuacct(&cgroup(facts, pid, "cpuacct").ok()??).time().ok()??;
    let throttling = match cgroup(facts, pid, "cpu").ok()?.filter(|_| settings.enable_cfs) {
        Some(cgroup) => cpu::throttling(&cgroup).ok()?,
        None => ResourceStatistics::default(),
    };
    Some(ResourceStatistics {
        cpus_user_time_secs: Some(time.user_secs),
        cpus_system_time_secs: Some(time.system_secs),
        mem_rss_bytes: cgroups::Memory(&cgroup(facts, pid, "memory").ok()??).stat().ok()?.rss,
        ..throttling
    })
}

/// What a container uses; `None` if docker does not say where it is. Blocks.
pub fn usage(docker: &Facts, requests: Option<&[Resource]>, mut limits: BTreeMap<String, value::Scalar>, settings: &Cgroups) -> Option<ResourceStatistics> {
    let mut usage = measure(docker, docker.pid()?, settings)?;
    let mut requests = requests.map(Resources::from_proto);
    if docker.command_task {
        requests = requests.map(|requests| without_executor(&requests));
        for (name, own) in EXECUTOR {
            limits.entry(name.to_owned()).and_modify(|limit| limit.value -= own.value());
        }
    }
    let requests = requests.map(|requests| requests.to_proto());
    statistics::set_limits(&mut usage, requests.as_deref(), &limits, settings.enable_cfs);
    // Without a limit of its own the request is one.
    usage.mem_soft_limit_bytes = usage.mem_soft_limit_bytes.filter(|_| limits.contains_key("mem"));
    Some(usage)
}

fn without_executor(requests: &Resources) -> Resources {
    let rest = |(name, own): (&str, Scalar)| {
        let rest = Scalar::from_f64(requests.scalar(name)?.value() - own.value());
        Some(resources::Resource::scalar(name, rest))
    };
    EXECUTOR.into_iter().filter_map(rest).collect()
}

/// Asks docker once for the processes of all containers that nobody asked for before. Blocks, but not for long.
pub fn find_processes<'a>(settings: &Settings, all: impl Iterator<Item = &'a Facts>) {
    let unknown: Vec<_> = all.filter(|facts| facts.pid().is_none()).collect();
    if unknown.is_empty() {
        return;
    }
    let words = settings.docker.processes(unknown.iter().map(|facts| facts.name.as_str()));
    // Some may not be there yet: the others count.
    let found = tokio::runtime::Handle::current().block_on(cli::ask(settings, &words));
    let found = found.map(|output| output.text).unwrap_or_default();
    for (name, pid) in docker::parse_processes(&found) {
        unknown.iter().filter(|facts| facts.name == name).for_each(|facts| facts.has_pid(pid));
    }
}
