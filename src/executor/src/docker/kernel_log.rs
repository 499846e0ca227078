//! The last witness of a container that ran out of memory: docker does not always notice, and may remove the cgroup before it is read.

/// `SYSLOG_ACTION_READ_ALL` of syslog(2): the newest lines that fit, which stay in the log.
const READ_ALL: libc::c_int = 3;
const NEWEST: usize = 256 * 1024;

/// Whether the kernel says that it killed a process of this container for lack of memory. False if its log may not be read.
pub fn tells_of_no_memory(container: &str) -> bool {
    let mut log = vec![0u8; NEWEST];
    // SAFETY: the buffer has that length.
    let length = unsafe { libc::klogctl(READ_ALL, log.as_mut_ptr().cast(), NEWEST as libc::c_int) };
    log.truncate(usize::try_from(length).unwrap_or(0));
    names(&String::from_utf8_lossy(&log), container)
}

fn names(log: &str, container: &str) -> bool {
    log.lines()
        .filter_map(victim)
        .any(|victim| victim.contains(container))
}

/// The cgroup of the killed process, in the wording of Linux 5.0 and later or of older kernels.
fn victim(line: &str) -> Option<&str> {
    match line.split_once("oom-kill:") {
        Some((_, rest)) => Some(rest.split_once(",task_memcg=")?.1),
        None => Some(
            line.split_once("Task in ")?
                .1
                .split_once(" killed as a result of limit of ")?
                .0,
        ),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_victim_counts_and_not_who_asked_for_the_memory() {
        let log = "<6>[1.0] veth of cccc\n<6>[2.0] oom-kill:cpuset=aaaa,global_oom,task_memcg=/docker/bbbb,task=sh,pid=7\n";
        let named = ["aaaa", "bbbb", "cccc"].map(|container| super::names(log, container));
        assert_eq!(named, [false, true, false]);
        let old = "<6>[2.0] Task in /docker/bbbb killed as a result of limit of /aaaa\n";
        let named = ["aaaa", "bbbb"].map(|container| super::names(old, container));
        assert_eq!(named, [false, true]);
    }
}
