//! Findings about what agents have met in their own work: data disks, undeleted volumes, Docker,
//! GPUs and a lost ID. Errors and task IDs are only for a reader who `sees_all`.

use daemon::vitals::{DockerOutage, Fault};

use super::machines::Daemon;
use super::report::Severity::Warning;
use super::report::{Report, span};
use super::scene::counted;

pub(super) fn check(report: &mut Report, daemons: &[Daemon<'_>], sees_all: bool) {
    data_disks(report, daemons, sees_all);
    undeleted_volumes(report, daemons, sees_all);
    docker(report, daemons, sees_all);
    gpus(report, daemons);
    changed_ids(report, daemons, sees_all);
}

/// Says that `action` has failed or hung, since when, and why.
pub(super) fn describe(action: &str, fault: &Fault, sees_all: bool) -> String {
    let verb = if fault.is_hang { "hung" } else { "failed" };
    let text = format!("{action} has {verb} for {}", span(fault.seconds));
    match &fault.detail {
        detail if detail.is_empty() => text,
        detail if sees_all => format!("{text}: {detail}"),
        _ => format!("{text}; its log has the details"),
    }
}

fn data_disks(report: &mut Report, daemons: &[Daemon<'_>], sees_all: bool) {
    let mut evidence = Vec::new();
    for (daemon, vitals) in daemons.iter().filter_map(|one| Some((one, one.vitals?))) {
        let fault = vitals.faults.data_disk.iter();
        let failed = fault.map(|fault| describe("creating a volume", fault, sees_all));
        let unmounted = vitals
            .storage
            .unmounted_disks
            .iter()
            .map(|root| match sees_all {
                true => format!("its disk {root} is not mounted"),
                false => "one of its disks is not mounted".to_owned(),
            });
        evidence.extend(failed.chain(unmounted).map(|line| daemon.evidence(&line)));
    }
    report.add(
        "data_disk_failing",
        Warning,
        "Agents cannot use their data disks, so operations wait or tasks fail.",
        evidence,
        "Mount the named disk, free space on it, or repair it. The agent then continues by \
         itself. If the finding stays although the disk is mounted, restart the agent.",
    );
}

fn undeleted_volumes(report: &mut Report, daemons: &[Daemon<'_>], sees_all: bool) {
    let mut evidence = Vec::new();
    for daemon in daemons {
        let faults = daemon.vitals.map(|vitals| &vitals.faults.undeleted);
        let shown = if sees_all { usize::MAX } else { 1 };
        for fault in faults.into_iter().flatten().take(shown) {
            evidence.push(daemon.evidence(&describe("deleting a volume", fault, sees_all)));
        }
    }
    report.add(
        "volumes_undeleted",
        Warning,
        "Destroyed volumes still have their data.",
        evidence,
        "Remove what prevents the deletion, such as an immutable file or a read-only disk. The \
         agent tries again at its next operation or start.",
    );
}

fn describe_outage(outage: &DockerOutage, sees_all: bool) -> String {
    let Fault {
        seconds, detail, ..
    } = &outage.fault;
    let mut text = format!("Docker has been down for {}", span(*seconds));
    if !sees_all {
        return text;
    }

    text += &format!(", with {}: {detail}", counted(outage.tasks, "task"));
    if outage.paused > 0 {
        let ids = outage.paused_ids.iter().map(|id| outcomes::brief(id));
        let ids: Vec<_> = ids.collect();
        text += &format!("; health checks are paused for {}", ids.join(", "));
        if let more @ 1.. = outage.paused.saturating_sub(ids.len()) {
            text += &format!(" and {more} more");
        }
    }
    text
}

fn docker(report: &mut Report, daemons: &[Daemon<'_>], sees_all: bool) {
    let evidence = daemons.iter().filter_map(|daemon| {
        let outage = daemon.vitals?.faults.docker.as_ref()?;
        Some(daemon.evidence(&describe_outage(outage, sees_all)))
    });
    report.add(
        "docker_down",
        Warning,
        "The Docker daemon is down. Its tasks can be blocked, although they seem healthy.",
        evidence,
        "Start Docker and containerd on the agent's machine. Without live-restore, a restart of \
         Docker ends its containers.",
    );
}

fn gpus(report: &mut Report, daemons: &[Daemon<'_>]) {
    let evidence = daemons.iter().flat_map(|daemon| {
        let faults = daemon.vitals.iter().flat_map(|vitals| &vitals.faults.gpus);
        faults.map(|fault| daemon.evidence(fault))
    });
    report.add(
        "gpus_unusable",
        Warning,
        "Agents offer GPUs that tasks cannot use.",
        evidence,
        "Repair each machine as its line says. The agent looks at its GPUs only when it starts.",
    );
}

fn changed_ids(report: &mut Report, daemons: &[Daemon<'_>], sees_all: bool) {
    let evidence = daemons.iter().filter(|_| sees_all).filter_map(|daemon| {
        let former = daemon.vitals?.faults.former_id.as_ref()?;
        Some(daemon.evidence(&format!(
            "it lost the ID {} at a reboot {} ago, because {}; no task has used {} since",
            former.id,
            span(former.seconds),
            former.cause,
            counted(former.volumes, "volume")
        )))
    });
    report.add(
        "agent_id_changed",
        Warning,
        "Agents with persistent volumes have new IDs, so frameworks may not find the volumes.",
        evidence,
        "The volumes still have their data. If a framework waits for the former ID, give that ID \
         back to the agent.",
    );
}
