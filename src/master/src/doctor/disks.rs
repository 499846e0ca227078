//! Findings about the file systems of all daemons.

use daemon::vitals::{Directory, Disk, Vitals};

use super::faults::describe;
use super::machines::{Daemon, some_names};
use super::report::Report;
use super::report::Severity::{Critical, Warning};

const WARNING_PERCENT: f64 = 90.0;
const CRITICAL_PERCENT: f64 = 98.0;

/// Paths are only for a reader who `sees_all`.
pub(super) fn check(report: &mut Report, daemons: &[Daemon<'_>], sees_all: bool) {
    replaced_work_dirs(report, daemons);
    read_only_disks(report, daemons, sees_all);
    filling_disks(report, daemons, sees_all);

    add_timeouts(report, daemons, "The work directory", |vitals| {
        vitals.work_dir_timed_out
    });
    add_timeouts(report, daemons, "Disks for volumes and images", |vitals| {
        vitals.disks_timed_out
    });
}

fn add_timeouts(
    report: &mut Report,
    daemons: &[Daemon<'_>],
    what: &str,
    has_timed_out: fn(&Vitals) -> bool,
) {
    let timed_out = daemons
        .iter()
        .filter(|daemon| daemon.vitals.is_some_and(has_timed_out));
    let timed_out: Vec<_> = timed_out.collect();
    if !timed_out.is_empty() {
        report.not_checked.push(format!(
            "{what} of {}: a file system did not respond.",
            some_names(&timed_out)
        ));
    }
}

fn fullness(disk: &Disk) -> f64 {
    disk.used_percent.max(disk.inodes_percent)
}

fn filling_disks(report: &mut Report, daemons: &[Daemon<'_>], sees_all: bool) {
    let mut filling = Vec::new();
    for daemon in daemons {
        let Some(vitals) = daemon.vitals else {
            continue;
        };
        let work = vitals.disk.iter().map(|disk| (disk, None, daemon));
        let others = vitals
            .other_disks
            .iter()
            .map(|other| (&other.usage, Some(&other.directory), daemon));
        filling.extend(
            work.chain(others)
                .filter(|(disk, ..)| fullness(disk) >= WARNING_PERCENT),
        );
    }
    filling.sort_by(|(one, ..), (other, ..)| fullness(other).total_cmp(&fullness(one)));
    let is_critical = filling
        .iter()
        .any(|(disk, ..)| fullness(disk) >= CRITICAL_PERCENT);
    let evidence = filling.iter().map(|(disk, directory, daemon)| {
        let place = match directory {
            Some(Directory { purpose, path }) if sees_all => {
                format!(" on the file system of {purpose} ({path})")
            }
            Some(Directory { purpose, .. }) => format!(" on the file system of {purpose}"),
            None => String::new(),
        };
        let mut line = daemon.evidence(&format!(
            "{:.0} % of the space and {:.0} % of the inodes are used, {:.0} MB are free{place}",
            disk.used_percent,
            disk.inodes_percent,
            disk.free_bytes / 1_048_576.0
        ));
        // The daemon's own directories are named by their flags. A volume may be full by design.
        let is_own = directory.is_none_or(|directory| directory.purpose.starts_with("--"));
        line.stops_work = Some(is_own && fullness(disk) >= CRITICAL_PERCENT);
        line
    });
    report.add(
        "disk_filling",
        if is_critical { Critical } else { Warning },
        "Disks are nearly full.",
        evidence,
        "Free space on the named file system, or else on that of --work_dir. Never delete meta, \
         volumes or a master's replicated_log there. Do not delete whole sandboxes or image \
         layers by hand either. Before you enlarge an agent's disk, its --reconfiguration_policy \
         must be additive or safe.",
    );
}

fn replaced_work_dirs(report: &mut Report, daemons: &[Daemon<'_>]) {
    let evidence = daemons.iter().filter_map(|daemon| {
        let id = outcomes::brief(daemon.vitals?.other_agent_id.as_ref()?);
        Some(daemon.evidence(&format!("its --work_dir has the checkpoints of agent {id}")))
    });
    report.add(
        "work_dir_replaced",
        Critical,
        "Work directories were replaced under running agents, which now write nothing there.",
        evidence,
        "Save the data of the tasks that run on the agent now, because a restart ends them. \
         Restart the agent, which then takes the ID and the volumes in that directory. If the \
         disk was mounted by mistake, unmount it instead.",
    );
}

/// The flag alone is not enough: XFS does not set it after an error, nor does ext4 since Linux 6.12.
fn why_unwritable(vitals: &Vitals, sees_all: bool) -> Option<String> {
    // An agent refuses to write to a replaced directory, which has its own finding and remedy.
    let fault = vitals.faults.work_dir.as_ref();
    let fault = fault.filter(|fault| fault.is_hang || vitals.other_agent_id.is_none());
    let writes = fault.map(|fault| describe("writing to its --work_dir", fault, sees_all));

    let flag = "the file system of its --work_dir is read-only";
    match (vitals.disk.is_some_and(|disk| disk.read_only), writes) {
        (true, Some(writes)) => Some(format!("{flag}, and {writes}")),
        (true, None) => Some(flag.to_owned()),
        (false, writes) => writes,
    }
}

fn read_only_disks(report: &mut Report, daemons: &[Daemon<'_>], sees_all: bool) {
    let evidence = daemons
        .iter()
        .filter_map(|daemon| Some(daemon.evidence(&why_unwritable(daemon.vitals?, sees_all)?)));
    report.add(
        "disk_read_only",
        Critical,
        "Daemons cannot write to their work directories.",
        evidence,
        "Read the kernel's log before you remount it: Linux makes a file system read-only after disk errors. \
         Meanwhile, 'mesos agent deactivate AGENT' keeps new tasks away from an agent. Do not \
         restart the agent until its disk works.",
    );
}
