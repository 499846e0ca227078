//! Findings about machines: dead agents, versions, certificates and disks.

use std::collections::{BTreeMap, BTreeSet};

use daemon::vitals::Vitals;
use master_core::State;

use super::evidence::Object;
use super::report::Severity::{Critical, Warning};
use super::report::{Report, span};
use super::{Doctor, Survey, agent_address};

const CERTIFICATE_WARNING_SECONDS: f64 = 30.0 * 86_400.0;
const DISK_WARNING_PERCENT: f64 = 90.0;
const DISK_CRITICAL_PERCENT: f64 = 98.0;

struct Daemon<'a> {
    name: String,
    object: Object,
    version: String,
    vitals: Option<&'a Vitals>,
}

pub(super) fn dead_agents(report: &mut Report, doctor: &Doctor, state: &State, now: f64) {
    let disconnected = state.agents.values().filter(|agent| !agent.connected);
    let disconnected = disconnected.map(|agent| {
        Object::agent(agent).with(format!(
            "{} ({}) is disconnected",
            agent.info.hostname(),
            agent.id
        ))
    });
    let awaited = state.recovered_agents.iter().map(|(id, info)| {
        Object::new("agent", id, info.hostname()).with(format!(
            "{} ({id}) has not registered with this leader",
            info.hostname()
        ))
    });
    let mut unreachable: Vec<_> = state.unreachable_agents.iter().collect();
    unreachable.sort_by_key(|(_, agent)| std::cmp::Reverse(agent.since.nanoseconds));
    let unreachable = unreachable.into_iter().map(|(id, agent)| {
        let name = doctor
            .hostname(state, id)
            .unwrap_or_else(|| "an agent".to_owned());
        Object::new("agent", id, &name).with(format!(
            "{name} ({id}) has been unreachable for {}",
            span(now - agent.since.nanoseconds as f64 / 1e9)
        ))
    });
    let remedy = "Start mesos-agent there and check its network. If it will never return, run 'mesos agent gone ID'.";
    report.add(
        "dead_agents",
        Warning,
        "Agents are down.",
        disconnected.chain(awaited).chain(unreachable),
        remedy,
    );
}

pub(super) fn check(report: &mut Report, survey: &Survey, state: &State, now: f64) {
    let masters = report.masters.iter().map(|master| Daemon {
        name: master.to_string(),
        object: Object::new("master", master.key, &master.key.to_string()),
        version: master.version.clone(),
        vitals: survey.vitals.get(&master.key),
    });
    let agents = state
        .agents
        .values()
        .filter(|agent| agent.connected)
        .map(|agent| Daemon {
            name: format!("agent {} ({})", agent.info.hostname(), agent.pid.address),
            object: Object::agent(agent),
            version: agent.version.to_string(),
            vitals: agent_address(agent).and_then(|address| survey.vitals.get(&address)),
        });
    let daemons: Vec<_> = masters.chain(agents).collect();
    versions(report, &daemons);
    certificates(report, &daemons, now);
    disks(report, &daemons);
    let silent: Vec<_> = daemons
        .iter()
        .filter(|daemon| daemon.vitals.is_none())
        .collect();
    if !silent.is_empty() {
        report.not_checked.push(format!("Disk, certificate and build of {}: no reply. Apache Mesos and earlier builds do not report them.", some_names(&silent)));
    }
}

fn some_names(daemons: &[&Daemon<'_>]) -> String {
    let names: Vec<_> = daemons
        .iter()
        .take(3)
        .map(|daemon| daemon.name.as_str())
        .collect();
    match daemons.len() - names.len() {
        0 => names.join(", "),
        more => format!("{} and {more} more", names.join(", ")),
    }
}

fn versions(report: &mut Report, daemons: &[Daemon<'_>]) {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for daemon in daemons.iter().filter(|daemon| !daemon.version.is_empty()) {
        groups
            .entry((
                &daemon.version,
                daemon.vitals.and_then(|vitals| vitals.build.as_deref()),
            ))
            .or_default()
            .push(daemon);
    }
    let versions: BTreeSet<_> = groups.keys().map(|(version, _)| version).collect();
    let builds: BTreeSet<_> = groups.keys().filter_map(|(_, build)| *build).collect();
    if versions.len() > 1 || builds.len() > 1 {
        let evidence = groups.iter().map(|((version, build), daemons)| {
            format!(
                "{version}, build {:.12}: {}",
                build.unwrap_or("unknown"),
                some_names(daemons)
            )
        });
        report.add(
            "version_skew",
            Warning,
            "Daemons run different versions.",
            evidence,
            "Finish the upgrade: masters first, then agents.",
        );
    }
}

fn certificates(report: &mut Report, daemons: &[Daemon<'_>], now: f64) {
    let left = daemons
        .iter()
        .filter_map(|daemon| Some((daemon.vitals?.certificate_expiry? as f64 - now, daemon)));
    let mut due: Vec<_> = left
        .filter(|(left, _)| *left < CERTIFICATE_WARNING_SECONDS)
        .collect();
    due.sort_by(|a, b| a.0.total_cmp(&b.0));
    let severity = if due.iter().any(|(left, _)| *left <= 0.0) {
        Critical
    } else {
        Warning
    };
    let evidence = due.iter().map(|(left, daemon)| {
        let when = if *left > 0.0 {
            format!("expires in {}", span(*left))
        } else {
            format!("expired {} ago", span(-left))
        };
        daemon
            .object
            .clone()
            .with(format!("{}: its certificate or CA {when}", daemon.name))
    });
    let remedy =
        "Renew LIBPROCESS_SSL_CERT_FILE or LIBPROCESS_SSL_CA_FILE, then send the daemon SIGHUP.";
    report.add(
        "certificate_expiring",
        severity,
        "TLS certificates need renewal.",
        evidence,
        remedy,
    );
}

fn disks(report: &mut Report, daemons: &[Daemon<'_>]) {
    let disks = daemons.iter().filter_map(|daemon| {
        daemon
            .vitals?
            .disk
            .map(|disk| (disk.used_percent.max(disk.inodes_percent), disk, daemon))
    });
    let mut filling: Vec<_> = disks
        .filter(|(percent, ..)| *percent >= DISK_WARNING_PERCENT)
        .collect();
    filling.sort_by(|a, b| b.0.total_cmp(&a.0));
    let severity = if filling
        .iter()
        .any(|(percent, ..)| *percent >= DISK_CRITICAL_PERCENT)
    {
        Critical
    } else {
        Warning
    };
    let evidence = filling.iter().map(|(_, disk, daemon)| {
        daemon.object.clone().with(format!(
            "{}: {:.0} % of the space and {:.0} % of the inodes are used, {:.0} MB are free",
            daemon.name,
            disk.used_percent,
            disk.inodes_percent,
            disk.free_bytes / 1_048_576.0
        ))
    });
    let remedy = "Free space on the file system of --work_dir. On agents, look for large sandboxes and unused images.";
    report.add(
        "disk_filling",
        severity,
        "Disks are nearly full.",
        evidence,
        remedy,
    );
}
