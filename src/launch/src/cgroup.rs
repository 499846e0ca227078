//! The cgroup that somebody else put a process in, as docker does.

use std::io::{self, ErrorKind};

use linux::cgroups::{Cgroup, Hierarchies, Version};

/// The cgroup of a process; `None` if it has none of its own, has ended, or is hidden from this user.
pub fn of_process(pid: i32, controller: &str) -> io::Result<Option<Cgroup>> {
    of_process_in(&Hierarchies::try_read()?, pid, controller)
}

/// As [`of_process`], without reading the mount table.
pub fn of_process_in(
    hierarchies: &Hierarchies,
    pid: i32,
    controller: &str,
) -> io::Result<Option<Cgroup>> {
    let Some(hierarchy) = hierarchies.try_find(controller)? else {
        return Ok(None);
    };
    let text = match std::fs::read_to_string(format!("/proc/{pid}/cgroup")) {
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::NotFound | ErrorKind::PermissionDenied
            ) || error.raw_os_error() == Some(libc::ESRCH) =>
        {
            return Ok(None);
        }
        read => read?,
    };
    let name = match hierarchy.version {
        Version::V1 => controller,
        Version::V2 => "",
    };
    let path = path(&text, name).filter(|path| *path != "/");
    Ok(path.map(|path| hierarchy.cgroup(path.trim_start_matches('/'))))
}

/// Lines are `4:cpu,cpuacct:/docker/1`; version 2 has no names.
fn path<'a>(text: &'a str, controller: &str) -> Option<&'a str> {
    let lines = || {
        text.lines()
            .filter_map(|line| line.split_once(':')?.1.split_once(':'))
    };
    let named = lines().find(|(names, _)| names.split(',').any(|name| name == controller));
    named
        .or_else(|| lines().find(|(names, _)| names.is_empty()))
        .map(|(_, path)| path)
}

/// Whether the kernel has killed a process of a cgroup because its memory was used up.
pub fn ran_out_of_memory(cgroup: &Cgroup) -> bool {
    let killed = |file| cgroup.read_table(file).ok()?.get("oom_kill");
    ["memory.oom_control", "memory.events"]
        .into_iter()
        .find_map(killed)
        .unwrap_or(0)
        > 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_in_one_cgroup_of_each_controller() {
        let old = "5:cpu,cpuacct:/docker/1\n4:memory:/docker/2\n1:name=systemd:/x\n0::/unified\n";
        assert_eq!(path(old, "cpuacct"), Some("/docker/1"));
        assert_eq!(path(old, "memory"), Some("/docker/2"));
        assert_eq!(
            path("0::/system.slice/docker-1.scope\n", "memory"),
            Some("/system.slice/docker-1.scope")
        );
    }
}
