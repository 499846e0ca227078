//! Keeps the limits of a Docker container across `systemctl daemon-reload`.
//!
//! With Docker's systemd driver, the default on cgroups v2, a container is a scope unit. At each reload systemd writes the
//! limits that the container started with into its cgroup again, which would shrink an executor that has gained tasks.
//! A drop-in file gives it the current ones. `systemctl set-property` is not used, because it also reapplies the unit's
//! device rules at once, and those may lack the container's GPUs.

use std::io;
use std::path::Path;

use docker::{Limits, Most};
use linux::cgroups::{Cgroup, CgroupError, Cpu, Memory, Version};

use super::Facts;
use crate::Config;

/// Drop-ins are read in the order of their names.
const DROP_IN: &str = "zz-mesos.conf";

/// The unit of a cgroup that the machine's systemd manages for Docker. A container can have units of its own below it.
fn unit(cgroup: &Path) -> Option<&str> {
    let mut names = cgroup
        .iter()
        .rev()
        .map(|name| name.to_str().unwrap_or_default());
    let unit = names
        .next()
        .filter(|name| name.starts_with("docker-") && name.ends_with(".scope"))?;
    names
        .all(|name| !name.ends_with(".scope") && !name.ends_with(".service"))
        .then_some(unit)
}

/// An empty value removes a limit.
fn settings(cpu: &Cgroup, memory: &Cgroup, limits: &Limits) -> Result<String, CgroupError> {
    let weight = Cpu(cpu).shares_or_weight()?;
    let limit = Some(Memory(memory).limit()?).filter(|limit| *limit < u64::MAX);
    let limit = limit.map(|limit| limit.to_string()).unwrap_or_default();
    let text = match memory.version() {
        Version::V1 => format!("[Scope]\nCPUShares={weight}\nMemoryLimit={limit}\n"),
        Version::V2 => format!(
            "[Scope]\nCPUWeight={weight}\nMemoryMax={limit}\nMemoryLow={}\n",
            Memory(memory).soft_limit()?
        ),
    };
    Ok(match limits.quota {
        Most::Unset => text,
        Most::Unlimited => text + "CPUQuota=\n",
        // Some versions of systemd take only whole percents.
        Most::Limit(quota) => {
            let percent =
                (quota.to_std().as_micros() * 100).div_ceil(Limits::PERIOD.to_std().as_micros());
            format!("{text}CPUQuota={percent}%\n")
        }
    })
}

/// A reload never reads half of the file.
fn write(directory: &Path, text: &str) -> io::Result<()> {
    std::fs::create_dir_all(directory)?;
    let new = directory.join(format!("{DROP_IN}.new"));
    std::fs::write(&new, text)?;
    std::fs::rename(new, directory.join(DROP_IN))
}

/// Tells systemd of the limits that a container's cgroups have now, if systemd manages them. Blocks.
pub fn record(config: &Config, facts: &Facts, cpu: &Cgroup, memory: &Cgroup, limits: &Limits) {
    let (Some(docker), Some(unit)) = (
        config.docker.as_ref().filter(|_| config.systemd),
        unit(memory.path()),
    ) else {
        return;
    };
    let directory = facts
        .drop_in
        .get_or_init(|| docker.systemd_directory.join(format!("{unit}.d")));
    let written = settings(cpu, memory, limits)
        .map_err(io::Error::other)
        .and_then(|text| write(directory, &text));
    if let Err(error) = written {
        tracing::warn!(
            "'systemctl daemon-reload' will reset the limits of Docker container {}: cannot write to '{}': {error}",
            facts.name,
            directory.display()
        );
    }
}

/// For a container that has ended. What is missed here is on a tmpfs, and names a unit that never returns.
pub fn forget(facts: &Facts) {
    if let Some(directory) = facts.drop_in.get() {
        let _ = std::fs::remove_file(directory.join(DROP_IN))
            .and_then(|()| std::fs::remove_dir(directory));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_outermost_scope_of_a_container_is_a_unit_of_the_machine() {
        let unit = |path: &str| unit(&Path::new("/sys/fs/cgroup").join(path)).map(str::to_owned);
        assert_eq!(
            unit("system.slice/docker-1.scope").as_deref(),
            Some("docker-1.scope")
        );
        for other in [
            "docker/1",
            "system.slice/docker-1.scope/init.scope",
            "system.slice/docker-1.scope/system.slice/docker-2.scope",
            "user.slice/user@1.service/user.slice/docker-1.scope",
        ] {
            assert_eq!(unit(other), None, "{other}");
        }
    }
}
